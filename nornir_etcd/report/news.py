"""What has a run changed, and which problems are not as before? Scheduled jobs report only that."""

import re
from collections.abc import Iterator

from nornir_etcd.plan.actions import Action
from nornir_etcd.report.diff import FIGURE, differences, to_line
from nornir_etcd.report.figures import moment
from nornir_etcd.report.model import TASK, ClusterReport, Report, StepReport, StepStatus
from nornir_etcd.report.parts import PROOF
from nornir_etcd.util.escape import harmless


def news(before: Report | None, after: Report) -> list[str]:
    """Return the headline of a report, what the run has changed, and each problem that is not as before; or nothing.

    Figures that differ are no news, and neither is a backup, or a leader or version that the run has only found.

    Args:
        before: the report of the last run; None if there was none, so that every problem is new.
        after: the report of this run.
    """
    lines = [*work(after), *_newly_untested(before, after)]
    if before is None:
        lines += ["there is no earlier report, so all problems are new"] if after.causes or after.exit_code else []
    elif changes := list(_changes(before, after)):
        lines += [f"since {moment(before.started_at)}:", *(f"  {change}" for change in changes)]
    return [after.headline, *lines] if lines else []


def is_change(step: StepReport) -> bool:
    """Whether a step changes something, and does not only save or prove a backup. A user's task reports it itself."""
    if step.action == TASK:
        return step.changed is not False and step.status is not StepStatus.SKIPPED
    return step.action not in (Action.SAVE_BACKUP, PROOF.action)


def work(report: Report) -> Iterator[str]:
    """Yield the steps and the notes of each cluster that the run has changed."""
    for cluster in report.clusters:
        if steps := [step for step in cluster.plan if step.status is StepStatus.DONE and is_change(step)]:
            lines = (*(f"{step.host or 'controller'} {step.action}: {step.reason}" for step in steps), *cluster.notes)
            yield f"done in {cluster.name}:"
            yield from (f"  {harmless(' '.join(line.split()))}" for line in lines)


def _newly_untested(before: Report | None, after: Report) -> Iterator[str]:
    """Yield the notes of each cluster whose backup could not be test-restored, unless the last run reported that."""
    reported = {cluster.name for cluster in before.clusters if _is_untested(cluster)} if before else set()
    for cluster in after.clusters:
        if _is_untested(cluster) and cluster.name not in reported and not cluster.changed:  # `work` has those notes
            yield from (harmless(note) for note in cluster.notes)


def _is_untested(cluster: ClusterReport) -> bool:
    return any(step.action == PROOF.action and step.status is StepStatus.SKIPPED for step in cluster.plan)


def _changes(before: Report, after: Report) -> Iterator[str]:
    """Yield the problems that are not as before. A run that keeps failing may do so in another part."""
    yield from (to_line(change) for change in differences(before, after) if change.direction != "changed")
    known = {cluster.name: _failures(cluster) for cluster in before.clusters if cluster.stopped}
    for cluster in after.clusters:
        for key, text in _failures(cluster).items():
            if cluster.name in known and key not in known[cluster.name]:
                yield harmless(f"new: {' '.join(text.split())}")


def _failures(cluster: ClusterReport) -> dict[str, str]:
    """Return why steps have failed or were refused, by what stays the same from run to run."""
    errors = {step.title: step.error for step in cluster.plan if step.error}
    return errors | {re.sub(FIGURE, "", refusal): refusal for refusal in cluster.refusals}
