"""An interrupt of a program that calls a runbook: no further step starts, and the report is not lost."""

from __future__ import annotations

import signal
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from typing import TYPE_CHECKING, Any

import pytest
from IPython.core.interactiveshell import InteractiveShell
from nornir.core import Nornir
from nornir.core.configuration import Config
from nornir.core.inventory import Defaults, Group, Groups, Host, Hosts, ParentGroups
from nornir.core.state import GlobalState
from nornir.plugins.runners import SerialRunner

from nornir_etcd import RunInterrupted, WholeInventory, deploy, interrupt
from nornir_etcd.engine import fleet
from nornir_etcd.report.model import ClusterReport, Outcome
from nornir_etcd.runbooks.custom import sequence
from tests.mentions import Mentions

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator


CLUSTERS = ("east", "north", "west")


@pytest.fixture
def nr(tmp_path: Any, monkeypatch: pytest.MonkeyPatch) -> Nornir:
    """Nornir with three clusters, two of which run at the same time."""
    monkeypatch.chdir(tmp_path)
    monkeypatch.setattr(fleet, "MAX_SESSIONS", 2)
    etcd = Group("etcd")
    defaults = Defaults()
    hosts = Hosts()
    for number, name in enumerate(CLUSTERS, 1):
        one = {"data": {"deploy_name": name}, "groups": ParentGroups([etcd]), "defaults": defaults}
        hosts[name] = Host(name, f"127.0.0.{number}", 1, **one)  # type: ignore[arg-type]  # its own keywords
    return Nornir(
        WholeInventory(hosts, Groups({"etcd": etcd}), defaults), Config(), GlobalState(), runner=SerialRunner()
    )


class Steps:
    """Stands for the run of a cluster: three steps, each of which ends when it may."""

    def __init__(self) -> None:
        self.begun: list[str] = []
        self.may_end = threading.Event()

    def run(self, *arguments: Any) -> ClusterReport:
        *_, cluster, run = arguments
        for _number in range(3):
            if run.interrupted():
                break
            self.begun.append(cluster.name)
            self.may_end.wait(20)
        return ClusterReport(name=cluster.name, outcome=Outcome.CHANGED, members=[])

    def once_begun(self, *actions: Callable[[], object]) -> None:
        """Do this while the first two clusters are at their first step."""

        def act() -> None:
            while len(self.begun) < 2:
                time.sleep(0.01)
            for action in actions:
                action()
                time.sleep(0.7)  # a signal just before a wait is noticed half a second later

        threading.Thread(target=act, daemon=True).start()


@pytest.fixture
def steps(monkeypatch: pytest.MonkeyPatch) -> Iterator[Steps]:
    found = Steps()
    monkeypatch.setattr(sequence, "run_steps", found.run)
    before = signal.signal(signal.SIGINT, signal.default_int_handler)
    yield found
    found.may_end.set()
    signal.signal(signal.SIGINT, before)


def press() -> None:
    signal.pthread_kill(threading.main_thread().ident or 0, signal.SIGINT)


def outcomes(caught: pytest.ExceptionInfo[RunInterrupted]) -> dict[str, str]:
    return {cluster.name: cluster.error or cluster.outcome.value for cluster in caught.value.report.clusters}


@pytest.mark.costly
def test_the_running_steps_of_all_clusters_end_and_no_other_starts(nr: Nornir, steps: Steps) -> None:
    steps.once_begun(press, steps.may_end.set)
    with pytest.raises(KeyboardInterrupt) as caught:
        deploy(nr)
    assert isinstance(caught.value, RunInterrupted)
    assert sorted(steps.begun) == ["east", "north"]
    assert outcomes(caught) == {  # type: ignore[arg-type]  # as asserted
        "east": "changed",
        "north": "changed",
        "west": Mentions("west", "not started", "interrupted"),
    }


@pytest.mark.costly
def test_a_second_interrupt_does_not_wait_for_them(nr: Nornir, steps: Steps) -> None:
    steps.once_begun(press, press)
    with pytest.raises(RunInterrupted) as caught:
        deploy(nr)
    assert not steps.may_end.is_set()
    assert outcomes(caught)["east"] == Mentions("east", "interrupted", "running", "verify", without="again")
    assert str(caught.value) == Mentions("verify", without="again")
    steps.may_end.set()
    time.sleep(0.2)
    assert sorted(steps.begun) == ["east", "north"]


@pytest.mark.costly
def test_a_run_in_another_thread_can_be_interrupted(nr: Nornir, steps: Steps) -> None:
    steps.once_begun(interrupt, steps.may_end.set)
    with ThreadPoolExecutor() as pool, pytest.raises(RunInterrupted) as caught:
        pool.submit(deploy, nr).result()
    assert outcomes(caught)["north"] == "changed"
    assert sorted(steps.begun) == ["east", "north"]


@pytest.mark.costly
def test_an_exception_of_the_programs_own_signal_handler_ends_it_too(nr: Nornir, steps: Steps) -> None:
    def end(*_: object) -> None:
        raise SystemExit(143)

    signal.signal(signal.SIGINT, end)
    steps.once_begun(press, steps.may_end.set)
    with pytest.raises(SystemExit):
        deploy(nr)
    assert steps.may_end.is_set(), "it has waited for the running steps"
    steps.may_end.set()
    time.sleep(0.2)
    assert sorted(steps.begun) == ["east", "north"]


def test_the_next_run_is_not_interrupted(nr: Nornir, steps: Steps) -> None:
    interrupt()
    steps.may_end.set()
    assert deploy(nr).exit_code == 0


@pytest.mark.costly
def test_a_notebook_shows_one_line(nr: Nornir, steps: Steps, capsys: pytest.CaptureFixture[str]) -> None:
    steps.once_begun(press, steps.may_end.set)
    shell = InteractiveShell()
    shell.user_ns.update(nr=nr, deploy=deploy)
    done = shell.run_cell("deploy(nr)")
    assert isinstance(done.error_in_exec, RunInterrupted)
    said = capsys.readouterr()
    assert (said.out + said.err).strip().splitlines() == [
        Mentions("RunInterrupted:", "deploy", "sys.last_value.report")
    ]
