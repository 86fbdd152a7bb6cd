"""Plans to restore a cluster from a backup.

While the current cluster runs, the restored data is put beside the current data on every host. Then everything stops,
the data directories are swapped, and the restored cluster starts. The names of the data directories show how far an
interrupted restore has come (`progress.py`).
"""

import hashlib
from collections.abc import Iterator, Sequence

from nornir_etcd.etcd.versions import parse_version
from nornir_etcd.exceptions import argument
from nornir_etcd.model.member_state import MemberState
from nornir_etcd.model.refusal import Refusal
from nornir_etcd.model.state import ClusterState, restored_cluster_id
from nornir_etcd.pki.store_content import StoreContent
from nornir_etcd.plan.actions import Action
from nornir_etcd.plan.certificates.existing import CertificatePlan
from nornir_etcd.plan.certificates.issue import plan_certificates
from nornir_etcd.plan.data import exchange, progress
from nornir_etcd.plan.data.prerequisites import Prerequisites, program_steps, swap_refusals
from nornir_etcd.plan.data.restoration import REVISION_BUMP, Restoration
from nornir_etcd.plan.data.restore_ca import ca_step
from nornir_etcd.plan.data.restore_notes import consequence, notes_beforehand
from nornir_etcd.plan.data.restore_transfer import space_refusals, transfer_notes
from nornir_etcd.plan.deployment import ansible_role, releases
from nornir_etcd.plan.desired import DesiredState
from nornir_etcd.plan.member_changes import restored_quota_refusals
from nornir_etcd.plan.quorum import runtime_refusal
from nornir_etcd.plan.step import Consent, Plan, Step, Waves, loss_consents, ordered_waves, steps
from nornir_etcd.plan.unlisted import unlisted_remedy
from nornir_etcd.unknown import Unknown

_FETCH_STEP = Step("", Action.FETCH_BACKUP, "to verify the backup before stopping anything")


def restore_token(state: ClusterState, restoration: Restoration, chosen: str) -> str:
    """Return the token for the restored cluster. An interrupted restore of the same data keeps its token.

    Args:
        state: the cluster's state.
        restoration: the data to restore; its own token does not matter.
        chosen: a random text for a new token.
    """
    start = _token_start(state, restoration)
    new = f"{start}{_bump_count(state, restoration)}{progress.TOKEN_SEPARATOR}{chosen}"
    return next(
        (token for token in progress.all_tokens(state) if token.startswith(start) and _may_continue(state, token)), new
    )


def _token_start(state: ClusterState, restoration: Restoration) -> str:
    """Return the part of a token that identifies the data, and the members that get it."""
    source = restoration.manifest.backup.id if restoration.manifest else "file"
    members = ",".join(sorted(f"{member.name}={member.peer_url}" for member in state.members))
    digest = hashlib.sha256(f"{restoration.sha256} {members}".encode()).hexdigest()[:12]
    return f"{source}{progress.TOKEN_SEPARATOR}{digest}{progress.TOKEN_SEPARATOR}"


def data_to_restore(state: ClusterState, found: Restoration, *, is_named: bool, chosen: str) -> Restoration:
    """Return the data to restore, with its token. An unfinished restore continues, unless other data is named.

    Args:
        state: the cluster's state.
        found: the data that the operator has named, or else the backup that is the default.
        is_named: whether the operator has named it.
        chosen: a random text for a new token.
    """
    unpacked = None if is_named else unpacked_restoration(state)
    if unpacked is not None and not unpacked.token.startswith(_token_start(state, found)):
        return unpacked
    return found._replace(token=restore_token(state, found, chosen))


def unpacked_restoration(state: ClusterState) -> Restoration | None:
    """Return the data of an unfinished restore as the hosts have it, without its source; None if there is none."""
    replacement = progress.unfinished_replacement(state)
    if replacement is None or not replacement.is_restore:
        return None
    return Restoration("the data of the unfinished restore", replacement.token, 0, "")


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
    new_ca = ca_step(state, store, restoration)
    is_adopted = new_ca is not None and new_ca.action is Action.ADOPT_CA
    certificates = CertificatePlan() if is_adopted else plan_certificates(desired, state, store, is_restored=True)
    if new_ca:  # The next plan will have the cluster's CAs.
        issue = tuple(step for step in certificates.issue if step.action not in {Action.MAKE_CA, Action.MAKE_ETCD_CA})
        certificates = certificates._replace(issue=issue, refusals=())
    if refusals := (*certificates.refusals, *ansible_role.role_refusals(state)):
        # If the backup could not be unpacked, that may be why the controller lacks the CAs.
        return Plan(refusals=(*filter(None, [restoration.controller_refusal]), *refusals))
    prerequisites = desired.get(Prerequisites, default=Prerequisites())
    restoring = _members_lacking_data(state, restoration.token)
    programs = program_steps(state, prerequisites, starting=state.members, restoring=restoring)
    before = ordered_waves(certificates.issue, [programs, *certificates.copy_waves(state)])
    planned = _plan_data(desired, state, restoration, before)
    return _with_cas(planned, new_ca) if new_ca and planned.steps else planned


def _plan_data(desired: DesiredState, state: ClusterState, restoration: Restoration, before: Waves) -> Plan:
    """Return the steps that replace the data and restart the cluster. The steps in `before` prepare the hosts."""
    members = state.members
    notes = tuple(notes_beforehand(state, restoration))
    replacement = progress.unfinished_replacement(state)
    if replacement is not None and replacement.token == restoration.token and replacement.is_irreversible:
        # Nothing more is discarded, so there is nothing to confirm. A host that has lost its data is repaired later.
        finishing = _finishing_waves(state, restoration, state.on(replacement.switched), stops_clients=False)
        # After a write, no outcome of the comparison could be acted on, and a mismatch would block every command.
        skipped = Action.COMPARE_DATA if replacement.has_writes else None
        waves = tuple(wave for wave in (*before, *finishing) if wave and wave[0].action is not skipped)
        return Plan(waves, notes=notes)
    in_place = _hosts_with_restored_data(state, restoration.token)
    replaced = [member for member in members if member.name not in in_place]
    lacking = _members_lacking_data(state, restoration.token)
    if refusals := (*_refusals(desired, state, restoration, lacking), *space_refusals(lacking, restoration)):
        return Plan(refusals=refusals, notes=notes)
    notes += tuple(transfer_notes(lacking, restoration))
    swapping = _swap_data_waves(state, restoration, before, replaced, lacking) if replaced else before
    waves = (*swapping, *_finishing_waves(state, restoration, members, stops_clients=bool(replaced)))
    consent = Consent("restore", state.name, consequence(desired, state, restoration), notes)
    # A restore that has begun is not held up, because etcd may be down until it continues.
    losses = () if progress.is_continued(state, restoration.token) else _loss_consents(state.name, restoration)
    return Plan(tuple(filter(None, waves)), notes=notes, consents=(*losses, consent))


def _loss_consents(cluster: str, restoration: Restoration) -> tuple[Consent, ...]:
    losses = loss_consents(cluster, restoration.losses)
    if restoration.new_ca is None:
        return losses
    return (Consent("new-ca", cluster, restoration.new_ca.reason, remedy=restoration.new_ca.remedy), *losses)


def _finishing_waves(
    state: ClusterState, restoration: Restoration, restored: Sequence[MemberState], *, stops_clients: bool
) -> Waves:
    """Return the steps that follow once the `restored` members have the restored data in place.

    Args:
        state: the cluster's state.
        restoration: the restored data.
        restored: the members of the restored cluster.
        stops_clients: whether earlier steps of the plan stop the API servers that run now.
    """
    clients = [
        member
        for member in state.members
        if member.host.has(member.paths.apiserver_stopped) or (stops_clients and member.host.apiserver is not None)
    ]
    comparison = "to check revision and number of keys against the backup"
    if restoration.manifest is None:
        comparison = "to check that there are keys"
    start = (
        steps(restored, Action.START_RESTORED_MEMBER, "to form a new cluster"),
        steps(restored, Action.COMPARE_DATA, comparison),
    )
    hosts = exchange.readable_hosts(state)
    keys = restoration.key_additions
    stopped = [member.name for member in clients]
    servers = [
        host for host in state.members if restoration.kubeadm_key_file and (host in clients or host.host.apiserver)
    ]
    return (
        *(start if stops_clients or not _is_verified(restored) else ()),
        # No key is added before this point, so a restore that is called off or rolled back leaves none behind.
        tuple(Step(name, Action.ADD_KEYS, f"to add {keys[name].text}") for name in stopped if name in keys),
        steps(clients, Action.START_APISERVER, "to serve the restored data"),
        steps(
            servers[:1], Action.UPDATE_KUBEADM_KEYS, f"so that `kubeadm upgrade` keeps {restoration.kubeadm_key_file}"
        ),
        tuple(Step(host.name, Action.KEEP_FORMER_DATA, exchange.previous_data_note(host)) for host in hosts),
    )


def _with_cas(planned: Plan, cas: Step) -> Plan:
    """Return a plan that first puts the cluster's CAs into the controller's folder. The rest is then planned again."""
    fetch = [wave for wave in planned.waves if wave[0].action is Action.FETCH_BACKUP]
    later = [wave for wave in planned.waves if wave not in fetch]
    consents = planned.consents
    if cas.action is Action.ADOPT_CA:
        consents = tuple(consent._replace(warnings=(*consent.warnings, cas.reason)) for consent in consents)
    return planned._replace(waves=(*fetch, (cas,), *later), again=True, horizon=len(fetch) + 1, consents=consents)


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
        exchange.settle_steps(state),
        *exchange.stop_cluster_waves(state, "the restore", "to take the old cluster down"),
        steps(replaced, Action.REPLACE_DATA, "to switch to the restored data"),
    )


def _hosts_with_restored_data(state: ClusterState, token: str) -> set[str]:
    """Return the hosts on which the member's data is that of the restored cluster."""
    cluster_id = restored_cluster_id(state.members, token)
    readable = [(member.name, member.data) for member in state.members if not isinstance(member.data, Unknown)]
    return {name for name, data in readable if data.cluster_id == cluster_id}


def _members_lacking_data(state: ClusterState, token: str) -> list[MemberState]:
    """Return the members whose hosts have yet to unpack the restored data."""
    in_place = _hosts_with_restored_data(state, token)
    replaced = (member for member in state.members if member.name not in in_place)
    return [member for member in replaced if token not in progress.restored_tokens(member)]


def _may_continue(state: ClusterState, token: str) -> bool:
    """Whether an interrupted restore can continue with its token.

    Members start once all hosts have their data. If a member may have started and has lost its data since, it must not
    get the same data again, because it would have forgotten its vote.
    """
    replacement = progress.unfinished_replacement(state)
    if replacement is not None and replacement.token == token and replacement.is_irreversible:
        return True
    is_complete = len(_hosts_with_restored_data(state, token)) == len(state.members)
    return is_complete or any(token in progress.restored_tokens(member) for member in state.members)


def _is_verified(restored: Sequence[MemberState]) -> bool:
    """Whether an interrupted restore has taken a step that follows the comparison of all members with the backup."""
    has_gone_on = any(member.host.apiserver is not None or not progress.replaced_tokens(member) for member in restored)
    return has_gone_on and all(member.has_definition for member in restored)


def _refusals(
    desired: DesiredState, state: ClusterState, restoration: Restoration, lacking: Sequence[MemberState]
) -> Iterator[Refusal]:
    """Yield why the cluster cannot be restored, one line each. The `lacking` members have yet to get the data."""
    if lacking and not restoration.sha256:
        names = ", ".join(member.name for member in lacking)
        problem = f"the data of the unfinished restore is not on {names}, nor among this cluster's backups"
        remedy = f"name it again with {argument('file')}, {argument('from_cluster')} or {argument('backup')}"
        yield Refusal("restore.source", state.name, problem, remedy=remedy)
    yield from restoration.key_refusals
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
    yield from restored_quota_refusals(restoration.name, restoration.size, desired, state)
    # A host that is being removed is stopped too. If it is dead, the others have a quorum without it.
    dead = [host for host in state.leaving if host.host.error is not None and host.status is None]
    expected = {host.peer_url for host in (*state.members, *exchange.former_members(state), *dead)}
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
    for member in lacking:
        yield from swap_refusals(member, desired.get(Prerequisites, default=Prerequisites()))


def _host_refusals(member: MemberState) -> Iterator[Refusal]:
    if isinstance(member.data, Unknown):
        yield exchange.unreadable_data(member, member.data)
    yield from exchange.foreign_files_refusals(member)
    yield from filter(None, [runtime_refusal(member)])
    yield from exchange.apiserver_refusals(member)
