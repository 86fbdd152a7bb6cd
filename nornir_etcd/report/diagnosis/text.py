"""Selects and words what all formats show of a diagnosis.

Keys and the names of processes come from anybody who can write to etcd or start a Pod. So each text from here is one
line of printable characters, and a format only has to escape its own markup.
"""

from collections.abc import Sequence

from nornir_etcd.report import figures
from nornir_etcd.report.data.cluster import ClusterData, Outcome
from nornir_etcd.report.data.diagnosis import CAUSE_PREFIX, Unit
from nornir_etcd.report.data.finding import Finding, Severity
from nornir_etcd.report.data.run import ReportData
from nornir_etcd.util.escape import printable

DIAGNOSE = "diagnose"
"""The name of the command in its report."""
FIGURES: dict[str, tuple[str, Unit]] = {
    "read_seconds": ("read", "seconds"),
    "write_seconds": ("write", "seconds"),
    "fsync_seconds": ("fsync", "seconds"),
    "commit_seconds": ("commit", "seconds"),
    "cores": ("cores", "count"),
    "writes_per_second": ("keys written", "per_second"),
    "sent_bytes_per_second": ("sent", "bytes_per_second"),
}
"""The heading and the unit of each field of `MemberFigures`."""
FIGURE_HEADINGS = tuple(heading for heading, _ in FIGURES.values())


def is_diagnosed(finding: Finding) -> bool:
    """Return whether a finding comes from `diagnose`. Its message names the place, and its position is its rank."""
    return finding.code.startswith(CAUSE_PREFIX)


def is_slow(cluster: ClusterData) -> bool:
    """Return whether `diagnose` has found the cluster slow, with or without a cause."""
    return cluster.diagnosis is not None and cluster.diagnosis.verdict in ("explained", "unexplained")


def has_unread(cluster: ClusterData) -> bool:
    """Return whether `diagnose` could not read something. That is always shown, because a cause may hide there."""
    return cluster.diagnosis is not None and bool(cluster.diagnosis.unread)


def is_only_diagnosis(cluster: ClusterData) -> bool:
    """Return whether a run did nothing but `diagnose`. A user's runbook may combine it with other commands."""
    if cluster.diagnosis is None or cluster.outcome is not Outcome.CHECKED:
        return False
    has_checks = cluster.count(Severity.OK) or any(finding.severity is Severity.OK for finding in cluster.hidden)
    return not (has_checks or cluster.plan or cluster.usage) and cluster.objects is None


def is_diagnosis_run(report: ReportData) -> bool:
    """Return whether a run did nothing but `diagnose` in all its clusters, even if that has failed in some."""
    return report.runbook == DIAGNOSE or (bool(report.clusters) and all(map(is_only_diagnosis, report.clusters)))


def diagnosis_total(clusters: Sequence[ClusterData]) -> str:
    """Return a phrase such as "1 of 3 clusters slow". A cluster that was not measured never counts as not slow."""
    measured = sum(cluster.diagnosis is not None and cluster.diagnosis.verdict != "unknown" for cluster in clusters)
    slow = sum(map(is_slow, clusters))
    if not measured:
        return "not measured"
    if len(clusters) == 1:
        return "slow" if slow else "not slow"
    phrase = f"{slow} of {figures.plural(measured, 'cluster')} slow"
    return phrase if measured == len(clusters) else f"{phrase}, {len(clusters) - measured} not measured"


def diagnosis_headline(clusters: Sequence[ClusterData]) -> str:
    """Return the headline for diagnosed clusters without problems."""
    if len(clusters) == 1 and clusters[0].diagnosis:
        return printable(clusters[0].diagnosis.summary)
    return diagnosis_total(clusters) if any(map(is_slow, clusters)) else "not slow"


def evidence_rows(finding: Finding) -> list[tuple[str, str]]:
    """Return the labels and values of a cause's evidence; none for the finding of a check."""
    if not is_diagnosed(finding):
        return []
    return [(printable(label), printable(value)) for label, value in finding.evidence.items()]


def remarks(cluster: ClusterData, headline: str, *, verbose: bool = False) -> list[tuple[str, str]]:
    """Return the lines that follow the causes, as labels and texts: what was ruled out, and what was not read.

    The summary precedes them if neither `headline` nor a cause shows it, as when another problem is more urgent.
    """
    if (diagnosis := cluster.diagnosis) is None:
        return []
    lines = []
    has_cause = any(is_diagnosed(finding) and finding.counts for finding in cluster.findings)
    if not has_cause and printable(diagnosis.summary) not in headline:
        lines.append(("diagnosis", diagnosis.summary))
    if verbose or diagnosis.verdict == "unexplained":
        lines += [("ruled out", cause) for cause in diagnosis.ruled_out]
    lines += [("not read", source) for source in diagnosis.unread]
    return [(label, printable(text)) for label, text in lines]


def figure_table(cluster: ClusterData) -> tuple[list[str], list[list[str]]]:
    """Return the headings and rows of the members' figures, without those that no member has. Rows may be empty."""
    members = cluster.diagnosis.members if cluster.diagnosis else []
    fields = [field for field in FIGURES if any(getattr(member, field) is not None for member in members)]
    roles = {member.name: member.role for member in cluster.members if member.role != "unknown"}
    rows = [
        [
            printable(member.name),
            roles.get(member.name, "-"),
            *(figure_text(getattr(member, field), FIGURES[field][1]) for field in fields),
        ]
        for member in members
        if fields
    ]
    return ["member", "role", *(FIGURES[field][0] for field in fields)], rows


def figure_text(value: float | None, unit: Unit) -> str:
    """Return a figure with its unit, or a dash if it was not measured.

    >>> figure_text(0.0632, "seconds"), figure_text(0.5, "share"), figure_text(1234.5, "per_second")
    ('63 ms', '50 %', '1,234/s')
    """
    if value is None:
        return "-"
    if unit == "seconds":
        return f"{_number(value)} s" if round(value, 3) >= 1 else f"{_number(value * 1000)} ms"
    if unit == "share":
        return f"{_number(value * 100)} %"
    if unit == "bytes_per_second":
        amount, prefix = figures.size(value).split()
        return f"{_number(float(amount))} {prefix}/s"
    return f"{_number(value)}/s" if unit == "per_second" else _number(value)


def _number(value: float) -> str:
    """Return a number with two significant digits, or with all digits before the point if it has more."""
    return f"{value:,.0f}" if value >= 10 else f"{round(value, 3):.2g}"  # noqa: PLR2004 - two digits
