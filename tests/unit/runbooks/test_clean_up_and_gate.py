"""Clean-up runs after a failure and after Ctrl-C, and cannot take the quorum."""

import pytest

import nornir_etcd
from nornir_etcd import RunInterrupted, runbook
from nornir_etcd.tasks import shell, write_manifest
from tests.mentions import Mentions
from tests.unit.simulation.harness import text_of

pytestmark = pytest.mark.costly

RESTART = "systemctl restart etcd"


def fail(member):
    member.run(shell, command="exit 1", harmless=True)


def crash(_member):
    raise KeyError


def interrupt(_member):
    nornir_etcd.interrupt()


def succeed(_member):
    pass


def report_of(steps, harness, **arguments):
    try:
        return runbook(steps)(harness.nr, **arguments)
    except RunInterrupted as interrupted:
        return interrupted.report


@pytest.mark.parametrize("ending", [fail, crash, interrupt, succeed])
def test_clean_up_that_would_take_the_quorum_is_left_to_do_and_harmless_clean_up_runs(harness, ending):
    def steps(run):
        for member in run.one_at_a_time():
            try:
                member.run(shell, command="work")
                harness.stop("master-3")
                ending(member)
            finally:
                member.run(shell, command=RESTART)
                member.run(shell, command="tidy", harmless=True)
                member.read(shell, command="look")

    report = report_of(steps, harness)
    assert [done.what for done in harness.log if done.what != "exit 1"] == ["work", "tidy", "look"]
    (step,) = (step for step in report.plan if step.reason == RESTART)
    assert (step.refusal.code, step.started_at, report.exit_code) == ("quorum.lost", None, 3)
    assert text_of(report) == Mentions("master-2", RESTART, "left for you to do")
    assert not harness.has_lost_quorum


@pytest.mark.parametrize("ending", [fail, crash, interrupt, succeed])
def test_clean_up_starts_a_member_that_is_down_even_without_a_quorum(harness, ending):
    def steps(run):
        for member in run.one_at_a_time():
            try:
                member.run(shell, command="systemctl stop etcd")
                harness.stop("master-3")
                ending(member)
            finally:
                member.run(shell, command="systemctl start etcd")

    report_of(steps, harness, hosts="master-2")
    assert set(harness.running) == {"master-1", "master-2"}


def test_clean_up_that_the_gate_allows_runs(harness):
    def steps(run):
        for member in run.one_at_a_time():
            try:
                fail(member)
            finally:
                member.run(shell, command=RESTART)

    assert report_of(steps, harness).exit_code == 3
    assert harness.hosts_of(RESTART) == ["master-2"]


def test_each_task_of_a_turn_asks_the_gate_again(harness):
    def steps(run):
        for member in run.one_at_a_time():
            member.run(shell, command="work")
            harness.stop("master-3")
            member.run(shell, command=RESTART)

    assert [refusal.code for refusal in report_of(steps, harness).clusters[0].refused] == ["quorum.lost"]
    assert not harness.has_lost_quorum


def test_a_turn_can_stop_its_member_and_start_it_again(harness):
    def steps(run):
        for member in run.one_at_a_time():
            for command in ("systemctl stop etcd", "work", "systemctl start etcd"):
                member.run(shell, command=command)

    report = report_of(steps, harness)
    assert (report.exit_code, len(harness.most_down)) == (0, 1), text_of(report)


def test_a_task_of_ours_is_not_harmless_because_the_runbook_says_so(drifted):
    def steps(run):
        for member in run.one_at_a_time():
            member.run(write_manifest, cluster=drifted.cluster, harmless=True)

    assert report_of(steps, drifted).headline == Mentions("master-2", "nornir-etcd deploy")
