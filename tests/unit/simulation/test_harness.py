"""The harness runs the real commands and runbook files, and shows what they do to the hosts."""

import pytest

import nornir_etcd
from nornir_etcd import Run, runbook
from nornir_etcd.apply.nodes.marker import MARKER, read_markers, remove_marker, write_marker
from nornir_etcd.ssh.run import run_script
from nornir_etcd.tasks import shell
from tests.unit.simulation.harness import NEW, Harness, Killed, SimulationFault, text_of

pytestmark = pytest.mark.costly

NAMES = ["master-1", "master-2", "master-3"]
LEADER_LAST = ["master-2", "master-3", "master-1"]
RESTART = "        member.apply(replace_manifest)\n"


@pytest.fixture
def harness(tmp_path):
    with Harness(tmp_path) as harness:
        yield harness


def assert_passed(report):
    assert report.exit_code == 0, text_of(report)


@pytest.mark.parametrize("mode", ["manifest", "systemd"])
@pytest.mark.parametrize("size", [1, 3, 5])
def test_a_first_deploy_starts_a_cluster_that_a_second_one_leaves_alone(tmp_path, size, mode):
    with Harness(tmp_path, size, deployed=False, etcd_deploy_mode=mode) as harness:
        assert_passed(nornir_etcd.deploy(harness.nr))
        assert len(harness.running) == size
        assert not harness.most_down
        harness.log.clear()
        assert_passed(nornir_etcd.deploy(harness.nr))
        assert_passed(nornir_etcd.verify(harness.nr))
        assert harness.log == []


def test_a_new_setting_restarts_one_member_at_a_time_and_a_dry_run_none(harness):
    harness.set(etcd_snapshot_count=20000)
    assert nornir_etcd.deploy(harness.nr, dry_run=True).plan
    assert harness.log == []
    assert_passed(nornir_etcd.deploy(harness.nr))
    assert harness.hosts_of("replace-manifest") == LEADER_LAST
    assert harness.leader != "master-1"
    assert len(harness.most_down) == 1
    assert not harness.has_lost_quorum


@pytest.mark.parametrize("version", ["3.5.38-0", "3.6.18-0"])
def test_an_upgrade_ends_on_the_new_release(tmp_path, version):
    with Harness(tmp_path, etcd_version="3.5.37-0") as harness:
        assert_passed(nornir_etcd.upgrade(harness.nr, to=version))
        assert harness.running == dict.fromkeys(NAMES, version.removesuffix("-0"))
        assert len(harness.site.backups) == 1


def test_a_member_that_does_not_start_is_rolled_back(harness):
    harness.reject("master-3", NEW)
    assert nornir_etcd.upgrade(harness.nr, to=NEW).failed
    assert harness.hosts_of("roll-back-member") == ["master-3"]
    assert harness.running == {"master-1": "3.5.16", "master-2": "3.5.30", "master-3": "3.5.16"}


def test_a_failed_step_ends_the_run(harness):
    harness.fail("rehearse-upgrade", "master-2")
    assert nornir_etcd.upgrade(harness.nr, to=NEW).failed
    assert not harness.hosts_of("upgrade-member")


@pytest.mark.parametrize("accident", [Harness.stop, Harness.switch_off])
def test_the_gate_sees_a_member_that_stops_during_the_run(harness, accident):
    harness.on("rehearse-upgrade", lambda _: accident(harness, "master-3"), host="master-3")
    assert nornir_etcd.upgrade(harness.nr, to=NEW).failed
    assert harness.most_down == {"master-3"}


@pytest.mark.parametrize("command", ["deploy", "members_apply"])
def test_new_hosts_join(harness, command):
    new = [harness.add_host(), harness.add_host()]
    assert_passed(getattr(nornir_etcd, command)(harness.nr))
    assert harness.voters == [*NAMES, *new]
    assert not harness.most_down


def test_certificates_are_renewed_without_a_restart(harness):
    assert_passed(nornir_etcd.certs(harness.nr))
    assert harness.log == []
    assert_passed(nornir_etcd.certs_renew(harness.nr, force=True))
    assert sorted(harness.hosts_of("place-files")) == NAMES
    assert not harness.most_down


def test_nightly_saves_a_backup_and_defragments(tmp_path):
    with Harness(tmp_path, etcd_version=NEW) as harness:
        harness.site.hosts["master-2"].data.is_fragmented = True
        assert_passed(nornir_etcd.nightly(harness.nr, accept_restart=True))
        assert len(harness.site.backups) == 1
        assert not harness.site.hosts["master-2"].data.is_fragmented


def test_the_command_line_runs_the_edited_file_of_the_workspace(harness):
    harness.set(etcd_snapshot_count=20000)
    harness.edit("runbooks/deploy.py", "    write_manifest,\n", "    shell,\n    write_manifest,\n")
    harness.edit("runbooks/deploy.py", RESTART, f"{RESTART}        member.run(task=shell, command='smoke-test')\n")
    harness.on("smoke-test", lambda _: (1, "no answer"), host="master-3")
    result = harness.cli("deploy")
    assert result.code, result.output
    assert "no answer" in result.output
    assert harness.hosts_of("replace-manifest") == ["master-2", "master-3"]
    assert harness.log[-1] == ("master-3", "smoke-test")


def test_the_command_line_keeps_nothing_of_an_earlier_workspace(harness):
    harness.set(etcd_snapshot_count=20000)
    result = harness.cli("deploy")
    assert result.code == 0, result.output
    assert not harness.hosts_of("smoke-test")


def test_a_run_is_held_to_its_reviewed_plan(harness):
    harness.set(etcd_snapshot_count=20000)
    harness.cli("deploy", "--dry-run", "--output", "plan.json")
    harness.set(etcd_snapshot_count=30000)
    assert nornir_etcd.deploy(harness.nr, plan=harness.workspace / "plan.json").failed
    harness.set(etcd_snapshot_count=20000)
    assert harness.log == []
    assert_passed(nornir_etcd.deploy(harness.nr, plan=harness.workspace / "plan.json"))


def test_the_shipped_runbook_for_updates_reboots_one_host_at_a_time(harness):
    harness.on("--simulate", lambda host: (0 if host in harness.hosts_of("reboot") else 100, ""))
    result = harness.cli("run", "runbooks/patch.py")
    assert result.code == 0, result.output
    assert harness.hosts_of("reboot") == LEADER_LAST
    assert len(harness.most_down) == 1


def test_restarts_in_turns_keep_the_quorum_and_restarts_side_by_side_lose_it(harness):
    @runbook
    def restart(run: Run):
        for member in run.one_at_a_time():
            member.run(task=shell, command="systemctl restart etcd")

    assert_passed(restart(harness.nr))
    assert not harness.has_lost_quorum
    harness.nr.run(task=shell, command="systemctl restart etcd")
    assert harness.has_lost_quorum
    assert harness.most_down == set(NAMES)


def test_a_member_that_a_task_leaves_stopped_ends_the_runbook(harness):
    @runbook
    def stop(run: Run):
        for member in run.one_at_a_time():
            member.run(task=lambda task: Harness.current.stop(task.host.name), name="stop")

    assert stop(harness.nr).failed
    assert harness.most_down == {"master-2"}


def test_a_second_run_is_locked_out(harness):
    reports = []
    harness.set(etcd_snapshot_count=20000)
    harness.on("move-leader", lambda _: reports.append(nornir_etcd.deploy(harness.nr)))
    assert_passed(nornir_etcd.deploy(harness.nr))
    assert "lock.held" in reports[0].model_dump_json()


def test_a_killed_run_is_continued(harness):
    def kill(_):
        raise Killed

    harness.on("upgrade-member", kill, host="master-3")
    with pytest.raises(Killed):
        nornir_etcd.upgrade(harness.nr, to=NEW)
    harness.revive()
    harness.on("upgrade-member", None)
    assert_passed(nornir_etcd.upgrade(harness.nr, to=NEW))
    assert set(harness.running.values()) == {"3.5.30"}


def test_a_marker_stays_on_its_host(harness):
    write_marker(harness.nr, "master-2", "patch")
    assert harness.file_on("master-2", MARKER).read_text() == "patch"
    assert read_markers(harness.nr, NAMES) == {"master-1": "", "master-2": "patch", "master-3": ""}
    remove_marker(harness.nr, "master-2", "patch")
    assert not harness.file_on("master-2", MARKER).exists()


def test_a_script_without_a_stand_in_ends_the_test_instead_of_failing_a_task(tmp_path):
    def unknown(task):
        run_script(task.host, task.nornir.config, "true", deadline=1, purpose="do something new")

    with pytest.raises(SimulationFault, match="do something new"), Harness(tmp_path) as harness:
        harness.nr.run(task=unknown)
