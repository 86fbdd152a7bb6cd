"""The public keys with which an API server checks the tokens of service accounts.

A file of --service-account-key-file may have several public keys, private keys or certificates, and the API server
accepts all RSA and ECDSA keys among them (ParsePublicKeysPEM in k8s.io/client-go/util/keyutil).
"""

import base64
import hashlib
import re
from contextlib import suppress

from cryptography import x509
from cryptography.exceptions import UnsupportedAlgorithm
from cryptography.hazmat.primitives import serialization
from cryptography.hazmat.primitives.asymmetric import ec, rsa

_BLOCK = rb"-----BEGIN ([A-Z ]{1,40})-----[A-Za-z0-9+/=\s]+-----END \1-----"


def token_keys(content: bytes) -> dict[str, bytes]:
    """Return the public keys in a file as PEM, by the ID that their tokens have in the header field `kid`."""
    keys = {}
    for block in re.finditer(_BLOCK, content):
        key = _public_key(block[1], block[0])
        if isinstance(key, rsa.RSAPublicKey | ec.EllipticCurvePublicKey):
            form = serialization.PublicFormat.SubjectPublicKeyInfo
            digest = hashlib.sha256(key.public_bytes(serialization.Encoding.DER, form)).digest()
            keys[base64.urlsafe_b64encode(digest).decode().rstrip("=")] = key.public_bytes(
                serialization.Encoding.PEM, form
            )
    return keys


def _public_key(kind: bytes, pem: bytes) -> object:
    """Return the public key in a PEM block; None if it has none."""
    with suppress(TypeError, ValueError, UnsupportedAlgorithm, x509.InvalidVersion):
        if kind == b"CERTIFICATE":
            return x509.load_pem_x509_certificate(pem).public_key()
        if kind.endswith(b"PRIVATE KEY"):
            return serialization.load_pem_private_key(pem, None, unsafe_skip_rsa_key_validation=True).public_key()
        return serialization.load_pem_public_key(pem)
    return None
