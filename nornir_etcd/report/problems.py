"""What is wrong with a cluster, the most urgent first. All output formats use it.

A problem is a finding with everything that follows from it. The same finding of several members is one problem.
"""

from collections import Counter, defaultdict
from collections.abc import Iterable, Sequence
from datetime import datetime
from typing import NamedTuple

from nornir_etcd.report.data.cluster import ClusterData, Outcome
from nornir_etcd.report.data.finding import Cause, Finding, Severity, Waiver
from nornir_etcd.report.data.run import ReportData
from nornir_etcd.report.data.step import StepStatus
from nornir_etcd.report.figures import epoch, plural, size
from nornir_etcd.report.summary import health, is_stated, urgency, wrong
from nornir_etcd.report.summary_phrases import deeds
from nornir_etcd.report.undelete.attention import attention_phrase, is_listing, is_only_objects, shows_members
from nornir_etcd.report.usage.text import usage_sentence

MARGIN = "cluster.quorum"
"""How many more members may fail is shown with the problem that costs a member."""
SPLIT = "cluster.split"
"""Always comes first: while two clusters run, other findings may be about the wrong one."""
URGENCY = ("failed", "refused", "critical", "unknown", "warning", "changed", "planned", "skipped", "unchanged", "ok")
"""The words of `headline`, the most urgent first."""
MOST_NAMES = 4
"""A headline counts more clusters than this instead of naming them."""


class Problem(NamedTuple):
    """A finding of one or several members, or of the cluster.

    Attributes:
        severity: the severity.
        text: the members and the message, as one sentence.
        remedies: what the operator can do.
        codes: the codes of the findings.
        waiver: set if it is waived.
        findings: the findings.
        follows: the findings that follow from them.
        margin: what follows for the quorum, which the text includes.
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
        """Whether the operator should act."""
        return self.waiver is None and self.severity not in (Severity.ADVICE, Severity.OK)

    @property
    def since(self) -> datetime | None:
        """When it began; None if that is unknown."""
        return min((finding.since for finding in self.findings if finding.since), key=epoch, default=None)

    @property
    def evidence(self) -> list[tuple[str, dict[str, str]]]:
        """What was read, with the names of the members of which it is true."""
        subjects: defaultdict[tuple[tuple[str, str], ...], dict[str, None]] = defaultdict(dict)
        for finding in self.findings:
            if finding.evidence:
                subjects[tuple(finding.evidence.items())][finding.subject] = None
        return [(", ".join(names), dict(evidence)) for evidence, names in subjects.items()]

    @property
    def consequences(self) -> str:
        """How many findings follow from it; empty if there are none."""
        if not self.follows:
            return ""
        if self.codes == ("host.unreachable",):
            return f"{plural(len(self.follows), 'check needs', 'checks need')} this host"
        return f"{plural(len(self.follows), 'other finding follows', 'other findings follow')} from this"


def problems(cluster: ClusterData, *, include_ok: bool = False) -> list[Problem]:
    """Return the problems of a cluster, then its advice, then what is waived.

    Args:
        cluster: the cluster.
        include_ok: also return what is ok, at the end.
    """
    findings = {_key(finding): finding for finding in cluster.findings}
    follows: defaultdict[tuple[str, str], list[Finding]] = defaultdict(list)
    groups: defaultdict[tuple[object, ...], list[Finding]] = defaultdict(list)
    for finding in cluster.findings:
        root = finding
        while root.cause and _key(root.cause) in findings:
            root = findings[_key(root.cause)]
        if root is not finding:
            follows[_key(root)].append(finding)
        elif include_ok or finding.severity is not Severity.OK:
            text = f"{finding.code} {finding.measure}" if finding.measure else _message(finding)
            is_of_cluster = finding.subject == cluster.name
            groups[finding.severity, text, finding.waiver, is_of_cluster].append(finding)
    found = [
        _problem(group, [finding for root in group for finding in follows.pop(_key(root), ())], cluster)
        for group in groups.values()
    ]
    # Of two that are equally urgent, the one with more consequences is more likely the cause of both.
    return sorted(
        found,
        key=lambda problem: (
            not problem.counts or SPLIT not in problem.codes,
            not _refuses(problem, cluster),
            urgency(problem.findings[0]),
            -len(problem.follows),
        ),
    )


def _refuses(problem: Problem, cluster: ClusterData) -> bool:
    """Whether a problem is why a run was refused."""
    return problem.counts and any(is_stated(refusal, problem.findings) for refusal in cluster.refusals)


def single_problem(finding: Finding) -> Problem:
    """Return a finding as a problem without consequences, for the page of a report."""
    another = f"not {finding.subject}"  # the subject is shown, even if it is a cluster
    name = finding.subject if finding.raised_on else another
    return _problem([finding], [], ClusterData(name=name, outcome=Outcome.CHECKED, members=[]))


def headline(cluster: ClusterData) -> tuple[str, str]:
    """Return `main_line` with the setbacks of the run. If it has failed, they come first: they are the likely cause."""
    word, text = main_line(cluster)
    if not cluster.setbacks:
        return word, text
    meanwhile = f"during the run, {' and '.join(cluster.setbacks)}"
    return word, "; ".join(filter(None, (meanwhile, text) if cluster.stopped else (text, meanwhile)))


def main_line(cluster: ClusterData) -> tuple[str, str]:
    """Return the state of a cluster as one word, and in one line its worst problem, or else what was done.

    The word is `ok`, the severity of the worst problem, or the result of a run that changed something or failed.
    """
    worst = next(iter(problems(cluster)), None)
    if cluster.stopped:
        reasons = [*wrong(cluster), *(step.error for step in cluster.plan if step.error)]
        if worst is not None and (SPLIT in worst.codes or _refuses(worst, cluster) or not reasons):
            reasons = [worst.text]
        return cluster.outcome.value, next(iter(reasons), "")
    if worst is not None and worst.counts:
        return worst.severity.value, worst.text
    if attention := attention_phrase(cluster):
        work = _other_work([cluster]) if is_listing(cluster) else deeds([cluster])
        return "warning", "; ".join(filter(None, (work, attention)))
    word = "ok" if cluster.outcome is Outcome.CHECKED else cluster.outcome.value
    return word, _without_problems([cluster])


def verdict(report: ReportData) -> tuple[str, str]:
    """Return the headline of the worst cluster, and how many others have problems; without problems, that of all."""
    headlines = [(cluster.name, *headline(cluster)) for cluster in report.clusters]
    name, word, text = min(headlines, key=lambda line: URGENCY.index(line[1]), default=("", "ok", "no cluster"))
    count = sum(URGENCY.index(word) < URGENCY.index("changed") for _, word, _ in headlines)
    if count or len(headlines) <= 1:
        also = f"; {plural(count - 1, 'other cluster')} with problems" if count > 1 else ""
        return word, f"{name}: {text}{also}"
    alike = [cluster for cluster, (_, state, _) in zip(report.clusters, headlines, strict=True) if state == word]
    unchanged = [name for name, state, _ in headlines if state != word]
    also = f"; {_cluster_names(unchanged)} unchanged" if unchanged else ""
    return word, f"{_cluster_names([cluster.name for cluster in alike])}: {_without_problems(alike)}{also}"


def _cluster_names(names: Sequence[str]) -> str:
    return ", ".join(names) if len(names) <= MOST_NAMES else plural(len(names), "cluster")


def is_only_usage(cluster: ClusterData) -> bool:
    """Whether a run did nothing but count what fills the database."""
    return (
        cluster.usage is not None
        and cluster.outcome is Outcome.CHECKED
        and not (cluster.findings or cluster.hidden or cluster.omitted_ok)
    )


def _without_problems(clusters: Sequence[ClusterData]) -> str:
    """Return what there is to report about clusters without problems."""
    if all(map(is_only_usage, clusters)) and (usages := [cluster.usage for cluster in clusters if cluster.usage]):
        count = sum(usage.total.key_count for usage in usages)
        total = sum(usage.total.size for usage in usages)
        return usage_sentence(usages[0]) if len(usages) == 1 else f"{count:,} keys take {size(total)}"
    members = [member for cluster in clusters for member in cluster.members]
    work = deeds(clusters) or _other_work(clusters)
    if work and members and all(member.deployed is False for member in members):
        return work
    if work and all(is_only_objects(cluster) and not shows_members(cluster) for cluster in clusters):
        return work
    return "; ".join(filter(None, (work, health(members))))


def _other_work(clusters: Sequence[ClusterData]) -> str:
    """Return the number of steps that have no words of their own, or that there were none. Empty after `verify`."""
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
    """Return what `undelete` has listed, or why it had nothing to do."""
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
    work = deeds([cluster])
    sentences = (work and f"This run {work}", attention_phrase(cluster))
    return " ".join(f"{sentence}." for sentence in sentences if sentence)


def ordered_problems(clusters: Iterable[ClusterData]) -> list[tuple[ClusterData, Problem]]:
    """Return all problems with their clusters, the most urgent first, and what is ok."""
    pairs = [(cluster, problem) for cluster in clusters for problem in problems(cluster, include_ok=True)]
    return sorted(pairs, key=lambda pair: urgency(pair[1].findings[0]))


def causes(report: ReportData) -> list[Finding]:
    """Return the findings on which the operator should act, the most urgent first."""
    return [
        finding for _, problem in ordered_problems(report.clusters) if problem.counts for finding in problem.findings
    ]


def member_names(names: Sequence[str], cluster: ClusterData) -> str:
    """Return the names of members as text."""
    return "all members" if len(names) > 1 and len(names) == len(cluster.members) else ", ".join(names)


def _key(finding: Finding | Cause) -> tuple[str, str]:
    return finding.code, finding.subject


def _message(finding: Finding) -> str:
    """Return the message without the name of the member, which is shown anyway."""
    return finding.message.removeprefix(finding.raised_on or f"{finding.subject}: ")


def _problem(findings: Sequence[Finding], follows: Sequence[Finding], cluster: ClusterData) -> Problem:
    margin = [finding for finding in follows if finding.code == MARGIN]
    lost = [finding for finding in margin if finding.severity is Severity.CRITICAL]
    sentences = [*(finding.message for finding in lost), _sentence(findings, cluster)]
    return Problem(
        findings[0].severity,
        "; ".join(dict.fromkeys([*sentences, *(finding.message for finding in margin)])),
        tuple(dict.fromkeys(finding.remedy for finding in (*findings, *lost) if finding.remedy)),
        tuple(dict.fromkeys(finding.code for finding in findings)),
        findings[0].waiver,
        tuple(findings),
        tuple(finding for finding in follows if finding.code != MARGIN),
        tuple(margin),
    )


def _similar(subjects: Sequence[str], count: int, cluster: ClusterData) -> str:
    """Return who else has the finding of the first subject, with other figures."""
    if len(subjects) == 1:
        return f"and {plural(count - 1, 'similar finding')}"
    others = subjects[1:]
    is_everyone = len(others) > 1 and len(subjects) == len(cluster.members)
    return f"similar on {'all other members' if is_everyone else ', '.join(others)}"


def _sentence(findings: Sequence[Finding], cluster: ClusterData) -> str:
    """Return the message of these findings, with the members that it is about."""
    message = _message(findings[0])
    subjects = list(dict.fromkeys(finding.subject for finding in findings))
    members = member_names(subjects, cluster)
    if subjects == [cluster.name]:  # a full database raises the same alarm on several members
        return ", ".join(sorted(finding.raised_on for finding in findings if finding.raised_on)) + message
    if len(set(map(_message, findings))) > 1:
        return f"{subjects[0]}: {message} ({_similar(subjects, len(findings), cluster)})"
    if not findings[0].plural_verb:
        return f"{members}: {message}"
    verb, _, predicate = message.partition(" ")
    return f"{members} {verb if len(subjects) == 1 else findings[0].plural_verb} {predicate}"
