"""How often a run turns to a host, and how often it waits for one. Both are counted, and no time is taken."""

from __future__ import annotations

from typing import TYPE_CHECKING

import pytest

from benchmarks.subject import be_patient
from nornir_etcd.lab import Node
from tests.lab.lock_step import counted, describe
from tests.lab.workspace import PROGRAM, Workspace

if TYPE_CHECKING:
    from pathlib import Path

    from nornir_etcd.lab import Lab

pytestmark = pytest.mark.lab

# The most round trips, one after another, for three hosts. Lower them when a change saves one.
VERIFY = 11
SECOND_DEPLOY = 10
FIRST_DEPLOY = 42
"""37 and a margin: it polls until the members answer, and they do not start at the same moment."""
ATTEMPTS = 3
"""A busy machine can add a round trip to a run. A new exchange adds one to every run."""
NEVER_SLOW = {"etcd_wal_fsync_warning_ms": 60_000, "etcd_backend_commit_warning_ms": 60_000}
"""If a disk looks slow, verify reads the metrics once more."""

# sshd's own words at LogLevel VERBOSE: one line a login, one line a command.
LOGIN = "Accepted publickey for "
COMMAND = "Starting session: command for "


@pytest.fixture
def workspace(fresh_lab: Lab, tmp_path: Path) -> Workspace:
    made = Workspace(fresh_lab, tmp_path)
    made.inventory(data=NEVER_SLOW)
    be_patient(tmp_path, fresh_lab.hosts)
    return made


def seen(lab: Lab) -> dict[str, tuple[int, int]]:
    """How many logins and commands each host has seen so far."""
    logs = {node.name: (lab.root(node.name) / "var/log/sshd.log").read_text() for node in lab.nodes}
    return {name: (log.count(LOGIN), log.count(COMMAND)) for name, log in logs.items()}


def test_a_run_logs_in_once_and_asks_at_most_three_times_if_nothing_changes(workspace: Workspace) -> None:
    before = seen(workspace.lab)
    workspace.deploy()
    for name, (logins, _) in seen(workspace.lab).items():
        assert logins - before[name][0] == 1, name
    for words in (("deploy",), ("deploy", "--dry-run"), ("verify",)):
        before = seen(workspace.lab)
        run = workspace.run(*words)
        assert run.code == 0, run.out
        for name, (logins, commands) in seen(workspace.lab).items():
            assert logins - before[name][0] == 1, (words, name)
            assert 1 <= commands - before[name][1] <= 3, (words, name)


def test_no_host_is_contacted_early_that_the_run_would_not_contact(workspace: Workspace) -> None:
    before = seen(workspace.lab)
    for words in (("verify", "--no-ssh"), ("verify", "--set", "etcd_timeout=soon"), ("deploy", "--hosts", "nobody")):
        assert workspace.run(*words).code != 0, words
        assert seen(workspace.lab) == before, words


def assert_round_trips(workspace: Workspace, command: str, most: int, *, wiped: bool = False) -> None:
    attempts = []
    for _ in range(ATTEMPTS):
        if wiped:
            workspace.lab.each(Node.wipe)
        with counted(workspace.lab) as rounds:
            run = workspace.finish(workspace.launch(str(PROGRAM), command))
        assert run.code == 0, run.out + run.err
        assert rounds, "the program did not use the relay"
        if len(rounds) <= most:
            return
        attempts.append(rounds)
    counts = [len(rounds) for rounds in attempts]
    fewest = describe(min(attempts, key=len))
    pytest.fail(f"{command}: expected at most {most} round trips, found {counts}\n{fewest}", pytrace=False)


def test_a_first_deploy_waits_for_no_more_round_trips_than_before(workspace: Workspace) -> None:
    assert_round_trips(workspace, "deploy", FIRST_DEPLOY, wiped=True)


def test_verify_and_a_second_deploy_wait_for_no_more_round_trips_than_before(workspace: Workspace) -> None:
    workspace.deployed()
    assert_round_trips(workspace, "verify", VERIFY)
    assert_round_trips(workspace, "deploy", SECOND_DEPLOY)
