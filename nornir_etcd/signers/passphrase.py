"""The passphrase of the CA's private key: from a prompt, or from the source named in the settings."""

import os
from pathlib import Path

from nornir_etcd.exceptions import InventoryError, PkiError
from nornir_etcd.pki import keys
from nornir_etcd.settings import Settings
from nornir_etcd.signers import private_files
from nornir_etcd.util import textfile

_MAX_BYTES = 1023
"""Maximum number of bytes that OpenSSL accepts (PEM_BUFSIZE minus one, which cryptography also uses)."""

prompted_passphrase: list[bytes] = []
"""The passphrase typed at the prompt, if any. It is kept until the process ends, so a run asks only once."""


def ca_passphrase(settings: Settings) -> bytes | None:
    """Return the passphrase of the CA's key; None if there was no prompt and the settings have no source for it.

    Args:
        settings: settings of a member of the cluster.

    Raises:
        PkiError: the source is missing or empty, or is a file that other users can read.
    """
    if prompted_passphrase:
        return _check_length(prompted_passphrase[0], "--ask-ca-passphrase")
    if (variable := settings.etcd_ca_passphrase_env) is not None:
        source = f"environment variable {variable} (etcd_ca_passphrase_env)"
        if (value := os.environ.get(variable)) is None:
            remedy = "set it to the passphrase of the CA's key, or pass --ask-ca-passphrase"
            raise PkiError(f"{source} is not set", remedy=remedy)
        return _check_length(os.fsencode(value), source)
    if (path := settings.etcd_ca_passphrase_file) is not None:
        source = f"{path} (etcd_ca_passphrase_file)"
        if (content := private_files.read_private_file(Path(path), secret=True)) is None:
            raise PkiError(source, found="no such file", remedy="write the passphrase of the CA's key into it")
        return _check_length(_passphrase_from_file(content, Path(settings.generate_certs_dir)), source)
    return None


def _passphrase_from_file(content: bytes, store: Path) -> bytes:
    """Return the passphrase in a file's content, without a byte-order mark and the line ending.

    Earlier releases treated a byte-order mark and a carriage return as part of the passphrase. If a CA key in the store
    can only be decrypted that way, the earlier reading is returned.
    """
    try:
        text = textfile.decode_text(content, "").encode()
    except InventoryError:  # The file has another encoding, so its raw bytes are the passphrase.
        text = content.replace(b"\r\n", b"\n")
    passphrase = text.removesuffix(b"\n")
    earlier = content.removesuffix(b"\n")
    if passphrase != earlier:
        for path in store.rglob("ca-key.pem"):
            if not _can_decrypt(path, passphrase) and _can_decrypt(path, earlier):
                return earlier
    return passphrase


def _can_decrypt(path: Path, passphrase: bytes) -> bool:
    try:
        return bool(keys.load_key(private_files.read_private_file(path, secret=True) or b"", passphrase))
    except PkiError:
        return False


def _check_length(passphrase: bytes, source: str) -> bytes:
    if 0 < len(passphrase) <= _MAX_BYTES:
        return passphrase
    length = f"{len(passphrase)} bytes" if passphrase else "an empty one"
    raise PkiError(source, expected=f"a passphrase of 1 to {_MAX_BYTES} bytes", found=length)
