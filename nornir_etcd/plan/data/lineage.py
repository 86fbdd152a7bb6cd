"""Decides how a plan affects the lineage of a cluster's backups: their sequence from one continuous data history."""

from nornir_etcd.etcd.versions import BUMP_REVISION, has_feature, parse_version
from nornir_etcd.model.backup_manifest import LineageBreak
from nornir_etcd.model.ids import bootstrap_ids, hexadecimal
from nornir_etcd.model.lineage import EMPTY_DEPLOY_REASON, BackupHistory, ClusterStartRecord, CurrentData
from nornir_etcd.model.state import ClusterState, restored_cluster_id
from nornir_etcd.plan.actions import Action
from nornir_etcd.plan.data.disks import Recovery, newest_disk
from nornir_etcd.plan.data.restoration import Restoration
from nornir_etcd.plan.desired import DesiredState
from nornir_etcd.plan.members.retired_data import describe_folders, retired_folders
from nornir_etcd.plan.step import Consent, Plan
from nornir_etcd.unknown import Maybe, Unknown


def starts_empty(planned: Plan, desired: DesiredState, state: ClusterState) -> bool:
    """Whether a plan starts a cluster without any data. This includes resuming an interrupted first start."""
    has_data = state.member_list is not None or any(member.has_data for member in state.members)
    brings_data = desired.find(Restoration) is not None
    return not has_data and not brings_data and any(step.action.starts for step in planned.steps)


def confirm_empty_start(planned: Plan, state: ClusterState, history: Maybe[BackupHistory], *, dry_run: bool) -> Plan:
    """Return the plan for an empty cluster with a confirmation added, unless it has no backup and no retired data."""
    sources = []
    remedy = "run `nornir-etcd restore` instead"
    if isinstance(history, Unknown):
        sources.append(f"it is unknown whether it has backups ({history.reason})")
    elif history.manifests:
        sources.append(f"it has backups, the newest is {history.manifests[-1].backup.id}")
    else:
        remedy = "see `nornir-etcd verify`"
    if retired := retired_folders(state):
        sources.append(f"it has retired data in {describe_folders(retired)}")
    if not sources:
        return planned
    text = f"this starts an empty cluster, and {', and '.join(sources)}; to get its data back, {remedy}"
    if dry_run:  # A dry run asks no questions, so the warning becomes a note.
        planned = planned._replace(notes=(f"{state.name}: {text}", *planned.notes))
    return planned._replace(consents=(*planned.consents, Consent("empty", state.name, text)))


def starts_cluster(planned: Plan, desired: DesiredState, state: ClusterState) -> bool:
    """Whether a plan starts a new cluster: an empty, a restored or a recovered one."""
    # After REPLACE_DATA, the disks no longer show which cluster was replaced.
    return any(step.action is Action.REPLACE_DATA for step in planned.steps) or starts_empty(planned, desired, state)


def cluster_start_record(desired: DesiredState, state: ClusterState, history: BackupHistory) -> ClusterStartRecord:
    """Return the lineage record for the cluster that a plan starts. `history` must contain a backup.

    An empty cluster breaks the lineage. A restore or a recovery continues the lineage that its data belongs to. It adds
    no break, and closes only the breaks that came after its backup.
    """
    restoration = desired.find(Restoration)
    if restoration is None:
        emptied = LineageBreak(after=history.manifests[-1].backup.id, reason=EMPTY_DEPLOY_REASON)
        return history.start(hexadecimal(bootstrap_ids(state.cluster)[0]), (*history.breaks, emptied))
    recovery = desired.find(Recovery)
    if recovery is not None and (source := newest_disk(state, recovery)):
        lost = CurrentData(hexadecimal(source.disk.log.cluster_id), frozenset({source.member.peer_url}))
        recovered = restored_cluster_id([source.member], source.token)
        return history.start(hexadecimal(recovered), history.breaks_for(lost))
    breaks = history.breaks
    manifest = restoration.manifest
    if manifest is not None and manifest.cluster == state.name:
        breaks = tuple(gap for gap in breaks if gap.after < manifest.backup.id)
    start = history.start(hexadecimal(restored_cluster_id(state.members, restoration.token)), breaks)
    if manifest is None:
        return start
    can_bump = has_feature(parse_version(state.members[0].settings.etcd_version), BUMP_REVISION)
    return start.model_copy(update={"restored": manifest.backup.manifest, "bump": restoration.bump if can_bump else 0})
