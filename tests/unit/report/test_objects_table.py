"""The objects of `undelete` in each format."""

from __future__ import annotations

import json
import re
import shlex
import subprocess
from datetime import timedelta, timezone
from html import unescape
from pathlib import Path

import pytest
from markdown_it import MarkdownIt
from rich.cells import cell_len

from nornir_etcd.model.objects import ObjectId
from nornir_etcd.plan.undelete.commands import undelete_command
from nornir_etcd.report.advised_commands import with_config
from nornir_etcd.report.document import from_json, to_json
from nornir_etcd.report.html import to_cell, to_html
from nornir_etcd.report.junit import to_junit
from nornir_etcd.report.markdown import to_markdown
from nornir_etcd.report.model import Outcome, Report
from nornir_etcd.report.summary import exit_code, summary_line
from nornir_etcd.report.undelete.console import question_text
from nornir_etcd.report.undelete.outline import attention_groups, other_groups
from tests.mentions import Mentions
from tests.unit.report.undeleted import ACCIDENT, ROLES, ROLES_COMMAND, report_of, reports, row

MARKUP = "<b>[red]denied</b>|"
REPORTS = reports()
Capture = pytest.CaptureFixture[str]


@pytest.fixture(autouse=True)
def _no_columns(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.delenv("COLUMNS", raising=False)


def printed(report: Report, capsys: Capture, *, verbose: bool = False) -> str:
    report.print(verbose=verbose)
    return capsys.readouterr().out


def pages(report: Report) -> list[str]:
    return [to_html(report), to_cell(report), MarkdownIt().render(to_markdown(report))]


def texts(report: Report, capsys: Capture) -> list[str]:
    """Return what a reader sees in each format."""
    return [printed(report, capsys), *(unescape(re.sub("<[^>]*>", "", page)) for page in pages(report))]


def pasted(text: str, start: str) -> list[str]:
    """Return the words that a shell reads from the lines of a command."""
    lines = re.findall(rf"{start}(?:.*\\\n)*.*", text)[0]
    shell = subprocess.run(["/bin/sh", "-c", f"printf '%s\\n' {lines}"], capture_output=True, text=True, check=True)  # noqa: S603 - our own text
    return shell.stdout.splitlines()


@pytest.mark.parametrize("verbose", [False, True])
@pytest.mark.parametrize("name", REPORTS)
def test_every_line_fits_120_columns_in_a_pipe(name: str, verbose: bool, capsys: Capture) -> None:
    assert max(map(cell_len, printed(REPORTS[name], capsys, verbose=verbose).splitlines())) <= 120


def test_a_name_that_is_longer_than_a_line_is_folded(capsys: Capture) -> None:
    text = printed(report_of([row("界" * 120, "refused")], Outcome.FAILED), capsys)
    assert text.count("界") == 120
    assert max(map(cell_len, text.splitlines())) <= 120


@pytest.mark.parametrize("columns", [20, 80, 120])
def test_a_shell_reads_a_wrapped_command(columns: int, capsys: Capture, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("COLUMNS", str(columns))
    command = undelete_command([ObjectId("roles", "shop", name) for name in (*ROLES, "x" * 253)])
    objects = [row("a", "deleted", remedy=f"run {command}, and check them")]
    report = with_config(report_of(objects, Outcome.UNCHANGED, notes=[]), Path("my site.yaml"))
    for text in texts(report, capsys):
        text = text.partition("→")[2].replace("', and check them", "'")  # noqa: PLW2901 - a page shows it below
        assert pasted(text, "nornir-etcd") == [*shlex.split(command[1:-1]), "--config", "my site.yaml"]


def test_a_command_in_a_refusal_keeps_its_quotes(capsys: Capture) -> None:
    report = report_of([], Outcome.REFUSED, refusals=[f"not now; run {ROLES_COMMAND}; then try again"])
    assert pasted(printed(report, capsys), "nornir-etcd") == shlex.split(ROLES_COMMAND[1:-1])


def test_each_format_leads_with_what_needs_attention_and_has_no_members(capsys: Capture) -> None:
    for text in texts(REPORTS["failure"], capsys):
        order = ("node-exporter-rules", "data.password", "not asked for", "13:58:56", "grafana-dashboard")
        places = [text.index(words) for words in order]
        assert places == sorted(places)
        assert text.count("writes the former one") == text.count("it was created again") == 1
        assert "master-2" not in text.partition("all details of the members")[0]


def test_a_remedy_for_several_reasons_is_shown_once(capsys: Capture) -> None:
    objects = [row(name, "refused", reason=f"port of {name}", remedy="free the port") for name in "abc"]
    assert [text.count("free the port") for text in texts(report_of(objects, Outcome.FAILED), capsys)] == [1] * 4


def test_thousands_of_objects_are_limited_and_hide_no_rare_reason() -> None:
    objects = [row(f"a-{number}", "refused", reason="quota") for number in range(2000)]
    cluster = report_of([*objects, row("db", "refused", reason="policy")], Outcome.FAILED).clusters[0]
    titles = [group.title.partition(";")[0] for (group,) in attention_groups(cluster, "short")]
    assert titles == ["100 of 2000 objects: quota", "1 object: policy", "1900 more objects"]
    assert attention_groups(cluster, "all")[0][0].cases[0].batches[0].lines[0].total == 2000


def test_times_are_in_utc_and_seconds_do_not_split_a_group() -> None:
    objects = [
        row("a", "deleted", deleted_at=ACCIDENT.astimezone(timezone(timedelta(hours=8)))),
        row("b", "deleted", second=9, content_at=ACCIDENT.replace(tzinfo=None)),
        row("c", "deleted", second=600),
        row("d", "deleted", deleted_at=None, deleted_before=ACCIDENT),
        row("e", "deleted", deleted_at=None, content_at=None),
    ]
    (group,) = other_groups(report_of(objects, Outcome.CHECKED).clusters[0], "short")
    assert [(batch.lines[0].names, batch.facts[1]) for batch in group.cases[0].batches] == [
        ("c", "deleted 2027-01-02 14:12:55 UTC"),
        ("a, b", "deleted 2027-01-02 14:02:55 to 14:03:04 UTC"),
        ("d", "deleted between 2027-01-02 14:02:54 and 14:02:55 UTC"),
        ("e", "deletion time unknown"),
    ]


def test_a_run_is_no_plain_success_while_objects_need_attention() -> None:
    report = REPORTS["result"]
    counts = "11 objects need attention: 2 different, 8 still deleted, 1 to check"
    assert report.headline == f"WARNING example: brought back 56 objects; {counts}"
    assert (report.changed, report.exit_code, exit_code(report, "nagios")) == (True, 0, 1)
    assert counts in to_junit(report)
    assert "56 objects created · 5 refused · 2 different" in summary_line(REPORTS["failure"])


@pytest.mark.parametrize(
    ("state", "remedy", "outcome", "headline"),
    [
        ("deleted", "", Outcome.CHECKED, "OK example: found 1 deleted object"),
        ("deleted", "name it", Outcome.UNCHANGED, Mentions("WARNING example:", "1 object", "1 still deleted")),
        ("left-out", "", Outcome.UNCHANGED, Mentions("UNCHANGED example:", "1 deleted", "left out")),
        ("exists", "", Outcome.UNCHANGED, Mentions("UNCHANGED example:", "nothing")),
        ("created", "", Outcome.CHANGED, "CHANGED example: brought back 1 object"),
    ],
)
def test_the_headline_tells_a_list_from_a_run(
    state: str, remedy: str, outcome: Outcome, headline: Mentions | str
) -> None:
    assert report_of([row("db", state, remedy=remedy)], outcome).headline == headline


def test_the_question_follows_what_needs_attention_and_the_notes() -> None:
    text = question_text(REPORTS["dry run"].clusters[0], "example: this creates 56 objects", 80)
    assert text.startswith("DIFFERENT 2 objects")
    assert "what was revoked" in text
    assert text.endswith("(see above)\nexample: this creates 56 objects")
    assert max(map(cell_len, text.splitlines())) <= 80


def test_the_table_for_programs_has_plain_values() -> None:
    rows = {row["name"]: row for row in REPORTS["result"].table("objects")}
    assert rows["thanos"]["other_states"] == "2027-01-02T13:58:55+00:00"
    assert rows["grafana-admin"]["differences"] == "data.password, type"
    assert (rows["grafana-admin"]["attention"], rows["monitoring"]["attention"]) == ("different", "")


def test_a_stored_report_opens_with_and_without_times(capsys: Capture) -> None:
    stored = to_json(REPORTS["result"])
    assert from_json(stored) == REPORTS["result"]
    document = json.loads(stored)
    earlier = {"resource": "secrets", "namespace": "shop", "name": "db", "state": "created", "source": "", "reason": ""}
    document["clusters"][0]["objects"] = [earlier]
    assert all("deletion time unknown" in text for text in texts(from_json(json.dumps(document)), capsys))


def test_names_and_reasons_stay_text(capsys: Capture) -> None:
    name = f"a,  `{MARKUP}\n\x1b[2J"
    report = report_of([row(name, "refused", reason=MARKUP, remedy=MARKUP, differences=[name])], Outcome.FAILED)
    assert not any("<b>[red]" in page for page in pages(report))
    for text in texts(report, capsys):
        assert text.count(rf"'a,  `{MARKUP}\n\x1b[2J'") == 2
        assert text.count(MARKUP) == 4
