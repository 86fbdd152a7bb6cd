"""Looking at a healthy cluster fires none of the shipped alerts. promtool judges the members' real metrics."""

from __future__ import annotations

from collections import defaultdict
from typing import TYPE_CHECKING

import pytest
import yaml

from tests.lab.maintenance import NODES, deployed
from tests.unit.schedules import RULES, tool
from tests.unit.tools import need

if TYPE_CHECKING:
    from pathlib import Path

    from nornir_etcd.lab import Lab

pytestmark = pytest.mark.lab

RUNS = 10
MINUTES_BETWEEN_RUNS = 2
"""The rules see the runs this far apart. Each rate then covers two of them, and the longest `for` of etcd's passes."""
READING = (
    "verify --output etcd.prom",
    "verify --no-ssh",
    "verify --check cluster.hash",
    "diagnose --duration 5s",
    "usage",
    "history",
    "safe-to-stop node-1",
    "undelete",
    "certs status",
    "members status",
    "members plan",
    "backup create",
    "deploy --dry-run",
    "maintain --dry-run",
    "upgrade --dry-run",
    "nightly --dry-run",
)


def samples(text: str, **labels: str) -> dict[str, str]:
    """Return the values in a page of metrics by series, with more labels.

    Histograms are left out: they have the latency of this machine's disk and processor, which other tests share.
    """
    added = ",".join(f'{name}="{value}"' for name, value in labels.items())
    values = {}
    for line in text.splitlines():
        series, _, value = line.rpartition(" ")
        name, _, own_labels = series.removesuffix("}").partition("{")
        if line and not line.startswith("#") and not name.endswith("_bucket"):
            values[f"{name}{{{added},{own_labels}}}"] = value
    return values


def scrape(lab: Lab, textfile: Path) -> dict[str, str]:
    """Return what Prometheus would scrape now: the members, and the file of `verify`."""
    values = samples(textfile.read_text(), job="node", instance="controller") if textfile.exists() else {}
    for node in NODES:
        page = lab.run(node, "curl -sf http://127.0.0.1:2381/metrics").stdout
        values |= samples(f"{page}\nup 1", job="etcd", cluster="lab", instance=node)
    return values


def alerts(scrapes: list[dict[str, str]], directory: Path) -> str:
    """Return promtool's report of the alerts that are pending or firing after any scrape; empty if there are none."""
    series = defaultdict[str, list[str]](lambda: ["_"] * len(scrapes))
    for position, values in enumerate(scrapes):
        for name, value in values.items():
            series[name][position] = value
    times = [f"{position * MINUTES_BETWEEN_RUNS}m" for position in range(1, len(scrapes))]
    test = {
        "interval": f"{MINUTES_BETWEEN_RUNS}m",
        "input_series": [{"series": name, "values": " ".join(values)} for name, values in series.items()],
        # The first scrape is from before the first verification.
        "promql_expr_test": [{"expr": "ALERTS", "eval_time": time, "exp_samples": []} for time in times],
    }
    (directory / "test.yaml").write_text(yaml.safe_dump({"rule_files": [str(RULES)], "tests": [test]}))
    code, output = tool(need("promtool", "prometheus"), "test", "rules", "test.yaml", cwd=directory)
    return output if code else ""


def test_ten_runs_of_every_reading_command_fire_no_alert(fresh_lab: Lab, tmp_path: Path) -> None:
    need("promtool", "prometheus")
    workspace = deployed(fresh_lab, tmp_path)
    scrapes = [scrape(fresh_lab, tmp_path / "etcd.prom")]
    for _ in range(RUNS):
        for command in READING:
            run = workspace.finish(workspace.start(*command.split()))
            # On a busy machine, `diagnose` finds a cause, and exits with 1.
            assert run.code in ({0, 1} if command.startswith("diagnose") else {0}), f"{command}\n{run.out}{run.err}"
        scrapes.append(scrape(fresh_lab, tmp_path / "etcd.prom"))
    assert alerts(scrapes, tmp_path) == ""

    # One failed request in each run would have been enough.
    failed = next(name for name in scrapes[0] if 'grpc_code="FailedPrecondition",grpc_method="Authenticate"' in name)
    failing = [values | {failed: str(position)} for position, values in enumerate(scrapes)]
    assert 'alertname="etcdHighNumberOfFailedGRPCRequests", alertstate="firing"' in alerts(failing, tmp_path)
