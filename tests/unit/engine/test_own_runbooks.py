"""A user's runbook, on clusters whose hosts refuse connections. Its tasks run in this process."""

from __future__ import annotations

import inspect
import logging
import re
import sys
from functools import partial
from typing import TYPE_CHECKING, Annotated, Any

import pytest
from hypothesis import HealthCheck, given, settings
from hypothesis import strategies as st
from nornir.core.task import Result, Task

import nornir_etcd
from nornir_etcd import InventoryError, Outcome, Report, Run, StepStatus, load_workspace, runbook
from nornir_etcd.report.document import from_json
from nornir_etcd.tasks import put_file
from tests.mentions import Mentions
from tests.unit.program import run
from tests.unit.report.terminal import drawn
from tests.unreachable_fleet import write_fleet

if TYPE_CHECKING:
    from collections.abc import Callable
    from pathlib import Path

    from nornir.core import Nornir


@pytest.fixture
def nr(tmp_path: Path) -> Nornir:
    return load_workspace(write_fleet(tmp_path, [""]))


def reading(nr: Nornir, task: Callable[..., object], **arguments: Any) -> Report:
    @runbook(reads_only=True)
    def look(run: Run) -> None:
        run.read(task=task, **arguments)

    return look(nr)


def test_results_of_a_task_and_its_subtasks_are_one_step(nr: Nornir) -> None:
    def inner(task: Task) -> Result:
        return Result(task.host, result={"load": 1}, diff="-a\n+b", changed=True)

    def outer(task: Task, word: str) -> str:
        task.run(task=inner)
        return word

    report = reading(nr, outer, word="[bold]ok")
    (step,) = report.plan
    assert (step.id, step.action, step.status, step.changed) == ("h0/outer", "task", StepStatus.DONE, True)
    assert (step.output, step.diff) == ('{\n  "load": 1\n}\n[bold]ok', "-a\n+b")
    assert step.started_at is not None
    assert (report.runbook, [member.name for member in report.members]) == ("look", ["h0"])


def greet(_task: Task, word: str | None = "hello") -> str:
    return str(word)


class Greeter:
    def __call__(self, _task: Task) -> str:
        return "hello"


@pytest.mark.parametrize(
    ("task", "name"), [(greet, "greet"), (partial(greet, word="hello"), "greet"), (Greeter(), "Greeter")]
)
def test_a_task_without_a_name_has_that_of_its_function(nr: Nornir, task: Callable[..., str], name: str) -> None:
    (step,) = reading(nr, task, name=None).plan
    assert (step.id, step.output) == (f"h0/{name}", "hello")


def test_none_is_the_default_of_nornirs_arguments_and_a_value_for_those_of_the_task(nr: Nornir) -> None:
    (step,) = reading(nr, greet, severity_level=None, raise_on_error=None, on_failed=None, word=None).plan
    assert (step.status, step.output) == (StepStatus.DONE, "None")


@pytest.mark.costly
@settings(max_examples=15, deadline=None, suppress_health_check=[HealthCheck.function_scoped_fixture])
@given(st.text(st.characters()) | st.binary() | st.dictionaries(st.tuples(st.integers()), st.floats()))
def test_whatever_a_task_returns_can_be_saved_and_read_again(nr: Nornir, value: object) -> None:
    report = reading(nr, lambda _: value)
    assert from_json(report.model_dump_json()).plan[0].output == report.plan[0].output


@pytest.mark.parametrize(
    ("reads_only", "arguments", "is_shown"),
    [
        (False, {}, False),
        (False, {"failed": True}, True),
        (False, {"changed": True}, True),
        (False, {"severity_level": logging.INFO}, True),
        (True, {}, True),
        (True, {"severity_level": logging.DEBUG}, False),
    ],
)
def test_a_read_is_only_shown_if_it_matters(
    nr: Nornir, arguments: dict[str, Any], *, reads_only: bool, is_shown: bool
) -> None:
    def kernel(task: Task, **fields: Any) -> Result:
        return Result(task.host, result="6.12-amd64", **fields)

    @runbook(reads_only=reads_only)
    def look(run: Run) -> None:
        run.read(task=kernel, **arguments)

    report = from_json(look(nr).model_dump_json())
    assert ("│ 6.12-amd64" in drawn(report)) == is_shown
    assert bool(re.search("kernel +h0", drawn(report))) == is_shown
    assert "│ 6.12-amd64" in drawn(report, verbose=True)


@pytest.mark.parametrize("exception", [None, ValueError("too full")])
def test_a_task_that_fails_on_the_output_of_a_subtask_names_its_last_line(
    nr: Nornir, exception: Exception | None
) -> None:
    def check(task: Task) -> Result:
        task.run(task=lambda _: "Use%\n99%\n")
        return Result(task.host, failed=True, exception=exception)

    assert reading(nr, check).plan[0].error == Mentions("h0", "check", "99%")
    assert "99%" not in drawn(reading(nr, check, hide_output=True))


def test_a_read_cannot_put_a_file_because_a_dry_run_would_write_it(nr: Nornir) -> None:
    report = reading(nr, put_file, path="/etc/motd", text="")
    assert (report.plan, report.clusters[0].error) == ([], Mentions("put_file", "on_all_hosts"))


def test_a_task_that_raises_is_one_line_and_hidden_output_is_nowhere(
    nr: Nornir, caplog: pytest.LogCaptureFixture
) -> None:
    def leaking(task: Task, token: str) -> None:
        task.run(task=lambda task: Result(task.host, result=token, diff=token))
        raise KeyError(token)

    shown = reading(nr, leaking, token="s3cret")  # noqa: S106 - test data
    assert shown.plan[0].error == Mentions("h0", "leaking", "KeyError: 's3cret'", lines=1)
    assert (shown.exit_code, shown.plan[0].output) == (3, "s3cret")
    caplog.clear()
    with caplog.at_level("DEBUG"):
        hidden = reading(nr, leaking, token="s3cret", hide_output=True)  # noqa: S106 - test data
    assert hidden.plan[0].error == Mentions("h0", "leaking", "KeyError", "hidden", without=["s3cret"], lines=1)
    assert "s3cret" not in hidden.model_dump_json() + caplog.text


@pytest.mark.parametrize(
    ("output", "hide_output", "ending"),
    [
        ("10%\r\x1b[31mdisk full\x1b[0m\r\n-----\n\n", False, ": disk full"),
        ("E: Could not get lock x\nE: Unable to lock directory y\n", False, ": E: Could not get lock x"),
        ("", False, ": it has no output"),
        ("s3cret", True, "; its output is hidden"),
    ],
)
def test_the_error_of_a_task_has_its_name_and_last_line(
    nr: Nornir, output: str, ending: str, *, hide_output: bool
) -> None:
    def outer(task: Task) -> None:
        task.run(task=lambda task: Result(task.host, result=output, failed=True, exit_code=7))

    report = reading(nr, outer, name="make room", hide_output=hide_output)
    start, _, end = report.plan[0].error.partition("exit code 7")
    assert (start, end) == (Mentions("h0", '"make room"', lines=1), ending)


def test_except_exception_does_not_keep_a_failed_runbook_going(nr: Nornir) -> None:
    calls = []

    @runbook
    def stubborn(run: Run) -> None:
        try:
            run.read(task=lambda task: Result(task.host, failed=True))
        except Exception:  # noqa: BLE001 - as users write it
            calls.append("except")
        run.read(task=lambda _: calls.append("later"))

    report = stubborn(nr)
    assert (calls, report.clusters[0].outcome) == ([], Outcome.FAILED)


@pytest.mark.costly
def test_a_host_that_cannot_be_read_refuses_all_turns_and_changes(nr: Nornir) -> None:
    calls: list[object] = []

    @runbook
    def turns(run: Run) -> None:
        calls.extend(run.one_at_a_time())

    @runbook
    def at_once(run: Run) -> None:
        run.on_all_hosts(task=calls.append)

    for report in (turns(nr), at_once(nr), turns(nr, dry_run=True)):
        assert (report.clusters[0].outcome, report.exit_code) == (Outcome.REFUSED, 3)
        assert report.clusters[0].refusals[0].startswith("h0: ")
    assert calls == []


@pytest.mark.parametrize(
    ("steps", "expected"),
    [
        (lambda _: {}["key"], Mentions("KeyError: 'key'")),
        (lambda _: sys.exit(4), Mentions("SystemExit: 4")),
        (lambda run: run.read(task="uptime"), Mentions("task:", "found str", "shell")),
        (lambda run: list(run.one_at_a_time()), Mentions("one_at_a_time", "only reads")),
        (lambda run: run.command(nornir_etcd.deploy), Mentions("deploy", "only reads")),
        (lambda run: run.command(min), Mentions("command", "found min")),
        (lambda run: run.command(print), Mentions("command", "found print")),
        (lambda run: run.verify(chek="cert"), Mentions("chek", "help(nornir_etcd.verify)")),
        (lambda run: run.backup(dry_run=True), Mentions("dry_run", "whole runbook")),
        (lambda run: run.plan(nornir_etcd.diagnose), Mentions("run.command(diagnose)")),
    ],
)
def test_a_mistake_in_the_runbook_is_one_line_with_its_place(nr: Nornir, steps: Any, expected: Mentions) -> None:
    report = runbook(reads_only=True)(steps)(nr)
    assert re.match(r"c0: test_own_runbooks.py line \d+: ", report.clusters[0].error)
    assert report.clusters[0].error == expected
    assert report.exit_code == 3


@pytest.mark.costly
def test_each_cluster_gets_a_call_with_the_runbooks_own_arguments(tmp_path: Path) -> None:
    calls = []

    @runbook(reads_only=True)
    def own(run: Run, check: Annotated[str, "What to look at."] = "", *, force: bool = False) -> None:
        calls.append((run.cluster, run.hosts, check, force))

    report = own(load_workspace(write_fleet(tmp_path, [""] * 3)), hosts="h0,h2", check="a,b", force="no")
    assert sorted(calls) == [("c0", ["h0"], "a,b", False), ("c2", ["h2"], "a,b", False)]
    assert [cluster.outcome for cluster in report.clusters] == [Outcome.CHECKED] * 2
    assert "    check: What to look at." in (own.__doc__ or "")
    assert "dry_run" not in inspect.signature(own).parameters


@pytest.mark.parametrize(
    ("steps", "expected"),
    [
        (lambda: None, "first parameter"),
        (lambda run, dry_run=False: (run, dry_run), "dry_run.*rename"),
        (lambda run, **more: (run, more), "expected parameters with names, found \\*\\*more"),
        (lambda run: (yield run), "yield"),
    ],
)
def test_a_function_that_cannot_be_a_runbook_is_refused_at_once(steps: Any, expected: str) -> None:
    with pytest.raises(InventoryError, match=expected):
        runbook(steps)


def test_a_runbook_as_a_task_gets_one_line_with_the_right_call(nr: Nornir) -> None:
    (result,) = nr.run(task=nornir_etcd.verify)["h0"]
    assert result.failed
    assert result.result == Mentions("not a task", "`report = verify(nr)`")


SCRIPT = """
from __future__ import annotations
from pathlib import Path
from nornir_etcd import Run, runbook
from nornir_etcd.cli import script

@runbook(reads_only=True)
def own(run: Run, source: Path, count: int = 1, skip: bool = False) -> None:
    run.read(task=lambda task: f"{source.name} {count + 1} {skip}", name="show")

if __name__ == "__main__":
    script(own)
"""


@pytest.mark.costly
@pytest.mark.parametrize("words", [(), ("--processes", "1")])
def test_a_script_has_its_parameters_as_options_also_on_workers(tmp_path: Path, words: tuple[str, ...]) -> None:
    (write_fleet(tmp_path, [""]) / "own.py").write_text(SCRIPT)
    done = run(sys.executable, "own.py", "--source", "a/b", "--count", "-3", "--skip", *words, cwd=tmp_path)
    assert (done.code, done.err) == (0, ""), done.out
    assert "b -2 True" in done.out


@pytest.mark.costly
def test_a_script_may_import_a_name_only_for_the_type_checker(tmp_path: Path) -> None:
    script = SCRIPT.replace("import Run, runbook", "import runbook")
    script = script.replace("from __future__ import annotations", "")
    (write_fleet(tmp_path, [""]) / "own.py").write_text(script)
    done = run(sys.executable, "own.py", "--source", "a/b", "--count", "-3", cwd=tmp_path)
    assert (done.code, done.err) == (0, ""), done.out
    assert "b -2 False" in done.out
