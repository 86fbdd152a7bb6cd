"""These helpers build the report of a user's runbook with its tasks."""

from __future__ import annotations

from typing import Any

from nornir_etcd import ClusterReport, Outcome, Report, StepReport, StepStatus
from tests.unit.report import samples

COMMAND = "apt-get update; apt-get -y upgrade; true"


def task(host: str, action: str = "task", reason: str = COMMAND, **fields: Any) -> StepReport:
    return samples.step(host, action, reason, precondition="", proof="", undo="", **fields)


def patch(outcome: str, output: str = "2 upgraded", reason: str = COMMAND) -> Report:
    """Return a run of a user's runbook with this outcome."""
    first = {"host": "master-2", "reason": reason, "output": output}
    error = "master-2: the command failed: expected exit code 0, found exit code 100"
    plans = {
        "checked": [task(**first, changed=False), task(**first | {"host": "master-3"}, changed=False)],
        "changed": [task(**first, changed=True), task("master-2", "reboot", "reboot", disruptive=True, changed=True)],
        "planned": [task(**first, status=StepStatus.PLANNED, seconds=0.0)],
        "failed": [task(**first, status=StepStatus.FAILED, changed=True, error=error)],
    }
    members = [samples.member(name, address) for name, address in samples.HOSTS.items()]
    cluster = ClusterReport(name="example", outcome=Outcome(outcome), members=members, plan=plans[outcome])
    return samples.report("patch", cluster, dry_run=outcome == "planned")
