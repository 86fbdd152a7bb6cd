"""The readings of `verify`, which a runbook can name in its plan: `plan.apply(read_cluster)`."""

from nornir_etcd.engine.reading import read_backups, read_cluster, read_encryption

__all__ = ["read_backups", "read_cluster", "read_encryption"]
