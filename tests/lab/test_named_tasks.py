"""The workspace's runbooks as commands: with a user's tasks between the named ones, and with clean-up."""

import re
import signal
import subprocess
import sys
from itertools import groupby
from pathlib import Path
from textwrap import indent

import pytest

import nornir_etcd
from nornir_etcd import tasks
from nornir_etcd.apply.hosts.turn_marker import TURN_MARKERS
from nornir_etcd.apply.locks.cluster import cluster_locks
from nornir_etcd.plan.desired import Renewal
from nornir_etcd.workspace import create_workspace
from tests.faults.faults import NODES
from tests.faults.images import forget_images
from tests.lab import in_place, maintenance
from tests.lab.databases import fragment
from tests.lab.examples import EXAMPLES
from tests.lab.releases import FORMER, LATER, NEEDS_UPGRADE
from tests.lab.runs import WAIVED
from tests.lab.upgrades import hand_leadership, writer
from tests.lab.workspace import MANIFEST, ONE_LEADER, Workspace
from tests.mentions import Mentions
from tests.unit.program import PROGRAM, ROOT, RUNBOOKS
from tests.unit.program import run as run_program

pytestmark = pytest.mark.lab

SETTINGS = ONE_LEADER | WAIVED | {"etcd_ca": None}
RESTART = ("--set", "etcd_snapshot_count=20000")
OTHER_COUNT = {"etcd_snapshot_count": "20000"}
TURN = "        member.apply(move_leader)\n        member.apply(replace_manifest)\n"


def shipped(name):
    text = (RUNBOOKS / f"{name}.py").read_text(encoding="utf-8")
    return text.replace("\n\n@runbook", "from nornir_etcd.tasks import shell\n\n\n@runbook")


def save(workspace, name, text):
    (workspace.directory / "runbooks").mkdir(exist_ok=True)
    (workspace.directory / "runbooks" / f"{name}.py").write_text(text, encoding="utf-8")


def with_marks(name, method="on_all_hosts"):
    """Return a shipped runbook with a task named `after-X` after each named task X."""
    text = re.sub(
        r"( +)plan.apply\((\w+)\)\n", rf"\g<0>\1run.{method}(shell, name='after-\2', command='true')\n", shipped(name)
    )
    return re.sub(r"( +)member.apply\((\w+)\)\n", r"\g<0>\1member.read(shell, name='after-\2', command='true')\n", text)


def labels(run):
    return [label for label, _ in groupby(step["task_name"] or step["action"] for step in run.cluster["plan"])]


def states(run):
    return [f"{step['id']} {step['status']}" for step in run.cluster["plan"]]


@pytest.fixture
def workspace(fresh_lab, tmp_path):
    made = Workspace(fresh_lab, tmp_path)
    made.inventory(data=SETTINGS)
    return made


@NEEDS_UPGRADE
def test_each_name_runs_its_steps_and_own_tasks_run_between_any_two(workspace):
    forget_images(workspace.lab)  # Wiped hosts keep the images of earlier tests.
    workspace.inventory(data=SETTINGS | {"etcd_version": FORMER})
    for name in ("deploy", "certs", "upgrade"):
        save(workspace, name, with_marks(name))
    save(workspace, "verify", with_marks("verify", "read"))
    planned = workspace.deploy("--dry-run")
    assert not (workspace.directory / "certs").exists()
    first = workspace.deploy()
    assert labels(first) == [
        *("make-ca", "make-etcd-ca", "after-create_ca", "issue-client", "after-issue_client"),
        *("issue-certificate", "after-issue_certificate", "issue-apiserver", "after-issue_apiserver"),
        *("pull-image", "after-pull_image", "prepare-member", "after-place_files"),
        *("place-apiserver-files", "after-place_apiserver_files"),
        *("after-write_manifest", "start-member", "after-await_member", "after-promote_member"),
        *("after-join_member", "after-check_cluster"),
    ]
    assert sorted(labels(planned)) == sorted(labels(first))
    assert (first.report["runbook"], first.cluster["runbook_files"]) == ("deploy", ["runbooks/deploy.py"])
    assert "runbooks/deploy.py" in first.out

    renewed = workspace.run("certs", "renew", "--force")
    assert (renewed.code, renewed.report["runbook"]) == (0, "certs renew"), renewed.out + renewed.err
    assert labels(renewed)[:3] == ["after-create_ca", "issue-client", "after-issue_client"]
    assert len(renewed.steps("place-files")) == 3

    hand_leadership(workspace, "node-3")
    workspace.inventory(data=SETTINGS | {"etcd_version": LATER})
    with writer(workspace) as writes:
        upgraded = workspace.run("upgrade")
        writes.wait()
        verdict = writes.stop()
    assert (upgraded.code, verdict.ok) == (0, True), upgraded.out + upgraded.err
    assert labels(upgraded) == [
        *("pull-image", "after-pull_image", "save-backup", "after-save_backup"),
        *("rehearse-upgrade", "after-rehearse_upgrade", "after-move_leader", "upgrade-member", "after-upgrade_member"),
        *("after-move_leader", "rehearse-again", "upgrade-member", "after-upgrade_member"),
        *("rehearse-again", "move-leader", "after-move_leader", "upgrade-member", "after-upgrade_member"),
        "after-check_cluster",
    ]

    def checked(run):
        return {(finding["code"], finding["subject"]) for finding in run.cluster["findings"] if not finding["measure"]}

    own = workspace.verify("--skip", "member.round_trip")
    built_in = workspace.verify("--skip", "member.round_trip", "--builtin")
    assert (len(labels(own)), labels(built_in), built_in.cluster["runbook_files"]) == (8, [], [])
    assert checked(own) == checked(built_in)


def test_a_task_between_the_manifest_and_the_wait_can_start_the_kubelet(workspace):
    for node in NODES:
        workspace.lab.run(node, "pkill -STOP -x kubelet")
    start = f"    run.on_all_hosts(shell, command='test -e {MANIFEST} && pkill -CONT -x kubelet')\n"
    save(
        workspace,
        "deploy",
        shipped("deploy").replace("    plan.apply(await_member)", f"{start}    plan.apply(await_member)"),
    )
    assert [member["healthy"] for member in workspace.deploy().cluster["members"]] == [True] * 3


def test_a_task_that_fails_before_the_wait_rolls_no_member_back(workspace):
    fail = "    run.on_all_hosts(shell, command='false')\n"
    save(
        workspace,
        "deploy",
        shipped("deploy").replace("    plan.apply(await_member)", f"{fail}    plan.apply(await_member)"),
    )
    run = workspace.deploy(code=3)
    assert states(run)[-3:] == [f"{node}/start-member done" for node in NODES]
    assert [member["healthy"] for member in run.cluster["members"]] == [True] * 3


def test_a_new_cluster_does_not_start_unless_that_is_named(workspace):
    text = shipped("deploy")
    body = text[text.index("    # Sign") : text.index("\n\nif __name__")]
    save(workspace, "deploy", text.replace(body, "    plan.apply(pull_image)\n"))
    run = workspace.deploy(code=3)
    assert run.out.splitlines()[0] == Mentions("INCOMPLETE", "start-member on node-1, node-2, node-3")
    assert [workspace.lab.run(node, f"ls {MANIFEST}", check=False).returncode != 0 for node in NODES] == [True] * 3


def with_balancer(workspace, work):
    """Put the manual's loop into deploy.py, with further work before the restart."""
    page = (ROOT / "docs/python/runbooks.md").read_text(encoding="utf-8")
    (loop,) = re.findall(r"```python\n(for member in plan.*?)```", page, re.DOTALL)
    loop = loop.replace("    try:\n", f"    try:\n        {work}\n")
    text = shipped("deploy").replace(f"    for member in plan.one_at_a_time():\n{TURN}", indent(loop, "    "))
    save(workspace, "deploy", text)


def out_of_service(lab):
    return [node for node in NODES if not lab.run(node, "ls /run/etcd-maintenance", check=False).returncode]


@pytest.fixture
def running(workspace):
    workspace.deployed()
    hand_leadership(workspace, "node-3")
    for node in NODES:
        workspace.lab.run(node, "rm -f /run/etcd-maintenance /run/begun /run/continue")
    return workspace


@pytest.mark.parametrize("work", ["member.run(task=shell, command='false')", "raise KeyError"])
def test_clean_up_runs_after_a_failure(running, work):
    with_balancer(running, work)
    before = running.containers()
    run = running.deploy(*RESTART, code=3)
    assert [step["status"] for step in run.steps("task") if step["reason"].startswith("rm")] == ["done"]
    assert (out_of_service(running.lab), running.containers()) == ([], before)


def test_the_manuals_loop_runs_its_harmless_tasks_without_a_wait(running):
    with_balancer(running, "pass")
    run = running.deploy(*RESTART)
    assert labels(run)[:4] == ["shell", "replace-manifest", "smoke test", "shell"]
    assert out_of_service(running.lab) == []


def test_a_failed_smoke_test_is_repeated_before_another_member_restarts(running):
    with_balancer(running, "pass")
    path = running.directory / "runbooks/deploy.py"
    path.write_text(path.read_text().replace("pgrep -x etcd", "test ! -e /run/begun"))
    running.lab.run("node-1", "touch /run/begun")
    running.deploy(*RESTART, code=3)
    before = running.containers()
    assert labels(running.deploy(*RESTART, code=3))[:2] == ["shell", "smoke test"]
    assert running.containers() == before
    running.lab.run("node-1", "rm /run/begun")
    assert [step["host"] for step in running.deploy(*RESTART).steps("replace-manifest")] == ["node-2", "node-3"]
    assert [running.lab.run(node, f"ls {TURN_MARKERS}").stdout for node in NODES] == [""] * 3


def test_harmless_clean_up_runs_while_another_member_is_down_and_no_further_turn_does(running):
    with_balancer(running, "pass")
    path = running.directory / "runbooks/deploy.py"
    wait = WAIT.replace("member.run", "member.read")
    path.write_text(path.read_text().replace("        finally:", f"            {wait}\n        finally:"))
    before = running.containers()["node-3"]
    process = start_and_wait(running)
    running.lab.kill("node-2")
    running.lab.run("node-1", "touch /run/continue")
    run = running.finish(process)
    assert run.code == 3, run.out + run.err
    assert [step["host"] for step in run.steps("replace-manifest") if step["status"] == "done"] == ["node-1"]
    assert running.lab.run("node-1", "ls /run/etcd-maintenance", check=False).returncode
    assert running.lab.run("node-3", "crictl ps -q --name '^etcd$' --state Running").stdout.strip() == before


@pytest.fixture
def plain(running, monkeypatch):
    """Runs a task with plain `nr.run`, on a cluster with these settings."""
    monkeypatch.chdir(running.directory)
    nr = running.nornir()

    def run(task, settings=None, hosts=NODES, **arguments):
        (cluster,), _ = nornir_etcd.clusters_in(nr.inventory, settings)
        chosen = nr.filter(filter_func=lambda host: host.name in hosts)
        return chosen.run(task=task, cluster=cluster, on_failed=True, **arguments)

    yield run
    nr.close_connections(on_failed=True)


def errors(results):
    return [str(results[node].exception) for node in sorted(results)]


def test_under_plain_nornir_no_task_disturbs_a_serving_member(running, plain):
    assert not plain(tasks.rehearse_upgrade, hosts=["node-1"]).failed
    before = running.containers(), [running.fingerprint(node) for node in NODES]
    assert all(results.changed for results in plain(tasks.replace_manifest, OTHER_COUNT, dry_run=True).values())
    for task, command in {
        tasks.write_manifest: "deploy",
        tasks.replace_manifest: "deploy",
        tasks.upgrade_member: "upgrade",
        tasks.enable_downgrade: "upgrade",
        tasks.clear_member: "members apply",
        tasks.move_leader: "move-leader",
    }.items():
        refused = plain(task, OTHER_COUNT)
        assert errors(refused) == [Mentions(node, task.__name__, f"`nornir-etcd {command}", lines=1) for node in NODES]
        assert not any(results.changed for results in refused.values())
    unchanged = plain(tasks.replace_manifest)
    assert [(results.failed, results.changed) for results in unchanged.values()] == [(False, False)] * 3
    assert (running.containers(), [running.fingerprint(node) for node in NODES]) == before


def test_under_plain_nornir_a_member_that_is_down_is_started_unless_its_host_is_locked(running, plain):
    running.lab.run("node-1", f"rm {MANIFEST}")
    running.await_stop("node-1")
    before = running.containers()
    nr = running.nornir()
    (cluster,), _ = nornir_etcd.clusters_in(nr.inventory)
    with cluster_locks(nr, cluster, runbook="maintain", etcd=False):
        assert errors(plain(tasks.write_manifest, hosts=["node-1"])) == [Mentions("node-1", "locked", "maintain")]
    nr.close_connections()
    assert running.containers() == before

    assert sorted(plain(tasks.replace_manifest, OTHER_COUNT).failed_hosts) == ["node-2", "node-3"]
    assert [node for node, container in running.containers().items() if container != before[node]] == ["node-1"]
    checked = plain(tasks.check_deployment, OTHER_COUNT)
    assert [node for node in NODES if "manifest.drift" in checked[node].result] == ["node-2", "node-3"]


def test_under_plain_nornir_a_certificate_may_gain_a_name_but_not_lose_one(running, plain):
    for settings, is_refused in (({"etcd_extra_sans": "[etcd.example.org]"}, False), ({}, True)):
        before = running.fingerprint("node-1")
        assert plain(tasks.issue_certificate, settings, renewal=Renewal(force=True))["node-1"].changed
        placed = plain(tasks.place_files, settings)
        assert errors(placed) == [Mentions(node, "`nornir-etcd certs`") if is_refused else "None" for node in NODES]
        assert (running.fingerprint("node-1") == before) is is_refused


def test_in_a_runbook_a_task_only_restarts_the_member_whose_turn_it_is(running, plain):
    nr = running.nornir()
    (cluster,), _ = nornir_etcd.clusters_in(nr.inventory, OTHER_COUNT)

    def restart(task):
        task.run(task=tasks.replace_manifest, cluster=cluster)

    @nornir_etcd.runbook
    def together(run):
        run.on_all_hosts(task=restart)

    @nornir_etcd.runbook
    def in_turns(run):
        for member in run.one_at_a_time():
            member.run(task=restart)

    before = running.containers()
    try:
        assert [step.error for step in together(nr).plan] == [Mentions(node, "`nornir-etcd deploy`") for node in NODES]
        assert running.containers() == before
        assert [step.error for step in in_turns(nr, hosts=["node-1"]).plan if step.error] == []
    finally:
        nr.close_connections(on_failed=True)
    after = running.containers()
    assert [node for node in NODES if after[node] != before[node]] == ["node-1"]
    assert errors(plain(tasks.roll_back_member, hosts=["node-1"])) == [Mentions("node-1", "`nornir-etcd deploy`")]
    assert running.containers() == after


def test_members_apply_runs_its_changed_file(running):
    mark = "    run.read(shell, name='before', command='true')\n    run.plan("
    save(running, "members", shipped("members").replace("    run.plan(", mark))
    running.inventory(data=SETTINGS, hosts={"node-2": {"etcd_member": "absent"}})
    run = running.run("members", "apply", "--accept-no-margin")
    assert (run.code, run.report["runbook"], labels(run)[0]) == (0, "members apply", "before"), run.out + run.err
    assert [step["status"] for step in run.steps("remove-member")] == ["done"]


def test_clean_up_runs_after_a_restart_that_has_failed(running):
    with_balancer(running, "member.run(task=shell, command='pkill -STOP -x kubelet')")
    run = running.deploy(*RESTART, "--set", "etcd_start_timeout=5", "--set", "etcd_restart_pause_ms=0", code=3)
    assert [step["status"] for step in run.steps("replace-manifest")] == ["failed", "skipped", "skipped"]
    assert (len(run.steps("task")), out_of_service(running.lab)) == (3, [])


WAIT = "member.run(task=shell, command='touch /run/begun; until test -e /run/continue; do sleep 0.1; done')"


def test_an_interrupted_restart_is_finished_first_and_own_tasks_run_under_the_lock(running, monkeypatch):
    monkeypatch.chdir(running.directory)
    running.lab.run("node-1", f"mv {MANIFEST} /etc/kubernetes/etcd.yaml.out")
    running.await_stop("node-1")
    wait = WAIT.replace("member.run", "run.on_all_hosts")
    save(running, "deploy", shipped("deploy").replace("(place_files)\n", f"(place_files)\n    {wait}\n"))
    process = start_and_wait(running, "--set", 'etcd_extra_sans=["etcd.example.com"]')
    answer = nornir_etcd.safe_to_stop(running.nornir(), "node-2")
    for node in NODES:
        running.lab.run(node, "touch /run/continue")
    run = running.finish(process)
    assert run.code == 0, run.out + run.err
    assert "is being changed by" in answer.line
    assert labels(run)[0] == "put-manifest-back"
    assert labels(run).index("place-files") + 1 == labels(run).index("shell") < labels(run).index("replace-manifest")


def start_and_wait(workspace, *words):
    process = workspace.start("deploy", *RESTART, *words, "--output", "report.json")
    workspace.lab.run("node-1", "until test -e /run/begun; do sleep 0.1; done", timeout=90)
    return process


def test_clean_up_runs_after_a_refusal_and_a_reboot_in_it_is_refused(running):
    with_balancer(running, WAIT)
    path = running.directory / "runbooks/deploy.py"
    path.write_text(re.sub(r".*rm -f .*\n", r"\g<0>            member.reboot()\n", path.read_text()))
    before = running.containers()["node-1"]
    process = start_and_wait(running)
    running.lab.kill("node-2")
    running.lab.run("node-1", "touch /run/continue")
    run = running.finish(process)
    assert (run.code, run.steps("reboot")) == (3, []), run.out + run.err
    assert Mentions("node-1: member.reboot", "refused") in run.cluster["notes"]
    assert running.lab.run("node-1", "ls /run/etcd-maintenance", check=False).returncode
    assert running.lab.run("node-1", "crictl ps -q --name '^etcd$' --state Running").stdout.strip() == before


@pytest.mark.parametrize("is_last", [False, True])
def test_clean_up_runs_after_ctrl_c_even_if_no_exception_is_under_way(running, is_last):
    with_balancer(running, WAIT)
    if is_last:
        path = running.directory / "runbooks/deploy.py"
        path.write_text(re.sub(r" +member.(apply|read)\(.*\n", "", path.read_text()))
    before = running.containers()
    process = start_and_wait(running)
    process.send_signal(signal.SIGINT)
    subprocess.run(
        ["/bin/sh", "-c", "until test -s err; do sleep 0.1; done"], cwd=running.directory, timeout=30, check=True
    )
    running.lab.run("node-1", "touch /run/continue")
    run = running.finish(process)
    assert run.code == 130, run.out + run.err
    assert run.steps("task")[-1]["reason"] == "rm -f /run/etcd-maintenance"
    assert (out_of_service(running.lab), running.containers()) == ([], before)


def test_a_context_manager_around_the_plan_cleans_up_on_the_hosts_that_are_left(running):
    manager = """
from contextlib import contextmanager

@contextmanager
def silenced(run):
    run.on_all_hosts(shell, command="touch /run/etcd-maintenance")
    try:
        yield
    finally:
        run.on_all_hosts(shell, command="rm /run/etcd-maintenance")

@runbook(options_of=nornir_etcd.deploy)
def deploy(run):
    with silenced(run):
        for member in run.plan(nornir_etcd.deploy).one_at_a_time():
            WAIT
"""
    save(running, "deploy", shipped("deploy").partition("@runbook")[0] + manager.replace("WAIT", WAIT))
    process = start_and_wait(running)
    running.lab.kill("node-2")
    running.lab.run("node-1", "touch /run/continue")
    run = running.finish(process)
    cleaned = {step["host"]: step["status"] for step in run.steps("task") if step["reason"].startswith("rm")}
    assert (run.code, cleaned) == (3, {"node-1": "done", "node-2": "failed", "node-3": "done"}), run.out


def test_nightly_runs_the_files_also_on_a_worker_and_saves_its_backup_if_one_is_broken(fresh_lab, tmp_path):
    workspace = maintenance.deployed(fresh_lab, tmp_path, **maintenance.NIGHTLY_QUOTA)
    fragment(fresh_lab)
    pause = "        member.run(shell, name='before-pause', command='true')\n        member.apply()"
    save(workspace, "maintain", shipped("maintain").replace("        member.apply()", pause))
    save(workspace, "certs", with_marks("certs", "read"))
    run = workspace.finish(
        workspace.launch(
            PROGRAM, "nightly", "--without", "prove", "--processes", "1", "--output", "report.json", *maintenance.DUE
        )
    )
    assert (run.code, run.cluster["runbook_files"]) == (0, ["runbooks/maintain.py", "runbooks/certs.py"]), run.out
    assert labels(run)[:4] == ["save-backup", "before-pause", "await-member", "defragment"]
    assert labels(run)[labels(run).index("place-files") + 1] == "after-place_files"

    save(workspace, "certs", f"{shipped('certs')}\nraise SystemExit(0)\n")
    due_again = ("--without", "prove", "--set", "etcd_cert_days=1600", "--set", "etcd_renew_days=900")
    broken = workspace.run("nightly", *due_again)
    assert (broken.code, labels(broken)) == (1, ["save-backup"]), broken.out
    (finding,) = broken.findings("runbook.file", "critical")
    assert finding["message"] == Mentions("certs.py: line ", "--builtin", lines=1)
    built_in = workspace.run("nightly", *due_again, "--builtin")
    assert (built_in.code, built_in.cluster["runbook_files"], len(built_in.steps("place-files"))) == (0, [], 3)


def test_the_files_work_on_a_cluster_of_another_tool(systemd_lab, tmp_path):
    workspace = in_place.adopted(systemd_lab, "kubeadm", tmp_path)
    for name in ("certs", "deploy"):
        save(workspace, name, with_marks(name, "read"))
    renewed = workspace.run("certs", "renew", "--force")
    assert renewed.code == 0, renewed.out + renewed.err
    assert labels(renewed)[labels(renewed).index("place-files") + 1] == "after-place_files"
    assert len(workspace.deploy(*RESTART).steps("replace-manifest")) == 3


def test_a_host_joins_with_its_name(workspace):
    workspace.inventory(data=SETTINGS, hosts={"node-2": None, "node-3": None})
    save(workspace, "deploy", with_marks("deploy", "read"))
    workspace.deploy()
    workspace.inventory(data=SETTINGS)
    run = workspace.deploy()
    assert [member["healthy"] for member in run.cluster["members"]] == [True] * 3
    assert (
        labels(run).index("after-promote_member")
        < labels(run).index("add-learner")
        < labels(run).index("after-join_member")
    )


def test_the_manuals_script_deploys_with_plain_nornir_and_never_creates_a_second_ca(workspace):
    def script():
        return workspace.finish(workspace.launch(sys.executable, "-c", EXAMPLES["Deploy with plain Nornir"]))

    first = script()
    assert (first.code, first.err) == (0, ""), first.out
    assert first.out.splitlines()[0] == Mentions("CHANGED", "3 of 3 members healthy")
    before = workspace.containers()
    assert script().code == 0
    assert {step["action"] for step in workspace.deploy().cluster["plan"]} <= {
        "issue-apiserver",
        "place-apiserver-files",
    }
    assert workspace.containers() == before

    (workspace.directory / "certs").rename(workspace.directory / "lost")
    lost = script()
    assert (lost.code, workspace.containers()) == (0, before), lost.out + lost.err
    assert list((workspace.directory / "certs").rglob("*.pem")) == []


def test_the_manuals_test_of_a_runbook_passes_in_a_new_workspace(tmp_path):
    create_workspace(tmp_path)
    page = (ROOT / "docs/python/testing.md").read_text(encoding="utf-8")
    (test,) = re.findall(r"```python\n(.*?)```", page, re.DOTALL)
    assert len(test.splitlines()) <= 10
    (tmp_path / "test_patch.py").write_text(test, encoding="utf-8")
    done = run_program(str(Path(PROGRAM).with_name("pytest")), "-q", cwd=tmp_path)
    assert (done.code, "1 passed" in done.out) == (0, True), done.out
