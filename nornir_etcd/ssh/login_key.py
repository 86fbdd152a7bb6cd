"""The private keys with which sessions log in. Each is parsed once, however many hosts use it.

Parsing tests the primes of an RSA key (0.15 s for 3072 bits), and derives a cipher's key from a passphrase.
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

_CERTIFICATE = "-cert.pub"
_PARSING = threading.Lock()  # with lru_cache alone, all threads that miss at the same time would parse


class Client(paramiko.SSHClient):
    """A client that shares the keys that paramiko reads by itself: those of `IdentityFile`, and those in ~/.ssh."""

    def _key_from_filepath(self, filename: str, klass: type[paramiko.PKey], password: str | None) -> paramiko.PKey:
        path = filename.removesuffix(_CERTIFICATE)  # paramiko takes a certificate's name for that of its key
        key = _private_key(klass, Path(path).read_text(encoding="utf-8"), password)
        if Path(certificate := f"{path}{_CERTIFICATE}").is_file():
            key.load_certificate(certificate)
        return key


def _private_key(kind: type[paramiko.PKey], text: str, passphrase: str | None) -> paramiko.PKey:
    """Return the key in a text, or raise paramiko's error. It is a copy, to which a certificate may be added."""
    with _PARSING:
        outcome = copy(_parse(kind, text, passphrase))  # type: ignore[arg-type]  # a class is hashable
    if isinstance(outcome, Exception):
        raise outcome
    return outcome


@lru_cache(maxsize=64)  # by content, so that a changed file is noticed
def _parse(kind: type[paramiko.PKey], text: str, passphrase: str | None) -> paramiko.PKey | Exception:
    """Return an error instead of raising it, so that it is kept too: a key is decrypted before its type is known."""
    try:
        return kind.from_private_key(io.StringIO(text), passphrase)
    except (paramiko.SSHException, ValueError, IndexError) as error:
        return copy(error)  # without its traceback


def _key_text(path: str) -> str:
    return textfile.output_text(textfile.read_bytes(Path(path)), path)


def load_login_key(path: str, passphrase: str | None) -> paramiko.PKey:
    """Return the private key in a file, with its certificate if there is one.

    Raises:
        AuthenticationFailed: it cannot be used.
    """
    problem = (
        f"it has no private key of type Ed25519, ECDSA or RSA{', or the passphrase is wrong' if passphrase else ''}"
    )
    for kind in (paramiko.Ed25519Key, paramiko.ECDSAKey, paramiko.RSAKey):
        try:
            key = _private_key(kind, _key_text(path), passphrase)
        except OSError as cause:
            reason = cause.strerror or "unreadable"
            problem = reason[0].lower() + reason[1:]
            break
        except paramiko.PasswordRequiredException:
            problem = "it is encrypted and no passphrase is set"
            break
        except (paramiko.SSHException, ValueError, IndexError, InventoryError):
            continue
        if Path(certificate := f"{path}{_CERTIFICATE}").is_file():
            try:
                key.load_certificate(_key_text(certificate))
            except (OSError, ValueError, InventoryError):
                problem = f"its certificate {certificate} cannot be read"
                break
        return key
    raise AuthenticationFailed(
        f"key file {path} cannot be used",
        found=problem,
        remedy=f"correct key_file or passphrase in connection_options.{OPTIONS_NAME}.extras",
    )
