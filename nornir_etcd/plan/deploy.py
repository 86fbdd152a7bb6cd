"""Plans a deployment: certificates, images, starts, rolling restarts and joins."""

from dataclasses import replace

from nornir_etcd.exceptions import argument
from nornir_etcd.model.refusal import Refusal
from nornir_etcd.model.state import ClusterState
from nornir_etcd.pki.store_content import StoreContent
from nornir_etcd.plan.apiserver.endpoints import hosts_to_update, plan_updates_before_restarts
from nornir_etcd.plan.certificates.ca_rotation import RotationOptions
from nornir_etcd.plan.certificates.existing import CertificatePlan
from nornir_etcd.plan.certificates.issue import plan_certificates
from nornir_etcd.plan.deployment import (
    ansible_role,
    images,
    moves,
    releases,
    rolling_restart,
)
from nornir_etcd.plan.deployment.diffs import definition_diffs
from nornir_etcd.plan.desired import DesiredState
from nornir_etcd.plan.gate.apiservers import api_refusal
from nornir_etcd.plan.member_data import judge_data
from nornir_etcd.plan.members import data_directory
from nornir_etcd.plan.members.planner import hosts_to_join, plan_members
from nornir_etcd.plan.remedies import needs_replacing
from nornir_etcd.plan.step import Plan, ordered_waves
from nornir_etcd.plan.unlisted import never_started
from nornir_etcd.plan.upgrade.policy import release_refusals


def plan_deploy(desired: DesiredState, state: ClusterState, store: StoreContent) -> Plan:
    """Plan to bring the existing members in line with the inventory. Once they are, plan for hosts that join."""
    lost = frozenset(member.name for member in state.members if member.replaced_cluster)
    if lost and state.member_list is None:  # First start the new cluster that has replaced the cluster of these hosts.
        return _plan_existing_members(desired, state, store, lost)
    if starting := _plan_starts_first(desired, state, store):
        return starting
    # If another tool built the cluster, that tool may have removed a host that is still in the inventory.
    new = hosts_to_join(state) if state.cluster.managed else hosts_to_join(state) & lost
    has_learner = len(state.voters) < len(state.listed)
    if not new & desired.scope or not has_learner:  # Otherwise no member is restarted until the learner votes.
        planned = _plan_existing_members(desired, state, store, new)
        if not new or planned.refusals:
            return planned
        if planned.steps:
            if refusal := api_refusal(plan_members(desired, state, store), desired, state):
                return Plan(refusals=(refusal,))
            later = f"{', '.join(sorted(new))} will join after that"
            return planned._replace(again=True, notes=(*planned.notes, later))
    return plan_members(desired, state, store)


def _plan_starts_first(desired: DesiredState, state: ClusterState, store: StoreContent) -> Plan | None:
    """Plan only to start the members with whole data, if others have to be replaced; None if there is no such start.

    A member can only be replaced while the others run, so its state must not keep them from starting.
    """
    verdicts = judge_data(state)
    down = [member for member in state.members if member.name not in state.healthy]
    whole = {member.name for member in state.members if verdicts[member.name].can_start}
    unusable = frozenset(member.name for member in down if needs_replacing(member, verdicts[member.name], state))
    stopped = desired.scope & whole - state.healthy
    if not unusable or not stopped or (state.member_list is None and len(whole) < state.cluster.quorum):
        return None
    planned = _plan_existing_members(desired._replace(scope=stopped), state, store, unusable)
    return planned if planned.steps else None


def _plan_existing_members(
    desired: DesiredState, state: ClusterState, store: StoreContent, new: frozenset[str]
) -> Plan:
    """Plan the changes on hosts that are members or that bootstrap the cluster. The hosts in `new` join later."""
    if moved := data_directory.moved_member_refusals(state):
        return Plan(refusals=tuple(moved), final=True)
    scope = desired.scope - new
    first_start = _first_starts(state) - new
    refusals = [
        *data_directory.member_refusals(state, new),
        *releases.version_refusals(state),
        *release_refusals(state),
        *ansible_role.role_refusals(state),
        *moves.move_refusals(state, scope),
    ]
    if unselected := first_start - scope:
        fault = f"a new cluster starts on all its hosts, the selection leaves out {', '.join(sorted(unselected))}"
        refusals.append(Refusal("selection.partial", state.name, fault, remedy="select all its hosts"))
    # Prepare the first start on all hosts before it begins on any of them.
    unprepared = frozenset(member.name for member in state.on(first_start) if not member.is_prepared)
    certificates = plan_certificates(desired._replace(scope=scope), state, store, bootstrap=unprepared)
    diffs = definition_diffs(state, desired.definitions, scope)
    settling = state.restarting & state.healthy  # The manifests of these members may only have been touched.
    awaits = tuple(rolling_restart.await_steps(state, scope - (diffs.keys() - settling)))
    # The steps that wait come first, so the awaited members are healthy before any member is stopped.
    awaited = frozenset(step.host for step in awaits)
    state_after_waits = replace(state, healthy=state.healthy | awaited, restarting=state.restarting - awaited)
    (together, *alone), doubtful = rolling_restart.plan_starts(state, diffs)
    rolling, unsafe = rolling_restart.plan_rolling_restart(desired, state_after_waits, diffs)
    unprovable = rolling_restart.unverifiable_start_refusals(state, awaited | diffs.keys())
    refusals += [*certificates.refusals, *doubtful, *unsafe, *unprovable]
    if rolling:
        refusals += rolling_restart.restart_refusals(state, awaited | diffs.keys() | new)
    if refusals:
        return Plan(refusals=tuple(refusals))
    notes = (*ansible_role.role_notes(state, desired.definitions), *certificates.notes, *moves.move_notes(state, diffs))
    if not desired.accept_downtime and (doubts := list(rolling_restart.may_serve_refusals(state, diffs))):
        return _certificates_first(certificates, doubts, notes)
    waves = [images.pull_steps(state, scope), *certificates.copy_waves(state), together + awaits, *alone]
    clients = plan_updates_before_restarts(desired, state) if desired.find(RotationOptions) is None else ()
    # API servers only get the endpoints of members that are known to run.
    again = state.member_list is None and any(waves) and bool(hosts_to_update(desired, state))
    return Plan(ordered_waves(certificates.issue, [*waves, *clients, *rolling]), notes=notes, again=again)


def _certificates_first(certificates: CertificatePlan, doubts: list[Refusal], notes: tuple[str, ...]) -> Plan:
    """Plan only the certificates, because etcd may answer after that. Refuse if they are already correct."""
    waves = ordered_waves(certificates.issue, [certificates.place, certificates.clients])  # There is no quorum to lose.
    if not waves:
        again = f"run the same command again, or pass {argument('accept_downtime', '=True')} to restart it anyway"
        unclear = f"not restarted, since the cluster may serve clients: {again}"
        return Plan(refusals=tuple(doubt.with_remedy(unclear) for doubt in doubts))
    later = tuple(f"{doubt}; restarts are planned after that" for doubt in doubts)
    return Plan(waves, notes=notes + later, again=True)


def _first_starts(state: ClusterState) -> frozenset[str]:
    """Return the hosts whose member has never had data."""
    members = [member for member in state.members if member.host.error is None and not member.has_data]
    return frozenset(member.name for member in members if member.entry is None or never_started(member.entry))
