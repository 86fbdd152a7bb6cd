"""How the values of a database are encrypted. Proofs of backups store it too, so it is defined below both."""

from nornir_etcd.etcd.encryption_counts import EncryptionCount

__all__ = ["EncryptionCount"]
