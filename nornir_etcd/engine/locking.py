"""Takes the locks that a command asks for, and respects a hold of `safe-to-stop`."""

from contextlib import AbstractContextManager

from nornir_etcd.apply.locks.cluster import ClusterLocks, cluster_locks, hold_refusal
from nornir_etcd.engine.command import Locks
from nornir_etcd.engine.situation import Situation
from nornir_etcd.model.refusal import Refusal

LOCK_RETRY_SECONDS = 3.0
"""Seconds between two attempts to take the locks."""


def refusal_for_hold(situation: Situation, locks: Locks) -> Refusal | None:
    """Return the refusal if a hold of `safe-to-stop` forbids the run, or else None.

    The hold is only read if the command respects holds and the cluster has a quorum.
    """
    if not locks.respects_hold or situation.state.phase != "live":
        return None
    return hold_refusal(situation.nr, situation.cluster, situation.state.healthy)


def hold_locks(situation: Situation, locks: Locks) -> AbstractContextManager[ClusterLocks]:
    """Return a context manager that holds the cluster's locks. It raises LocksRefused if they cannot be taken.

    Only the hosts that could be read are locked. `locks.etcd` decides whether the lock in etcd is taken too.
    """
    return cluster_locks(
        situation.nr,
        situation.cluster,
        runbook=situation.run.name,
        etcd=locks.etcd is not None and locks.etcd(situation.state),
        hosts=[name for name, host in situation.observation.hosts.items() if host.error is None],
        beside_hold=not locks.respects_hold,
    )
