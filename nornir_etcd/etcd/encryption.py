"""How an API server has encrypted a value, as far as its first bytes show. Pure: no I/O.

An encrypted value begins with `k8s:enc:PROVIDER:VERSION:NAME:`
(https://kubernetes.io/docs/tasks/administer-cluster/encrypt-data/).
"""

from typing import NamedTuple

from nornir_etcd.etcd.keys import key_text

ENCRYPTED = b"k8s:enc:"
IDENTITY = "identity"
"""What Kubernetes calls the provider that stores plain text."""
KMS = "kms"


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
    provider, _, rest = value[len(ENCRYPTED) : 300].partition(b":")
    name = rest.partition(b":")[2].partition(b":")[0]
    return Encryption(key_text(provider), key_text(name))
