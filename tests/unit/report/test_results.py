"""A report as Nornir's results, and what `print_result` shows of it."""

from __future__ import annotations

import logging
import re
import sys
from typing import TYPE_CHECKING

import pytest
from nornir.core import Nornir
from nornir.core.task import AggregatedResult, Task
from nornir.plugins.runners import ThreadedRunner

from nornir_etcd import ClusterReport, Report, Table, WholeInventory, members_status
from nornir_etcd.engine import reading
from nornir_etcd.report.document import from_json, to_json
from tests.unit.builders import deployed
from tests.unit.engine.hosts import nornir
from tests.unit.program import run
from tests.unit.report import pages, samples

if TYPE_CHECKING:
    from pathlib import Path

PRINT = """
import pathlib, sys
from nornir_etcd.report.document import from_json
report = from_json(pathlib.Path("report.json").read_text())
assert "nornir" not in sys.modules
from nornir_utils.plugins.functions import print_result
print_result(report.results)
print("====")
print_result(report)
"""


def test_each_host_has_its_steps_after_a_result_that_sums_them_up() -> None:
    results = samples.healthy_deploy().results
    assert isinstance(results, AggregatedResult)
    assert list(results) == ["cluster example", *samples.HOSTS]
    total, *others = results["master-1"]
    assert (total.name, total.result, total.changed) == ("deploy", "example: healthy, leader, etcd 3.5.16", True)
    assert [result.name for result in others[:4]] == [
        "issue-certificate",
        "pull-image",
        "prepare-member",
        "start-member",
    ]
    assert all(result.changed for result in others[:4])
    assert "+kind: Pod" in others[3].diff
    assert {result.severity_level for result in others[4:]} == {logging.DEBUG}
    assert [result.name for result in results["cluster example"][1:3]] == ["make-ca", "issue-client"]


@pytest.mark.parametrize("sample", [samples.second_deploy, samples.dry_run])
def test_nothing_is_changed_without_a_step_that_is_done(sample: samples.Maker) -> None:
    assert not any(multi.changed for multi in sample().results.values())


@pytest.mark.parametrize(
    ("sample", "failed"),
    [
        (samples.healthy_deploy, []),
        (samples.failed_step, ["cluster example", "master-3"]),
        (samples.refused, ["cluster example"]),
        (samples.two_clusters, ["cluster green"]),
        (samples.findings_of_each_severity, ["cluster example", "master-3"]),
    ],
)
def test_failed_steps_refusals_and_critical_findings_fail(sample: samples.Maker, failed: list[str]) -> None:
    results = sample().results
    assert list(results.failed_hosts) == failed
    assert all(results[name][0].severity_level >= logging.ERROR for name in failed)


def test_a_waived_finding_does_not_fail() -> None:
    (waived,) = [result for result in samples.deep_verify().results["cluster example"] if result.name == "cluster.size"]
    assert (waived.failed, waived.severity_level) == (False, logging.INFO)
    assert waived.result == "critical: an even number of members\nwaived: as it is"


def test_no_text_of_a_result_controls_a_terminal() -> None:
    for key, multi in pages.hostile().results.items():
        texts = [key, *(f"{result.name}{result.result}{result.diff}" for result in multi)]
        assert not re.search("[\x00\x1b\u202e\ud800]", "".join(texts))


def test_a_loaded_report_has_the_public_classes() -> None:
    report = from_json(to_json(samples.healthy_deploy()))
    assert (type(report), type(report.clusters[0]), type(report.table("plan"))) == (Report, ClusterReport, Table)


@pytest.mark.costly
def test_print_result_shows_the_results_and_accepts_the_report(tmp_path: Path) -> None:
    """In a program of its own: nornir-utils replaces stdout when it is imported."""
    samples.findings_of_each_severity().save(tmp_path / "report.json")
    done = run(sys.executable, "-c", PRINT, cwd=tmp_path)
    assert (done.code, done.err) == (0, "")
    results = done.out.partition("====")[0]
    assert "warning: expires in 12 days" in results
    assert "remedy: run certs to renew it" in results
    assert "answers over SSH" not in results


@pytest.fixture
def nr(monkeypatch: pytest.MonkeyPatch) -> Nornir:
    """Nornir with its default runner, and hosts whose cluster runs."""
    world = deployed()
    monkeypatch.setattr(reading, "observe", lambda *_, **__: world.observe())
    monkeypatch.setattr(reading, "observe_unlisted", lambda *_: {})
    inventory = nornir().inventory
    return Nornir(WholeInventory(inventory.hosts, inventory.groups, inventory.defaults), runner=ThreadedRunner())


def test_a_program_gets_a_plain_report_with_results(nr: Nornir) -> None:
    report = members_status(nr)
    assert type(report) is Report
    assert set(nr.inventory.hosts) < set(report.results)


def test_a_task_may_return_the_report_of_a_runbook(nr: Nornir) -> None:
    def audit(_task: Task) -> Report:
        return members_status(nr)

    results = nr.run(task=audit)
    assert set(results) == set(nr.inventory.hosts)
    for name, multi in results.items():
        assert (multi.host.name, multi[0].name, multi.failed) == (name, "audit", False)
        assert multi.result.runbook == "members status"


def test_the_report_of_a_failed_run_does_not_fail_the_task_that_returns_it(nr: Nornir) -> None:
    """Nornir would otherwise skip the host in later runs, and end a task that has started this one."""
    report = samples.failed_step()
    results = nr.run(task=lambda task: task.run(task=lambda _: report).result)
    assert [(multi.failed, multi.result) for multi in results.values()] == [(False, report)] * 3
