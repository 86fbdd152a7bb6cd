"""Encrypts backups to public keys in the age format (https://age-encryption.org/v1), which `age` also decrypts."""

import shlex
from collections.abc import Iterable, Iterator, Sequence
from contextlib import contextmanager, suppress
from functools import partial
from pathlib import Path
from typing import Any

import pyrage
from cryptography.exceptions import UnsupportedAlgorithm
from cryptography.hazmat.primitives import serialization as ssh
from cryptography.hazmat.primitives.asymmetric import rsa

from nornir_etcd.backups.files import WritableFile
from nornir_etcd.backups.folder import file_errors
from nornir_etcd.exceptions import BackupDamaged, BackupError, InventoryError, PkiError
from nornir_etcd.pki import pem
from nornir_etcd.signers import private_files
from nornir_etcd.util.escape import printable
from nornir_etcd.util.textfile import decode_text

IDENTITY_SETTING = "etcd_backup_identity"
UNDECRYPTABLE = "the archive cannot be decrypted"
_PRIVATE_KEY_PREFIX = "AGE-SECRET-KEY-"
_AGE_KEY_LENGTH = 62
_NAME_LENGTH = 16
_RSA_BITS = range(2048, 4097)


def encrypt(chunks: Iterable[bytes], target: WritableFile, recipients: Sequence[str]) -> None:
    """Encrypt a stream.

    Args:
        chunks: the data to encrypt.
        target: where the encrypted data are written.
        recipients: public keys: age1..., ssh-ed25519 ... or ssh-rsa ...

    Raises:
        BackupError: a key is invalid.
        Exception: any error that `chunks` or `target` raised.
    """
    keys = [_parse_recipient(key, f"etcd_backup_recipients, key {number}") for number, key in enumerate(recipients, 1)]
    streams = _AgeStreams(chunks, target)
    with streams.reraising_errors():
        pyrage.encrypt_io(streams, streams, keys)


def decrypt(chunks: Iterable[bytes], target: WritableFile, identities: Sequence[Any]) -> None:
    """Decrypt a stream.

    Args:
        chunks: the encrypted data.
        target: where the decrypted data are written.
        identities: private keys, see `identities_in`.

    Raises:
        BackupDamaged: the data are damaged.
        Exception: any error that `chunks` or `target` raised.
    """
    streams = _AgeStreams(chunks, target)
    with streams.reraising_errors():
        try:
            pyrage.decrypt_io(streams, streams, identities)
        except (pyrage.DecryptError, OSError) as error:
            remedy = "the backup is damaged: use another one"
            if "No matching keys" in str(error):  # without a manifest, `identities_in` cannot compare the keys
                remedy = f"set {IDENTITY_SETTING} to the private key of a recipient; if it already is, {remedy}"
            elif "truncated" in str(error) or "failed to fill" in str(error):
                remedy = "it is truncated: copy it again, or use another one"
            elif "ecryption error" in str(error):  # Within a chunk, age cannot distinguish truncation from damage.
                remedy = "it is truncated or damaged: copy it again, or use another one"
            raise BackupDamaged(UNDECRYPTABLE, found=str(error), remedy=remedy) from error


def identities_in(path: Path | None, recipients: Sequence[str]) -> list[Any]:
    """Return the private keys in a file, which is the output of age-keygen or an SSH key without a passphrase.

    Args:
        path: the file; None if no setting names one.
        recipients: the public keys for which the backup is encrypted; none if they are not known.

    Raises:
        BackupError: none of the keys decrypts the backup, or others can read the file.
    """
    expected = f"the private key of {' or '.join(recipients) or 'one of its recipients'}"
    if path is None:
        raise BackupError("the backup is encrypted", remedy=f"set {IDENTITY_SETTING} to a file with {expected}")
    subject = f"{IDENTITY_SETTING} {path}"
    keys = read_private_keys(path, subject=subject, expected=expected)
    if recipients and not {_without_comment(recipient) for recipient in recipients} & keys.keys():
        raise BackupError(subject, expected=expected, found=f"that of {' and '.join(keys)}")
    return list(keys.values())


def read_private_keys(
    path: Path, passphrase: str | None = None, *, subject: str = "", expected: str = "a private key"
) -> dict[str, Any]:
    """Return the private keys in a file of age-keygen or an SSH key, by their public keys.

    Args:
        path: the file.
        passphrase: the passphrase, if it is an SSH key that has one.
        subject: what an error calls the file; by default its path.
        expected: what an error says that the file should contain.

    Raises:
        BackupError: the file has no usable key.
        PkiError: others can read the file.
    """
    subject = subject or str(path)
    unusable = partial(BackupError, subject, expected=expected)
    with file_errors(path):
        content = private_files.read_private_file(path, secret=True)
    if content is None:
        raise unusable(found="no file", remedy="put the key there")
    try:
        text = pem.to_pem(content, path)
        return _ssh_key(text, passphrase) if text else _age_keys(decode_text(content, path))
    except TypeError:  # cryptography's error for a missing passphrase
        copy = f"cp {shlex.quote(str(path))} NEWKEY && ssh-keygen -p -N '' -f NEWKEY"
        raise unusable(
            found="one with a passphrase", remedy=f"set {IDENTITY_SETTING} to a copy without it: {copy}"
        ) from None
    except InventoryError as error:
        raise BackupError(str(error).replace(str(path), subject, 1)) from None
    except pyrage.IdentityError, ValueError, UnsupportedAlgorithm, PkiError:
        remedy = "use the file of age-keygen, or an SSH key without a passphrase"
        raise unusable(found="no usable key", remedy=remedy) from None


def public_keys_in(path: Path) -> list[str]:
    """Return the public halves of the private keys in a file. For errors, see `read_private_keys`."""
    return list(read_private_keys(path))


def checked_recipient(key: str, source: object) -> str:
    """Return a public key without its comment, or raise BackupError if age does not take it.

    The error names `source`, and does not show the text, which may be a private key.
    """
    _parse_recipient(key, str(source))
    return _without_comment(key)


def recipient_name(recipient: str) -> str:
    """Return the comment of a public key, such as alice@example.org, or else its short form."""
    comment = " ".join(recipient.split()[2:]) if recipient.startswith("ssh-") else ""
    return printable(comment[:_AGE_KEY_LENGTH]) or short_name(_without_comment(recipient))


def short_name(recipient: str) -> str:
    """Return the end of a public key, which is enough to recognise it. An RSA key has 500 characters and more."""
    kind, _, key = recipient.rpartition(" ")
    return printable(f"{kind[:_NAME_LENGTH]} ...{key[-_NAME_LENGTH:]}" if kind else key[:_AGE_KEY_LENGTH])


def _age_keys(text: str) -> dict[str, Any]:
    """Return the private keys in a file of age-keygen by their public keys.

    Raises:
        ValueError: there is none.
    """
    lines = [line.strip() for line in text.splitlines()]
    keys = [pyrage.x25519.Identity.from_str(line) for line in lines if line.startswith(_PRIVATE_KEY_PREFIX)]
    if not keys:
        raise ValueError
    return {str(key.to_public()): key for key in keys}


def _ssh_key(text: bytes, passphrase: str | None) -> dict[str, Any]:
    """Return `{public key: private key}` for an SSH key in PEM or OpenSSH format.

    The key is converted first, because age itself reads fewer formats.
    """
    load = ssh.load_ssh_private_key if b"BEGIN OPENSSH" in text else ssh.load_pem_private_key
    try:
        key = load(text, None)
    except TypeError:  # The key has a passphrase.
        if not passphrase:
            raise
        key = load(text, passphrase.encode())
    name = key.public_key().public_bytes(ssh.Encoding.OpenSSH, ssh.PublicFormat.OpenSSH).decode()
    content = key.private_bytes(ssh.Encoding.PEM, ssh.PrivateFormat.OpenSSH, ssh.NoEncryption())
    return {_without_comment(name): pyrage.ssh.Identity.from_buffer(content)}


def _without_comment(recipient: str) -> str:
    """Return a public key without its comment."""
    return " ".join(recipient.split()[:2])


def _parse_recipient(key: str, source: str) -> Any:
    try:
        kind = pyrage.ssh if key.startswith("ssh-") else pyrage.x25519
        return kind.Recipient.from_str(key)
    except pyrage.RecipientError:  # Its text may quote a private key.
        raise _recipient_error(key, source) from None


def _recipient_error(key: str, source: str) -> BackupError:
    """Return why age does not take a public key."""
    remedy = "use an Ed25519 key, or one of age-keygen"
    with suppress(ValueError, UnsupportedAlgorithm):
        public_key = ssh.load_ssh_public_key(key.encode())
        if not isinstance(public_key, rsa.RSAPublicKey):
            return BackupError(source, expected="an Ed25519 or RSA key", found=key.partition(" ")[0], remedy=remedy)
        if public_key.key_size not in _RSA_BITS:
            expected = f"an RSA key of {_RSA_BITS[0]} to {_RSA_BITS[-1]} bits"
            return BackupError(source, expected=expected, found=f"{public_key.key_size} bits", remedy=remedy)
    remedy = "copy the whole line from a .pub file, or from the output of age-keygen -y"
    return BackupError(source, expected="a public key: age1..., ssh-ed25519 ... or ssh-rsa ...", remedy=remedy)


class _AgeStreams:
    """The input and output stream for pyrage. It saves its own exceptions, because pyrage reports them only as text."""

    def __init__(self, chunks: Iterable[bytes], target: WritableFile) -> None:
        self._chunks = iter(chunks)
        self._unread = memoryview(b"")
        self._target = target
        self._error: BaseException | None = None

    @contextmanager
    def reraising_errors(self) -> Iterator[None]:
        """After the block, raise the exception or interrupt that occurred in `read` or `write`, if any.

        This also applies if the block succeeds, because pyrage ignores an error in the last write.
        """
        try:
            yield
        finally:
            if self._error is not None:
                raise self._error from None

    def read(self, size: int) -> bytes:
        """Return the next bytes of the chunks."""
        try:
            while not self._unread:
                self._unread = memoryview(next(self._chunks))
        except StopIteration:
            return b""
        except BaseException as error:  # pyrage hides any error, even an interrupt: see `reraising_errors`.
            self._error = error
            raise
        data = bytes(self._unread[:size])
        self._unread = self._unread[size:]
        return data

    def write(self, data: bytes) -> int:
        """Write to the target."""
        try:
            return self._target.write(data)
        except BaseException as error:  # pyrage hides any error, even an interrupt: see `reraising_errors`.
            self._error = error
            raise

    def flush(self) -> None:
        """Do nothing. pyrage requires this method, but the target is flushed when it is closed."""
