"""Plans to restore a cluster from a backup.

While the current cluster runs, the restored data is put beside the current data on every host. Then everything stops,
the data directories are swapped, and the restored cluster starts. The names of the data directories show how far an
interrupted restore has come (`progress.py`).
"""

import hashlib
from collections.abc import Iterator, Sequence
from contextlib import suppress

from nornir_etcd.etcd.flags import REQUEST_BYTES
from nornir_etcd.etcd.numbers import quota_in
from nornir_etcd.etcd.versions import parse_version
from nornir_etcd.model.backup_manifest import CONTROLLER
from nornir_etcd.model.host_paths import host_flags
from nornir_etcd.model.member_state import MemberState
from nornir_etcd.model.paths import REMOVED_INFIX
from nornir_etcd.model.refusal import Refusal
from nornir_etcd.model.state import ClusterState, restored_cluster_id
from nornir_etcd.pki.store_content import StoreContent
from nornir_etcd.plan.actions import Action
from nornir_etcd.plan.certificates.issue import plan_certificates
from nornir_etcd.plan.data import progress
from nornir_etcd.plan.data.restoration import REVISION_BUMP, Restoration
from nornir_etcd.plan.data.restore_notes import consequence, notes_beforehand
from nornir_etcd.plan.data.restore_transfer import space_refusals, transfer_notes
from nornir_etcd.plan.data.space import expected_quota
from nornir_etcd.plan.deployment import ansible_role, images, releases
from nornir_etcd.plan.desired import DesiredState
from nornir_etcd.plan.quorum import runtime_refusal
from nornir_etcd.plan.step import Consent, Plan, Step, Waves, ordered_waves, steps
from nornir_etcd.plan.unlisted import unlisted_remedy
from nornir_etcd.unknown import Unknown

ACTIONS_WITH_ROLLBACK = (
    Action.REBUILD_DATA,
    Action.STOP_APISERVER,
    Action.STOP_MEMBER,
    Action.REPLACE_DATA,
    Action.START_RESTORED_MEMBER,
    Action.COMPARE_DATA,
)
"""The actions whose failure rolls a restore or recovery back to the previous state."""
_FETCH_STEP = Step("", Action.FETCH_BACKUP, "to verify the backup before stopping anything")


def restore_token(state: ClusterState, restoration: Restoration, chosen: str) -> str:
    """Return the token for the restored cluster. An interrupted restore of the same data keeps its token.

    Args:
        state: the cluster's state.
        restoration: the data to restore; its own token does not matter.
        chosen: a random text for a new token.
    """
    source = restoration.manifest.backup.id if restoration.manifest else "file"
    members = ",".join(sorted(f"{member.name}={member.peer_url}" for member in state.members))
    digest = hashlib.sha256(f"{restoration.sha256} {members}".encode()).hexdigest()[:12]
    start = f"{source}{progress.TOKEN_SEPARATOR}{digest}{progress.TOKEN_SEPARATOR}"
    new = f"{start}{_bump_count(state, restoration)}{progress.TOKEN_SEPARATOR}{chosen}"
    return next(
        (token for token in progress.all_tokens(state) if token.startswith(start) and _may_continue(state, token)), new
    )


def _bump_count(state: ClusterState, restoration: Restoration) -> int:
    """Return the multiple of `REVISION_BUMP` that lifts the restored revision above all that clients have seen.

    After a restore, the cluster's revision is far above that of its backups. A second restore must exceed it too.
    """
    newest = max([restoration.newest, *_revisions(state)])
    restored = restoration.manifest.revision if restoration.manifest else 0
    return max(0, newest - restored + REVISION_BUMP // 2) // REVISION_BUMP + 1


def _revisions(state: ClusterState) -> list[int]:
    return [member.status.revision for member in state.members if member.status]


def plan_restore(desired: DesiredState, state: ClusterState, store: StoreContent) -> Plan:
    """Plan to restore the data. The hosts first get the certificates and images that `deploy` would give them."""
    restoration = desired.find(Restoration)
    if restoration is None:
        return Plan()
    manifest = restoration.manifest
    # A backup from before an upgrade may be restored with its own release.
    is_older = manifest is not None and parse_version(manifest.etcd_version) <= releases.expected_release(state)
    may_be_older = desired.names_version or is_older or progress.interrupted_hosts(state)
    if not may_be_older and (newer := releases.downgrade_refusal(state)):
        return Plan(refusals=(newer,))
    certificates = plan_certificates(desired, state, store)
    files = manifest.files if manifest else ()
    lost_cas = not store.known and any(file.name.startswith(f"{CONTROLLER}/") for file in files)
    if lost_cas:  # The backup contains the cluster's CAs, so the next plan will have them.
        issue = tuple(step for step in certificates.issue if step.action not in {Action.MAKE_CA, Action.MAKE_ETCD_CA})
        certificates = certificates._replace(issue=issue, refusals=())
    if refusals := (*certificates.refusals, *ansible_role.role_refusals(state)):
        return Plan(refusals=refusals)
    before = ordered_waves(
        certificates.issue, [images.pull_steps(state, desired.scope), *certificates.copy_waves(state)]
    )
    planned = _plan_data(desired, state, restoration, before)
    return _with_cas(planned) if lost_cas and planned.steps else planned


def _plan_data(desired: DesiredState, state: ClusterState, restoration: Restoration, before: Waves) -> Plan:
    """Return the steps that replace the data and restart the cluster. The steps in `before` prepare the hosts."""
    members = state.members
    notes = tuple(notes_beforehand(state, restoration))
    in_place = _hosts_with_restored_data(state, restoration.token)
    replaced = [member for member in members if member.name not in in_place]
    lacking = [member for member in replaced if restoration.token not in progress.restored_tokens(member)]
    if refusals := (*_refusals(desired, state, restoration), *space_refusals(lacking, restoration)):
        return Plan(refusals=refusals, notes=notes)
    notes += tuple(transfer_notes(lacking, restoration))
    exchange = _swap_data_waves(state, restoration, before, replaced, lacking) if replaced else ()
    stopped = [member for member in members if member.host.has(member.paths.apiserver_stopped)]
    clients = [member for member in members if member in stopped or (exchange and member.host.apiserver is not None)]
    comparison = "to check revision and number of keys against the backup"
    if restoration.manifest is None:
        comparison = "to check that there are keys"
    start = (
        steps(members, Action.START_RESTORED_MEMBER, "to form a new cluster"),
        steps(members, Action.COMPARE_DATA, comparison),
    )
    waves = (
        *exchange,
        # Skip these steps once clients use the data: a failure would roll back, and lose their new writes.
        *(() if not exchange and _is_open_to_clients(state) else start),
        steps(clients, Action.START_APISERVER, "to serve the restored data"),
        tuple(Step(member.name, Action.KEEP_FORMER_DATA, previous_data_note(member)) for member in members),
    )
    consent = Consent("restore", state.name, consequence(desired, state, restoration), notes)
    return Plan(tuple(filter(None, waves)), notes=notes, consents=(consent,))


def _with_cas(planned: Plan) -> Plan:
    """Return a plan that first puts the backup's CAs into the controller's folder. The rest is then planned again."""
    cas = Step("", Action.RESTORE_CAS, "to give the controller the cluster's CAs from the backup")
    later = [wave for wave in planned.waves if wave[0].action is not Action.FETCH_BACKUP]
    return planned._replace(waves=((_FETCH_STEP,), (cas,), *later), again=True, horizon=2)


def _swap_data_waves(
    state: ClusterState,
    restoration: Restoration,
    before: Waves,
    replaced: Sequence[MemberState],
    lacking: Sequence[MemberState],
) -> Waves:
    """Return the steps that send the restored data to the `lacking` members, and put it in place on the `replaced`."""
    return (
        (_FETCH_STEP,) if lacking and restoration.manifest else (),
        *before,
        steps(lacking, Action.RESTORE_DATA, f"to unpack {restoration.name} beside the old data"),
        *stop_cluster_waves(state.members, "the restore", "to take the old cluster down"),
        steps(replaced, Action.REPLACE_DATA, "to switch to the restored data"),
    )


def stop_cluster_waves(members: Sequence[MemberState], change: str, reason: str) -> Waves:
    """Return the waves that stop the API servers on the members' hosts, and then every etcd."""
    clients = [member for member in members if member.host.apiserver is not None]
    return (
        steps(clients, Action.STOP_APISERVER, f"to prevent writes during {change}"),
        steps(_possibly_running_members(members), Action.STOP_MEMBER, reason),
    )


def _possibly_running_members(members: Sequence[MemberState]) -> list[MemberState]:
    return [member for member in members if member.has_definition or not member.host.is_idle]


def undo_restore(state: ClusterState, *, lived: bool) -> Waves:
    """Return the steps that roll back a failed restore.

    Args:
        state: the cluster's state.
        lived: whether the previous cluster had a quorum.
    """
    changed = [member for member in state.members if progress.is_interrupted(member)]
    etcds = [member for member in changed if lived and member.host.has(member.paths.stopped)]
    # If no data was replaced yet, a running member still has its original data and need not stop.
    running = _possibly_running_members(state.members) if progress.tokens_in_progress(state) else []
    waves = (
        steps(running, Action.STOP_MEMBER, "the restore failed"),
        steps(
            changed,
            Action.PUT_BACK,
            "to return to the old data, and start what was stopped",
        ),
        steps(etcds, Action.AWAIT_MEMBER, "to check that the member runs with its old data"),
    )
    return tuple(filter(None, waves))


def _hosts_with_restored_data(state: ClusterState, token: str) -> set[str]:
    """Return the hosts on which the member's data is that of the restored cluster."""
    cluster_id = restored_cluster_id(state.members, token)
    readable = [(member.name, member.data) for member in state.members if not isinstance(member.data, Unknown)]
    return {name for name, data in readable if data.cluster_id == cluster_id}


def _may_continue(state: ClusterState, token: str) -> bool:
    """Whether an interrupted restore can continue with its token.

    Members start once all hosts have their data. If a member may have started and has lost its data since, it must not
    rejoin the same cluster, because it would have forgotten its vote.
    """
    is_complete = len(_hosts_with_restored_data(state, token)) == len(state.members)
    return is_complete or any(token in progress.restored_tokens(member) for member in state.members)


def _is_open_to_clients(state: ClusterState) -> bool:
    """Whether an interrupted restore has let clients use the restored data. If so, all hosts have verified it."""
    return any(member.host.apiserver is not None or not progress.replaced_tokens(member) for member in state.members)


def _quotas(desired: DesiredState, state: ClusterState) -> Iterator[int]:
    """Yield the known quotas in bytes with which the members will start. An adopted member may keep its own."""
    for member in state.members:
        quota = expected_quota(member, state)
        if isinstance(quota, Unknown):
            with suppress(ValueError):
                quota = quota_in(host_flags(desired.definitions.get(member.name, "")))
        if not isinstance(quota, Unknown) and quota > 0:
            yield quota


def _refusals(desired: DesiredState, state: ClusterState, restoration: Restoration) -> Iterator[Refusal]:
    """Yield why the cluster cannot be restored, one line each."""
    settings = state.members[0].settings
    manifest = restoration.manifest
    version = parse_version(settings.etcd_version)
    if manifest is not None and parse_version(manifest.etcd_version).series != version.series:
        minor = ".".join(map(str, parse_version(manifest.etcd_version).series))
        yield Refusal(
            "restore.version",
            state.name,
            f"{restoration.name} was written by etcd {minor}, but etcd_version is {settings.etcd_version}",
            remedy=f"set it to a release of {minor}, and run `nornir-etcd upgrade` after the restore",
        )
    quota = min(_quotas(desired, state), default=None)
    if quota is not None and restoration.size + REQUEST_BYTES >= quota:
        fault = f"{restoration.size} bytes fill the members' quota ({quota})"
        yield Refusal(
            "restore.quota",
            state.name,
            f"{restoration.name}: {fault}, and etcd would refuse all writes",
            remedy="raise etcd_quota_backend_bytes, and defragment after the restore",
        )
    expected = {member.peer_url for member in state.members}
    for info in state.listed:
        if not expected & set(info.peer_urls):
            fault = f"member {info.label} ({', '.join(info.peer_urls)}) is live and not in the inventory"
            yield Refusal(
                "member.unlisted",
                state.name,
                f"{fault}: it would keep running with the present data",
                remedy=unlisted_remedy(info),
            )
    for member in state.members:
        yield from _host_refusals(member)


def _host_refusals(member: MemberState) -> Iterator[Refusal]:
    data = member.data
    apiserver = member.host.apiserver
    if isinstance(data, Unknown):
        yield Refusal(
            "data.unreadable",
            member.name,
            f"{member.settings.etcd_data_dir} could not be read: {data.reason}",
            remedy="nothing is changed while its state is unclear",
        )
    elif data.state == "other" and not {"member"} >= {name.partition("/")[0] for name in data.content}:
        names = ", ".join(data.content[:5])
        yield Refusal(
            "data.foreign",
            member.name,
            f"{member.settings.etcd_data_dir} holds files that are not etcd's: {names}",
            remedy="empty it or set etcd_data_dir to another directory",
        )
    yield from filter(None, [runtime_refusal(member)])
    if isinstance(apiserver, Unknown):
        yield Refusal("apiserver.unknown", member.name, f"it is unknown whether an API server runs: {apiserver.reason}")
    elif apiserver is not None and (apiserver.manifest is None or isinstance(apiserver.manifest, Unknown)):
        why = apiserver.manifest.reason if apiserver.manifest else f"it is not at {member.paths.apiserver_manifest}"
        yield Refusal(
            "apiserver.manifest",
            member.name,
            f"an API server runs, and its manifest cannot be read: {why}",
            remedy="set etcd_apiserver_manifest",
        )


def previous_data_note(member: MemberState) -> str:
    """Return a note on where a restore or recovery leaves the previous data, and when it may be deleted."""
    until = "delete it only when nobody needs it and no lost host can come back"
    return f"any old data stays in {member.paths.guard}{REMOVED_INFIX}*: {until}"
