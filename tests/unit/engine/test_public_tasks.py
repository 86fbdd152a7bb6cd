"""What a user's call of a public task may do: in a dry run, under plain `nr.run`, and in a member's turn."""

import inspect
import pickle
import sys
from contextlib import nullcontext
from dataclasses import replace

import pytest
from nornir.core.task import Result

from nornir_etcd import tasks
from nornir_etcd.apply.deployment import write
from nornir_etcd.engine import cluster_tasks
from nornir_etcd.engine.public_tasks import disturbance, guard
from nornir_etcd.engine.public_tasks.dry_run import public
from nornir_etcd.engine.restraint import users_code
from nornir_etcd.engine.scope import RunbookScope, in_runbook
from nornir_etcd.exceptions import StepFailed
from nornir_etcd.model.member_state import MemberState
from nornir_etcd.model.observation import ApiServerState, EndpointObservation
from nornir_etcd.report.model import ClusterReport, Outcome
from nornir_etcd.unknown import Unknown
from tests.mentions import Mentions
from tests.ports import free_port
from tests.unit.builders import deployed, make_cluster
from tests.unit.engine.hosts import nornir
from tests.unit.program import RUNBOOKS, run

HOST = "master-1"
UNREAD = Unknown("not read")
CHANGING = [name for name in tasks.__all__ if "dry_run" in inspect.signature(getattr(tasks, name)).parameters]


class Restart:
    """A guarded task that records its real calls, on a host whose state a test chooses."""

    def __init__(self, monkeypatch):
        self.world = deployed()
        self.host = self.world.observe().hosts[HOST]
        self.endpoint = self.world.observe().endpoints[HOST]
        self.differs = True
        self.calls = 0
        self.nr = nornir(1)
        monkeypatch.setattr(guard, "cluster_locks", lambda *_, **__: nullcontext())
        monkeypatch.setattr(disturbance, "borrow_if_needed", lambda *_: None)
        monkeypatch.setattr(disturbance, "observe_endpoint", lambda task, _: Result(task.host, result=self.endpoint))
        monkeypatch.setattr(
            disturbance, "member_state", lambda _, cluster: MemberState.of(cluster.members[0], self.host)
        )

    def run(self, disturbs=disturbance.stops_member, **arguments):
        def restart(task, cluster, *, dry_run=None):
            assert cluster is self.world.cluster
            self.calls += not task.is_dry_run(dry_run)
            task.run(task=lambda subtask: Result(subtask.host, changed=self.differs), name="write")
            return Result(task.host, changed=self.differs)

        task = guard.guarded(restart, disturbs, "run `nornir-etcd deploy`")
        return self.nr.run(task=task, cluster=self.world.cluster, on_failed=True, **arguments)[HOST]

    def turn_of(self, host):
        return in_runbook(RunbookScope(self.nr.inventory, self.world.cluster, {}, host))


@pytest.fixture
def restart(monkeypatch):
    return Restart(monkeypatch)


def test_a_serving_member_is_refused_and_its_result_shows_no_change(restart):
    results = restart.run()
    assert isinstance(results.exception, StepFailed)
    assert str(results.exception) == Mentions(HOST, "restart", "`nornir-etcd deploy`", lines=1)
    assert (restart.calls, results.changed) == (0, False)


def test_without_a_difference_the_task_succeeds_and_does_not_run(restart):
    restart.differs = False
    assert (restart.run().failed, restart.calls) == (False, 0)


def test_a_dry_run_shows_the_change_of_a_serving_member(restart):
    results = restart.run(dry_run=True)
    assert (results.failed, results.changed, restart.calls) == (False, True, 0)


def test_a_member_that_is_certainly_down_is_changed(restart):
    restart.host = replace(restart.host, listeners=(), containers=())
    assert (restart.run().failed, restart.calls) == (False, 1)


def test_a_member_whose_state_is_unclear_is_refused(restart):
    restart.host = replace(restart.host, listeners=UNREAD, containers=UNREAD)
    assert (restart.run().failed, restart.calls) == (True, 0)


@pytest.mark.parametrize("serves", [True, False])
def test_a_member_that_has_just_crashed_is_asked_whether_it_serves(restart, serves):
    container = replace(restart.host.container, attempt=1, created_ns=int(restart.host.clock * 1e9))
    restart.host = replace(restart.host, containers=(container,))
    restart.endpoint = restart.endpoint if serves else EndpointObservation()
    assert restart.run().failed is serves


@pytest.mark.parametrize(
    "disturbs",
    [
        disturbance.stops_member,
        disturbance.stops_apiserver,
        disturbance.changes_leader,
        disturbance.changes_all_members,
    ],
)
@pytest.mark.parametrize(("turn_of", "calls"), [(HOST, 1), ("master-2", 0), ("", 0)])
def test_in_a_runbook_only_the_hosts_own_turn_allows_it(restart, disturbs, turn_of, calls):
    restart.host = replace(restart.host, apiserver=ApiServerState(None, restart.host.containers))
    with restart.turn_of(turn_of):
        assert (restart.run(disturbs).failed, restart.calls) == (not calls, calls)


@pytest.mark.parametrize(
    ("apiserver", "calls"), [(UNREAD, 0), (ApiServerState(None, UNREAD), 0), (ApiServerState(None, ()), 1)]
)
def test_an_api_server_is_only_changed_if_it_is_certainly_down(restart, apiserver, calls):
    restart.host = replace(restart.host, apiserver=apiserver)
    restart.run(disturbance.stops_apiserver)
    assert restart.calls == calls


def test_a_dry_run_around_the_call_overrules_nornir_and_the_argument(restart):
    with users_code(dry_run=True), restart.turn_of(HOST):
        assert restart.run(dry_run=False).changed
    assert restart.calls == 0


@pytest.mark.parametrize("name", sorted({*CHANGING, "shell"} - {"create_ca", "issue_client", "put_file"}))
def test_every_task_that_changes_something_follows_that_dry_run(name):
    assert getattr(tasks, name).__code__ is public(write.write_manifest).__code__


def test_shell_follows_that_dry_run():
    nr = nornir(1)
    nr.inventory.hosts[HOST].hostname = "127.0.0.1"
    nr.inventory.hosts[HOST].port = free_port()
    with users_code(dry_run=True):
        result = nr.run(task=tasks.shell, command="true")[HOST][0]
    assert (result.failed, result.changed, result.exit_code) == (False, True, None)


@pytest.mark.parametrize("task", [tasks.create_ca, tasks.issue_client])
def test_the_tasks_on_the_controller_follow_that_dry_run(task, monkeypatch):
    dry_runs = []

    def run_once(*_, dry_run):
        dry_runs.append(dry_run)
        return ClusterReport(name="example", outcome=Outcome.CHECKED, members=[])

    monkeypatch.setattr(cluster_tasks, "_run_once", run_once)
    with users_code(dry_run=True):
        nornir(1).run(task=task, cluster=make_cluster(), dry_run=False)
    assert dry_runs == [True]


@pytest.mark.parametrize("name", tasks.__all__)
def test_a_task_is_one_object_with_its_public_name(name):
    task = getattr(tasks, name)
    assert task.__name__ == name
    assert pickle.loads(pickle.dumps(task)) is task  # noqa: S301 - the test's own bytes


@pytest.mark.costly
def test_the_checks_of_verify_are_imported_without_tasks_that_change_and_without_planners(tmp_path):
    (line,) = (line for line in (RUNBOOKS / "verify.py").read_text().splitlines() if "nornir_etcd.tasks" in line)
    code = (
        "import sys, nornir_etcd.runbooks.commands.verify, nornir_etcd.engine.one_cluster\n"
        f"before = set(sys.modules)\n{line}\n"
        "print([name for name in set(sys.modules) - before if '.apply.' in name or '.plan.' in name])"
    )
    assert run(sys.executable, "-c", code, cwd=tmp_path).out == "[]\n"
