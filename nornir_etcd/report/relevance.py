"""Decides which of a cluster's problems a reader sees at first. The report itself keeps all findings.

Most commands end with all checks, but their reader has one question. After a refusal, it is why the run was refused,
and the remedies of other problems would compete with the refusal's. Advice stays the same for months, so it is shown
when the reader has asked for checks, and once when the cluster is created. Otherwise it is counted. Advice about a
security hole in the release is always shown.
"""

from collections import defaultdict
from collections.abc import Iterable, Iterator
from typing import NamedTuple

from nornir_etcd.plan.actions import Action
from nornir_etcd.report.data.cluster import ClusterData, Outcome
from nornir_etcd.report.data.finding import Severity
from nornir_etcd.report.data.step import TEST_RESTORE_ACTION, StepStatus
from nornir_etcd.report.figures import plural
from nornir_etcd.report.problems import QUORUM_CODE, SPLIT_CODE, Problem, cluster_names, problems
from nornir_etcd.report.summary import healthy, quotes_finding, unreached
from nornir_etcd.unknown import NOT_ASKED

HOLE_CODE = "version.floor"
"""The code of the advice that a release has a known security hole, or no longer gets fixes."""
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
    advice = [problem for problem in grouped if not problem.counts and not problem.waiver]
    holes = [problem for problem in advice if HOLE_CODE in problem.codes]
    other_count = len(advice) - len(holes)
    if shows_only_refusal(cluster, runbook):
        shown = [problem for problem in urgent if _explains_refusal(problem, cluster)]
        # The summary line already says that the members are not deployed.
        count = sum(problem not in shown and not problem.is_absence for problem in urgent)
        counts = " and ".join(count_phrases(count, other_count))
        return Relevance(shown, holes, counts and f"the checks found {counts} (-v)")
    # A warning may stay for months. Only a graver problem makes the other advice wait.
    must_wait = cluster.stopped or any(problem.severity is not Severity.WARNING for problem in urgent)
    counted = "".join(count_phrases(0, other_count))
    if cluster.outcome is Outcome.CHECKED or _is_first_deploy(cluster):
        waived = [problem for problem in grouped if problem.waiver]
        if must_wait:
            return Relevance(urgent, [*holes, *waived], counted and f"{counted} (-v)")
        return Relevance(urgent, [*advice, *waived], "")
    if not counted or not healthy(cluster):  # Before the first `deploy`, `verify` would not show it.
        return Relevance(urgent, holes, "")
    return Relevance(urgent, holes, f"{counted} (-v)" if must_wait else f"{counted}: see `nornir-etcd verify`")


def count_phrases(problem_count: int, advice_count: int) -> Iterator[str]:
    """Yield phrases such as "1 other problem" and "2 pieces of advice", for the numbers that are not zero."""
    if problem_count:
        yield plural(problem_count, "other problem")
    if advice_count:
        yield plural(advice_count, "piece of advice", "pieces of advice")


def advice_lines(clusters: Iterable[ClusterData]) -> list[str]:
    """Return the advice for clusters that are shown without details: each security hole, and a count of the rest."""
    holes = defaultdict[str, dict[str, None]](dict)
    counts: dict[str, int] = {}
    for cluster in clusters:
        for problem in problems(cluster):
            if problem.counts or problem.waiver:
                continue
            if HOLE_CODE in problem.codes:
                holes[f"{'; '.join(problem.remedies)} ({problem.source})"][cluster.name] = None
            else:
                counts[cluster.name] = counts.get(cluster.name, 0) + 1
    lines = [f"advice for {cluster_names(list(names))}: {text}" for text, names in holes.items()]
    counted = count_phrases(0, sum(counts.values()))
    return [*lines, *(f"{text} for {cluster_names(list(counts))}: see `nornir-etcd verify -v`" for text in counted)]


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
    if all(member.deployed is False or (member.ssh, member.healthy) == (NOT_ASKED, None) for member in cluster.members):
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
