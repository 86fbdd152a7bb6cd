"""A report as plain tables, its causes, and its headline for several clusters."""

from __future__ import annotations

import csv
import io
from datetime import datetime, timedelta

import pytest
from rich.console import Console

from nornir_etcd import ClusterReport, InventoryError, Outcome, Severity, StepReport, StepStatus
from nornir_etcd.report.console import report_view
from nornir_etcd.report.html import to_cell, to_html
from nornir_etcd.report.markdown import to_markdown
from nornir_etcd.report.model import Cause
from nornir_etcd.report.tables import TABLES
from tests.mentions import Mentions
from tests.unit.report import pages, samples

EVERY = pytest.mark.parametrize("sample", [*samples.SAMPLES.values(), pages.everything, pages.hostile])


@EVERY
def test_a_table_has_a_row_for_each_part_and_only_plain_values(sample: samples.Maker) -> None:
    report = sample()
    certificates = [owned for cluster in report.clusters for owned in cluster.owned]
    parts = {"members": report.members, "findings": report.findings, "certificates": certificates, "plan": report.plan}
    parts["usage"] = []  # test_usage.py has reports with one
    parts["objects"] = []  # and test_objects.py
    parts["diagnosis"] = []  # and test_diagnosis.py
    assert parts.keys() == TABLES.keys()
    for name, listed in parts.items():
        table = report.table(name)
        assert len(table) == len(listed)
        assert all(list(row) == table.columns for row in table)
        assert {type(value) for row in table for value in row.values()} <= {str, int, float, bool, datetime, type(None)}


@EVERY
@pytest.mark.parametrize("name", TABLES)
def test_rich_and_print_show_a_table_and_no_text_controls_the_terminal(sample: samples.Maker, name: str) -> None:
    table = sample().table(name)
    screen = io.StringIO()
    Console(file=screen, width=2000, color_system=None).print(table)
    for text in (screen.getvalue(), str(table)):
        assert "\x1b" not in text
        if table:
            assert text.splitlines()[1].split() == table.shown


def test_csv_takes_a_table() -> None:
    table = samples.second_deploy().table("members")
    text = io.StringIO()
    csv.DictWriter(text, table.columns).writerows(table)
    assert text.getvalue().startswith("example,master-1,10.88.0.11,ok,False,")


def test_an_unknown_table_is_refused_with_the_known_ones() -> None:
    with pytest.raises(InventoryError, match=r"members, findings, certificates, plan, objects, usage.*'member'"):
        samples.second_deploy().table("member")


def cluster(name: str, outcome: Outcome = Outcome.CHECKED, **fields: object) -> ClusterReport:
    return ClusterReport(name=name, outcome=outcome, members=[samples.member(f"{name}-1", "10.0.0.1")], **fields)


def step(action: str, status: StepStatus = StepStatus.DONE) -> StepReport:
    texts = dict.fromkeys(("id", "reason", "precondition", "proof", "undo"), "")
    return StepReport(host="gone-1", action=action, disruptive=False, status=status, **texts)


def test_causes_come_first_and_without_what_follows_from_them() -> None:
    down = samples.finding("host.unreachable", Severity.CRITICAL, "blue-1", "is down")
    follows = samples.finding("member.unhealthy", Severity.CRITICAL, "blue-1", "no answer")
    follows = follows.model_copy(update={"cause": Cause(code=down.code, subject=down.subject)})
    warning, advice = (samples.finding("a.b", one, "green", "m") for one in (Severity.WARNING, Severity.ADVICE))
    report = samples.report(
        "verify", cluster("green", findings=[advice, warning]), cluster("blue", findings=[follows, down])
    )
    assert report.causes == [down, warning]
    assert [(row["code"], row["cause"]) for row in report.table("findings")[:2]] == [
        ("host.unreachable", ""),
        ("member.unhealthy", "host.unreachable blue-1"),
    ]


@pytest.mark.parametrize(
    ("clusters", "headline"),
    [
        ([cluster("blue"), cluster("green")], Mentions("OK blue, green:", "2 of 2")),
        ([cluster(name) for name in "abcde"], Mentions("OK 5 clusters:", "5 of 5")),
        (
            [cluster("blue", Outcome.UNCHANGED), cluster("green", Outcome.CHANGED)],
            Mentions("CHANGED green:", "1 of 1 member", "blue unchanged"),
        ),
        (
            [cluster(name, Outcome.PLANNED, plan=[step("place-files", StepStatus.PLANNED)]) for name in "ab"],
            Mentions("PLANNED a, b:", "would update", "certificate", "2 hosts", "2 of 2"),
        ),
        (
            [cluster("blue", Outcome.CHANGED, plan=[step("save-backup")])],
            Mentions("CHANGED blue:", "a backup", "1 of 1 member"),
        ),
    ],
)
def test_a_headline_without_problems_is_about_all_clusters(
    clusters: list[ClusterReport], headline: Mentions | str
) -> None:
    assert samples.report("verify", *clusters).headline == headline


@pytest.mark.parametrize(
    ("action", "status", "changed"),
    [
        ("save-backup", StepStatus.DONE, False),
        ("issue-client", StepStatus.DONE, False),
        ("remove-member", StepStatus.DONE, True),
        ("clear-member", StepStatus.DONE, True),
        ("clear-member", StepStatus.PLANNED, False),
    ],
)
def test_changed_is_about_hosts_also_those_that_have_left(action: str, status: StepStatus, changed: bool) -> None:
    assert samples.report("a", cluster("blue", Outcome.CHANGED, plan=[step(action, status)])).changed is changed


def test_one_alarm_of_several_members_is_one_problem_with_its_time() -> None:
    begun = samples.second_deploy().finished_at - timedelta(days=3)
    alarms = [
        samples.finding("cluster.alarm", Severity.CRITICAL, "blue", f"{host} raised the alarm NOSPACE").model_copy(
            update={"evidence": {"alarm": "NOSPACE", "host": host}, "since": begun}
        )
        for host in ("blue-2", "blue-1")
    ]
    report = samples.second_deploy().model_copy(update={"clusters": [cluster("blue", findings=alarms)]})
    assert report.headline == Mentions("CRITICAL blue: blue-1, blue-2", "NOSPACE", lines=1)
    assert ">blue-2 raised the alarm NOSPACE<" in to_cell(alarms[0])
    screen = io.StringIO()
    Console(file=screen, width=200).print(report_view(report))
    for text in (screen.getvalue(), to_html(report), to_cell(report)):
        assert f"since {begun:%Y-%m-%d %H:%M:%S} UTC (3 days)" in text
    assert f"since {begun:%Y-%m-%d %H:%M:%S} UTC" in to_markdown(report)
