"""The objects of `undelete` in each format."""

from __future__ import annotations

import pytest

from nornir_etcd.report.html import to_cell, to_html
from nornir_etcd.report.markdown import to_markdown
from nornir_etcd.report.model import ObjectReport, Outcome, Report
from nornir_etcd.report.objects import object_table
from tests.unit.report import samples

MARKUP = "<b>[red]denied</b>|"


def undeleted() -> Report:
    fields = {"resource": "secrets", "namespace": "shop", "source": "etcd's history"}
    objects = [ObjectReport(**fields, name=f"app-{number}", state="created") for number in range(5)]
    objects.insert(0, ObjectReport(**fields, name="db", state="refused", reason=MARKUP))
    report = samples.second_deploy()
    cluster = report.clusters[0].model_copy(update={"objects": objects, "outcome": Outcome.CHANGED})
    return report.model_copy(update={"runbook": "undelete", "clusters": [cluster]})


def test_alike_objects_share_a_row_and_those_that_need_attention_come_last() -> None:
    objects = undeleted().clusters[0].objects
    headings, rows = object_table(objects, full=False)
    names = headings.index("names")
    assert [(row[0], row[names]) for row in rows] == [("created", "app-0, app-1, app-2, ..."), ("refused", "db")]
    assert object_table(objects, full=True)[1][0][names] == "app-0, app-1, app-2, app-3, app-4"


def test_only_created_objects_count_and_each_has_a_row_for_programs() -> None:
    report = undeleted()
    assert "brought back 5 objects" in report.headline
    assert report.changed
    assert [row["name"] for row in report.table("objects") if row["state"] == "refused"] == ["db"]


def test_the_reason_of_an_api_server_stays_text(capsys: pytest.CaptureFixture[str]) -> None:
    report = undeleted()
    report.print()
    assert MARKUP in capsys.readouterr().out
    for text in (to_html(report), to_cell(report), to_markdown(report)):
        assert "denied" in text
        assert "<b>[red]" not in text
