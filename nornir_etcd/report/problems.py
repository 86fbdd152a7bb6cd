"""Groups the findings of a cluster into problems, the most urgent first, and makes the headline from them.

One fault causes many findings: a stopped member fails several checks, and a wrong setting shows on every member. A
reader needs each fault once. So a problem is a finding together with all findings that follow from it, and the same
finding on several members is one problem.

Grouping loses nothing: each finding that is not ok belongs to exactly one problem, either as one of its `findings`, or
as a consequence in `follows` or `margin`. Here, three findings are one problem:

>>> from nornir_etcd.report.model import Cause, ClusterReport, Finding
>>> def warning(code, subject, message, cause=None):
...     return Finding(code=code, severity="warning", subject=subject, message=message, cause=cause)
>>> findings = [
...     warning("disk", "cp-1", "the disk is slow"),
...     warning("disk", "cp-2", "the disk is slow"),
...     warning("read", "cp-1", "reads are slow", Cause(code="disk", subject="cp-1")),
... ]
>>> [problem] = problems(ClusterReport(name="shop", outcome="checked", members=[], findings=findings))
>>> problem.text, problem.consequences
('cp-1, cp-2: the disk is slow', '1 other finding follows from this')

`checks.causes` decides which finding causes which. The headline of a cluster says why its run stopped, or else names
its worst problem, or else says what the run has done.
"""

from collections import Counter, defaultdict
from collections.abc import Iterable, Sequence
from datetime import datetime
from typing import NamedTuple

from nornir_etcd.report.data.cluster import ClusterData, Outcome
from nornir_etcd.report.data.finding import Cause, Finding, Severity, Waiver
from nornir_etcd.report.data.run import ReportData
from nornir_etcd.report.data.step import StepStatus
from nornir_etcd.report.diagnosis.text import diagnosis_headline, is_diagnosed, is_only_diagnosis
from nornir_etcd.report.figures import epoch, plural, size
from nornir_etcd.report.summary import health, quotes_finding, urgency, wrong
from nornir_etcd.report.summary_phrases import work_summary
from nornir_etcd.report.undelete.attention import attention_phrase, is_listing, is_only_objects, shows_members
from nornir_etcd.report.usage.text import usage_sentence
from nornir_etcd.util.escape import printable

QUORUM_CODE = "cluster.quorum"
"""The code of the finding that says how many more members may fail. Its message joins the text of its cause."""
EMPTY_HOSTS = "empty_hosts"
"""The evidence of that finding if there is no etcd on any host that could be read."""
SPLIT_CODE = "cluster.split"
"""The code of the finding that two clusters run. It comes first: other findings may be about the wrong cluster."""
URGENCY = (
    *("failed", "refused", "incomplete", "critical", "unknown", "warning"),
    *("changed", "planned", "skipped", "unchanged", "ok"),
)
"""The states of a cluster that `headline` returns, the most urgent first."""
MAX_CLUSTER_NAMES = 4
"""The most clusters that a headline names. If there are more, it shows their number."""


class Problem(NamedTuple):
    """One fault as readers see it: the same finding on one or several subjects, with its consequences.

    Attributes:
        severity: the severity of the findings.
        text: the members and the message, as one sentence.
        remedies: what the operator can do.
        codes: the codes of the findings.
        waiver: the waiver of the findings; None if they are not waived.
        findings: the findings that were grouped into this problem.
        follows: the findings that they cause, except findings about the quorum.
        margin: the findings about the quorum that they cause. `text` includes their messages.
    """

    severity: Severity
    text: str
    remedies: tuple[str, ...]
    codes: tuple[str, ...]
    waiver: Waiver | None
    findings: tuple[Finding, ...]
    follows: tuple[Finding, ...]
    margin: tuple[Finding, ...]

    @property
    def counts(self) -> bool:
        """Whether the operator should act: the problem is not waived, and its severity is neither advice nor ok."""
        return self.waiver is None and self.severity not in (Severity.ADVICE, Severity.OK)

    @property
    def is_absence(self) -> bool:
        """Whether the problem is that the cluster's hosts have no etcd."""
        return self.codes == (QUORUM_CODE,) and EMPTY_HOSTS in self.findings[0].evidence

    @property
    def source(self) -> str:
        """The codes for a reader, such as "check member.lag". A cause that `diagnose` has found is not a check."""
        codes = ", ".join(self.codes)
        return codes if is_diagnosed(self.findings[0]) else f"check {codes}"

    @property
    def since(self) -> datetime | None:
        """The earliest time at which one of the findings began; None if that is unknown."""
        return min((finding.since for finding in self.findings if finding.since), key=epoch, default=None)

    @property
    def evidence(self) -> list[tuple[str, dict[str, str]]]:
        """The evidence of the findings, as pairs of member names and the evidence that these members share."""
        subjects: defaultdict[tuple[tuple[str, str], ...], dict[str, None]] = defaultdict(dict)
        for finding in self.findings:
            if finding.evidence:
                subjects[tuple(finding.evidence.items())][finding.subject] = None
        return [(", ".join(names), dict(evidence)) for evidence, names in subjects.items()]

    @property
    def consequences(self) -> str:
        """A phrase that says how many findings follow from this problem; empty if there are none."""
        if not self.follows:
            return ""
        if self.codes == ("host.unreachable",):
            return f"{plural(len(self.follows), 'check needs', 'checks need')} this host"
        return f"{plural(len(self.follows), 'other finding follows', 'other findings follow')} from this"


def problems(cluster: ClusterData, *, include_ok: bool = False) -> list[Problem]:
    """Group a cluster's findings into problems: the most urgent first, then advice, then waived problems.

    Args:
        cluster: the cluster's report.
        include_ok: also group the findings that are ok, and return them at the end.
    """
    findings = {_finding_key(finding): finding for finding in cluster.findings}
    follows: defaultdict[tuple[str, str], list[Finding]] = defaultdict(list)
    groups: defaultdict[tuple[object, ...], list[Finding]] = defaultdict(list)
    for position, finding in enumerate(cluster.findings):
        root = finding
        while root.cause and _finding_key(root.cause) in findings:
            root = findings[_finding_key(root.cause)]
        if root is not finding:
            follows[_finding_key(root)].append(finding)
        elif is_diagnosed(finding) and finding.severity is not Severity.OK:
            groups[(position,)].append(finding)  # Each cause has its own evidence, and keeps its rank.
        elif include_ok or finding.severity is not Severity.OK:
            text = f"{finding.code} {finding.measure}" if finding.measure else _message_without_name(finding)
            is_of_cluster = finding.subject == cluster.name
            groups[finding.severity, text, finding.waiver, is_of_cluster].append(finding)
    unsorted = [
        _build_problem(group, [finding for root in group for finding in follows.pop(_finding_key(root), ())], cluster)
        for group in groups.values()
    ]
    # If two problems are equally urgent, the problem with more consequences is more likely the cause of both.
    return sorted(
        unsorted,
        key=lambda problem: (
            not problem.counts or SPLIT_CODE not in problem.codes,
            not _caused_refusal(problem, cluster),
            urgency(problem.findings[0]),
            problem.is_absence,  # A host that does not answer must be repaired before the cluster can be deployed.
            -len(problem.follows),
        ),
    )


def _caused_refusal(problem: Problem, cluster: ClusterData) -> bool:
    """Return whether a problem is the reason why the run was refused."""
    return problem.counts and any(quotes_finding(refusal, problem.findings) for refusal in cluster.refusals)


def single_problem(finding: Finding) -> Problem:
    """Wrap one finding in a `Problem` without consequences, so that the HTML templates can show it alone."""
    # The text omits a subject that equals the cluster's name. With another name, the subject is always shown.
    other_name = f"not {finding.subject}"
    name = finding.subject if finding.raised_on else other_name
    return _build_problem([finding], [], ClusterData(name=name, outcome=Outcome.CHECKED, members=[]))


def headline(cluster: ClusterData) -> tuple[str, str]:
    """Return a cluster's state as one word, and the text of `main_line` with the incidents during the run.

    If the run has stopped, the incidents come first, because they are the likely cause.
    """
    word, text = main_line(cluster)
    text = without_cluster_name(text, cluster)
    if not cluster.setbacks:
        return word, text
    meanwhile = f"during the run, {' and '.join(cluster.setbacks)}"
    return word, "; ".join(filter(None, (meanwhile, text) if cluster.stopped else (text, meanwhile)))


def without_cluster_name(line: str, cluster: ClusterData) -> str:
    """Return a message without the cluster's name at its start, for use below or after that name."""
    return line.removeprefix(f"{cluster.name}: ")


def main_line(cluster: ClusterData) -> tuple[str, str]:
    """Return a cluster's state as one word, and a line with its worst problem or else with what the run has done.

    The word is `ok`, the severity of the worst problem, or the result of a run that changed something or failed.
    """
    worst = next(iter(problems(cluster)), None)
    if cluster.stopped:
        reasons = [*wrong(cluster), *(step.error for step in cluster.plan if step.error)]
        if worst is not None and (SPLIT_CODE in worst.codes or _caused_refusal(worst, cluster) or not reasons):
            reasons = [worst.text]
        return cluster.outcome.value, next(iter(reasons), "")
    if worst is not None and worst.counts:
        return worst.severity.value, worst.text
    if attention := attention_phrase(cluster):
        work = _general_work_phrase([cluster]) if is_listing(cluster) else work_summary([cluster])
        return "warning", "; ".join(filter(None, (work, attention)))
    word = "ok" if cluster.outcome is Outcome.CHECKED else cluster.outcome.value
    return word, _headline_without_problems([cluster])


def verdict(report: ReportData) -> tuple[str, str]:
    """Return the state and the headline of a whole run.

    This is the headline of the worst cluster, with the number of other clusters that have problems. If no cluster has a
    problem, the line sums up all clusters.
    """
    headlines = [(cluster.name, *headline(cluster)) for cluster in report.clusters]
    name, word, text = min(headlines, key=lambda line: URGENCY.index(line[1]), default=("", "ok", "no cluster"))
    problem_count = sum(URGENCY.index(word) < URGENCY.index("changed") for _, word, _ in headlines)
    if problem_count or len(headlines) <= 1:
        suffix = f"; {plural(problem_count - 1, 'other cluster')} with problems" if problem_count > 1 else ""
        return word, f"{name}: {text}{suffix}"
    alike = [cluster for cluster, (_, state, _) in zip(report.clusters, headlines, strict=True) if state == word]
    unchanged = [name for name, state, _ in headlines if state != word]
    suffix = f"; {cluster_names(unchanged)} unchanged" if unchanged else ""
    return word, f"{cluster_names([cluster.name for cluster in alike])}: {_headline_without_problems(alike)}{suffix}"


def cluster_names(names: Sequence[str]) -> str:
    """Return the names of a few clusters, or the number of many."""
    return ", ".join(names) if len(names) <= MAX_CLUSTER_NAMES else plural(len(names), "cluster")


def is_only_usage(cluster: ClusterData) -> bool:
    """Return whether the run only measured the database usage of this cluster, and ran no checks."""
    return (
        cluster.usage is not None
        and cluster.diagnosis is None
        and cluster.outcome is Outcome.CHECKED
        and not (cluster.findings or cluster.hidden or cluster.omitted_ok)
    )


def _headline_without_problems(clusters: Sequence[ClusterData]) -> str:
    """Return the headline for clusters without problems: what was done and how many members are healthy, or usage."""
    if all(map(is_only_diagnosis, clusters)):
        return diagnosis_headline(clusters)
    if all(map(is_only_usage, clusters)) and (usages := [cluster.usage for cluster in clusters if cluster.usage]):
        count = sum(usage.total.key_count for usage in usages)
        total = sum(usage.total.size for usage in usages)
        return usage_sentence(usages[0]) if len(usages) == 1 else f"{count:,} keys take {size(total)}"
    members = [member for cluster in clusters for member in cluster.members]
    work = work_summary(clusters) or _general_work_phrase(clusters)
    if all(cluster.is_retired for cluster in clusters):
        return work_summary(clusters) or "retired: all members are absent; you can remove them from the inventory"
    if work and members and all(member.deployed is False for member in members):
        return work
    if work and all(is_only_objects(cluster) and not shows_members(cluster) for cluster in clusters):
        return work
    return "; ".join(filter(None, (work, health(members))))


def _general_work_phrase(clusters: Sequence[ClusterData]) -> str:
    """Return a general phrase, such as "ran 3 steps" or "no changes", for work that has no summary phrase.

    The phrase is empty after a command that only reads, such as `verify`.
    """
    statuses = [step.status for cluster in clusters for step in cluster.plan]
    if not statuses and clusters and all(cluster.objects is not None for cluster in clusters):
        return _objects_without_steps(clusters)
    if planned := statuses.count(StepStatus.PLANNED):
        return f"would run {plural(planned, 'step')}"
    if done := statuses.count(StepStatus.DONE):
        return f"ran {plural(done, 'step')}"
    if any(cluster.outcome is not Outcome.UNCHANGED for cluster in clusters):
        return ""
    dates = [cluster.renewal_due_at for cluster in clusters if cluster.renewal_due_at]
    if len(dates) == len(clusters):
        return f"nothing is due before {min(dates, key=epoch):%Y-%m-%d}"
    return "no changes"


def _objects_without_steps(clusters: Sequence[ClusterData]) -> str:
    """Return a phrase for an `undelete` without steps: how many objects it listed, or why it had nothing to do."""
    states = Counter(row.state for cluster in clusters for row in cluster.objects or ())
    if states["deleted"] and all(map(is_listing, clusters)):
        return f"found {plural(states['deleted'], 'deleted object')}"
    if missing := states["deleted"] + states["left-out"]:
        return f"no changes; {plural(missing, 'deleted object')} left out"
    return "found nothing to bring back"


def work_besides_problem(cluster: ClusterData) -> str:
    """Return what the run has done or would do, as a sentence, if the headline shows a problem instead."""
    has_problem = cluster.stopped or any(problem.counts for problem in problems(cluster))
    if not has_problem:
        return ""
    work = work_summary([cluster])
    sentences = (work and f"This run {work}", attention_phrase(cluster))
    return " ".join(f"{sentence}." for sentence in sentences if sentence)


def ordered_problems(clusters: Iterable[ClusterData]) -> list[tuple[ClusterData, Problem]]:
    """Return the problems of all clusters, each with its cluster: the most urgent first, and ok findings last."""
    pairs = [(cluster, problem) for cluster in clusters for problem in problems(cluster, include_ok=True)]
    return sorted(pairs, key=lambda pair: urgency(pair[1].findings[0]))


def causes(report: ReportData) -> list[Finding]:
    """Return the findings on which the operator should act, the most urgent first."""
    return [
        finding for _, problem in ordered_problems(report.clusters) if problem.counts for finding in problem.findings
    ]


def member_names(names: Sequence[str], cluster: ClusterData) -> str:
    """Return the names separated by commas, or "all members" if they are as many as the cluster's members."""
    return "all members" if len(names) > 1 and len(names) == len(cluster.members) else ", ".join(names)


def _finding_key(finding: Finding | Cause) -> tuple[str, str]:
    return finding.code, finding.subject


def _message_without_name(finding: Finding) -> str:
    """Return a finding's message without the member's name at its start. The caller shows the names itself."""
    return finding.message.removeprefix(finding.raised_on or f"{finding.subject}: ")


def _build_problem(findings: Sequence[Finding], follows: Sequence[Finding], cluster: ClusterData) -> Problem:
    margin = [finding for finding in follows if finding.code == QUORUM_CODE]
    lost = [finding for finding in margin if finding.severity is Severity.CRITICAL]
    sentences = [*(finding.message for finding in lost), _group_sentence(findings, cluster)]
    return Problem(
        findings[0].severity,
        "; ".join(dict.fromkeys([*sentences, *(finding.message for finding in margin)])),
        tuple(dict.fromkeys(finding.remedy for finding in (*findings, *lost) if finding.remedy)),
        tuple(dict.fromkeys(finding.code for finding in findings)),
        findings[0].waiver,
        tuple(findings),
        tuple(finding for finding in follows if finding.code != QUORUM_CODE),
        tuple(margin),
    )


def _similar_findings_phrase(subjects: Sequence[str], count: int, cluster: ClusterData) -> str:
    """Return a phrase, such as "similar on cp-2", for the findings that differ from the first only in numbers."""
    if len(subjects) == 1:
        return f"and {plural(count - 1, 'similar finding')}"
    other_subjects = subjects[1:]
    is_everyone = len(other_subjects) > 1 and len(subjects) == len(cluster.members)
    return f"similar on {'all other members' if is_everyone else ', '.join(other_subjects)}"


def _group_sentence(findings: Sequence[Finding], cluster: ClusterData) -> str:
    """Return one sentence for a group of findings: the members that they are about, and the message."""
    if is_diagnosed(findings[0]):
        return printable(findings[0].message)
    message = _message_without_name(findings[0])
    subjects = list(dict.fromkeys(finding.subject for finding in findings))
    members = member_names(subjects, cluster)
    # An alarm has the cluster as its subject, and a full database raises the same alarm on several members.
    if subjects == [cluster.name]:
        return ", ".join(sorted(finding.raised_on for finding in findings if finding.raised_on)) + message
    if len(set(map(_message_without_name, findings))) > 1:
        return f"{subjects[0]}: {message} ({_similar_findings_phrase(subjects, len(findings), cluster)})"
    if not findings[0].plural_verb:
        return f"{members}: {message}"
    verb, _, predicate = message.partition(" ")
    return f"{members} {verb if len(subjects) == 1 else findings[0].plural_verb} {predicate}"
