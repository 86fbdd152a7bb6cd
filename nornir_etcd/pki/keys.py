"""Private keys: creates them, and reads and writes them as PEM."""

import re
import threading
from functools import lru_cache
from typing import Literal

from cryptography.exceptions import UnsupportedAlgorithm
from cryptography.hazmat.primitives import serialization
from cryptography.hazmat.primitives.asymmetric import ec, ed25519, rsa

from nornir_etcd.exceptions import PkiError

KeyType = Literal["ecdsa-p256", "rsa-2048", "rsa-3072", "rsa-4096"]
"""Key types for new certificates and CAs."""

PrivateKey = ec.EllipticCurvePrivateKey | rsa.RSAPrivateKey | ed25519.Ed25519PrivateKey
"""The key types that an existing CA may have: ECDSA, RSA and Ed25519, which cfssl 1.6 and kubeadm write."""

PublicKey = ec.EllipticCurvePublicKey | rsa.RSAPublicKey | ed25519.Ed25519PublicKey

_LOAD_LOCK = threading.Lock()  # Without this lock, all threads that miss the cache together would load the key.
_MIN_RSA_BITS = 2048
_PUBLIC_EXPONENT = 65537  # the documentation of cryptography recommends it for all new keys

# cfssl writes PKCS#8 with its own label (csr/csr.go, ParseRequest) and reads it again (helpers/derhelpers).
CFSSL_ED25519 = b" Ed25519 PRIVATE KEY-----"
_PKCS8 = b" PRIVATE KEY-----"

_KEY_BLOCK = rb"-----BEGIN ([A-Za-z0-9 ]*PRIVATE KEY)-----[ \t]*[\r\n][^-]*(?:-[^-]+)*-----END \1-----(?:\r?\n)?"

_ANY_KEY = (
    rb"(?m)PRIVATE KEY ?----|^PuTTY-User-Key-File-|AGE-SECRET-KEY-"
    rb"|UFJJVkFURSBLRV|BSSVZBVEUgS0VZ|QUklWQVRFIEtFW"  # PRIVATE KEY in base64, as in a Secret or kubeconfig
    rb"|MII..[AQgw]IBA[AD]|MI[GH].AgE[AB]|MHcCAQEE|MC4CAQAw"  # the first bytes of PKCS#1, PKCS#8 and SEC1 in base64
)
"""A pattern that detects a private key as PEM, OpenSSH, RFC 4716 (SSH2), PuTTY or age, even if base64-encoded."""

_ENCRYPTED_KEY_REMEDY = (
    "for a CA's key, set etcd_ca_passphrase_file or etcd_ca_passphrase_env, or pass --ask-ca-passphrase; "
    "any other key must not have one: openssl pkey -in KEY -out NEWKEY"
)


def make_key(key_type: KeyType) -> PrivateKey:
    """Return a new private key."""
    if key_type == "ecdsa-p256":
        return ec.generate_private_key(ec.SECP256R1())
    return rsa.generate_private_key(_PUBLIC_EXPONENT, int(key_type.removeprefix("rsa-")))


def make_key_like(public_key: object) -> PrivateKey:
    """Return a new private key with the type and size of `public_key`, but at least 2048 bits for RSA.

    Raises:
        PkiError: etcd does not support this type of key.
    """
    if isinstance(public_key, ec.EllipticCurvePublicKey):
        return ec.generate_private_key(public_key.curve)
    if isinstance(public_key, rsa.RSAPublicKey):
        return rsa.generate_private_key(_PUBLIC_EXPONENT, max(public_key.key_size, _MIN_RSA_BITS))
    if isinstance(public_key, ed25519.Ed25519PublicKey):
        return ed25519.Ed25519PrivateKey.generate()
    raise PkiError("private key", expected="an ECDSA, RSA or Ed25519 key", found=type_of(public_key))


def load_key(pem: bytes, passphrase: bytes | None = None, *, test_primes: bool = True) -> PrivateKey:
    """Return the private key from a PEM text: PKCS#8, PKCS#1 (kubeadm's RSA), SEC1 or cfssl's Ed25519 format.

    Args:
        pem: the key. If encrypted, it must be PKCS#8 or OpenSSL's traditional format (RFC 1421).
        passphrase: the key's passphrase; ignored if the key is not encrypted.
        test_primes: whether to test an RSA key's primes, which is slow and not needed for a mere handshake.

    Raises:
        PkiError: the key is unreadable, the passphrase is missing or wrong, or etcd does not support this type of key.
    """
    pem = pem.replace(CFSSL_ED25519, _PKCS8)
    encrypted = is_encrypted(pem)
    if encrypted and passphrase is None:
        raise PkiError("private key", expected="its passphrase", found="none", remedy=_ENCRYPTED_KEY_REMEDY)
    try:
        password = passphrase if encrypted else None
        key = serialization.load_pem_private_key(pem, password, unsafe_skip_rsa_key_validation=not test_primes)
    except (TypeError, ValueError, UnsupportedAlgorithm) as error:
        # Do not chain the original exception, so that no key material gets into a traceback.
        raise _unreadable_key_error(error, encrypted=encrypted) from None
    if not isinstance(key, PrivateKey):
        raise PkiError("private key", expected="an ECDSA, RSA or Ed25519 key", found=type_of(key.public_key()))
    return key


def is_encrypted(pem: bytes) -> bool:
    """Return whether a private key has a passphrase."""
    return b"BEGIN ENCRYPTED PRIVATE KEY" in pem or b"Proc-Type: 4,ENCRYPTED" in pem


def public_key_of(pem: bytes) -> PublicKey:
    """Return the public key of an unencrypted private key.

    The result is cached, because loading an RSA key tests its primes, which is slow.

    Raises:
        PkiError: see `load_key`.
    """
    with _LOAD_LOCK:
        return _public_key_of(pem)


@lru_cache(maxsize=256)  # This is enough for the keys of the clusters that run at the same time.
def _public_key_of(pem: bytes) -> PublicKey:
    return load_key(pem).public_key()


def first_key(pem: bytes) -> bytes:
    """Return only the first private key in a PEM text; empty if there is none.

    The key is not re-encoded, so its file is the same on the controller and on its host, whichever tool created it.
    """
    return next(iter(key_blocks(pem)), b"")


def key_blocks(pem: bytes) -> list[bytes]:
    """Return all private keys in a PEM text, unchanged."""
    return [block[0].rstrip() + b"\n" for block in re.finditer(_KEY_BLOCK, pem)]


def without_keys(pem: bytes) -> bytes:
    """Return a PEM text without its private keys. The rest is unchanged."""
    return re.sub(_KEY_BLOCK, b"", pem)


def contains_key(content: bytes) -> bool:
    """Return whether a file contains any kind of private key, including encrypted ones."""
    return re.search(_ANY_KEY, content) is not None


def dump_key(key: PrivateKey, passphrase: bytes | None = None) -> bytes:
    """Return a private key as PEM (PKCS#8), encrypted if a passphrase is given."""
    encryption = serialization.BestAvailableEncryption(passphrase) if passphrase else serialization.NoEncryption()
    return key.private_bytes(serialization.Encoding.PEM, serialization.PrivateFormat.PKCS8, encryption)


def _unreadable_key_error(error: Exception, *, encrypted: bool) -> PkiError:
    if not encrypted:
        return PkiError("private key", expected="a key in PEM", found="no readable private key")
    # "Key encrypted with unknown cipher" and "Unknown key encryption algorithm" are also ValueErrors.
    if not isinstance(error, UnsupportedAlgorithm) and "unknown" not in str(error).lower():
        return PkiError(
            "private key",
            expected="its passphrase",
            found="a wrong one, or a damaged key",
            remedy=_ENCRYPTED_KEY_REMEDY,
        )
    expected = "a key encrypted as PKCS#8 with AES"
    remedy = "encrypt it again with: openssl pkcs8 -topk8 -v2 aes-256-cbc -in KEY -out NEWKEY"
    return PkiError("private key", expected=expected, found="another encryption", remedy=remedy)


def type_of(public_key: object) -> str:
    """Return the type of a public key in the same format as `KeyType`, for comparison.

    Other types look similar: `ecdsa-secp384r1`, `rsa-1024`, `ed25519`.
    """
    if isinstance(public_key, ec.EllipticCurvePublicKey):
        return "ecdsa-p256" if isinstance(public_key.curve, ec.SECP256R1) else f"ecdsa-{public_key.curve.name}"
    if isinstance(public_key, rsa.RSAPublicKey):
        return f"rsa-{public_key.key_size}"
    return type(public_key).__name__.removesuffix("PublicKey").lower()
