"""Loads the private keys for SSH logins. Each key is parsed once, however many hosts use it.

Parsing is slow: it tests the primes of an RSA key (0.15 s for 3072 bits), and derives a decryption key from the
passphrase.
"""

import io
import threading
from copy import copy
from functools import lru_cache
from pathlib import Path

import paramiko

from nornir_etcd.exceptions import AuthenticationFailed, InventoryError
from nornir_etcd.ssh.options import OPTIONS_NAME
from nornir_etcd.util import textfile

_CERTIFICATE_SUFFIX = "-cert.pub"
# With lru_cache alone, all threads that miss the cache at the same time would parse the key.
_PARSE_LOCK = threading.Lock()


class KeyCachingClient(paramiko.SSHClient):
    """An SSHClient that also caches the keys that paramiko loads by itself, from `IdentityFile` and ~/.ssh."""

    def _key_from_filepath(self, filename: str, klass: type[paramiko.PKey], password: str | None) -> paramiko.PKey:
        # paramiko accepts the path of a certificate in place of the path of its key.
        path = filename.removesuffix(_CERTIFICATE_SUFFIX)
        key = _private_key(klass, Path(path).read_text(encoding="utf-8-sig"), password)
        if Path(certificate := f"{path}{_CERTIFICATE_SUFFIX}").is_file():
            key.load_certificate(certificate)
        return key


def _private_key(kind: type[paramiko.PKey], text: str, passphrase: str | None) -> paramiko.PKey:
    """Parse a private key, or raise paramiko's error. Return a copy, so that callers may add a certificate."""
    with _PARSE_LOCK:
        outcome = copy(_parse(kind, text, passphrase))  # type: ignore[arg-type]  # a class is hashable
    if isinstance(outcome, Exception):
        raise outcome
    return outcome


@lru_cache(maxsize=64)  # The cache is keyed by content, so that a changed file is parsed again.
def _parse(kind: type[paramiko.PKey], text: str, passphrase: str | None) -> paramiko.PKey | Exception:
    """Parse a private key as the given type, and return the key or the error.

    The error is returned so that it is cached too. Trying a wrong type is slow, because the key is decrypted first.
    """
    try:
        return kind.from_private_key(io.StringIO(text), passphrase)
    except (paramiko.SSHException, ValueError, IndexError) as error:
        return copy(error)  # The copy has no traceback.


def _read_key_text(path: str) -> str:
    return textfile.decode_text(textfile.read_bytes(Path(path)), path)


def load_login_key(path: str, passphrase: str | None) -> paramiko.PKey:
    """Return the private key in a file, with its certificate if there is one.

    Raises:
        AuthenticationFailed: the key or its certificate cannot be used.
    """
    problem = (
        f"it has no private key of type Ed25519, ECDSA or RSA{', or the passphrase is wrong' if passphrase else ''}"
    )
    for kind in (paramiko.Ed25519Key, paramiko.ECDSAKey, paramiko.RSAKey):
        try:
            key = _private_key(kind, _read_key_text(path), passphrase)
        except OSError as cause:
            reason = cause.strerror or "unreadable"
            problem = reason[0].lower() + reason[1:]
            break
        except paramiko.PasswordRequiredException:
            problem = "it is encrypted and no passphrase is set"
            break
        except InventoryError as cause:
            problem = str(cause).removeprefix(f"{path}: ")
            break
        except paramiko.SSHException, ValueError, IndexError:
            continue
        if Path(certificate := f"{path}{_CERTIFICATE_SUFFIX}").is_file():
            try:
                key.load_certificate(_read_key_text(certificate))
            except InventoryError as cause:
                problem = f"its certificate {cause}"
                break
            except OSError, ValueError:
                problem = f"its certificate {certificate} cannot be read"
                break
        return key
    raise AuthenticationFailed(
        f"key file {path} cannot be used",
        found=problem,
        remedy=f"correct key_file or passphrase in connection_options.{OPTIONS_NAME}.extras",
    )
