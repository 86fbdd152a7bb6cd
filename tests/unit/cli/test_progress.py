"""What is shown while a run works."""

from __future__ import annotations

import inspect
import os
import pty
import re
import sys
import termios
import threading
from types import SimpleNamespace
from typing import TYPE_CHECKING, Any

import nbclient
import nbformat
import pytest
from nornir.core import Nornir
from nornir.core.configuration import Config
from nornir.core.inventory import Defaults, Groups, Host, Hosts, Inventory
from nornir.core.state import GlobalState
from nornir.core.task import Result, Task
from nornir.plugins.runners import ThreadedRunner

from nornir_etcd.cli.progress import ProgressProcessor, ResultProcessor
from nornir_etcd.engine.display.processor import LABELS
from nornir_etcd.engine.display.transfer_meter import TransferMeter
from nornir_etcd.observe import containers, disks, examination, hashes, host, member, snapshots
from nornir_etcd.observe.activity import cluster as activity
from nornir_etcd.plan.actions import Action
from nornir_etcd.report.events import Announcer
from tests.kernel import kernel_config
from tests.unit.program import run, run_on_terminal

if TYPE_CHECKING:
    from pathlib import Path

    from nornir.core.processor import Processor

RUN = """
import sys, time
from nornir.core import Nornir
from nornir.core.configuration import Config
from nornir.core.inventory import Defaults, Groups, Host, Hosts, Inventory
from nornir.core.state import GlobalState
from nornir.core.task import Result
from nornir.plugins.runners import ThreadedRunner
from nornir_etcd.cli.progress import ProgressProcessor, ResultProcessor

def observe_host(task):
    time.sleep(0.3)
    return Result(task.host, result="seen \\x1b[2J\\x1b]0;owned\\x07", diff="+ a line\\n", changed=True)

def observe_endpoint(task):
    task.run(task=observe_host)

def something_else(task):
    time.sleep(0.3)

hosts = {name: Host(name, defaults=Defaults()) for name in ("node-1", "[red]node-2", "node-3")}
inventory = Inventory(Hosts(hosts), Groups(), Defaults())
nr = Nornir(inventory, Config(), GlobalState(), runner=ThreadedRunner())
stdout = sys.stdout
if "-v" in sys.argv:
    nr.with_processors([ResultProcessor()]).run(task=observe_endpoint)
else:
    with ProgressProcessor() as progress:
        nr.with_processors([progress]).run(task=observe_endpoint)
        nr.with_processors([progress]).run(task=something_else)
assert sys.stdout is stdout
print("nornir_utils" in sys.modules)
"""


@pytest.fixture
def program(tmp_path: Path) -> tuple[str, str]:
    """A program that runs Nornir tasks on three hosts."""
    path = tmp_path / "program.py"
    path.write_text(RUN, encoding="utf-8")
    return sys.executable, str(path)


@pytest.mark.costly
def test_a_terminal_sees_what_is_done_on_each_host(program: tuple[str, str], tmp_path: Path) -> None:
    code, text = run_on_terminal(*program, cwd=tmp_path, stream="stderr")
    assert code == 0
    assert "asking etcd, reading the host" in text
    assert all(name in text for name in ("node-1", "[red]node-2", "node-3"))
    assert "something_else" not in text
    assert text.rindex("\x1b[?25h") > text.rindex("\x1b[?25l"), "the cursor is shown again"


@pytest.mark.costly
@pytest.mark.parametrize(
    "environment",
    [{}, *(pytest.param({name: "1"}, marks=pytest.mark.costly) for name in ("FORCE_COLOR", "TTY_COMPATIBLE"))],
)
def test_a_pipe_gets_nothing(program: tuple[str, str], tmp_path: Path, environment: dict[str, str]) -> None:
    done = run(*program, cwd=tmp_path, env=environment)
    assert (done.code, done.out, done.err) == (0, "False\n", "")


@pytest.mark.costly
def test_a_dumb_terminal_gets_nothing(program: tuple[str, str], tmp_path: Path) -> None:
    assert run_on_terminal(*program, cwd=tmp_path, stream="stderr", env={"TERM": "dumb"}) == (0, "")


NOTEBOOK = """
from nornir_etcd.cli.progress import ProgressProcessor
exec({setup!r})
with ProgressProcessor() as progress:
    nr.with_processors([progress]).run(task=slow)
1
"""
SLOW = """
import time
from nornir.core import Nornir
from nornir.core.configuration import Config
from nornir.core.inventory import Defaults, Groups, Host, Hosts, Inventory
from nornir.core.state import GlobalState
from nornir.plugins.runners import ThreadedRunner

def slow(task):
    time.sleep(1.5)

slow.__name__ = "observe_host"
hosts = {name: Host(name, defaults=Defaults()) for name in ("node-1", "<i>node-2")}
nr = Nornir(Inventory(Hosts(hosts), Groups(), Defaults()), Config(), GlobalState(), runner=ThreadedRunner())
"""


@pytest.mark.costly
def test_a_notebook_sees_what_is_done_on_each_host_and_nothing_is_left_of_it() -> None:
    pictures: list[str] = []

    class Client(nbclient.NotebookClient):
        def process_message(self, msg: Any, cell: Any, cell_index: int) -> Any:
            if msg["msg_type"] in ("display_data", "update_display_data"):
                pictures.append(msg["content"]["data"]["text/html"])
            return super().process_message(msg, cell, cell_index)

    notebook = nbformat.v4.new_notebook(cells=[nbformat.v4.new_code_cell(NOTEBOOK.format(setup=SLOW))])
    with kernel_config() as config:
        Client(notebook, timeout=120, kernel_name="python3", config=config).execute()
    assert any("<b>node-1</b> 1 s  reading the host" in one for one in pictures)
    assert any("<b>&lt;i&gt;node-2</b>" in one for one in pictures)
    (drawn, result) = notebook.cells[0].outputs
    assert drawn["data"]["text/html"] == pictures[-1] == ""
    assert result["data"]["text/plain"] == "1"


@pytest.mark.costly
def test_every_result_is_printed_on_request_and_without_control_characters(
    program: tuple[str, str], tmp_path: Path
) -> None:
    done = run(*program, "-v", cwd=tmp_path)
    assert (done.code, done.err) == (0, "")
    assert done.out.count("+ a line") == 3
    assert done.out.count("seen \\x1b[2J\\x1b]0;owned\\x07") == 3
    assert "\x1b" not in done.out
    assert done.out.endswith("True\n"), "stdout is what it was"


MODULES = (containers, host, member, examination, hashes, snapshots, disks, activity)


def test_whatever_a_step_or_an_observation_runs_has_a_label() -> None:
    named = {name for module in MODULES for name, _ in inspect.getmembers(module, _is_task)}
    assert named | {action.value for action in Action} | {"container_log"} == set(LABELS)


def _is_task(found: object) -> bool:
    return (
        inspect.isfunction(found)
        and found.__module__ in {module.__name__ for module in MODULES}
        and not found.__name__.startswith("_")  # a part of a task
        and "task" in inspect.signature(found).parameters
    )


def test_how_far_a_cluster_is_shows_hosts_then_steps_and_no_total_that_is_not_known() -> None:
    progress = ProgressProcessor()
    shown: list[str] = []
    progress._display.show_cluster = lambda cluster, count: shown.append(f"{cluster}: {count}")  # type: ignore[method-assign]
    nr = nornir("a", "b").with_processors([progress])
    nr.run(
        task=lambda task, cluster: Result(task.host, result=cluster),
        name="observe_host",
        cluster=SimpleNamespace(name="blue"),
    )
    assert shown == ["blue: 0 of 2 hosts", "blue: 1 of 2 hosts", "blue: 2 of 2 hosts"]
    shown.clear()
    announce = Announcer(progress.show_event, "deploy", "blue")
    announce("planned", steps=("a/x", "b/x"))
    announce("step-finished", step="a/x", status="done")
    announce("step-finished", step="b/move-leader", status="done")  # became necessary since then
    announce("step-finished", step="b/x", status="skipped")
    announce("planned")  # another plan follows this one
    assert shown == ["blue: 0 of 2 steps", "blue: 1 of 2 steps", "blue: 2 of 3 steps", "blue: 2 steps done"]
    shown.clear()
    announce("run-started")
    announce("planned", steps=("a/x",))
    assert shown == ["blue: 0 of 1 step"]


def test_a_resumed_transfer_shows_the_time_left_from_its_own_rate() -> None:
    meter = TransferMeter()
    assert meter.shown(500 * 2**20, 2**30, 7.0) == "500 MiB of 1.00 GiB"
    assert meter.shown(504 * 2**20, 2**30, 9.0) == "504 MiB of 1.00 GiB, 2.00 MiB/s, 4 min 20 s left"
    assert meter.shown(2**30, 2**30, 10.0) == "1.00 GiB transferred"


def test_the_time_left_follows_the_recent_rate_and_begins_again_with_the_transfer() -> None:
    meter = TransferMeter()
    meter.shown(0, 1000, 0.0)
    texts = [meter.shown(900 + second, 1000, second) for second in range(1, 41)]
    assert texts[-1].endswith("1 B/s, 1 min 0 s left")
    assert "left" not in meter.shown(5, 1000, 50.0)
    assert "left" not in meter.shown(5, 1000, 51.0)
    assert "left" not in meter.shown(6, 2000, 52.0)


def test_a_transfer_on_the_controller_is_named_and_removed_with_its_step() -> None:
    progress = ProgressProcessor()
    announce = Announcer(progress.show_event, "restore", "blue")
    announce("step-progress", step="controller/fetch-backup", done=2, total=4)
    (line,) = progress._display.tasks
    assert (line.description, line.fields["doing"]) == ("controller", "2 B of 4 B")
    announce("step-finished", step="controller/fetch-backup", status="done")
    assert not line.fields["doing"]


def test_a_transfer_is_shown_on_the_line_of_its_host() -> None:
    progress = ProgressProcessor()
    drawn: list[tuple[str, list[str]]] = []
    progress._display.show_host = lambda name, doing: drawn.append((name, list(doing)))  # type: ignore[method-assign]
    Announcer(progress.show_event, "backup create", "blue")("step-progress", host="a", done=2, total=4)
    ((name, (shown,)),) = drawn
    assert (name, shown) == ("a", "2 B of 4 B")


def nornir(*names: str) -> Nornir:
    """Return a Nornir with these hosts."""
    hosts = Hosts({name: Host(name, defaults=Defaults()) for name in names})
    inventory = Inventory(hosts, Groups(), Defaults())
    return Nornir(inventory, Config(), GlobalState(), runner=ThreadedRunner())


def observe_host(task: Task) -> Result:
    """Do nothing, under the name of a task that is drawn."""
    return Result(task.host, result=task.host.name)


class Terminal:
    """A terminal that has gone away."""

    encoding = "utf-8"

    def isatty(self) -> bool:
        """It was one."""
        return True

    def write(self, _: str) -> int:
        """Fail as Linux does."""
        raise OSError(5, "Input/output error")

    def flush(self) -> None:
        """Fail as Linux does."""
        raise OSError(5, "Input/output error")

    def fileno(self) -> int:
        """Fail as Linux does."""
        raise OSError(9, "Bad file descriptor")


def test_a_terminal_that_goes_away_ends_no_run(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("TERM", "xterm")
    monkeypatch.setattr(threading, "excepthook", lambda _: None)  # rich's own thread, which only draws
    monkeypatch.setattr(sys, "stderr", Terminal())
    with ProgressProcessor() as progress:
        result = nornir("a", "b").with_processors([progress]).run(task=observe_host)
    assert sorted(result) == ["a", "b"]
    monkeypatch.setattr(sys, "stdout", Terminal())
    assert not nornir("a").with_processors([ResultProcessor()]).run(task=observe_host).failed


def test_a_run_goes_on_while_its_terminal_is_stalled_and_no_line_is_lost(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("TERM", "xterm")
    controller, end = pty.openpty()
    with os.fdopen(controller, "rb", buffering=0) as screen, os.fdopen(end, "w") as terminal:
        monkeypatch.setattr(sys, "stdout", terminal)
        monkeypatch.setattr(sys, "stderr", terminal)
        with ProgressProcessor() as progress:
            nr = nornir("a").with_processors([progress, ResultProcessor()])

            def work() -> None:
                for text in ("first", "second", "third"):
                    Announcer(progress.show_event, "restore", "blue")("notice", text=text)
                nr.run(task=observe_host)

            termios.tcflow(end, termios.TCOOFF)  # Ctrl-S does the same.
            worker = threading.Thread(target=work)
            worker.start()
            worker.join(30)
            has_waited = worker.is_alive()
            termios.tcflow(end, termios.TCOON)
        print("report", file=terminal, flush=True)
        shown = b""
        while b"report" not in shown:
            shown += screen.read(4096)
    assert not has_waited
    assert re.search(b"first.*second.*third.*END observe_host.*report", shown, re.DOTALL)


@pytest.mark.parametrize("processor", [ProgressProcessor, ResultProcessor])
def test_a_processor_tolerates_a_failing_task_and_an_end_without_a_start(
    processor: type[ProgressProcessor | ResultProcessor],
) -> None:
    def fail(task: Task) -> Result:
        raise ValueError(task.host.name)

    def observe_endpoint(task: Task) -> Result:
        task.run(task=fail)
        return Result(task.host)

    made: Processor = processor()
    nr = nornir("a").with_processors([made])
    result = nr.run(task=observe_endpoint)
    assert isinstance(result["a"][1].exception, ValueError)
    made.task_instance_completed(
        Task(observe_host, nr, global_dry_run=False, processors=nr.processors), nr.inventory.hosts["a"], result["a"]
    )


SENT = """
import sys, time
from rich.live import Live
from nornir_etcd.engine.display.bars import TransferBars

refresh, drawn = Live.refresh, []
Live.refresh = lambda live: (refresh(live), drawn.append(live))
with TransferBars() as transfers:
    tell = transfers.begin("[red]node-1\\x1b[2J", 5_000_000)
    for done in (0, 2_500_000, 5_000_000):
        tell(done)
        enough = len(drawn) + 2  # one may have begun before
        while sys.stderr.isatty() and len(drawn) < enough:
            time.sleep(0.01)
"""


@pytest.mark.costly
def test_what_is_sent_is_drawn_on_a_terminal_and_nowhere_else(tmp_path: Path) -> None:
    code, drawn = run_on_terminal(sys.executable, "-c", SENT, cwd=tmp_path, stream="stderr")
    assert code == 0
    assert "[red]node-1" in drawn
    assert "2.5/5.0 MB" in drawn
    assert "\x1b[2J" not in drawn
    for env in ({}, {"FORCE_COLOR": "1"}):
        done = run(sys.executable, "-c", SENT, cwd=tmp_path, env=env)
        assert (done.code, done.out, done.err) == (0, "", "")
    code, drawn = run_on_terminal(sys.executable, "-c", SENT, cwd=tmp_path, stream="stdout")
    assert (code, drawn) == (0, "")
