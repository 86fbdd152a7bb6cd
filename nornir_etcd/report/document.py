"""The report as JSON, and its JSON Schema."""

import json
from typing import Any

from pydantic import ValidationError

from nornir_etcd.report.model import Report
from nornir_etcd.report.summary import summary_line

DERIVED = ("changed", "exit_code", "summary")
"""Fields for readers, computed from the others."""


def to_json(report: Report) -> str:
    """Return the report as indented JSON, with its exit code, and the summary at the end."""
    return json.dumps(_document(report), indent=2, ensure_ascii=False) + "\n"


def to_json_lines(report: Report) -> str:
    """Return a line for each cluster: the JSON of a report with only this cluster."""
    parts = (report.model_copy(update={"clusters": [cluster]}) for cluster in report.clusters)
    return "".join(f"{json.dumps(_document(part))}\n" for part in parts)


def _document(report: Report) -> dict[str, Any]:
    derived = {"changed": report.changed, "exit_code": report.exit_code, "summary": summary_line(report)}
    return report.model_dump(mode="json") | derived


def from_json(text: str) -> Report:
    """Return a report from the output of `to_json` or `to_json_lines`.

    Raises:
        ValueError: the text is not such a report. The message has one line.
    """
    lines = text.strip().split("\n")
    if len(lines) == 1 or not all(line.startswith('{"') for line in lines):
        return _report(text)
    parts = list(map(_report, lines))
    return parts[-1].model_copy(update={"clusters": [cluster for part in parts for cluster in part.clusters]})


def _report(text: str) -> Report:
    try:
        document = json.loads(text)
    except (json.JSONDecodeError, RecursionError) as error:
        raise ValueError("no JSON") from error
    if not isinstance(document, dict):
        raise ValueError("JSON that is no object")  # noqa: TRY004 - one error for any invalid text
    try:
        return Report.model_validate({key: value for key, value in document.items() if key not in DERIVED})
    except ValidationError as error:
        first = error.errors(include_url=False, include_input=False)[0]
        field = ".".join(map(str, first["loc"]))
        raise ValueError(f"{error.error_count()} differences from its schema, first {field}: {first['msg']}") from error


def report_schema() -> dict[str, Any]:
    """Return the JSON Schema (2020-12) of the output of `to_json`. `report.schema.json` in this folder contains it."""
    document = Report.model_json_schema(mode="serialization")
    document |= {"$schema": "https://json-schema.org/draft/2020-12/schema", "title": "Report of nornir-etcd"}
    exit_code = {"type": "integer", "enum": [0, 1, 3, 4]}
    document["properties"] |= {"changed": {"type": "boolean"}, "exit_code": exit_code, "summary": {"type": "string"}}
    document["required"] = sorted([*document["required"], *DERIVED])
    return document
