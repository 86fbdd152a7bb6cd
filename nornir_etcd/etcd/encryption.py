"""How an API server has encrypted a value, as far as its first bytes show.

An encrypted value begins with `k8s:enc:PROVIDER:VERSION:NAME:`
(https://kubernetes.io/docs/tasks/administer-cluster/encrypt-data/).
"""

import re
from typing import NamedTuple

from nornir_etcd.etcd.keys import key_text

ENCRYPTED = b"k8s:enc:"
IDENTITY = "identity"
"""What Kubernetes calls the provider that stores plain text."""
KMS = "kms"
HEAD_BYTES = 300
"""The beginning of a value that is looked at."""
_HEADER = rb"k8s:enc:[a-z0-9]{1,32}:v[0-9]{1,3}:[^:]*:"


class Encryption(NamedTuple):
    """How a value is stored.

    Attributes:
        provider: identity, aescbc, aesgcm, secretbox or kms.
        key: the name of the key or of the KMS plugin; empty for plain text. A name may contain a colon, which a value
            does not tell from its ciphertext. So this is the name up to its first colon.
    """

    provider: str = IDENTITY
    key: str = ""


def encryption_of(value: bytes) -> Encryption:
    """Return how a value is stored, from its first 300 bytes."""
    if not value.startswith(ENCRYPTED):
        return Encryption()
    provider, _, rest = value[len(ENCRYPTED) : HEAD_BYTES].partition(b":")
    name = rest.partition(b":")[2].partition(b":")[0]
    return Encryption(key_text(provider), key_text(name))


def header_of(value: bytes) -> str:
    """Return what is before the ciphertext of a value, one character for each byte; empty for plain text.

    It is only `k8s:enc:` if no provider and key follow, so that it never has content of a value.
    """
    if not value.startswith(ENCRYPTED):
        return ""
    header = re.match(_HEADER, value[:HEAD_BYTES])
    return (header[0] if header else ENCRYPTED).decode("latin-1")
