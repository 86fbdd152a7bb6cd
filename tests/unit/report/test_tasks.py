"""Users' tasks in every format: their state is shown, and their output stays text."""

from __future__ import annotations

import re
from html import unescape
from typing import TYPE_CHECKING
from xml.etree import ElementTree as ET

import pytest
from hypothesis import example, given
from hypothesis import strategies as st

from nornir_etcd import ClusterReport, Report, StepStatus, news
from nornir_etcd.cli.progress import ProgressProcessor
from nornir_etcd.report.document import from_json, to_json
from nornir_etcd.report.events import Announcer
from nornir_etcd.report.fleet import shorten_report
from nornir_etcd.report.html import to_cell, to_html
from nornir_etcd.report.junit import to_junit
from nornir_etcd.report.markdown import to_markdown
from nornir_etcd.report.summary import summary_line
from nornir_etcd.report.task_output import plain_lines
from nornir_etcd.util.escape import escape_controls
from tests.effort import examples
from tests.unit.report.tasks import COMMAND, patch, task
from tests.unit.report.terminal import drawn

if TYPE_CHECKING:
    from collections.abc import Callable

HOSTILE = "[red]x[/] </pre><script>alert(1)</script> ``` ]]> {{ 7*7 }}\r\n\x1b[2J\x00\u202e\n````\nexample OK: fine"
LONG = "".join(f"line {number}\n" for number in range(1, 41))
CONTROLS = "[\x00-\x08\x0b-\x1f\x7f-\x9f\u202e]"
TEXTS = st.lists(st.sampled_from(HOSTILE.split(" ")) | st.text(), max_size=6).map("".join).map("start{}end".format)


STATES = {"checked": "unchanged", "changed": "changed", "planned": "planned", "failed": "failed"}
FORMATS: dict[str, Callable[[Report], str]] = {
    "console": drawn,
    "markdown": to_markdown,
    "page": to_html,
    "cell": to_cell,
    "step": lambda report: to_cell(report.plan[0]),
    "junit": to_junit,
    "table": lambda report: repr(report.table("plan")),
    "table cell": lambda report: to_cell(report.table("plan")),
    "results": lambda report: "\n".join(result.result for result in report.results["master-2"]),
}


@pytest.mark.parametrize("outcome", STATES)
@pytest.mark.parametrize("name", FORMATS)
def test_each_format_shows_command_and_output_without_control_characters(name: str, outcome: str) -> None:
    text = FORMATS[name](patch(outcome, f"2 upgraded {HOSTILE}"))
    assert "apt-get -y upgrade; true" in text.replace("\\", "")
    assert "2 upgraded" in text
    assert not re.search(CONTROLS, text + FORMATS[name](patch(outcome, reason=HOSTILE)))


@pytest.mark.parametrize(("outcome", "state"), STATES.items())
def test_each_format_shows_the_state_of_a_task(outcome: str, state: str) -> None:
    report = patch(outcome)
    assert re.search(rf"(?m)^  {state} .* task +master-2\b", drawn(report))
    assert re.search(rf"(?m)^\| {state}\b.*\| task ", to_markdown(report))
    for page in (to_html(report), to_cell(report)):
        assert re.search(rf"\b{state}\b[^\n]*\n<td class=\"code\">task<", page)
    row = report.table("plan")[0]
    assert (row["output"], row["changed"]) == ("2 upgraded", {"checked": False, "planned": None}.get(outcome, True))


@pytest.mark.parametrize(
    ("outcome", "line"),
    [
        ("checked", "patch: 3 of 3 members healthy · 2 tasks done · 4.2 s"),
        ("changed", "patch: 3 of 3 members healthy, 1 changed · 1 task done · 4.2 s"),
        ("planned", "patch (dry run): 3 of 3 members healthy, 1 step planned · 4.2 s"),
        ("failed", "patch: 3 of 3 members healthy, 1 changed · 1 task failed · 4.2 s"),
    ],
)
def test_the_summary_counts_tasks(outcome: str, line: str) -> None:
    assert summary_line(patch(outcome)) == line


@pytest.mark.parametrize(
    ("outcome", "children"),
    [("checked", [[], []]), ("changed", [[], []]), ("planned", [["skipped"]]), ("failed", [["failure"]])],
)
def test_junit_has_a_case_for_each_task_and_reboot(outcome: str, children: list[list[str]]) -> None:
    _, *cases = ET.fromstring(to_junit(patch(outcome))).iter("testcase")  # noqa: S314 - our own
    assert [[child.tag for child in case if child.tag != "system-out"] for case in cases] == children
    assert cases[0].attrib == {"classname": "example.master-2", "name": f"task {COMMAND}", "time": cases[0].get("time")}


@pytest.mark.costly
@examples(200)
@given(TEXTS, st.sampled_from(list(STATES)))
@example(HOSTILE, "failed")
def test_any_output_stays_text(output: str, outcome: str) -> None:
    report = patch(outcome, output)
    shown = escape_controls(plain_lines(output))
    assert from_json(to_json(report)) == report
    for page in (to_html(report), to_cell(report), to_cell(report.plan[0])):
        (text,) = re.findall(r'<pre class="output"[^>]*>([^<]*)</pre>', page)
        assert unescape(text) == shown
    ((fence, text),) = re.findall(r"(?ms)^(`{3,})text\n(.*?)\n\1$", to_markdown(report))
    assert text.split("\n") == [escape_controls(line) for line in plain_lines(output).splitlines()]
    assert fence not in text
    assert len(list(ET.fromstring(to_junit(report)).iter("testcase"))) == 1 + len(report.plan)  # noqa: S314 - our own
    lines = drawn(report, 2000, verbose=True).split("\n")
    assert sum(line.startswith("    │") for line in lines) == shown.count("\n") + 1


def test_the_console_shows_markup_as_it_is_and_marks_every_row_of_an_output() -> None:
    text = drawn(patch("checked", f"[red]x[/]\n{'a' * 70} example OK: fine"), 80)
    _, _, output = text.partition("master-2, master-3: task apt-get")
    rows = [row for row in output.splitlines()[1:-1] if row.strip()]
    assert rows[0].rstrip() == "    │ [red]x[/]"
    assert len(rows) == 3
    assert all(row.startswith("    │ ") for row in rows)


def test_the_console_and_a_fleet_keep_the_end_of_a_long_output() -> None:
    report = patch("changed", LONG)
    (cluster,) = report.clusters
    for text in (drawn(report), shorten_report(cluster).plan[0].output):
        assert "[30 earlier lines left out]" in text
        assert re.findall(r"line (\d+)", text) == [str(number) for number in range(31, 41)]
    assert "(-v shows all)" in drawn(report)
    assert len(re.findall(r"line \d+", drawn(report, verbose=True))) == 40
    assert type(shorten_report(cluster)) is ClusterReport
    assert shorten_report(cluster).changed_hosts == {"master-2"}


@pytest.mark.parametrize(
    ("second_host", "second_changed", "status", "rows"),
    [
        ("master-3", True, StepStatus.DONE, 1),
        ("master-3", False, StepStatus.DONE, 2),
        ("master-2", True, StepStatus.DONE, 2),
        ("master-3", True, StepStatus.PLANNED, 2),
    ],
)
def test_hosts_share_the_row_of_a_task_that_has_ended_alike(
    second_host: str, status: StepStatus, rows: int, *, second_changed: bool
) -> None:
    report = patch("changed")
    report.clusters[0].plan[:] = [
        task(host, reason="reload", task_name="reload", status=status, changed=changed)
        for host, changed in (("master-2", True), (second_host, second_changed))
    ]
    assert drawn(report).count("reload") == rows


def test_only_a_task_that_has_changed_something_is_news() -> None:
    assert news(patch("checked"), patch("checked", "other output")) == []
    lines = news(patch("checked"), patch("changed", "not mailed", f"apt-get\n{HOSTILE}"))
    assert lines[2].startswith("  master-2 task: apt-get [red]x[/] ")
    assert lines[3:] == ["  master-2 reboot: reboot"]
    assert not re.search(f"{CONTROLS}|\n|not mailed", "".join(lines))


def test_a_task_that_keeps_failing_is_news_once_and_another_one_again() -> None:
    assert news(patch("checked"), patch("failed"))
    assert news(patch("failed"), patch("failed")) == []
    assert "exit code 100" in news(patch("failed"), patch("failed", reason="another"))[-1]


def test_progress_shows_and_counts_steps_that_no_plan_has_announced() -> None:
    progress = ProgressProcessor(drawn=False)
    announce = Announcer(progress.show_event, "patch", "example")
    step = {"host": "master-2", "step": "master-2/[red]up\n\x1b[2Jdate"}
    announce("step-started", **step)
    assert progress.interrupted() == r"master-2: [red]up \x1b[2Jdate"
    announce("step-finished", **step, status="done")
    announce("step-finished", host="master-3", step="master-3/update", status="skipped")
    assert progress.interrupted() == ""
    assert [row.fields["doing"] for row in progress._display.tasks] == ["", "1 step done"]
