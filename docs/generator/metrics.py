"""The page of the metrics, from what the format writes for a report that has everything."""

from __future__ import annotations

import os
from datetime import UTC, datetime
from pathlib import Path
from typing import Any, Final

from prometheus_client.parser import text_string_to_metric_families

from docs.generator.markdown import blocks, code, codes, table
from nornir_etcd.report.aborted_metrics import aborted_metrics
from nornir_etcd.report.data.diagnosis import MemberFigures
from nornir_etcd.report.model import MemberReport, Report
from nornir_etcd.report.prometheus import RUN_ABORTED, to_prometheus
from nornir_etcd.report.usage.model import MemberUsage
from nornir_etcd.report.usage.tally import MAX_LISTED_NAMESPACES, MAX_LISTED_RESOURCES

INTRODUCTION: Final = """
# Metrics

`--output FILE.prom` writes these gauges for the textfile collector of Prometheus' node exporter.
[Monitor](../how-to/monitor.md) shows the setup, and [Alerts](alerts.md) the rules.

- Every metric has the label `cluster`. So workspaces with different clusters can each write a file into one folder.
- Unknown values are omitted, and so are findings that only follow from another one. `--min-severity` hides nothing.
- The file is replaced by a rename, so the exporter never reads an incomplete one.
- If runs stop, the file and its metrics stay as they were. The alert `nornirEtcdNotVerified` reports this.
- `nornir_etcd_run_success` is also 0 if a run needed the hosts, and could read none of them.
- An [aborted run](../how-to/monitor.md#if-a-run-is-aborted) writes its failure, and keeps the times of the run before.

## Which command writes which series

No two commands write the same series. Give each command only one file for a cluster. In your own queries,
`{runbook=""}` selects the verification.

| command | its series |
| --- | --- |
| `verify`, `nightly` | All but those of the database's content and of a diagnosis. Give both the same file. With two files, the command that came second adds the label `runbook`. |
| `usage` | Only those of the [database's content](#content-of-the-database). |
| `diagnose` | Those of the [run](#run), `nornir_etcd_finding` or `nornir_etcd_finding_waived` for each cause, and its [figures](#diagnosis), all with `runbook="diagnose"`. |
| any other | The series for which the command has data, with the command's name as a label, such as `runbook="backup create"`. |
"""  # noqa: E501 - rows of tables
USAGE: Final = f"""
`usage` writes these for the {MAX_LISTED_RESOURCES} largest resources and the
{MAX_LISTED_NAMESPACES} largest namespaces. With `--from`, they
have the label `source="backup"`, and those of members are missing. `estimated` is `true` if a member was read
without a snapshot. If `maintain` or `nightly` has counted a full database, its file has them too, with the label
`runbook`.
"""
SECTIONS: Final = {
    "Run": ("nornir_etcd_run_", "nornir_etcd_exit_code"),
    "Findings": ("nornir_etcd_finding",),
    "Members": ("nornir_etcd_member", "nornir_etcd_peer_"),
    "Certificates": ("x509_",),
    "Backups": ("nornir_etcd_backup_",),
    "Content of the database": ("nornir_etcd_usage_",),
    "Diagnosis": ("nornir_etcd_diagnosis_",),
}
"""How the names of the metrics under each heading begin."""
NOTES: Final = {
    "Certificates": "The names are those of x509-certificate-exporter. `place` is `client`, `peer` or `file`. The "
    'controller\'s own\ncertificates have `member="controller"`.',
    "Content of the database": USAGE,
    "Diagnosis": "`diagnose` writes these. The figures of members cover the time in which it has watched them.",
}
_TIME: Final = datetime(2026, 1, 1, tzinfo=UTC)


def _cluster() -> dict[str, Any]:
    certificate = dict.fromkeys(("subject", "issuer", "serial", "place"), "a")
    figures = {name: 1 for name, field in MemberReport.model_fields.items() if field.default is None}
    member: dict[str, Any] = figures | {
        "name": "a",
        "address": "a",
        "ssh": "ok",
        "role": "leader",
        "alarms": ["NOSPACE"],
    }
    member |= {"disk_counters": None, "usage": None}
    member |= {"certificates": [certificate | {"not_before": _TIME, "not_after": _TIME}]}
    finding = {"code": "a", "severity": "warning", "subject": "a", "message": "a"}
    return {
        "name": "a",
        "outcome": "checked",
        "members": [member],
        "findings": [finding, finding | {"waiver": {"reason": "a"}}, finding | {"severity": "ok"}],
        "mesh": [{"source": "a", "target": "a", "state": "open"}],
        "backup": {"newest_at": _TIME, "proven_at": _TIME, "restore_seconds": 1},
    }


def _usage() -> dict[str, Any]:
    share = {"name": "a", "key_count": 1, "size": 1, "former_revisions": 1, "former_size": 1}
    return {
        **dict.fromkeys(("revision", "last_revision", "compact_revision", "db_size", "lease_count"), 1),
        **dict.fromkeys(("total", "helm"), share),
        **{name: [share] for name in ("resources", "namespaces")},
        **{name: [] for name in ("largest", "most_revised")},
        "source": "a",
        "live": True,
        "taken_at": _TIME,
        "members": [dict.fromkeys(MemberUsage.model_fields, 1) | {"name": "a"}],
    }


def _diagnosis() -> dict[str, Any]:
    return {
        "verdict": "not_slow",
        "summary": "a",
        "watched_seconds": 1,
        "logs_since": _TIME,
        "members": [dict.fromkeys(MemberFigures.model_fields, 1) | {"name": "a"}],
        "timeline": {"started_at": _TIME, "ended_at": _TIME, "tracks": []},
    }


def _report(runbook: str, cluster: dict[str, Any]) -> Report:
    run = {"tool": "a", "runbook": runbook, "dry_run": False, "started_at": _TIME, "finished_at": _TIME}
    return Report.model_validate(run | {"clusters": [cluster]})


def page() -> str:
    """Return the page."""
    verified = _report("verify", _cluster() | {"diagnosis": _diagnosis()})
    text = to_prometheus(verified) + to_prometheus(_report("usage", _cluster() | {"usage": _usage()}))
    aborted = aborted_metrics(verified, Path(os.devnull))
    text += aborted[aborted.index(f"# HELP {RUN_ABORTED}") :]
    rows: dict[str, list[tuple[str, str, str]]] = {heading: [] for heading in SECTIONS}
    for family in text_string_to_metric_families(text):
        (heading,) = (heading for heading, beginnings in SECTIONS.items() if family.name.startswith(beginnings))
        labels = sorted(family.samples[0].labels.keys() - {"cluster"})
        rows[heading].append((code(family.name), codes(labels), family.documentation))
    sections = (
        blocks(f"## {heading}", NOTES.get(heading, ""), table(["metric", "labels", "meaning"], rows[heading]))
        for heading in SECTIONS
    )
    return blocks(INTRODUCTION, *sections)
