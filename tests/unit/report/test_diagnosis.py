"""Every output shows a diagnosis with its causes in their order, and treats keys and process names as data."""

from __future__ import annotations

import json
from itertools import permutations
from typing import TYPE_CHECKING
from xml.etree import ElementTree as ET

import jsonschema
import pytest

from nornir_etcd.report.data.diagnosis import MemberFigures
from nornir_etcd.report.diagnosis.metrics import MEANINGS
from nornir_etcd.report.diagnosis.text import FIGURES
from nornir_etcd.report.diff import differences
from nornir_etcd.report.document import from_json, report_schema, to_json
from nornir_etcd.report.fleet import MAX_FULL_REPORTS, shorten_report
from nornir_etcd.report.html import to_cell, to_html
from nornir_etcd.report.junit import to_junit
from nornir_etcd.report.markdown import to_markdown
from nornir_etcd.report.model import ClusterReport, Outcome, Report, Waiver
from nornir_etcd.report.news import news
from nornir_etcd.report.parts import merge_runbook_reports
from nornir_etcd.report.problems import verdict
from nornir_etcd.report.prometheus import to_prometheus
from tests.mentions import Mentions
from tests.unit.report import metrics, samples
from tests.unit.report.diagnosed import (
    DISK,
    NOT_SLOW,
    PAST_DISK,
    READS,
    RULED_OUT,
    SPLIT,
    UNMEASURED,
    UNREAD,
    cause,
    cluster,
    diagnosed,
    timeline,
    track,
)
from tests.unit.report.terminal import drawn, printed

if TYPE_CHECKING:
    from collections.abc import Callable
    from pathlib import Path

    Render = Callable[[Report], str]

HTML = [pytest.param(render, marks=pytest.mark.costly) for render in (to_html, to_cell)]
EVERY_FORMAT = pytest.mark.parametrize("render", [printed, to_markdown, to_junit, *HTML])
FAILED = ClusterReport(name="lost", outcome=Outcome.FAILED, members=[], error="no member answers")
VERIFIED = cluster().model_copy(update={"diagnosis": None, "findings": samples.fine()})


def merged(*parts: ClusterReport) -> Report:
    return samples.report("mine", merge_runbook_reports(parts, [], reads_only=False))


def test_a_cluster_that_is_not_slow_is_one_line() -> None:
    assert printed(diagnosed()) == printed(merged(cluster())) == f"shop OK: {NOT_SLOW}\n"


@pytest.mark.parametrize("columns", ["", "40"])
def test_the_first_line_is_the_whole_cause(
    columns: str, capsys: pytest.CaptureFixture[str], monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("COLUMNS", columns)
    long = cause("slow.reads", READS.message * 30)
    samples.report("diagnose", cluster(long), warnings=["unused variable"]).print()
    first, rest = capsys.readouterr().out.split("\n", 1)
    assert first == f"shop WARNING: {long.message}"
    assert "unused variable" in rest


@EVERY_FORMAT
def test_causes_keep_their_order_and_words_and_no_checks_are_shown(render: Render) -> None:
    findings = (DISK, READS, PAST_DISK, UNMEASURED)
    text = render(diagnosed(*findings, unread=[UNREAD]))
    positions = [text.index(finding.message) for finding in findings]
    assert positions == sorted(positions)
    assert text == Mentions(UNREAD, READS.remedy, *DISK.evidence.values())
    assert not [word for word in (f"node-2: {DISK.message}", "healthy", "No checks") if word in text]


def test_the_rank_of_causes_does_not_depend_on_their_severity() -> None:
    for findings in permutations((DISK, UNMEASURED, DISK.model_copy(update={"subject": "node-3"}), PAST_DISK)):
        report = diagnosed(*findings)
        assert report.causes == list(findings)
        assert verdict(report)[1] == f"shop: {findings[0].message}"


def test_the_terminal_shows_details_only_if_they_matter() -> None:
    slow = printed(diagnosed(DISK))
    assert (slow.count(DISK.message), "leader" in slow, RULED_OUT in slow) == (1, True, False)
    assert RULED_OUT in printed(diagnosed(cause("slow.unexplained", "slow"), verdict="unexplained"))
    assert drawn(diagnosed(), verbose=True) == Mentions(RULED_OUT, "leader")
    assert printed(diagnosed(unread=[UNREAD])).splitlines()[1:] == [Mentions(UNREAD)]


@EVERY_FORMAT
def test_a_split_a_waiver_and_an_error_hide_nothing(render: Render) -> None:
    waived = DISK.model_copy(update={"waiver": Waiver(reason="ordered a disk")})
    assert render(diagnosed(SPLIT)) == Mentions(SPLIT.message, NOT_SLOW)
    assert render(diagnosed(DISK, SPLIT)) == Mentions(SPLIT.message, DISK.message)
    assert render(diagnosed(waived, READS)) == Mentions(DISK.message, "ordered a disk", READS.message)
    assert render(samples.report("diagnose", FAILED, cluster())) == Mentions(FAILED.error, NOT_SLOW)
    assert "not slow" not in render(samples.report("diagnose", FAILED))


@pytest.mark.parametrize("render", [printed, to_markdown, to_junit, to_prometheus, repr, *HTML])
def test_keys_and_process_names_are_only_text(render: Render) -> None:
    evil = '\x1b[2J\u202e\x00[/bold]"><img src=x>\nforged'
    line = track([1])
    line = line.model_copy(update={"title": evil, "points": {evil: line.points["node-1"]}})
    finding = cause("slow.reads", evil, evidence={evil: evil}, remedy=evil)
    for findings in ((), (finding, finding)):
        text = render(diagnosed(*findings, summary=evil, unread=[evil], ruled_out=[evil], timeline=timeline(line)))
        assert not set(text) & set("\x1b\u202e\x00")
        assert render in (printed, repr) or "<img" not in text
        assert render in (to_junit, to_html, to_cell) or not any(
            row.lstrip().startswith("forged") for row in text.split("\n")
        )


def test_junit_has_a_case_of_its_own_for_a_repeated_cause() -> None:
    cases = ET.fromstring(to_junit(diagnosed(DISK, PAST_DISK))).iter("testcase")  # noqa: S314 - our own output
    assert len({(case.get("classname"), case.get("name")) for case in cases}) == 3


def test_metrics_stay_apart_from_those_of_verify_and_count_no_checks(tmp_path: Path) -> None:
    verified = samples.report("verify", VERIFIED)
    diagnosed(DISK, PAST_DISK, UNMEASURED).save(tmp_path / "diagnose.prom")
    verified.save(tmp_path / "verify.prom")
    assert (tmp_path / "verify.prom").read_text() == to_prometheus(verified)
    series = metrics.parsed((tmp_path / "diagnose.prom").read_text())
    assert all(("runbook", "diagnose") in labels for _, labels in series)
    assert {"nornir_etcd_finding", "nornir_etcd_diagnosis_slow"} <= metrics.names(series)
    assert not {"nornir_etcd_findings", "nornir_etcd_members_healthy"} & metrics.names(series)
    assert "diagnosis_slow" not in to_prometheus(diagnosed(UNMEASURED, verdict="unknown"))


def test_each_figure_has_a_column_and_a_metric() -> None:
    assert FIGURES.keys() == MEANINGS.keys() == MemberFigures.model_fields.keys() - {"name"}
    table = diagnosed().table("diagnosis")
    assert [(row["role"], row["fsync_seconds"]) for row in table[::2]] == [("leader", 0.0012), ("follower", None)]
    assert repr(table) == Mentions("0.25", "2 KiB/s", "63 ms")


@pytest.mark.costly
def test_a_fleet_details_the_clusters_that_are_slow_or_partly_unread() -> None:
    calm = [cluster(name=f"calm-{number}") for number in range(MAX_FULL_REPORTS)]
    clusters = [*calm, cluster(name="blind", unread=[UNREAD]), cluster(DISK)]
    text = printed(samples.report("diagnose", *map(shorten_report, clusters)))
    assert text.startswith(f"shop WARNING: {DISK.message}")
    assert text == Mentions(UNREAD, "1 of 22")
    assert to_html(samples.report("diagnose", *clusters)).count("<figure") == 2
    assert to_html(samples.report("diagnose", *map(shorten_report, clusters))).count("<figure") == 1


@pytest.mark.costly
def test_a_saved_diagnosis_fits_the_schema_and_is_read_back() -> None:
    report = diagnosed(DISK, READS)
    jsonschema.validate(json.loads(to_json(report)), report_schema())
    assert from_json(to_json(report)) == report


def test_only_another_cause_or_place_is_news() -> None:
    later = cause("slow.disk", "slow disk on node-2 at 04:17: 3 times")
    assert news(diagnosed(DISK, PAST_DISK), diagnosed(DISK, later)) == []
    changes = differences(diagnosed(DISK, PAST_DISK), diagnosed(READS))
    assert [(change.direction, change.message) for change in changes] == [
        ("new", READS.message),
        ("gone", DISK.message),
    ]


def test_a_problem_is_not_gone_if_the_later_run_has_not_looked() -> None:
    lagging = samples.report("verify", VERIFIED.model_copy(update={"findings": [cause("member.lag", "lags")]}))
    blind = diagnosed(UNMEASURED, verdict="unknown")
    for before, after in ((lagging, diagnosed()), (diagnosed(DISK), lagging), (diagnosed(DISK), blind)):
        assert "gone" not in {change.direction for change in differences(before, after)}


def test_a_later_diagnosis_or_change_outdates_a_diagnosis_in_a_runbook() -> None:
    assert merged(cluster(DISK), cluster()).clusters == [cluster()]
    changed = merged(cluster(DISK), samples.healthy_deploy().clusters[0])
    assert (changed.clusters[0].diagnosis, changed.causes) == (None, [])


@EVERY_FORMAT
def test_a_runbook_shows_its_diagnosis_beside_its_checks(render: Render) -> None:
    assert render(merged(cluster(), VERIFIED)) == Mentions(NOT_SLOW, "healthy")
    assert render(merged(cluster(DISK, unread=[UNREAD]), VERIFIED)) == Mentions(DISK.message, UNREAD, "0.9 ms")
