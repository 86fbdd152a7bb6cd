"""Tells the operator what a runbook has left undone. Such a run must not look like a completed one."""

from collections.abc import Sequence

from nornir_etcd.model.refusal import Refusal
from nornir_etcd.report.changes import only_prepares
from nornir_etcd.report.model import ClusterReport, Outcome, StepReport
from nornir_etcd.report.refusal import refusal_fields
from nornir_etcd.runbooks.custom.order import MEMBER_ACTIONS
from nornir_etcd.runbooks.custom.session import RunbookSession


def describe_steps(steps: Sequence[StepReport]) -> str:
    """Return the main steps of a plan with their hosts: those that change members, or else any other changes."""
    on_members = [step for step in steps if step.action in MEMBER_ACTIONS]
    changes = [step for step in steps if not only_prepares(step)]
    hosts: dict[str, dict[str, None]] = {}
    for step in on_members or changes or steps:
        hosts.setdefault(step.action, {}).update(dict.fromkeys(filter(None, [step.host])))
    return ", ".join(f"{action} on {', '.join(names)}" if names else action for action, names in hosts.items())


def with_undone(report: ClusterReport, session: RunbookSession) -> ClusterReport:
    """Mark a report as incomplete if the runbook has left work undone. A failure or a signal explains that itself."""
    reasons = [f"{host} was skipped: {reason}" for host, reason in session.skipped.items()]
    reasons += [f"stopped: {session.stop_reason}"] if session.stop_reason else []
    if report.stopped or session.is_cut_off or not (reasons or session.undone):
        return report
    work = " and ".join(dict.fromkeys(undone.work for undone in session.undone))
    problem = "; ".join([f"left undone: {work}", *reasons] if work else reasons)
    # With a reason, the runbook has left the work on purpose, and lacks no call.
    refusal = Refusal("runbook.incomplete", report.name, problem, remedy="" if reasons else session.undone[0].remedy)
    return report.model_copy(update={"outcome": Outcome.INCOMPLETE, **refusal_fields([refusal], report.name)})
