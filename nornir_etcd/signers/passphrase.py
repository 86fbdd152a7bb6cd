"""The passphrase of the CA's private key: from a prompt, or from the source named in the settings.

If a CA key in the workspace only opens with the whole file as its passphrase, or in the file's own encoding, that
passphrase is used.
"""

import io
import os
from collections.abc import Iterator
from contextlib import suppress
from pathlib import Path

from nornir_etcd.exceptions import InventoryError, PkiError
from nornir_etcd.pki import keys, pem
from nornir_etcd.pki.store_content import CA_KEYS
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
        PkiError: the source is missing or empty, or is a file that other users can read or that is not UTF-8.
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
        return _check_length(_passphrase_from_file(content, Path(settings.generate_certs_dir), source), source)
    return None


def _passphrase_from_file(content: bytes, store: Path, source: str) -> bytes:
    """Return a file's first line, as openssl does, unless a CA key in the store needs another reading of the file."""
    first_line = content.partition(b"\n")[0]
    try:
        passphrase = textfile.decode_text(first_line, source).partition("\n")[0].encode()
    except InventoryError as error:
        if stored := _reading_of_stored_key(content, store, b""):
            return stored
        raise PkiError(str(error)) from None
    return _reading_of_stored_key(content, store, passphrase) or passphrase


def _reading_of_stored_key(content: bytes, store: Path, passphrase: bytes) -> bytes | None:
    """Return the reading of a passphrase file that opens a CA key which `passphrase` does not open; None if none."""
    readings = set(_other_readings(content)) - {passphrase}
    if not readings:
        return None
    paths = sorted(path for name in CA_KEYS for path in store.rglob(name))
    locked = [path for path in paths if not _can_decrypt(path, passphrase)]
    return next((reading for path in locked for reading in readings if _can_decrypt(path, reading)), None)


def _other_readings(content: bytes) -> Iterator[bytes]:
    """Yield the passphrases with which openssl or a release up to 0.3.0 has encrypted a key, given this file."""
    yield content.partition(b"\n")[0]  # openssl keeps a byte-order mark and a carriage return.
    yield content.removesuffix(b"\n")
    yield content.replace(b"\r\n", b"\n").removesuffix(b"\n")
    for encoding in ("utf-8-sig", "utf-16", "utf-32"):
        with suppress(UnicodeError):
            yield io.TextIOWrapper(io.BytesIO(content), encoding).read().removesuffix("\n").encode()


def _can_decrypt(path: Path, passphrase: bytes) -> bool:
    try:
        content = private_files.read_private_file(path, secret=True) or b""
        return bool(keys.load_key(keys.first_key(pem.to_pem(content, path)), passphrase))
    except PkiError:
        return False


def _check_length(passphrase: bytes, source: str) -> bytes:
    if 0 < len(passphrase) <= _MAX_BYTES:
        return passphrase
    length = f"{len(passphrase)} bytes" if passphrase else "an empty one"
    raise PkiError(source, expected=f"a passphrase of 1 to {_MAX_BYTES} bytes", found=length)
