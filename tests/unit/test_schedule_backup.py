"""What saves backups by itself: cron and Kubernetes. It differs from the verification only in what it runs."""

from __future__ import annotations

import re
from datetime import UTC, datetime, timedelta
from typing import Any

import kubernetes_validate
import pytest
from cronsim import CronSim

from tests.unit.program import PROGRAM, run
from tests.unit.schedules import CRONJOB, CRONTAB, INSTALLED, SCHEDULE, WORKSPACE, loaded, options, tool, unit

BACKUP_CRONTAB = CRONTAB.with_name("nornir-etcd-nightly")
BACKUP_JOB = CRONJOB.with_name("backup.yaml")


def test_cron_runs_it_once_a_night(tmp_path: Any) -> None:
    *_, entry = BACKUP_CRONTAB.read_text(encoding="utf-8").splitlines()
    found = re.fullmatch(r"((?:\S+ ){5})nornir-etcd (.+)", entry)
    assert found
    times = CronSim(found[1].strip(), datetime(2026, 11, 22, 13, 0, tzinfo=UTC))
    first = next(times)
    second = next(times)
    assert second - first == timedelta(days=1)
    assert "%" not in entry
    assert tool("/bin/sh", "-n", "-c", found[2], cwd=tmp_path) == (0, "")
    move, command = found[2].split(" && ")
    assert move == f"cd {WORKSPACE}"
    assert command.split()[:2] == [INSTALLED, "nightly"]
    assert command.split() == unit(SCHEDULE / "systemd/nornir-etcd-nightly.service")["Service"]["ExecStart"].split()
    assert options(command) <= options(run(PROGRAM, "nightly", "--help", cwd=tmp_path).out)


@pytest.mark.parametrize("version", ["1.25", kubernetes_validate.latest_version()])
def test_kubernetes_takes_the_cron_job(version: str) -> None:
    kubernetes_validate.validate(loaded(BACKUP_JOB), version, strict=True)


def test_its_pod_has_the_same_permissions_as_that_of_the_verification() -> None:
    def pod(path: Any) -> dict[str, Any]:
        found: dict[str, Any] = loaded(path)["spec"]["jobTemplate"]["spec"]["template"]["spec"]
        for name in ("name", "args", "envFrom"):
            found["containers"][0].pop(name, None)
        return found

    assert pod(BACKUP_JOB) == pod(CRONJOB)


def test_the_page_names_the_files() -> None:
    pages = (SCHEDULE.parent / "docs" / "how-to" / name for name in ("schedule.md", "monitor.md"))
    text = "\n".join(page.read_text(encoding="utf-8") for page in pages)
    assert all(f"`{path.relative_to(SCHEDULE.parent)}`" in text for path in (BACKUP_CRONTAB, BACKUP_JOB))
