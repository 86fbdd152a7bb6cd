"""The keys that nornir-etcd writes for itself. Their writes do not count as writes of clients."""

from nornir_etcd.etcd.raft_log import KeyRange, RaftEntry, RaftLog, Write

LOCK_KEY = b"nornir-etcd/lock"
DIAGNOSE_KEY = b"nornir-etcd/diagnose"
RESTARTING_KEY = b"nornir-etcd/restarting"
OWN_KEYS = frozenset({LOCK_KEY, DIAGNOSE_KEY, RESTARTING_KEY})


def is_by_client(write: Write) -> bool:
    """Whether a write is not one of this program's."""
    return write.keys not in [(KeyRange(key),) for key in OWN_KEYS]


def uncommitted_writes(log: RaftLog) -> list[RaftEntry]:
    """Return the entries with writes that are not known to be committed, except those of this program."""
    return [entry for entry in log.uncommitted if entry.write and is_by_client(entry.write)]
