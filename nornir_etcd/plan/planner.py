"""The planner: turns the expected and the actual state into ordered waves of steps. Pure: no I/O."""

from dataclasses import replace

from nornir_etcd.exceptions import argument
from nornir_etcd.model.in_place import reasons
from nornir_etcd.model.observation import ClusterObservation
from nornir_etcd.model.state import ClusterState, cluster_state, list_disagreement
from nornir_etcd.pki.trust import CLUSTER
from nornir_etcd.plan.actions import Action
from nornir_etcd.plan.apiserver.certificates import apiservers
from nornir_etcd.plan.apiserver.endpoints import before_restarts, followers
from nornir_etcd.plan.apiserver.planner import plan_apiservers, with_kubeadm_servers
from nornir_etcd.plan.certificates import ca_rotation
from nornir_etcd.plan.certificates.existing import CertificatePlan
from nornir_etcd.plan.certificates.issue import plan_certificates
from nornir_etcd.plan.data import progress
from nornir_etcd.plan.data.backup import backed_up, plan_backup
from nornir_etcd.plan.data.maintenance import plan_maintenance
from nornir_etcd.plan.data.recovery import plan_recovery
from nornir_etcd.plan.data.restore import plan_restore
from nornir_etcd.plan.deployment import (
    ansible_role,
    edits,
    images,
    moves,
    origin,
    other_tools,
    releases,
    rolling_restart,
)
from nornir_etcd.plan.deployment.diffs import manifest_diffs
from nornir_etcd.plan.deployment.restart_method import putting_back
from nornir_etcd.plan.desired import AS_DUE, Desired
from nornir_etcd.plan.gate.steps import gated
from nornir_etcd.plan.members import data_directory
from nornir_etcd.plan.members.leaders import plan_leader
from nornir_etcd.plan.members.planner import joins, plan_members
from nornir_etcd.plan.quorum import login_refusal
from nornir_etcd.plan.step import Plan, ordered_waves
from nornir_etcd.plan.unlisted import never_started
from nornir_etcd.plan.upgrade.planner import plan_upgrade
from nornir_etcd.plan.upgrade.policy import release_refusals
from nornir_etcd.signers.content import StoreContent

NEW_DATA = (Action.SET_DATA_ASIDE, Action.REPLACE_DATA)
"""After these steps, it does not matter who owned the data before."""
BY_RPC = frozenset({"space", "leader"})
"""These differences are changed through etcd or its tools. No file that starts a member is written."""


def plan(desired: Desired, observation: ClusterObservation, store: StoreContent) -> Plan:
    """Return the plan. If there are refusals, it has all reasons and no steps."""
    allowed = desired.allowed
    state = cluster_state(desired.cluster, observation)
    if not allowed or "backup" in allowed:
        return plan_backup(state, desired.scope) if allowed else Plan()
    if not state.cluster.declared:
        fault = "only its endpoints are known, so it can only be verified; use an inventory"
        return Plan(refusals=(f"{state.name}: {fault}",), final=True)
    if {"data", "quorum"} & allowed:
        desired = desired._replace(scope=frozenset(member.name for member in state.members))
    restarts = {"manifests", "members"} & allowed and desired.rehearsal != "only"
    if restarts and (interrupted := putting_back(state, desired.scope)):
        return Plan((interrupted,), notes=("the next steps are planned after that",), again=True)
    if refusals := _refusals(desired, state):
        return Plan(refusals=tuple(refusals), final=True)
    planners = {
        "quorum": plan_recovery,
        "members": plan_members,
        "data": plan_restore,
        "authority": _plan_rotation,
        "version": plan_upgrade,
        "manifests": _plan_deploy,
        "certificates": _plan_certificates,
        "apiservers": plan_apiservers,
        "space": plan_maintenance,
        "leader": plan_leader,
    }
    kind = next(kind for kind in planners if kind in allowed)
    # A host that cannot be read may be the one to replace.
    if kind not in {"quorum", "members", *BY_RPC} and (unreadable := _unreadable(desired, state)):
        return Plan(refusals=(*unreadable, *_for_the_others(desired, state, store)))
    planned = gated(planners[kind](desired, state, store), state, accept_downtime=desired.accept_downtime)
    return _completed(planned, desired, state)


def _refusals(desired: Desired, state: ClusterState) -> list[str]:
    """Return why a cluster must not be changed, if all other unknown values would follow from that."""
    allowed = desired.allowed
    refusals = origin.origin_refusals(
        state, data=bool(allowed - {"certificates", *BY_RPC}), files=bool(allowed - BY_RPC)
    )
    refusals = refusals or list(edits.edit_refusals(desired, state))
    if unclear := list_disagreement(state):
        refusals.append(f"{state.name}: {unclear}")
    continues = "data" in allowed or ("quorum" in allowed and progress.interrupted_command(state) != "restore")
    if not continues and (interruption := progress.interruption(state)):
        refusals.append(f"{state.name}: {interruption}")
    if "quorum" in allowed and state.live is None and (newer := releases.downgrade_refusal(state)):
        refusals.append(newer)
    return refusals


def _unreadable(desired: Desired, state: ClusterState) -> list[str]:
    """Refuse to change a host that could not be read. Without a quorum, all hosts must be readable."""
    members = state.on(desired.scope) if state.life == "live" else state.members
    errors = [member.host.error.reason for member in members if member.host.error is not None]
    return [*errors, *filter(None, map(login_refusal, state.members))]


def _for_the_others(desired: Desired, state: ClusterState, store: StoreContent) -> list[str]:
    """Return the command for the hosts that were read, if it works on them alone and there is something to do."""
    selected = state.on(desired.scope)
    readable = sorted(member.name for member in selected if member.host.error is None)
    lost = sorted(member.name for member in selected if member.host.error is not None)
    if not readable or not lost or not desired.allowed <= {"certificates", "manifests"}:
        return []
    if not plan(desired._replace(scope=frozenset(readable)), state.observation, store).steps:
        return []
    command = f"{'deploy' if 'manifests' in desired.allowed else 'certs renew'} --hosts {','.join(readable)}"
    if desired.renewal.within is not None:
        command += f" --within {desired.renewal.within}"
    command += " --force" if desired.renewal.force else ""
    return [f"{lost[0]}: {', '.join(readable)} can be changed without it; run `nornir-etcd {command}`"]


def _completed(planned: Plan, desired: Desired, state: ClusterState) -> Plan:
    """Refuse a plan whose members could not read their data. In clusters that others built, a backup comes first."""
    if refusals := tuple(edits.join_refusals(planned, desired, state)):
        return Plan(refusals=refusals, final=True)
    written = {step.host for step in planned.steps if step.action.touches == "manifest"}
    written -= {step.host for step in planned.steps if step.action in NEW_DATA}
    manifests = {host: desired.manifests[host] for host in written}
    if refusals := tuple(data_directory.ownership_refusals(state, manifests)):
        return Plan(refusals=refusals, notes=planned.notes)
    if {"data", "quorum", *BY_RPC} & desired.allowed or planned.refusals or desired.rehearsal == "only":
        return planned
    if not state.cluster.managed:
        diffs = {step.host for step in planned.steps if step.diff}
        changed = [member for member in state.on(written & diffs) if not member.is_moving]
        if refusals := tuple(other_tools.program_refusals(changed, desired)):
            return Plan(refusals=refusals, notes=planned.notes)
        cleared = [state.member(step.host) for step in planned.steps if step.action == Action.CLEAR_MEMBER]
        notes = (*reasons(changed), *other_tools.tool_notes(changed, desired), *other_tools.notes_on_keys(cleared))
        planned = planned._replace(notes=planned.notes + notes)
    planned = with_kubeadm_servers(planned, desired, state)
    if planned.refusals:
        return planned
    return other_tools.with_kubeadm_config(backed_up(planned, desired, state), desired, state)


def _plan_certificates(desired: Desired, state: ClusterState, store: StoreContent) -> Plan:
    planned = plan_certificates(desired, state, store)
    unclaimed = origin.unclaimed_among(state, {step.host for step in planned.place})
    if refusals := (*planned.refusals, *ansible_role.role_refusals(state), *unclaimed):
        return Plan(refusals=refusals)
    notes = ansible_role.role_notes(state, {}) if planned.place else ()
    return Plan(ordered_waves(planned.issue, planned.placing(state)), notes=notes + planned.notes)


def _plan_rotation(desired: Desired, state: ClusterState, store: StoreContent) -> Plan:
    """Plan what is missing in the current phase of a CA rotation; if nothing is, plan the next phase."""
    if roles := ansible_role.deploy_first(state, desired.scope):
        return Plan(refusals=tuple(roles))
    refusals = list(ca_rotation.rotation_refusals(desired, state, store))
    if left_out := {member.name for member in state.members} - desired.scope:
        fault = f"a CA is rotated on all members, the selection leaves out {', '.join(sorted(left_out))}"
        refusals.append(f"{state.name}: {fault}; select all")
    if refusals:
        return Plan(refusals=tuple(refusals))
    # Here, --force means to replace a new CA. It must not renew every certificate each time.
    planned = _plan_deploy(desired._replace(renewal=AS_DUE), state, store)
    if planned.refusals or planned.steps:
        return planned._replace(again=True)
    clients = apiservers(state, store, desired.scope)
    if clients.restarts and store.trust.trusted != (CLUSTER,):  # another tool's files are fine until a rotation begins
        return Plan(waves=clients.restarts, again=True)
    return ca_rotation.next_phase(desired, state, store, clients)


def _plan_deploy(desired: Desired, state: ClusterState, store: StoreContent) -> Plan:
    """Plan the differences on the members. If there are none, plan the next step for hosts that join."""
    lost = frozenset(member.name for member in state.members if member.replaced_cluster)
    if lost and state.live is None:  # start the cluster that has replaced theirs
        return _plan_present(desired, state, store, lost)
    # In a cluster that others built, they may have removed a host that the inventory still has.
    new = joins(state) if state.cluster.managed else joins(state) & lost
    has_learner = len(state.voters) < len(state.listed)
    if not new & desired.scope or not has_learner:  # otherwise restart no member until the learner votes
        planned = _plan_present(desired, state, store, new)
        if not new or planned.refusals:
            return planned
        if planned.steps:
            later = f"{', '.join(sorted(new))}: joined after that"
            return planned._replace(again=True, notes=(*planned.notes, later))
    return plan_members(desired, state, store)


def _plan_present(desired: Desired, state: ClusterState, store: StoreContent, new: frozenset[str]) -> Plan:
    """Plan the differences on hosts that are members or bootstrap their cluster. `new` hosts join later."""
    if moved := data_directory.moved_members(state):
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
    if left_out := first_start - scope:
        fault = f"a new cluster starts on all its hosts, the selection leaves out {', '.join(sorted(left_out))}"
        refusals.append(f"{state.name}: {fault}; select all")
    # Prepare the first start on all hosts before it begins on any of them.
    unprepared = frozenset(member.name for member in state.on(first_start) if not member.is_prepared)
    certificates = plan_certificates(desired._replace(scope=scope), state, store, bootstrap=unprepared)
    diffs = manifest_diffs(state, desired.manifests, scope)
    settling = state.restarting & state.healthy  # its manifest may only have been touched
    awaits = tuple(rolling_restart.awaits(state, scope - (diffs.keys() - settling)))
    # When the first member is stopped, members that the plan waits for are healthy: their step has proved it.
    awaited = frozenset(step.host for step in awaits)
    by_then = replace(state, healthy=state.healthy | awaited, restarting=state.restarting - awaited)
    (together, *alone), doubtful = rolling_restart.plan_starts(state, diffs)
    rolling, unsafe = rolling_restart.rolling(desired, by_then, diffs)
    unprovable = rolling_restart.unprovable(state, awaited | diffs.keys())
    refusals += [*certificates.refusals, *doubtful, *unsafe, *unprovable]
    if rolling:
        refusals += rolling_restart.restart_refusals(state, awaited | diffs.keys() | new)
    if refusals:
        return Plan(refusals=tuple(refusals))
    notes = (*ansible_role.role_notes(state, desired.manifests), *certificates.notes, *moves.move_notes(state, diffs))
    if not desired.accept_downtime and (doubts := list(rolling_restart.in_doubt(state, diffs))):
        return _certificates_first(certificates, doubts, notes)
    waves = [images.pulls(state, scope), *certificates.placing(state), together + awaits, *alone]
    clients = () if "authority" in desired.allowed else before_restarts(desired, state)
    # API servers only get members that are known to run.
    again = state.live is None and any(waves) and bool(followers(desired, state))
    return Plan(ordered_waves(certificates.issue, [*waves, *clients, *rolling]), notes=notes, again=again)


def _certificates_first(certificates: CertificatePlan, doubts: list[str], notes: tuple[str, ...]) -> Plan:
    """Plan only the certificates, because etcd may answer after that. Refuse if they are already correct."""
    waves = ordered_waves(certificates.issue, [certificates.place, certificates.clients])  # no quorum to lose
    if not waves:
        again = f"run the same command again, or pass {argument('accept_downtime', '=True')} if it does not"
        unclear = f"not restarted, since the cluster may serve clients: {again}"
        return Plan(refusals=tuple(f"{doubt}; {unclear}" for doubt in doubts))
    later = tuple(f"{doubt}; restarts are planned after that" for doubt in doubts)
    return Plan(waves, notes=notes + later, again=True)


def _first_starts(state: ClusterState) -> frozenset[str]:
    """Return the hosts whose member has never had data."""
    members = [member for member in state.members if member.host.error is None and not member.has_data]
    return frozenset(member.name for member in members if member.entry is None or never_started(member.entry))
