"""Users' own runbooks and the shipped scripts, on hosts whose systemd really restarts."""

from __future__ import annotations

import json
import signal
import time
from typing import TYPE_CHECKING

import pytest
from nornir_netmiko.tasks import netmiko_send_command
from nornir_utils.plugins.tasks.files import write_file

import nornir_etcd
from nornir_etcd import Outcome, Run, runbook
from nornir_etcd.checks.members.consensus import ROUND_TRIP_DUE_SECONDS
from nornir_etcd.tasks import etcd_status, shell
from nornir_etcd.testing import require_own_pid_namespaces
from tests.contract.releases import newer_patch
from tests.faults.faults import NODES, wait_for
from tests.lab import in_place
from tests.lab import workspace as labs
from tests.lab.own_runbooks import deployed, rebooted, script, services, start
from tests.lab.shared_hosts import two_clusters
from tests.lab.upgrades import hand_leadership, leader, writer
from tests.lab.workspace import Workspace
from tests.mentions import Mentions

if TYPE_CHECKING:
    from pathlib import Path

    from nornir_etcd.lab import Lab
    from nornir_etcd.testing import LabCluster

pytestmark = pytest.mark.lab

HARMLESS = ("--refresh", "true", "--pending", "test -e /etc/patched || exit 100")
INSTALL = "test ! -e /etc/broken && touch /etc/patched && echo installed"


def patch(workspace: Workspace, *words: str, install: str = INSTALL, code: int = 0) -> labs.Run:
    return script(workspace, "patch", *HARMLESS, "--install", install, *words, code=code)


def boots(lab: Lab) -> dict[str, str]:
    return {node: lab.run(node, "cut -d ' ' -f 22 /proc/1/stat").stdout for node in NODES}


def await_file(lab: Lab, node: str, path: str) -> None:
    lab.run(node, f"until test -e {path}; do sleep 0.1; done", timeout=90)


def test_hosts_are_patched_and_rebooted_under_a_writer_and_a_failed_update_is_continued(
    systemd_lab: Lab, tmp_path: Path
) -> None:
    lab = systemd_lab
    workspace = deployed(lab, tmp_path)
    hand_leadership(workspace, "node-1")
    before = boots(lab)
    lab.run("node-3", "touch /etc/broken")
    with writer(workspace) as writes:
        failed = patch(workspace, code=3)
        assert rebooted(failed) == ["node-2"]
        assert failed.cluster["plan"][-1]["error"] == Mentions(
            "node-3:", '"install updates"', "exit code 1", "no output", lines=1
        )
        assert [node for node in NODES if boots(lab)[node] != before[node]] == ["node-2"]

        lab.run("node-3", "rm /etc/broken")
        second = boots(lab)["node-2"]
        continued = patch(workspace)
        writes.wait()
        verdict = writes.stop()
    assert verdict.ok, (verdict.judgement, verdict.violations)
    assert rebooted(continued) == ["node-3", "node-1"], "the leader is last"
    assert [step["host"] for step in continued.steps("move-leader")] == ["node-1"]
    installs = [step for step in continued.steps("task") if step["reason"] == "install updates"]
    assert [step["output"] for step in installs] == ["installed\n"] * 2
    after = boots(lab)
    assert after["node-2"] == second
    assert set(after.values()).isdisjoint(before.values())
    assert continued.amiss == []
    assert continued.findings("cluster.quorum", "ok")


def test_services_are_patched_and_a_dry_run_and_a_second_run_change_nothing(systemd_lab: Lab, tmp_path: Path) -> None:
    lab = systemd_lab
    workspace = services(lab, tmp_path)
    before = boots(lab)
    planned = patch(workspace, "--dry-run")
    assert planned.cluster["outcome"] == "planned"
    assert rebooted(planned, "planned")[-1] == leader(workspace)
    assert [lab.run(node, "ls /etc/patched /run/nornir-etcd-patch || true").stdout for node in NODES] == [""] * 3

    lab.run("node-3", "systemctl disable etcd")
    refused = patch(workspace, code=3)
    assert refused.cluster["outcome"] == "refused"
    assert [line.partition(":")[0] for line in refused.cluster["refusals"]] == ["node-3"]
    assert boots(lab) == before, "the gate is asked for all hosts before the first one changes"

    lab.run("node-3", "systemctl enable etcd")
    with writer(workspace) as writes:
        assert sorted(rebooted(patch(workspace, "--processes", "1"))) == list(NODES)
        writes.wait()
        verdict = writes.stop()
    assert verdict.ok, (verdict.judgement, verdict.violations)
    again = patch(workspace)
    assert (again.cluster["outcome"], rebooted(again)) == ("unchanged", [])


def test_a_member_that_does_not_come_back_ends_the_run_and_keeps_the_others_from_their_turn(
    systemd_lab: Lab, tmp_path: Path
) -> None:
    workspace = services(systemd_lab, tmp_path)
    hand_leadership(workspace, "node-3")
    folder = "/etc/systemd/system/etcd.service.d"
    condition = "[Unit]\nConditionPathExists=/run/until-boot"  # it holds for the trial start
    breaking = f"touch /etc/patched /run/until-boot; mkdir -p {folder}; echo '{condition}' > {folder}/x.conf"
    try:
        failed = patch(workspace, "--set", "etcd_start_timeout=5", install=breaking, code=3)
        assert rebooted(failed) == ["node-1"]
        assert failed.cluster["plan"][-1]["error"] == Mentions("node-1:", "not back", "5 s")
        refused = patch(workspace, code=3)
        assert refused.cluster["outcome"] == "refused"
        assert "node-1" in refused.cluster["refusals"][0]
        assert rebooted(refused) == []
    finally:
        systemd_lab.run("node-1", f"rm -rf {folder}; systemctl daemon-reload")


def test_it_respects_a_hold_keeps_others_away_and_ends_at_an_interrupt(
    systemd_lab: Lab, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    lab = systemd_lab
    monkeypatch.chdir(tmp_path)
    workspace = deployed(lab, tmp_path)
    nr = workspace.nornir()
    hand_leadership(workspace, "node-3")
    before = boots(lab)
    assert workspace.finish(workspace.start("safe-to-stop", "node-2", "--hold", "10m")).code == 0
    assert patch(workspace, code=3).cluster["refusals"][0] == Mentions("right to stop", "held")
    assert workspace.finish(workspace.start("safe-to-stop", "node-2", "--release")).code == 0

    slow = "touch /run/begun; until test -e /run/go-on; do sleep 0.1; done; touch /etc/patched"
    process = start(workspace, "patch", *HARMLESS, "--install", slow, "--events", "events.jsonl")
    await_file(lab, "node-1", "/run/begun")
    assert "is being changed by" in nornir_etcd.safe_to_stop(nr, "node-2").line
    process.send_signal(signal.SIGINT)
    for _ in range(300):
        if (workspace.directory / "err").read_text():
            break
        time.sleep(0.1)
    lab.run("node-1", "touch /run/go-on")
    interrupted = workspace.finish(process)
    assert interrupted.code == 130, interrupted.out + interrupted.err
    assert boots(lab) == before
    events = [json.loads(line) for line in (workspace.directory / "events.jsonl").read_text().splitlines()]
    assert ("step-finished", "node-1/install updates", "done") in [
        (one["event"], one["step"], one["status"]) for one in events
    ]

    assert rebooted(patch(workspace)) == list(NODES), "the host that was updated still gets its reboot"


def test_a_single_member_needs_the_confirmation(systemd_lab: Lab, tmp_path: Path) -> None:
    workspace = deployed(systemd_lab, tmp_path, hosts={"node-2": None, "node-3": None})
    assert "--accept-downtime" in patch(workspace, code=3).cluster["refusals"][0]
    assert rebooted(patch(workspace, "--accept-downtime")) == ["node-1"]


def test_two_members_need_the_confirmation(systemd_lab: Lab, tmp_path: Path) -> None:
    workspace = deployed(systemd_lab, tmp_path, hosts={"node-3": None})
    assert "--accept-downtime" in patch(workspace, code=3).cluster["refusals"][0]
    assert sorted(rebooted(patch(workspace, "--accept-downtime"))) == ["node-1", "node-2"]


def test_a_host_that_is_no_kubernetes_node_is_patched_without_a_drain(systemd_lab: Lab, tmp_path: Path) -> None:
    workspace = deployed(systemd_lab, tmp_path)
    invalid = patch(workspace, "--drain", "--drain-timeout", "0", "--dry-run", code=3)
    assert invalid.cluster["error"] == Mentions("timeout", "0", lines=1)
    patched = patch(workspace, "--drain", "--hosts", "node-2")
    of_nodes = [step for step in patched.cluster["plan"] if step["id"].endswith(("cordon", "drain"))]
    assert [(step["id"], step["status"]) for step in of_nodes] == [("node-2/drain", "skipped")]
    assert rebooted(patched) == ["node-2"]


@runbook(options_of=nornir_etcd.deploy)
def drained(run: Run, fail_on: str = "") -> None:
    for member in run.plan(nornir_etcd.deploy).one_at_a_time():
        member.run(task=shell, name="drain", command=f"test {member.name} != '{fail_on}'")
        member.apply()
        member.read(task=shell, name="look", command="true")


def test_own_tasks_run_around_each_restart_of_a_plan_and_a_failed_one_ends_it(etcd_cluster: LabCluster) -> None:
    workspace = Workspace(etcd_cluster.lab, etcd_cluster.workspace)
    nr = etcd_cluster.nr
    nornir_etcd.move_leader(nr, leader="node-3")
    changed = {"etcd_snapshot_count": "20000"}
    before = workspace.containers()

    def steps(report: nornir_etcd.Report) -> list[str]:
        return [f"{step.id} {step.status}" for step in report.plan if step.action != "await-member"]

    planned = drained(nr, overrides=changed, dry_run=True)
    assert steps(planned)[:3] == ["node-1/drain planned", "node-1/replace-manifest planned", "node-1/look done"]
    assert workspace.containers() == before

    failed = drained(nr, overrides=changed, fail_on="node-2")
    assert steps(failed) == [
        "node-1/drain done",
        "node-1/replace-manifest done",
        "node-1/look done",
        "node-2/drain failed",
        "node-2/replace-manifest skipped",
        "node-3/move-leader skipped",
        "node-3/replace-manifest skipped",
    ]
    assert [node for node in NODES if workspace.containers()[node] != before[node]] == ["node-1"]

    continued = drained(nr, overrides=changed)
    assert (continued.clusters[0].outcome, continued.exit_code) == (Outcome.CHANGED, 0), steps(continued)
    assert [step.host for step in continued.plan if step.action == "replace-manifest"] == ["node-2", "node-3"]


def test_the_shipped_scripts_report_what_their_commands_do(systemd_lab: Lab, tmp_path: Path) -> None:
    workspace = deployed(systemd_lab, tmp_path)
    newer = newer_patch()

    def essence(run: labs.Run) -> object:
        cluster = run.cluster
        # A measured value, such as the time of a read, may pass its limit in only one of two runs.
        findings = sorted(
            (one["code"], one["subject"], "measured" if one["measure"] else one["severity"])
            for one in cluster["findings"]
        )
        return run.report["runbook"], cluster["outcome"], [step["id"] for step in cluster["plan"]], findings

    def have_measured() -> bool:
        """A member has no such finding until it has evaluated its first probes, 30 s after its start."""
        run = workspace.run("verify", "--no-ssh", "--check", "member.round_trip")
        return len(run.cluster["findings"]) == len(NODES)

    script(workspace, "upgrade", "--to", newer, "--rehearse-only")  # only the first one pulls the image
    wait_for(have_measured, "all members have measured their round trips", ROUND_TRIP_DUE_SECONDS)
    for name, *words in (
        ("deploy",),
        ("certs",),
        ("verify", "--check", "cert"),
        ("verify", "--no-ssh", "--check", "cluster"),
        ("upgrade", "--to", newer, "--dry-run"),
        ("upgrade", "--to", newer, "--rehearse-only"),
    ):
        assert essence(script(workspace, name, *words)) == essence(workspace.run(name, *words)), (name, words)
    upgraded = script(workspace, "upgrade", "--to", newer)
    assert {member["version"] for member in upgraded.cluster["members"]} == {newer.removesuffix("-0")}


def test_a_runbook_that_only_reads_has_its_results_beside_the_checks_also_without_a_host(
    systemd_lab: Lab, tmp_path: Path
) -> None:
    workspace = deployed(systemd_lab, tmp_path)
    kernel = systemd_lab.run("node-1", "uname -r").stdout.strip()
    well = script(workspace, "kernels")
    assert well.cluster["outcome"] == "checked"
    assert [(step["output"], step["changed"]) for step in well.steps("task")] == [(kernel, False)] * 3
    assert well.findings("cluster.quorum", "ok")

    systemd_lab.kill("node-2")
    lost = script(workspace, "kernels", code=3)
    assert [step["status"] for step in lost.steps("task")] == ["done", "failed", "done"]
    assert [finding["subject"] for finding in lost.findings("host.unreachable", "critical")] == ["node-2"]


@pytest.mark.parametrize("tool", ["kubespray", "systemd"])  # tests/kubernetes patches the real kubeadm's
def test_a_cluster_of_another_tool_is_patched(
    systemd_lab: Lab, tmp_path: Path, tool: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    workspace = in_place.adopted(systemd_lab, tool, tmp_path)
    monkeypatch.chdir(workspace.directory)
    require_own_pid_namespaces(workspace.nornir())
    for node in NODES:
        systemd_lab.run(node, "rm -f /etc/patched")
    assert sorted(rebooted(patch(workspace))) == list(NODES)


def test_the_other_cluster_on_a_machine_is_asked_locked_and_awaited(
    systemd_lab: Lab, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    answers = []

    @runbook
    def restart(run: Run) -> None:
        for member in run.one_at_a_time():
            answers.append(nornir_etcd.move_leader(nr, leader="events-node-1").clusters[0].outcome)
            member.run(task=shell, command="systemctl restart --no-block etcd etcd-events; sleep 1")

    with two_clusters(systemd_lab, tmp_path) as workspace:
        monkeypatch.chdir(workspace.directory)
        nr = workspace.nornir()
        wait_for(lambda: bool(nornir_etcd.safe_to_stop(nr, "node-1")), "both clusters are healthy", seconds=60)
        assert nornir_etcd.move_leader(nr, leader="events-node-1").exit_code == 0
        report = restart(nr, hosts="node-1")
        assert report.exit_code == 0, report.model_dump_json()
        assert "events-node-1/move-leader" in [step.id for step in report.plan]
        assert all(member.healthy for member in nornir_etcd.verify(nr).members)

        systemd_lab.run("node-2", "systemctl kill -s KILL etcd-events; systemctl stop etcd-events")
        (refusal,) = restart(nr, hosts="node-1").clusters[0].refusals
        assert refusal == Mentions("events-node-1", "cluster events")
    assert answers == [Outcome.REFUSED]


def test_tasks_of_other_plugins_work_and_one_that_heeds_a_dry_run_shows_its_diff(
    systemd_lab: Lab, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    workspace = deployed(systemd_lab, tmp_path)
    monkeypatch.chdir(tmp_path)

    @runbook
    def save_names(run: Run) -> None:
        for member in run.one_at_a_time():
            member.read(task=etcd_status)
            name = member.read(task=netmiko_send_command, command_string="hostname").result.strip()
            member.run(task=write_file, filename=f"{name}.txt", content=name, in_dry_run=True)

    planned = save_names(workspace.nornir(), hosts="node-1", dry_run=True)
    (step,) = (step for step in planned.plan if step.reason == "write_file")
    assert (planned.clusters[0].outcome, step.status, "+node-1" in step.diff) == (Outcome.PLANNED, "planned", True)
    assert not (tmp_path / "node-1.txt").exists()
    done = save_names(workspace.nornir(), hosts="node-1")
    assert (done.clusters[0].outcome, (tmp_path / "node-1.txt").read_text()) == (Outcome.CHANGED, "node-1")
    assert done.results["node-1"].changed
