"""A report as Nornir's results, and what `print_result` shows of it."""

from __future__ import annotations

import logging
import pickle
import re
import sys
from typing import TYPE_CHECKING

import pytest
from nornir.core.task import AggregatedResult
from pydantic import ValidationError

from nornir_etcd import ClusterReport, Report, Table, WholeInventory, members_status
from nornir_etcd.report.document import from_json, to_json
from nornir_etcd.run import reading
from nornir_etcd.run.printable import printable
from tests.unit.builders import deployed
from tests.unit.program import run
from tests.unit.report import pages, samples
from tests.unit.run.test_upgrade import nornir

if TYPE_CHECKING:
    from pathlib import Path

PRINT = """
import pathlib, sys
from nornir_etcd.report.document import from_json
report = from_json(pathlib.Path("report.json").read_text())
assert "nornir" not in sys.modules
from nornir_utils.plugins.functions import print_result
from nornir_etcd.run.printable import printable
print_result(report.results)
print("====")
print_result(printable(report))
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


def test_print_result_shows_the_results_or_the_right_call(tmp_path: Path) -> None:
    """In a program of its own: nornir-utils replaces stdout when it is imported."""
    samples.findings_of_each_severity().save(tmp_path / "report.json")
    done = run(sys.executable, "-c", PRINT, cwd=tmp_path)
    assert (done.code, done.err) == (0, "")
    results, wrong_guess = done.out.split("====")
    assert "warning: expires in 12 days" in results
    assert "remedy: run certs to renew it" in results
    assert "answers over SSH" not in results
    assert "<Report verify: CRITICAL example: " in wrong_guess
    assert "print_result(report.results)" in wrong_guess


def test_a_program_gets_a_report_that_print_result_knows(monkeypatch: pytest.MonkeyPatch) -> None:
    world = deployed()
    monkeypatch.setattr(reading, "observe", lambda *_, **__: world.observe())
    monkeypatch.setattr(reading, "observe_unlisted", lambda *_: {})
    nr = nornir()
    nr.inventory = WholeInventory(nr.inventory.hosts, nr.inventory.groups, nr.inventory.defaults)
    report = members_status(nr)
    assert type(report) is type(printable(report))
    assert set(world.names) < set(report.results)


def test_that_report_is_used_like_any_other() -> None:
    plain = samples.failed_step()
    report = printable(plain)
    assert report == plain
    assert plain == report
    assert report != samples.refused()
    assert pickle.loads(pickle.dumps(report)) == plain  # noqa: S301 - the test's own
    assert (to_json(report), repr(report), str(report)) == (to_json(plain), repr(plain), str(plain))
    with pytest.raises(ValidationError, match="frozen"):
        report.runbook = "other"
    results = nornir().run(task=lambda _: report)
    assert [(multi.failed, multi.result) for multi in results.values()] == [(True, plain)] * len(results)
