"""These helpers read the shipped schedules and alert rules, and run the tools that check them."""

from __future__ import annotations

import configparser
import re
import subprocess
from datetime import UTC, datetime, timedelta
from pathlib import Path
from typing import Any

import yaml

from nornir_etcd.report.model import BackupReport, CertificateReport, ClusterReport, Finding, Outcome, Report, Severity
from tests.unit.program import ROOT
from tests.unit.report import samples
from tests.unit.tools import need

SCHEDULE = ROOT / "schedule"
CRONTAB = SCHEDULE / "cron" / "nornir-etcd-verify"
CRONJOB = SCHEDULE / "kubernetes" / "cronjob.yaml"
RULES = SCHEDULE / "rules" / "etcd.rules.yaml"
INSTALLED = "/opt/nornir-etcd/bin/nornir-etcd"
WORKSPACE = "/var/lib/nornir-etcd"


def tool(*argv: str, cwd: Path) -> tuple[int, str]:
    """Run a tool; return its exit code and all that it said."""
    done = subprocess.run(argv, cwd=cwd, capture_output=True, text=True, timeout=120, check=False)  # noqa: S603
    return done.returncode, done.stdout + done.stderr


def loaded(path: Path) -> Any:
    """A YAML file."""
    return yaml.safe_load(path.read_text(encoding="utf-8"))


def unit(path: Path) -> configparser.ConfigParser:
    """A unit, as systemd reads one in which no key stands twice."""
    made = configparser.ConfigParser(interpolation=None)
    made.optionxform = str
    made.read_string(path.read_text(encoding="utf-8").replace("\\\n", " "))
    return made


def options(text: str) -> set[str]:
    """Every long option in a text."""
    return set(re.findall(r"(?<![-\w])--[a-z][-a-z]*", text))


def broken() -> Report:
    """A verification, at the beginning of time, of a cluster in which everything of ours is to be told."""
    began = datetime(1970, 1, 1, tzinfo=UTC)
    ends = {"leaf": (False, timedelta(days=6)), "ca": (True, timedelta(days=29))}
    held = [
        CertificateReport(
            place=f"/etc/kubernetes/pki/{name}.pem",
            subject=name,
            issuer="ca",
            serial="1",
            not_before=began,
            not_after=began + lasts,
            is_ca=is_ca,
        )
        for name, (is_ca, lasts) in ends.items()
    ]
    findings = [
        Finding(code="cluster.hash", severity=Severity.CRITICAL, subject="blue", message="m"),
        Finding(code="member.unhealthy", severity=Severity.CRITICAL, subject="a", message="m"),
        Finding(code="host.unreachable", severity=Severity.UNKNOWN, subject="a", message="m"),
    ]
    members = [
        samples.member("a", "10.0.0.1", version="3.5.16", certificates=held, alarms=["NOSPACE", "CORRUPT"]),
        samples.member("b", "10.0.0.2", version="3.5.33"),
    ]
    old = BackupReport(newest_at=began - timedelta(days=2), proven_at=began - timedelta(days=40), restore_seconds=41)
    cluster = ClusterReport(
        name="blue", outcome=Outcome.FAILED, error="e", members=members, findings=findings, backup=old
    )
    return samples.report("verify", cluster).model_copy(update={"started_at": began, "finished_at": began})


def fired(metrics: str, alerts: set[str], folder: Path) -> tuple[int, str]:
    """What promtool says where these alerts, and no others, are to fire of metrics 200 minutes after 1970 began."""
    promtool = need("promtool", "prometheus")
    lines = [line.rsplit(" ", 1) for line in metrics.splitlines() if not line.startswith("#")]
    test = {
        "interval": "1m",
        "input_series": [{"series": series, "values": f"{float(value):f}x240"} for series, value in lines],
        "promql_expr_test": [
            {
                "expr": 'count by (alertname) (ALERTS{alertstate="firing"}) > bool 0',
                "eval_time": "200m",
                "exp_samples": [{"labels": f'{{alertname="{alert}"}}', "value": 1} for alert in sorted(alerts)],
            }
        ],
    }
    document = {"rule_files": [str(RULES)], "evaluation_interval": "5m", "tests": [test]}
    (folder / "test.yaml").write_text(yaml.safe_dump(document), encoding="utf-8")
    return tool(promtool, "test", "rules", "test.yaml", cwd=folder)
