"""A run reads only what it needs, and a program that calls several commands logs in once."""

import gc

import pytest

from nornir_etcd import Severity, certs_status, nightly, verify
from nornir_etcd.checks import VERIFY_KINDS
from nornir_etcd.engine import isolation
from nornir_etcd.observe.host import observe_host
from tests.lab.test_round_trips import NEVER_SLOW, seen
from tests.lab.workspace import FORGET_PODS, Workspace

pytestmark = pytest.mark.lab


@pytest.fixture
def workspace(fresh_lab, tmp_path):
    made = Workspace(fresh_lab, tmp_path)
    made.inventory(data=NEVER_SLOW)
    made.deployed()
    return made


class HostReadings:
    """A Nornir processor that lists the facts of each reading of the hosts."""

    def __init__(self):
        self.facts = []

    def task_started(self, task):
        if task.name == observe_host.__name__:
            self.facts.append(task.params["facts"])

    def ignore(self, *_):
        pass

    task_completed = task_instance_started = task_instance_completed = ignore
    subtask_instance_started = subtask_instance_completed = ignore


def logins(workspace):
    return sum(count for count, _ in seen(workspace.lab).values())


def verdicts(report, codes):
    findings = report.clusters[0].findings
    return {(found.code, found.subject, found.severity, found.remedy) for found in findings if found.code in codes}


@pytest.mark.parametrize("fault", ["none", "a manifest is gone"])
def test_each_check_finds_the_same_with_its_own_facts_as_in_a_full_verification(workspace, fault):
    if fault != "none":
        workspace.lab.run("node-2", "mv /etc/kubernetes/manifests/etcd.yaml /root")
        workspace.await_stop("node-2")
        workspace.lab.run("node-2", FORGET_PODS)  # Otherwise the kubelet does that between two verifications.
    with workspace.nornir() as nr:
        complete = verify(nr, check="*")
        assert bool(complete.count(Severity.CRITICAL)) == (fault != "none")
        for needs in {kind.needs for kind in VERIFY_KINDS}:
            codes = [kind.code for kind in VERIFY_KINDS if kind.needs == needs]
            steady = set(codes) - {"member.round_trip"}  # etcd measures this some time after its start.
            assert verdicts(verify(nr, check=codes), steady) == verdicts(complete, steady), needs


def test_a_narrow_command_leaves_the_images_alone_unless_a_member_is_down(workspace):
    readings = HostReadings()
    with workspace.nornir().with_processors([readings]) as nr:
        assert certs_status(nr).exit_code == 0
        assert [facts.IMAGES in facts for facts in readings.facts] == [False]
        workspace.lab.run("node-2", "mv /etc/kubernetes/manifests/etcd.yaml /root")
        workspace.await_stop("node-2")
        certs_status(nr)
        assert [facts.GATE in facts for facts in readings.facts] == [False, False, True]


def test_nightly_logs_in_once_and_reads_the_hosts_in_full_once(workspace, monkeypatch):
    monkeypatch.setattr(isolation, "MAX_KEPT_SESSIONS", 0)
    readings = HostReadings()
    before = logins(workspace)
    report = nightly(workspace.nornir().with_processors([readings]))
    assert [step.action for step in report.plan] == ["save-backup", "prove-backup"]
    assert report.exit_code == 0
    assert logins(workspace) - before == 3
    assert [facts.GATE in facts for facts in readings.facts] == [False, False, True]


def test_a_nornir_object_keeps_its_sessions_until_it_closes_them(workspace):
    nr = workspace.nornir()
    before = logins(workspace)
    assert [verify(nr).exit_code, verify(nr).exit_code] == [0, 0]
    assert logins(workspace) - before == 3
    sessions = [host.connections["etcd_ssh"].connection for host in nr.inventory.hosts.values()]
    nr.close_connections()
    assert not any(session.is_alive() for session in sessions)


def test_the_sessions_of_a_forgotten_nornir_object_end(workspace):
    nr = workspace.nornir()
    verify(nr)
    sessions = [host.connections["etcd_ssh"].connection for host in nr.inventory.hosts.values()]
    del nr
    gc.collect()
    assert not any(session.is_alive() for session in sessions)


def test_a_kept_session_is_not_used_once_the_host_has_another_address(workspace):
    with workspace.nornir() as nr:
        assert verify(nr).exit_code == 0
        nr.inventory.hosts["node-1"].port = 9
        assert [member.ssh == "ok" for member in verify(nr).members] == [False, True, True]


def test_a_kept_session_that_has_died_is_replaced(workspace):
    with workspace.nornir() as nr:
        verify(nr)
        nr.inventory.hosts["node-1"].connections["etcd_ssh"].connection.transport.sock.close()
        before = logins(workspace)
        assert [verify(nr).exit_code, verify(nr).exit_code] == [0, 0]
        assert logins(workspace) - before == 1


def test_only_selected_hosts_keep_a_session_and_none_of_a_large_inventory(workspace, monkeypatch):
    with workspace.nornir() as nr:
        verify(nr.filter(name="node-1"))
        assert [bool(host.connections) for host in nr.inventory.hosts.values()] == [True, False, False]
    monkeypatch.setattr(isolation, "MAX_KEPT_SESSIONS", 2)
    verify(nr)
    assert not any(host.connections for host in nr.inventory.hosts.values())
