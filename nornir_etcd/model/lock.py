"""The only key that nornir-etcd writes for itself. Its writes do not count as writes of clients."""

from nornir_etcd.etcd.raft_log import KeyRange, RaftEntry, RaftLog

LOCK_KEY = b"nornir-etcd/lock"


def uncommitted_writes(log: RaftLog) -> list[RaftEntry]:
    """Return the entries with writes that are not known to be committed, except those that only write the lock."""
    return [entry for entry in log.uncommitted if entry.write and entry.write.keys != (KeyRange(LOCK_KEY),)]
