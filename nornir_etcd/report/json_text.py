"""The report as JSON."""

import json
from typing import Any

from nornir_etcd.report.data.run import ReportData
from nornir_etcd.report.summary import summary_line

DERIVED_FIELDS = ("changed", "exit_code", "summary")
"""The fields that the JSON has in addition to the model's fields. They are computed, and ignored when it is read."""


def to_json(report: ReportData) -> str:
    """Return the report as indented JSON, with its exit code, and the summary at the end."""
    return json.dumps(_document(report), indent=2, ensure_ascii=False) + "\n"


def to_json_lines(report: ReportData) -> str:
    """Return a line for each cluster: the JSON of a report with only this cluster."""
    parts = (report.model_copy(update={"clusters": [cluster]}) for cluster in report.clusters)
    return "".join(f"{json.dumps(_document(part))}\n" for part in parts)


def _document(report: ReportData) -> dict[str, Any]:
    derived = {"changed": report.changed, "exit_code": report.exit_code, "summary": summary_line(report)}
    return report.model_dump(mode="json") | derived
