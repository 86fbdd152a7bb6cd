"""Recognises from the first bytes of a value how a Kubernetes API server has encrypted it.

An encrypted value begins with `k8s:enc:PROVIDER:VERSION:NAME:`
(https://kubernetes.io/docs/tasks/administer-cluster/encrypt-data/).
"""

import re
from typing import NamedTuple

from nornir_etcd.etcd.keys import key_text

ENCRYPTED = b"k8s:enc:"
IDENTITY = "identity"
"""Kubernetes' name for the provider that stores plain text."""
KMS = "kms"
HEAD_BYTES = 300
"""The number of bytes at the start of a value in which the encryption header is searched."""
_HEADER = rb"k8s:enc:[a-z0-9]{1,32}:v[0-9]{1,3}:[^:]*:"


class Encryption(NamedTuple):
    """The encryption provider and the key with which a value is stored.

    Attributes:
        provider: identity, aescbc, aesgcm, secretbox or kms.
        key: the name of the key or of the KMS plugin; empty for plain text. The name is cut at its first colon, because
            a colon in the name looks the same as the colon before the ciphertext.
    """

    provider: str = IDENTITY
    key: str = ""


def encryption_of(value: bytes) -> Encryption:
    """Return the encryption provider and key that the first 300 bytes of a value name."""
    if not value.startswith(ENCRYPTED):
        return Encryption()
    provider, _, after_provider = value[len(ENCRYPTED) : HEAD_BYTES].partition(b":")
    name = after_provider.partition(b":")[2].partition(b":")[0]
    return Encryption(key_text(provider), key_text(name))


def header_of(value: bytes) -> str:
    """Return the header before a value's ciphertext, decoded as Latin-1; empty for plain text.

    If no provider and key follow `k8s:enc:`, only that prefix is returned, so the result never leaks a value's content.
    """
    if not value.startswith(ENCRYPTED):
        return ""
    header = re.match(_HEADER, value[:HEAD_BYTES])
    return (header[0] if header else ENCRYPTED).decode("latin-1")
