"""Decides which of a cluster's problems a reader sees at first. The report itself keeps all findings.

Most commands end with all checks, but their reader has one question. After a refusal, it is why the run was refused,
and the remedies of other problems would compete with the refusal's. Advice stays the same for months, so it is shown
when the reader has asked for checks, and once when the cluster is created.
"""

from typing import NamedTuple

from nornir_etcd.plan.actions import Action
from nornir_etcd.report.data.cluster import ClusterData, Outcome
from nornir_etcd.report.data.step import TEST_RESTORE_ACTION, StepStatus
from nornir_etcd.report.figures import plural
from nornir_etcd.report.problems import QUORUM_CODE, SPLIT_CODE, Problem, problems
from nornir_etcd.report.summary import quotes_finding, unreached

_OUTAGES = ("member.unhealthy", "container.down", "peer.mesh", QUORUM_CODE)
EXPLAINING_CODES = {
    "quorum.": _OUTAGES,
    "member.": _OUTAGES,
    "leader.": _OUTAGES,
    "links.": _OUTAGES,
    "turn.": _OUTAGES,
    "recover.": _OUTAGES,
    "lock.failed": _OUTAGES,
    "etcd.": (*_OUTAGES, "cert.controller"),
    "cluster.unwell": (*_OUTAGES, "cluster.alarm", "cluster.hash", "member.lag", "member.learner"),
    "host.unreadable": ("host.unreachable",),
}
"""The findings that explain a refusal, by the start of its code. All other refusals name their cause themselves."""


class Relevance(NamedTuple):
    """What a reader sees of a cluster's findings at first.

    Attributes:
        problems: the problems on which the reader should act, the most urgent first.
        advice: advice and waived problems, which get one line each.
        omitted: a line that counts what is not shown; empty if nothing is worth a mention.
    """

    problems: list[Problem]
    advice: list[Problem]
    omitted: str


def relevance(cluster: ClusterData, runbook: str = "") -> Relevance:
    """Select the problems and the advice that belong to a run. `runbook` is the run's name, if it is known."""
    grouped = problems(cluster)
    urgent = [problem for problem in grouped if problem.counts]
    if shows_only_refusal(cluster, runbook):
        shown = [problem for problem in urgent if _explains_refusal(problem, cluster)]
        # The summary line already says that the members are not deployed.
        count = sum(problem not in shown and not problem.is_absence for problem in urgent)
        omitted = f"the checks found {plural(count, 'other problem')} (-v)" if count else ""
        return Relevance(shown, [], omitted)
    # Advice can wait until the problems are solved.
    advice = [] if urgent or cluster.stopped else [problem for problem in grouped if not problem.waiver]
    if cluster.outcome is Outcome.CHECKED or _is_first_deploy(cluster):
        return Relevance(urgent, [*advice, *(problem for problem in grouped if problem.waiver)], "")
    omitted = f"{plural(len(advice), 'piece', 'pieces')} of advice: see `nornir-etcd verify`" if advice else ""
    return Relevance(urgent, [], omitted)


def shows_only_refusal(cluster: ClusterData, runbook: str) -> bool:
    """Return whether a run was refused, and its findings only matter if they explain that.

    `nightly` is also the cluster's scheduled verification, so a refused backup must not hide a certificate that
    expires. The reports of early releases lack the codes by which refusals and findings are matched.
    """
    return cluster.outcome is Outcome.REFUSED and bool(cluster.refused) and runbook != "nightly"


def members_matter(cluster: ClusterData) -> bool:
    """Return whether the table of members is worth its lines: the run checks or changes them, or one is not well."""
    if any(step.action not in (Action.SAVE_BACKUP, TEST_RESTORE_ACTION) for step in cluster.plan):
        return True
    if all(member.deployed is False for member in cluster.members):
        return False
    is_unwell = any(not member.healthy or unreached(member) for member in cluster.members)
    return cluster.outcome is Outcome.CHECKED or is_unwell


def _explains_refusal(problem: Problem, cluster: ClusterData) -> bool:
    """Return whether a refusal rests on a problem, or on one of its consequences."""
    if SPLIT_CODE in problem.codes:  # Any other message may be about the wrong cluster.
        return True
    findings = (*problem.findings, *problem.follows, *problem.margin)
    if any(quotes_finding(refusal, findings) for refusal in cluster.refusals):
        return True
    explaining = {
        code
        for refusal in cluster.refused
        for start, codes in EXPLAINING_CODES.items()
        if refusal.code.startswith(start)
        for code in codes
    }
    return any(finding.code in explaining for finding in findings)


def _is_first_deploy(cluster: ClusterData) -> bool:
    """Return whether a run has created all members of the cluster."""
    done = {(step.host, step.action) for step in cluster.plan if step.status is StepStatus.DONE}
    actions = (Action.PREPARE_MEMBER, Action.START_MEMBER)
    return all((member.name, action.value) in done for member in cluster.members for action in actions)
