"""The keys that nornir-etcd writes for itself. Their writes do not count as writes of clients."""

from nornir_etcd.etcd.raft_log import KeyRange, RaftEntry, RaftLog

LOCK_KEY = b"nornir-etcd/lock"
DIAGNOSE_KEY = b"nornir-etcd/diagnose"
OWN_KEYS = frozenset({LOCK_KEY, DIAGNOSE_KEY})


def uncommitted_writes(log: RaftLog) -> list[RaftEntry]:
    """Return the entries with writes that are not known to be committed, except those of this program."""
    own = [(KeyRange(key),) for key in OWN_KEYS]
    return [entry for entry in log.uncommitted if entry.write and entry.write.keys not in own]
