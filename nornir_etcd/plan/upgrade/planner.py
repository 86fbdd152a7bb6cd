"""Plans a change of etcd's version, one member at a time.

Followers come first, the leader last (https://etcd.io/docs/v3.5/upgrades/upgrade_3_5/). An interrupted run is
recognized without a record: if a member's manifest has the expected image, but the member does not run it yet, that
member is finished first.
"""

from collections.abc import Collection, Iterator
from dataclasses import replace
from datetime import UTC, datetime, timedelta

from nornir_etcd.etcd.versions import parse_version, version_or_none
from nornir_etcd.exceptions import argument
from nornir_etcd.model.definition import image_of
from nornir_etcd.model.member_state import MemberState
from nornir_etcd.model.refusal import Refusal
from nornir_etcd.model.state import ClusterState, no_quorum_refusal
from nornir_etcd.pki.store_content import StoreContent
from nornir_etcd.plan.actions import Action
from nornir_etcd.plan.apiserver.endpoints import plan_updates_before_restarts
from nornir_etcd.plan.certificates.issue import plan_certificates
from nornir_etcd.plan.data.backup import MAX_BACKUP_AGE, snapshot_sender
from nornir_etcd.plan.data.backup_reason import OwnBackups, why_no_backup_counts
from nornir_etcd.plan.deployment import ansible_role, images, moves, releases, rolling_restart
from nornir_etcd.plan.deployment.diffs import definition_diffs
from nornir_etcd.plan.desired import DesiredState
from nornir_etcd.plan.gate.steps import stop_refusal
from nornir_etcd.plan.members import data_directory
from nornir_etcd.plan.quorum import HEALTHY_FIRST, margin_without
from nornir_etcd.plan.step import Plan, Step
from nornir_etcd.plan.upgrade import rehearsal
from nornir_etcd.plan.upgrade.facts import facts
from nornir_etcd.plan.upgrade.policy import Verdict, evaluate_change
from nornir_etcd.unknown import Unknown

UPGRADE_WINDOW = timedelta(days=1)
"""The age up to which a backup or a manifest counts as part of an upgrade that has already begun."""


def plan_upgrade(desired: DesiredState, state: ClusterState, store: StoreContent) -> Plan:
    """Plan a version change, if the cluster needs no other changes first. Requires a deep observation."""
    # A single-member cluster does not answer during its version change.
    under_way = len(state.members) == 1 and unfinished_upgrades(desired, state)
    if state.phase != "live" and not under_way:  # Any other refusal would only follow from the missing quorum.
        return Plan(refusals=(no_quorum_refusal(state, HEALTHY_FIRST),), final=True)
    if refusals := [*implicit_downgrade_refusals(desired, state), *moves.pending_move_refusals(state, desired.scope)]:
        return Plan(refusals=tuple(refusals))
    if desired.get(rehearsal.Rehearsal).mode == "only":
        return rehearsal.plan_rehearsal_only(desired, state, evaluate_upgrade(desired, state))
    certificates = plan_certificates(desired, state, store)
    roles = ansible_role.not_taken_over_refusals(state, desired.scope)
    refusals = [*data_directory.member_refusals(state), *certificates.refusals, *roles]
    if not roles and (due := [*certificates.issue, *certificates.place]):
        refusals.append(
            Refusal(
                "certificate.due",
                state.name,
                f"certificates must be up to date first ({due[0].host or 'the controller'}: {due[0].reason})",
                remedy="run `nornir-etcd certs renew` first",
            )
        )
    planned = _plan_members(desired, state)
    if planned.refusals or (refusals and planned.waves):
        return Plan(refusals=(*refusals, *planned.refusals), notes=planned.notes)
    return planned


def _plan_members(desired: DesiredState, state: ClusterState) -> Plan:
    """Plan the change of every member to the version in the inventory."""
    begun = unfinished_upgrades(desired, state)
    verdict = evaluate_upgrade(desired, state, begun)
    diffs = definition_diffs(state, desired.definitions, desired.scope)
    # Differences other than the image are left to deploy.
    differ = [member for member in state.on(diffs.keys() - begun) if member.definition is not None]
    pending = {member.name for member in differ if not _has_image(member, desired)}
    if not begun | pending:
        return Plan(notes=_nothing_to_do_notes(state))
    state_after_finish = replace(state, healthy=state.healthy | begun, restarting=state.restarting - begun)
    # The policy and preflight refuse a member that does not answer and whose change has not begun.
    serving = {name: diffs[name] for name in pending & state.healthy}
    changes, unsafe = rolling_restart.plan_rolling_restart(desired, state_after_finish, serving, Action.UPGRADE_MEMBER)
    finishing = [_finish_step(member, state, diffs.get(member.name)) for member in state.on(begun)]
    refusals = [
        # Without a quorum, this is a single member, which was checked when its change began.
        *(verdict.refusals if state.phase == "live" else ()),
        *_missing_definition_refusals(desired, state),
        *unsafe,
        *rolling_restart.unverifiable_start_refusals(state, begun | pending),
    ]
    stopped = state.on({step.host for step in finishing if step.disruptive})
    refusals += filter(
        None, (stop_refusal(member, state, accept_downtime=desired.accept_downtime) for member in stopped)
    )
    waves = [
        images.pull_steps(state, desired.scope),
        _backup_steps(desired, state, started=verdict.started or bool(begun)),
        *(_downgrade_waves(state) if verdict.kind == "downgrade-minor" else ()),
        *((step,) for step in finishing),
        *rehearsal.with_rehearsals(desired, plan_updates_before_restarts(desired, state_after_finish), changes),
    ]
    direction = "downgrade" if releases.downgrade_refusal(state) else "upgrade"
    path = (f"{direction} path: {verdict.path}",) if len(verdict.stages) > 1 else ()
    return Plan(tuple(filter(None, waves)), tuple(refusals), path + verdict.warnings)


def implicit_downgrade_refusals(desired: DesiredState, state: ClusterState) -> list[Refusal]:
    """Refuse a release that is older than that of a member, unless the operator has named it or begun a downgrade."""
    if desired.names_version or releases.downgrade_has_begun(state):
        return []
    refusal = releases.downgrade_refusal(state)
    expected = state.members[0].settings.etcd_version
    alternative = f"or, to downgrade to {expected}, pass it with {argument('to')}"
    return [replace(refusal, remedy=f"{refusal.remedy} {alternative}")] if refusal else []


def evaluate_upgrade(desired: DesiredState, state: ClusterState, begun: Collection[str] = ()) -> Verdict:
    """Return the verdict on changing the cluster to the version in the inventory.

    Args:
        desired: the expected state.
        state: the state from a deep observation.
        begun: the members whose change has begun. Their change may be finished even if they do not answer.
    """
    versions = releases.running_releases(state)
    for name in [name for name in begun if isinstance(versions[name], Unknown)]:
        del versions[name]
    expected = releases.expected_release(state)
    available = sorted(releases.tags_by_release(state))
    return evaluate_change(versions, expected, facts(state, desired.definitions), available)


def unfinished_upgrades(desired: DesiredState, state: ClusterState) -> frozenset[str]:
    """Return the members whose manifest has the expected image, but that do not run it yet or do not answer."""
    members = [member for member in state.on(desired.scope) if _has_image(member, desired)]
    return frozenset(member.name for member in members if not is_upgraded(member, state))


def _has_image(member: MemberState, desired: DesiredState) -> bool:
    """Whether the manifest on a host has the expected image."""
    return image_of(member.definition or "") == image_of(desired.definitions[member.name])


def is_upgraded(member: MemberState, state: ClusterState) -> bool:
    """Whether a member serves with the expected release and image, and is not about to restart."""
    if member.status is None or member.name not in state.healthy - state.restarting:
        return False
    expected = parse_version(member.settings.etcd_version)
    return version_or_none(member.status.version) == expected and not _runs_another_image(member)


def _runs_another_image(member: MemberState) -> bool:
    """Whether the member's container certainly runs a different image than expected.

    Only the image distinguishes two builds of one release. The image also differs if the kubelet has not applied a new
    manifest, for example because it is stopped.
    """
    container = member.host.container
    images = member.host.images
    expected = member.settings.etcd_image
    if container is None or not container.running or isinstance(images, Unknown) or expected not in images:
        return False
    return images[expected] != container.image_id


def _missing_definition_refusals(desired: DesiredState, state: ClusterState) -> list[Refusal]:
    members = [member for member in state.on(desired.scope) if member.host.error is None and member.definition is None]
    return [
        Refusal(
            "file.missing",
            member.name,
            f"{member.paths.definition} is missing",
            remedy="run `nornir-etcd deploy` first",
        )
        for member in members
    ]


def _backup_steps(desired: DesiredState, state: ClusterState, *, started: bool) -> tuple[Step, ...]:
    """Return the step that saves a backup; none if this upgrade already has one, or no member can send its database."""
    now = desired.now
    # A backup from before the last change of any manifest belongs to an earlier upgrade.
    changed = datetime.fromtimestamp(max(member.definition_mtime for member in state.members), tz=UTC)
    max_age, since = (UPGRADE_WINDOW, now - UPGRADE_WINDOW) if started else (MAX_BACKUP_AGE, changed)
    host = snapshot_sender(state, {member.name for member in state.members})
    # Ignore backups from the future, which a wrong clock can cause.
    backup_times = desired.get(OwnBackups, default=OwnBackups()).times
    if not host or any(since <= taken <= now and now - taken < max_age for taken in backup_times):
        return ()
    return (Step(host, Action.SAVE_BACKUP, why_no_backup_counts(backup_times, now, max_age)),)


def _downgrade_waves(state: ClusterState) -> Iterator[tuple[Step, ...]]:
    """Yield the steps after which every member can start with the previous minor version.

    The first one enables etcd's downgrade, unless that was done before, since etcd rejects a second request. Then every
    member converts its storage by itself.
    """
    expected = releases.expected_release(state)
    reason = f"members start with {expected.major}.{expected.minor} only after etcd has converted their storage"
    first = [] if releases.enabled_downgrades(state) else [state.leader or state.members[0].name]
    waiting = [
        member.name
        for member in state.members
        if member.status and (version_or_none(member.status.storage_version) or expected).series > expected.series
    ]
    for hosts in (first, [name for name in waiting if name not in first]):
        yield tuple(Step(name, Action.ENABLE_DOWNGRADE, reason) for name in hosts)


def _finish_step(member: MemberState, state: ClusterState, diff: str | None) -> Step:
    """Return the step that finishes a member's change, before another member is stopped.

    `diff` shows the change to the currently expected manifest; None if the host already has it.
    """
    margin = str(margin_without(member, state)) if state.member_list else ""
    if diff is None:
        reason = f"an earlier run changed the {member.deploy_mode.noun}, and the member does not serve with it yet"
        return Step(member.name, Action.FINISH_UPGRADE, reason, margin=margin)
    reason = f"an earlier run changed the {member.deploy_mode.noun}, and the member does not run with it yet"
    reason += ": it is changed again to match the inventory" if diff else ""
    stops = not member.is_surely_down
    return Step(member.name, Action.UPGRADE_MEMBER, reason, disruptive=stops, margin=margin, diff=diff)


def _nothing_to_do_notes(state: ClusterState) -> tuple[str, ...]:
    """Return what to report if there is nothing to do."""
    expected = state.members[0].settings.etcd_version
    lagging = []
    for member in state.members:
        if not is_upgraded(member, state):
            version = f"runs {member.status.version}" if member.status else "does not report its version"
            lagging.append(f"{member.name} {version}")
    note = f"every member runs {expected} already"
    if lagging:
        note = f"nothing to do for {expected} on the selected hosts: {', '.join(lagging)}"
    cancel = "is enabled; to cancel it: etcdctl downgrade cancel"
    return (note, *(f"a downgrade to {target} {cancel}" for target in releases.enabled_downgrades(state)))
