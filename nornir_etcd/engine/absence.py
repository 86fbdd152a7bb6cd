"""Reads what the controller knows about a cluster whose hosts have no etcd."""

from nornir_etcd.engine.backup_ages import start_reading_backups
from nornir_etcd.model.fault import Fault
from nornir_etcd.model.lineage import NewestBackups
from nornir_etcd.model.state import ClusterState
from nornir_etcd.plan.members.absence import absence, empty_members
from nornir_etcd.signers.store import store_of
from nornir_etcd.unknown import Maybe


def read_absence(state: ClusterState, backups: Maybe[NewestBackups] | None = None) -> Fault | None:
    """Return whether a cluster without etcd on its hosts is new or lost, as a fault; None for any other cluster.

    The backup store is only read for such a cluster, and only if the caller has not read `backups` already.
    """
    if not empty_members(state):
        return None
    if backups is None:
        backups = start_reading_backups(state.cluster, needed=True)()
    leaves = store_of(state.cluster).read().leaves
    return absence(state, backups, {name for name, pair in leaves.items() if pair.certificate})
