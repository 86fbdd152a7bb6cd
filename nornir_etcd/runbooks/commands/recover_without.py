"""Lets a recovery do without the hosts that cannot be prepared, so that they never keep the data from being rescued."""

from collections.abc import Collection
from dataclasses import replace
from functools import partial

from nornir_etcd.checks.facts import ClusterFacts
from nornir_etcd.checks.preflight import affected_hosts, preflight, preflight_refusals
from nornir_etcd.engine.preflight import Preflight, Readiness, run_preflight
from nornir_etcd.engine.situation import ClusterProgress, Situation
from nornir_etcd.exceptions import argument
from nornir_etcd.model.refusal import Refusal
from nornir_etcd.model.state import ClusterState
from nornir_etcd.plan import guards
from nornir_etcd.plan.actions import Action
from nornir_etcd.plan.data.disks import Recovery, newest_disk
from nornir_etcd.plan.data.recovery import rebuilt_member
from nornir_etcd.plan.data.recovery_hosts import joining_members, without_hosts
from nornir_etcd.plan.data.recovery_refusals import recovery_refusals
from nornir_etcd.plan.desired import DesiredState
from nornir_etcd.plan.planner import Planner, plan
from nornir_etcd.plan.step import Plan
from nornir_etcd.report.model import StepStatus

_IMAGE_CODE = "preflight.image"
_SHARED_CODES = (_IMAGE_CODE, "ca.")
"""How the codes of those refusals begin that name the cluster, although the needs of one host may cause them."""
_PREPARING_ACTIONS = {Action.ISSUE_CERTIFICATE, Action.PULL_IMAGE, Action.PLACE_FILES, Action.PLACE_APISERVER_FILES}


def unknown_start_of_needed_hosts(desired: DesiredState, state: ClusterState) -> list[Refusal]:
    """Refuse what `guards.unknown_start_of_cluster` refuses, except that a lost host needs no definition."""
    scope = desired.scope - desired.get(Recovery).lost
    return guards.unknown_start_of_cluster(desired._replace(scope=scope), state)


def check_needed_hosts(facts: ClusterFacts, desired: DesiredState, planned: Plan) -> Readiness:
    """Check the hosts that a plan changes. A lost host on which it starts nothing counts as switched off."""
    concern = affected_hosts(desired, planned, starts_members=False)
    skipped = desired.get(Recovery).lost - concern.started
    facts = replace(facts, state=without_hosts(facts.state, skipped & {host.name for host in facts.state.members}))
    findings = [finding for finding in preflight(facts, concern) if finding.subject not in skipped]
    return Readiness(findings, preflight_refusals(findings))


def with_way_past_hosts(planner: Planner, required: Preflight, progress: ClusterProgress) -> ClusterProgress:
    """Return the outcome with advice on how to go on, if only hosts that the data does not need have ended the run."""
    situation = progress.situation
    state = situation.state
    if state.member_list is not None:
        return _with_hosts_left_out(progress)
    recovery = situation.desired.get(Recovery)
    source = newest_disk(state, recovery)
    # With other refusals, a host may have a write or a vote that matters. Nobody is advised to give that up.
    if source is None or any(
        refusal.code != "runtime.silent" for refusal in recovery_refusals(situation.desired, state)
    ):
        return progress
    joining = {member.name for member in joining_members(state, source)} - recovery.lost
    failed = [step for step in progress.applied.steps if step.status is StepStatus.FAILED]
    if failed and all(step.host in joining and step.action in _PREPARING_ACTIONS for step in failed):
        possible = _possible_refusal("", recovery, {step.host for step in failed})
        progress.applied.add_details(str(possible), progress.applied.failed_index)
        return progress
    refusals = progress.plan.refusals
    shared = [refusal for refusal in refusals if refusal.host not in joining]
    if not refusals or not all(refusal.code.startswith(_SHARED_CODES) for refusal in shared):
        return progress
    is_possible_without = partial(_is_possible_without, planner, required, situation, shared)
    if not joining or not is_possible_without(joining):
        return progress
    hosts = joining
    for host in sorted(joining - {refusal.host for refusal in refusals}):
        if (fewer := hosts - {host}) and is_possible_without(fewer):
            hosts = fewer
    possible = _possible_refusal(state.name, recovery, hosts)
    return replace(progress, plan=progress.plan._replace(refusals=(*refusals, possible)))


def _possible_refusal(cluster: str, recovery: Recovery, hosts: Collection[str]) -> Refusal:
    names = ",".join(sorted(recovery.lost.union(hosts)))
    problem = f"the data can be rescued without {' and '.join(sorted(hosts))}"
    return Refusal("recover.possible", cluster, problem, remedy=f"pass {argument('lost')} {names} to do that first")


def _is_possible_without(
    planner: Planner, required: Preflight, situation: Situation, shared: Collection[Refusal], hosts: Collection[str]
) -> bool:
    """Whether the recovery would be accepted if these hosts were named as lost too."""
    recovery = situation.desired.get(Recovery)
    desired = situation.desired.with_inputs(recovery._replace(lost=recovery.lost.union(hosts)))
    planned = plan(planner, desired, situation.observation, situation.content)
    planned, _ = run_preflight(required, desired, situation.observation, planned)
    # This plan was made without asking the registry again.
    lacks_image = any(refusal.code == _IMAGE_CODE for refusal in shared)
    pulls = any(step.action is Action.PULL_IMAGE for step in planned.steps)
    return not planned.refusals and not (lacks_image and pulls)


def _with_hosts_left_out(progress: ClusterProgress) -> ClusterProgress:
    """If a run has recovered the cluster and only lost hosts cannot join it, report that as notes, not refusals."""
    state = progress.situation.state
    waiting = [member.name for member in state.members if member.entry is None and member.host.error is None]
    is_done = bool(progress.applied.steps) and rebuilt_member(state) is None
    if not is_done or not waiting or not progress.situation.desired.get(Recovery).lost.issuperset(waiting):
        return progress
    later = (
        f"the cluster serves without {' and '.join(waiting)}: when that is repaired, run `nornir-etcd recover` again"
    )
    notes = (*progress.notes, *map(str, progress.plan.refusals), later)
    return replace(progress, plan=progress.plan._replace(refusals=()), preflight=(), notes=notes)
