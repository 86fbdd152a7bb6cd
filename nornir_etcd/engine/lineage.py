"""Reads and records the lineage of a cluster's backups, for runs that change the cluster."""

from datetime import datetime

from nornir_etcd.backups.catalogue import list_complete_backups, read_backup_history, save_start_record
from nornir_etcd.engine.backup_ages import StorePool
from nornir_etcd.engine.situation import Situation
from nornir_etcd.exceptions import BackupError
from nornir_etcd.model.lineage import BackupHistory, current_data_of
from nornir_etcd.model.state import ClusterState
from nornir_etcd.plan.data.lineage import cluster_start_record, confirm_empty_start, starts_cluster, starts_empty
from nornir_etcd.plan.step import Plan
from nornir_etcd.unknown import Maybe, Unknown


def read_backup_times(state: ClusterState, stores: StorePool | None = None) -> tuple[datetime, ...]:
    """Return the times of a cluster's backups that were not marked since; none if they are of a previous cluster.

    Raises:
        BackupError: the backup store cannot be read.
    """
    stores = stores or StorePool()
    with stores.lent(state.members[0].settings, state.name) as store:
        names = store.names(state.name)
        times = tuple(
            backup.time for backup in list_complete_backups(store, state.name) if f"{backup.id}.tainted" not in names
        )
    present = current_data_of(state)
    if not times or present is None:
        return times
    history = _read_history(state, stores)
    # An account may be allowed to save and list backups, but not to read them.
    return times if isinstance(history, Unknown) or not history.manifests or history.is_backed_up(present) else ()


def with_empty_start_consent(planned: Plan, situation: Situation) -> Plan:
    """Return the plan, which requires a confirmation if it starts an empty cluster although backups may exist."""
    if not starts_empty(planned, situation.desired, situation.state):
        return planned
    history = _read_history(situation.state, situation.run.stores or StorePool())
    return confirm_empty_start(planned, situation.state, history, dry_run=situation.run.dry_run)


def record_start(planned: Plan, situation: Situation) -> tuple[str, ...]:
    """Record in the backup store that the plan starts a cluster that has backups. Return a note if that fails.

    No error is raised, because a broken store must not prevent a restore or a recovery.
    """
    state = situation.state
    if not starts_cluster(planned, situation.desired, state):
        return ()
    try:
        with (situation.run.stores or StorePool()).lent(state.members[0].settings, state.name) as store:
            history = read_backup_history(store, state.name, (member.peer_url for member in state.members))
            if history.manifests:
                save_start_record(store, state.name, cluster_start_record(situation.desired, state, history))
    except BackupError as error:
        return (f"{state.name}: this start is not recorded, so the next backup may report a data reset: {error}",)
    return ()


def _read_history(state: ClusterState, stores: StorePool) -> Maybe[BackupHistory]:
    try:
        with stores.lent(state.members[0].settings, state.name) as store:
            history = read_backup_history(store, state.name, (member.peer_url for member in state.members))
            if not history.manifests and list_complete_backups(store, state.name):
                return Unknown(f"{store.place}: the manifests of its backups are damaged")
    except BackupError as error:
        return Unknown(str(error))
    return history
