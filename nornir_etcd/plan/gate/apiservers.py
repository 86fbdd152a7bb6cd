"""Checks for the danger that a step stops the last API server: with its only member, or by restarting it.

A plan is followed to its end, even past its horizon, because its steps change which members the API servers have.
`machine.py` has the check for a whole machine.
"""

from collections.abc import Collection, Iterator, Sequence

from nornir_etcd.exceptions import argument
from nornir_etcd.model.refusal import Refusal
from nornir_etcd.model.state import ClusterState
from nornir_etcd.plan.actions import Action, Disturbance
from nornir_etcd.plan.apiserver.availability import Availability
from nornir_etcd.plan.apiserver.endpoints import EndpointOptions, is_update_requested
from nornir_etcd.plan.apiserver.reliance import single_member_apiservers
from nornir_etcd.plan.desired import DesiredState
from nornir_etcd.plan.gate.machine import lost_api
from nornir_etcd.plan.gate.question import NOT_DONE, Objection, Question
from nornir_etcd.plan.space import justifies_restart
from nornir_etcd.plan.step import Plan, Step

CODE = "apiserver.last"
APISERVER_RESTARTS = (Action.REPLACE_ETCD_SERVERS, Action.REPLACE_APISERVER)
_ROTATION_PHASES = (Action.ADD_CA, Action.SWITCH_SIGNER, Action.RETIRE_CA)
_DEFRAGMENTATIONS: tuple[Disturbance, ...] = ("pause", "offline")


def last_apiserver(question: Question) -> Objection | None:
    """Return an objection if no API server would keep answering, unless the operator can and does accept that."""
    if question.disturbance == "machine":
        return lost_api(question)
    if not question.judges_api or question.is_harmless:
        return None
    availability = Availability.of(question.state)
    if question.revives and question.host not in availability.serving:
        return None
    return _member_objection(question, availability)


def _member_objection(question: Question, availability: Availability) -> Objection | None:
    state = question.state
    last = availability.last_among(availability.failing_without(question.hosts))
    if not last:
        return None
    subject = f"the API server{'s' if last[1:] else ''} on {', '.join(last)}"
    others = _why_no_other(availability, last)
    if question.disturbance == "remove" and not state.on({question.host}):
        return Objection(f"{subject} would be left without a member, and {others}", _removal_remedy(last, state))
    # A full database stops the API for longer than its defragmentation does.
    is_urgent = question.disturbance in _DEFRAGMENTATIONS and justifies_restart(state.member(question.host), state)
    if question.accept_downtime or is_urgent:
        return None
    remedy = _confirmation(availability, last)
    if _all_members_would_help(question, availability):
        remedy = (
            f"run `nornir-etcd apiservers` first, which restarts every API server once with all members, or {remedy}"
        )
    return Objection(f"{subject} cannot answer without this member, and {others}", remedy)


def _all_members_would_help(question: Question, availability: Availability) -> bool:
    """Whether the command `apiservers` can run now, and lets an API server answer during the disturbance."""
    state = question.state
    is_complete = len(state.healthy) == len(state.members) == len(state.listed)
    can_restart = len(availability.lists) == 1 or len(availability.ready) > 1
    for host in single_member_apiservers(state):
        availability = availability.with_endpoints(host, state.healthy)
    return is_complete and can_restart and not availability.last_among(availability.failing_without(question.hosts))


def _removal_remedy(last: Sequence[str], state: ClusterState) -> str:
    """Return the advice if a plan has not given other members to an API server. That outage would never end."""
    path = state.member(last[0]).paths.apiserver_manifest
    command = f"select {last[0]} too and pass {argument('update_apiserver', '=True')}"
    return f"{command}, or put other members into each list of etcd servers in {path}"


def _why_no_other(availability: Availability, last: Collection[str]) -> str:
    others = [name for name in availability.lists if name not in last]
    if not others:
        return "no other host of the cluster has an API server"
    if doubted := [name for name in others if name in availability.doubts]:
        return f"no other API server is known to be ready: {doubted[0]}: {availability.doubts[doubted[0]]}"
    return f"no API server is ready on {', '.join(others)}"


def _confirmation(availability: Availability, last: Collection[str]) -> str:
    confirm = f"pass {argument('accept_downtime', '=True')} to accept that"
    is_another_down = availability.lists.keys() - set(last) - availability.doubts.keys()
    return f"make another API server ready first, or {confirm}" if is_another_down else confirm


def _step_refusal(step: Step, availability: Availability, desired: DesiredState, state: ClusterState) -> Refusal | None:
    """Return a refusal if a step would stop the last API server; otherwise None."""
    if step.action in APISERVER_RESTARTS:
        objection = _restart_objection(step, availability, desired, state)
        return objection.within("the API server is not changed").refusal(CODE, step.host) if objection else None
    disturbance = step.action.disturbance
    if disturbance is None or not _takes_member_away(step, availability):
        return None
    question = Question(disturbance, state, step.host, accept_downtime=desired.accept_downtime)
    objection = _member_objection(question, availability)
    return objection.within(NOT_DONE[disturbance]).refusal(CODE, step.host) if objection else None


def _restart_objection(
    step: Step, availability: Availability, desired: DesiredState, state: ClusterState
) -> Objection | None:
    last = availability.last_among({step.host})
    if not last or desired.accept_downtime:
        return None
    remedy = _confirmation(availability, last)
    if step.action is Action.REPLACE_ETCD_SERVERS:
        is_requested = is_update_requested(state.member(step.host), desired.get(EndpointOptions))
        if is_requested and len(availability.lists) == 1:  # The operator has asked for this restart.
            return None
        leaving = {host.name for host in state.leaving}
        if not is_requested and step.host not in availability.failing_without(leaving):
            remedy += f", or {argument('update_apiserver', '=False')} to leave its endpoints as they are"
    return Objection(f"it must restart, and {_why_no_other(availability, last)}", remedy)


def api_refusal(planned: Plan, desired: DesiredState, state: ClusterState) -> Refusal | None:
    """Return the refusal of the first step of a plan that would stop the last API server; otherwise None."""
    availability = Availability.of(state)
    for step in _foreseen_steps(planned, availability, state) if availability.lists else ():
        if refusal := _step_refusal(step, availability, desired, state):
            return refusal
        if step.action is Action.REPLACE_ETCD_SERVERS:
            members = step.members or [member.name for member in state.members]
            availability = availability.with_endpoints(step.host, members)
        elif step.action.disturbance in {"remove", "wipe"}:
            availability = availability.without_member(step.host)
        elif step.action.starts:
            availability = availability.with_member(step.host)
    return None


def lacking_apiservers(planned: Plan, desired: DesiredState, state: ClusterState) -> set[str]:
    """Return the hosts whose API server is not ready, if a plan is refused without them. They may still be starting."""
    if api_refusal(planned, desired, state) is None:
        return set()
    return Availability.of(state).lists.keys() - state.observation.possible_apiservers


def stops_an_apiserver(steps: Sequence[Step], state: ClusterState) -> bool:
    """Whether it matters for these steps which API servers are ready."""
    availability = Availability.of(state)
    foreseen = list(_foreseen_steps(Plan((tuple(steps),)), availability, state))
    stopped = {step.host for step in foreseen if _takes_member_away(step, availability)}
    leaving = {step.host for step in foreseen if step.action is Action.REMOVE_MEMBER}
    is_restarted = any(step.action in APISERVER_RESTARTS for step in foreseen)
    return is_restarted or any(availability.failing_without(leaving | {host}) for host in stopped)


def _takes_member_away(step: Step, availability: Availability) -> bool:
    is_absence = step.action.disturbance not in {None, "hand-over", "take-over"}
    return is_absence and (step.disruptive or step.host in availability.serving)


def _foreseen_steps(planned: Plan, availability: Availability, state: ClusterState) -> Iterator[Step]:
    """Yield the steps of a plan, and the restarts that a CA rotation only plans after it has changed the CAs."""
    yield from planned.steps
    if any(step.action in _ROTATION_PHASES for step in planned.steps):
        # The API servers come first, because more endpoints are no remedy for their own restart.
        clients = (name for name, lists in availability.lists.items() if any(lists))
        yield from (Step(name, Action.REPLACE_APISERVER, "") for name in clients)
        yield from (Step(member.name, Action.REPLACE_MANIFEST, "", disruptive=True) for member in state.members)
