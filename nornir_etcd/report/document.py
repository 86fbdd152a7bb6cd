"""Parses a report from JSON, and provides its JSON Schema. `json_text` has the other direction."""

import json
import re
import warnings
from collections.abc import Callable, Iterator
from functools import reduce
from operator import getitem
from typing import Any

from pydantic import BaseModel, ValidationError

from nornir_etcd.report.figures import plural
from nornir_etcd.report.json_text import DERIVED_FIELDS, to_json, to_json_lines
from nornir_etcd.report.model import SCHEMA_VERSION, ClusterReport, Report
from nornir_etcd.settings.problems import shown_name
from nornir_etcd.util.value_ranges import range_problem

__all__ = ["from_json", "report_schema", "to_json", "to_json_lines"]

MAX_DEPTH = 100
"""The limit for nested lists and objects in JSON. A report has fewer than ten levels."""

_JSON_START = r"""(?:\{\s*(?:["}]|\Z)|\[\s*[\[\]{])"""
"""The pattern for the start of a JSON object or a list of objects. It does not match log lines like `[INFO] ...`."""
_TOO_DEEP = f"no JSON within the limit of {MAX_DEPTH} levels of nesting"


def from_json(text: str, warn: Callable[[str], None] = warnings.warn) -> Report:
    """Return a report from the output of `to_json` or `to_json_lines`. Fields of later releases are ignored.

    Several reports, one after the other or in a list, are merged. The result has the last report of each cluster.

    Args:
        text: the reports, with any other lines around them. The last line may be cut off.
        warn: a function that gets a warning if parts of the text are skipped.

    Raises:
        ValueError: the text has no such report, or a damaged one. The message has one line.
    """
    notes: list[str] = []
    parts = [_parse_report(document) for document in _find_documents(text.removeprefix("\ufeff"), notes)]
    _check_values(parts, "")
    report = parts[-1]
    if len(parts) > 1:
        clusters = {cluster.name: cluster for part in parts for cluster in part.clusters}
        if len(clusters) < sum(len(part.clusters) for part in parts):
            notes.append("it has several reports of the same cluster; only the last of each is used")
        report = report.model_copy(update={"clusters": list(clusters.values())})
    for note in notes:
        warn(note)
    return report


def _find_documents(text: str, notes: list[str]) -> Iterator[dict[str, Any]]:
    """Yield the JSON objects in a text that look like reports, and append to `notes` what was skipped.

    If no object looks like a report, the first is yielded anyway, so that its validation can say what is wrong.
    """
    decoder = json.JSONDecoder()
    directly = re.compile(rf"\s*(?={_JSON_START})")
    on_a_later_line = re.compile(rf"(?m)^[ \t]*(?={_JSON_START})")
    non_reports: list[object] = []  # Only the first JSON value that is not a report is kept.
    skipped: list[int] = []  # These are positions in the text.
    has_report = False
    at = 0
    while start := directly.match(text, at) or on_a_later_line.search(text, at):
        if text[at : start.end()].strip():
            skipped.append(at)
        try:
            value, at = decoder.raw_decode(text, start.end())
        except RecursionError:
            raise ValueError(_TOO_DEEP) from None
        except ValueError as error:
            if not has_report or "\n" in text[start.end() :].rstrip():
                raise ValueError(_describe_damage(text, start.end(), error)) from None
            notes.append(f"line {_line_number(text, start.end())} is cut off, as when a run is killed, and is left out")
            at = len(text)
            break
        _check_depth(value)
        for document in value if isinstance(value, list) and value else [value]:
            if isinstance(document, dict) and {"clusters", "schema_version"} & document.keys():
                has_report = True
                yield document
            else:
                non_reports = non_reports or [document]
                skipped.append(start.end())
    if not has_report:
        yield _require_first_object(non_reports)
    skipped += [at] if text[at:].strip() else []
    if skipped:
        notes.append(f"text that is no report is left out, first in line {_line_number(text, skipped[0])}")


def _line_number(text: str, at: int) -> int:
    """Return the line number of the first non-blank character at or after the position `at`."""
    word = re.compile(r"\S|\Z").search(text, at)
    return text.count("\n", 0, word.start() if word else at) + 1


def _describe_damage(text: str, start: int, error: ValueError) -> str:
    """Return a phrase that says how and in which line the JSON that begins at `start` is damaged."""
    if not isinstance(error, json.JSONDecodeError):  # Python limits digits: see sys.set_int_max_str_digits.
        return f"a number with too many digits, in the JSON that begins in line {_line_number(text, start)}"
    if "\n" not in text[error.pos :].rstrip() and not text.rstrip().endswith("\n}"):
        return f"JSON that is cut off in line {_line_number(text, len(text.rstrip()) - 1)}"
    return f"JSON that is damaged in line {error.lineno}"


def _require_first_object(values: list[object]) -> dict[str, Any]:
    if not values:
        raise ValueError("no JSON")
    if not isinstance(values[0], dict):
        raise ValueError("JSON that is no object")  # noqa: TRY004 - one error for any invalid text
    if {"event", "runbook"} <= values[0].keys():
        raise ValueError("the events of a run; pass the file that --output has written")
    return values[0]


def _check_depth(value: object) -> None:
    level = [value]
    for _ in range(MAX_DEPTH):
        parts = (whole.values() if isinstance(whole, dict) else whole for whole in level)
        level = [part for group in parts for part in group if isinstance(part, dict | list)]  # type: ignore[attr-defined]  # each is a list or an object
        if not level:
            return
    raise ValueError(_TOO_DEEP)


def _check_values(value: object, field: str) -> None:
    """Raise ValueError for numbers and times that fit the schema, but would break showing or comparing the report."""
    if isinstance(value, list):
        for item in value:
            _check_values(item, field)
    elif isinstance(value, BaseModel | dict):
        for name, item in (value if isinstance(value, dict) else vars(value)).items():
            if item and not isinstance(item, str):
                _check_values(item, field if isinstance(value, dict) else name)
    elif problem := range_problem(value):
        raise ValueError(f"{problem} in {field}")


def _parse_report(document: dict[str, Any]) -> Report:
    """Validate a JSON object and return it as a report. Its clusters are converted in place, to free their memory."""
    version = str(document.get("schema_version", SCHEMA_VERSION))
    if re.fullmatch(r"[0-9.]{1,9}", version) and version != SCHEMA_VERSION:
        raise ValueError(f"one of format {version}, and this release reads format {SCHEMA_VERSION}; update nornir-etcd")
    if isinstance(clusters := document.get("clusters"), list):
        for index, cluster in enumerate(clusters):
            clusters[index] = _validate(ClusterReport, cluster, "clusters", index)
    return _validate(Report, {key: value for key, value in document.items() if key not in DERIVED_FIELDS})


def _validate[Model: (Report, ClusterReport)](model: type[Model], document: Any, *place: str | int) -> Model:
    """Validate a report or a cluster's report, and drop unknown fields, which later releases may have added.

    The models themselves reject unknown fields, to catch misspelled names. `place` is the path of the document within
    the report, for the error message.
    """
    try:
        return model.model_validate(document)
    except ValidationError as error:
        problems = error.errors(include_url=False)
    differences: list[Any] = [problem for problem in problems if problem["type"] != "extra_forbidden"]
    if not differences:
        for *path, name in (problem["loc"] for problem in problems):
            del reduce(getitem, path, document)[name]
        return model.model_validate(document)
    if any(isinstance(problem["input"], str) and problem["input"].startswith("@{") for problem in differences):
        raise ValueError("one that PowerShell has shortened; pass -Depth 100 to ConvertTo-Json")
    field = ".".join(shown_name(str(part)) for part in (*place, *differences[0]["loc"]))
    count = plural(len(differences), "difference")
    raise ValueError(f"{count} from its schema, first {field}: {differences[0]['msg']}")


def report_schema() -> dict[str, Any]:
    """Return the JSON Schema (2020-12) of the output of `to_json`. `report.schema.json` in this folder contains it."""
    document = Report.model_json_schema(mode="serialization")
    document |= {"$schema": "https://json-schema.org/draft/2020-12/schema", "title": "Report of nornir-etcd"}
    exit_code = {"type": "integer", "enum": [0, 1, 3, 4]}
    document["properties"] |= {"changed": {"type": "boolean"}, "exit_code": exit_code, "summary": {"type": "string"}}
    document["required"] = sorted([*document["required"], *DERIVED_FIELDS])
    for part in (document, *document["$defs"].values()):
        if "properties" in part:
            part["additionalProperties"] = True  # Later releases add fields within the same schema_version.
    return document
