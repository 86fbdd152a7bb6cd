"""The parts of a report as tables of plain values."""

from collections.abc import Callable, Iterator, Sequence
from datetime import datetime
from enum import Enum
from typing import Any, NamedTuple

from nornir_etcd.exceptions import InventoryError
from nornir_etcd.report import figures
from nornir_etcd.report.data.member import CertificateReport, MemberReport
from nornir_etcd.report.data.objects import ObjectReport
from nornir_etcd.report.data.run import ReportData
from nornir_etcd.report.data.step import TASK, StepReport
from nornir_etcd.report.problems import ordered_problems
from nornir_etcd.report.table import Table
from nornir_etcd.report.undelete.attention import attention_label
from nornir_etcd.report.undelete.times import in_utc
from nornir_etcd.report.usage.model import Share


def _members(report: ReportData) -> Iterator[dict[str, Any]]:
    return ({"cluster": cluster.name, **dict(member)} for cluster in report.clusters for member in cluster.members)


def _findings(report: ReportData) -> Iterator[dict[str, Any]]:
    """Yield the most urgent first, each cause before what follows from it."""
    for cluster, problem in ordered_problems(report.clusters):
        for finding in (*problem.findings, *problem.margin, *problem.follows):
            cause = finding.cause and f"{finding.cause.code} {finding.cause.subject}"
            texts = {"cause": cause or "", "waiver": finding.waiver.words if finding.waiver else ""}
            yield {"cluster": cluster.name, **dict(finding), **texts, "counts": finding.counts}


def _certificates(report: ReportData) -> Iterator[dict[str, Any]]:
    for cluster in report.clusters:
        for owner, certificate in cluster.owned:
            days = figures.days_until(certificate.not_after, report.finished_at)
            yield {"cluster": cluster.name, "owner": owner, **dict(certificate), "days_left": days}


def _plan(report: ReportData) -> Iterator[dict[str, Any]]:
    return ({"cluster": cluster.name, **dict(step)} for cluster in report.clusters for step in cluster.plan)


def _objects(report: ReportData) -> Iterator[dict[str, Any]]:
    for cluster in report.clusters:
        for row in cluster.objects or ():
            times = {name: in_utc(value) for name, value in row if isinstance(value, datetime)}
            # Each is what selects that state: a time for `at`, or else its source.
            others = [
                in_utc(state.content_at).isoformat() if state.content_at else state.source for state in row.other_states
            ]
            yield {
                "cluster": cluster.name,
                **dict(row),
                **times,
                "other_states": others,
                "attention": attention_label(row),
            }


def _usage(report: ReportData) -> Iterator[dict[str, Any]]:
    """Yield each namespace of each resource. The rows add up to all keys."""
    for cluster in report.clusters:
        for resource in cluster.usage.resources if cluster.usage else ():
            names = {"cluster": cluster.name, "resource": resource.name, "live": cluster.usage and cluster.usage.live}
            for share in resource.namespaces or [resource]:
                yield {**dict(share), **names, "namespace": "" if share is resource else share.name}


class _Layout(NamedTuple):
    """The rows of a table, its columns after the cluster, and its main columns."""

    rows: Callable[[ReportData], Iterator[dict[str, Any]]]
    columns: Sequence[str]
    shown: Sequence[str]


TABLES = {
    "members": _Layout(
        _members,
        [name for name in MemberReport.model_fields if name not in {"certificates", "disk_counters", "usage"}],
        ("name", "address", "healthy", "role", "version", "db_size", "db_quota", "alarms"),
    ),
    "findings": _Layout(
        _findings,
        ("severity", "code", "subject", "message", "remedy", "since", "cause", "waiver", "counts"),
        ("severity", "code", "subject", "message"),
    ),
    "certificates": _Layout(
        _certificates,
        ("owner", *CertificateReport.model_fields, "days_left"),
        ("owner", "place", "subject", "not_after", "days_left"),
    ),
    "plan": _Layout(
        _plan,
        [name for name in StepReport.model_fields if name != "log"],
        ("status", "action", "host", "reason", "seconds"),
    ),
    "objects": _Layout(
        _objects,
        (*ObjectReport.model_fields, "attention"),
        ("state", "attention", "namespace", "resource", "name", "deleted_at", "content_at", "reason"),
    ),
    "usage": _Layout(
        _usage,
        ("resource", "namespace", *list(Share.model_fields)[1:], "live"),
        ("resource", "namespace", "key_count", "size", "former_revisions"),
    ),
}


def table_of(report: ReportData, name: str) -> Table:
    """Return a table of a report, see `Report.table`."""
    if name not in TABLES:
        raise InventoryError(f"table: expected one of {', '.join(TABLES)}, found {name!r}")
    rows, columns, shown = TABLES[name]
    columns = ["cluster", *columns]
    if name == "plan" and any(step.action == TASK for step in report.plan):
        shown = [*shown, "changed", "output"]
    several = ["cluster"] if len(report.clusters) > 1 else []
    plain = ([_plain(row[column]) for column in columns] for row in rows(report))
    return Table(f"{name} at {figures.moment(report.finished_at)}", columns, plain, [*several, *shown])


def _plain(value: object) -> object:
    if isinstance(value, list):
        return ", ".join(map(str, value))
    return value.value if isinstance(value, Enum) else value
