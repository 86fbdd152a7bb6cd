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
from nornir_etcd.report.diagnosis.text import FIGURES
from nornir_etcd.report.problems import ordered_problems
from nornir_etcd.report.table import Table
from nornir_etcd.report.undelete.attention import attention_label
from nornir_etcd.report.undelete.times import in_utc
from nornir_etcd.report.usage.model import Share


def _member_rows(report: ReportData) -> Iterator[dict[str, Any]]:
    return ({"cluster": cluster.name, **dict(member)} for cluster in report.clusters for member in cluster.members)


def _finding_rows(report: ReportData) -> Iterator[dict[str, Any]]:
    """Yield a row for each finding: the most urgent first, and each cause before its consequences."""
    for cluster, problem in ordered_problems(report.clusters):
        for finding in (*problem.findings, *problem.margin, *problem.follows):
            cause = finding.cause and f"{finding.cause.code} {finding.cause.subject}"
            texts = {"cause": cause or "", "waiver": finding.waiver.words if finding.waiver else ""}
            yield {"cluster": cluster.name, **dict(finding), **texts, "counts": finding.counts}


def _certificate_rows(report: ReportData) -> Iterator[dict[str, Any]]:
    for cluster in report.clusters:
        for owner, certificate in cluster.owned:
            days = figures.days_until(certificate.not_after, report.finished_at)
            yield {"cluster": cluster.name, "owner": owner, **dict(certificate), "days_left": days}


def _plan_rows(report: ReportData) -> Iterator[dict[str, Any]]:
    return ({"cluster": cluster.name, **dict(step)} for cluster in report.clusters for step in cluster.plan)


def _object_rows(report: ReportData) -> Iterator[dict[str, Any]]:
    for cluster in report.clusters:
        for row in cluster.objects or ():
            times = {name: in_utc(value) for name, value in row if isinstance(value, datetime)}
            # Each state is shown as the value that selects it in `undelete`: a time for `at`, or else its source.
            other_states = [
                in_utc(state.content_at).isoformat() if state.content_at else state.source for state in row.other_states
            ]
            yield {
                "cluster": cluster.name,
                **dict(row),
                **times,
                "other_states": other_states,
                "attention": attention_label(row),
            }


def _usage_rows(report: ReportData) -> Iterator[dict[str, Any]]:
    """Yield a row for each namespace of each resource. The rows add up to all keys."""
    for cluster in report.clusters:
        for resource in cluster.usage.resources if cluster.usage else ():
            names = {"cluster": cluster.name, "resource": resource.name, "live": cluster.usage and cluster.usage.live}
            for share in resource.namespaces or [resource]:
                yield {**dict(share), **names, "namespace": "" if share is resource else share.name}


def _diagnosis_rows(report: ReportData) -> Iterator[dict[str, Any]]:
    for cluster in report.clusters:
        roles = {member.name: member.role for member in cluster.members}
        for member in cluster.diagnosis.members if cluster.diagnosis else ():
            yield {"cluster": cluster.name, "role": roles.get(member.name, "unknown"), **dict(member)}


class _Layout(NamedTuple):
    """The definition of a table: the function that yields its rows, its columns after `cluster`, and those shown."""

    rows: Callable[[ReportData], Iterator[dict[str, Any]]]
    columns: Sequence[str]
    shown: Sequence[str]


TABLES = {
    "members": _Layout(
        _member_rows,
        [name for name in MemberReport.model_fields if name not in {"certificates", "disk_counters", "usage"}],
        ("name", "address", "healthy", "role", "version", "db_size", "db_quota", "alarms"),
    ),
    "findings": _Layout(
        _finding_rows,
        ("severity", "code", "subject", "message", "remedy", "since", "cause", "waiver", "counts"),
        ("severity", "code", "subject", "message"),
    ),
    "certificates": _Layout(
        _certificate_rows,
        ("owner", *CertificateReport.model_fields, "days_left"),
        ("owner", "place", "subject", "not_after", "days_left"),
    ),
    "plan": _Layout(
        _plan_rows,
        [name for name in StepReport.model_fields if name != "log"],
        ("status", "action", "host", "reason", "seconds"),
    ),
    "objects": _Layout(
        _object_rows,
        (*ObjectReport.model_fields, "attention"),
        ("state", "attention", "namespace", "resource", "name", "deleted_at", "content_at", "reason"),
    ),
    "usage": _Layout(
        _usage_rows,
        ("resource", "namespace", *list(Share.model_fields)[1:], "live"),
        ("resource", "namespace", "key_count", "size", "former_revisions"),
    ),
    "diagnosis": _Layout(_diagnosis_rows, ("name", "role", *FIGURES), ("name", "role", *FIGURES)),
}


def table_of(report: ReportData, name: str) -> Table:
    """Return the table with this name from a report. This is the implementation of `Report.table`."""
    if name not in TABLES:
        raise InventoryError(f"table: expected one of {', '.join(TABLES)}, found {name!r}")
    rows, columns, shown = TABLES[name]
    columns = ["cluster", *columns]
    if name == "plan" and any(step.action == TASK for step in report.plan):
        shown = [*shown, "changed", "output"]
    cluster_column = ["cluster"] if len(report.clusters) > 1 else []
    plain = ([_plain_value(row[column]) for column in columns] for row in rows(report))
    return Table(f"{name} at {figures.moment(report.finished_at)}", columns, plain, [*cluster_column, *shown])


def _plain_value(value: object) -> object:
    if isinstance(value, list):
        return ", ".join(map(str, value))
    return value.value if isinstance(value, Enum) else value
