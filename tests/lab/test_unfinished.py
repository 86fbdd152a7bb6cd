"""A restore that was killed or has failed, and a restore after other unfinished work. No acknowledged write is lost."""

from __future__ import annotations

from contextlib import contextmanager

import pytest

from nornir_etcd.lab.clusters import DEFAULT_VERSION
from nornir_etcd.model.backup_manifest import BackupManifest
from tests.faults.faults import wait_for
from tests.lab.deployments import deploy_as
from tests.lab.in_place import adopted
from tests.lab.services import provide
from tests.lab.workspace import ETCDCTL, PROGRAM, Workspace
from tests.mentions import Mentions
from tests.steps.boundaries import Boundary, HeldRun

pytestmark = pytest.mark.lab

NODES = ("node-1", "node-2", "node-3")
RESTORE = "restore --confirm example"
ABORT = "`nornir-etcd restore --abort`"


@pytest.fixture
def workspace(fresh_lab, tmp_path):
    """Three members with a backup that has the key `before`, and a later key `after`."""
    made = Workspace(fresh_lab, tmp_path)
    made.inventory()
    made.deployed()
    put(made, "before")
    succeed(made, "backup create")
    put(made, "after")
    return made


def succeed(workspace, words):
    run = workspace.run(*words.split())
    assert run.code == 0, run.out + run.err
    return run


def put(workspace, key):
    wait_for(lambda: not workspace.lab.run("node-1", f"{ETCDCTL} put {key} x", check=False).returncode, "a write", 60)


def keys(workspace):
    """Return the keys of clients, which must be the same on all members."""
    listings = {workspace.lab.run(node, f"{ETCDCTL} get '' --prefix --keys-only").stdout for node in NODES}
    (listing,) = listings
    return {key for key in listing.split() if not key.startswith("nornir-etcd/")}


@contextmanager
def held(workspace, words, side, action, number=1):
    """Run a command until that step. It is killed afterwards, unless it was released and has ended."""
    run = HeldRun(workspace, (str(PROGRAM), *words.split()), Boundary(side, action, number))
    try:
        assert run.host_at_boundary(240) is not None, run.actions()
        yield run
    finally:
        run.close()
        run.process.wait()
        run.release()


def remedies(workspace):
    run = workspace.run("verify")
    critical = [one for one in run.cluster["findings"] if one["severity"] in {"critical", "unknown"} and one["remedy"]]
    return {one["remedy"] for one in critical}


def test_a_killed_restore_is_called_off_and_nothing_is_lost(workspace):
    with held(workspace, RESTORE, "after", "replace-data", 3):
        pass
    (remedy,) = remedies(workspace)
    assert remedy == Mentions("`nornir-etcd restore`", ABORT)
    assert workspace.deploy(code=3).cluster["refused"][0]["code"] == "restore.interrupted"
    dry_run = succeed(workspace, "restore --abort --dry-run")
    assert {step["action"] for step in dry_run.cluster["plan"]} == {"return-data", "put-back", "await-member"}
    assert not succeed(workspace, "restore --abort").amiss
    assert keys(workspace) == {"before", "after"}
    assert succeed(workspace, "restore --abort").cluster["outcome"] == "unchanged"
    assert workspace.deploy("--dry-run").cluster["outcome"] == "unchanged"
    assert "line" not in succeed(workspace, "backup create").out, "the backups still continue each other"


def test_after_the_start_there_is_only_the_way_forward_even_without_the_source(workspace):
    (archive,) = (workspace.directory / "backups/example").glob("*.tar.zst")
    put(workspace, "newest")
    succeed(workspace, "backup create")
    with held(workspace, f"{RESTORE} --file {archive}", "after", "start-restored-member", 3):
        put(workspace, "restored")
    (remedy,) = remedies(workspace)
    assert remedy == Mentions("`nornir-etcd restore`", without=[ABORT])
    assert workspace.run("restore", "--abort").cluster["refused"][0]["code"] == "restore.irreversible"
    assert not succeed(workspace, "restore").amiss
    assert keys(workspace) == {"before", "restored"}


def test_a_failed_restore_is_not_rolled_back_over_a_write(workspace):
    (path,) = (workspace.directory / "backups/example").glob("*.json")
    manifest = BackupManifest.from_bytes(path.read_bytes(), "")
    path.write_bytes(manifest.model_copy(update={"keys": manifest.keys + 1}).to_bytes())
    with held(workspace, RESTORE, "after", "start-restored-member", 3) as run:
        put(workspace, "restored")
        run.release()
        failed = workspace.finish(run.process)
    assert Mentions("not put back", "clients") in failed.out.splitlines()
    succeed(workspace, "restore")
    assert keys(workspace) == {"before", "restored"}


def test_no_data_is_swapped_while_a_stranger_has_it_open(workspace):
    lab = workspace.lab
    pid = lab.run("node-2", "sleep 300 </var/lib/etcd/member/snap/db >/dev/null 2>&1 & echo $!").stdout.strip()
    try:
        run = workspace.run(*RESTORE.split())
    finally:
        lab.run("node-2", f"kill {pid}")
    assert run.out.partition("\n")[0] == Mentions("node-2", f"process {pid} (sleep)")
    assert {step["status"] for step in run.steps("replace-data")} == {"skipped"}
    assert keys(workspace) == {"before", "after"}


@pytest.mark.parametrize("inside", [False, True])
def test_an_adopted_cluster_is_restored_in_the_middle_of_a_move(systemd_lab, tmp_path, inside):
    workspace = adopted(systemd_lab, "kubespray", tmp_path)
    name = succeed(workspace, "backup create").cluster["name"]
    deploy_as(workspace, "manifest")
    with held(workspace, "deploy", "before" if inside else "after", "move-member") as move:
        if inside:
            host = move.host_at_boundary(1)
            move.release()
            has_both = "test -e /etc/kubernetes/manifests/etcd.yaml -a -e /etc/systemd/etcd.service.moving"
            wait_for(lambda: not systemd_lab.run(host, has_both, check=False).returncode, "the host has both modes")
    before = {node: systemd_lab.run(node, "pgrep -x etcd", check=False).stdout for node in NODES}
    run = succeed(workspace, f"restore --confirm {name}")
    assert len(run.steps("stop-member")) == 3
    assert Mentions("`nornir-etcd deploy`") in run.cluster["notes"]
    for node in NODES:
        (pid,) = systemd_lab.run(node, "pgrep -x etcd").stdout.split()
        assert pid not in before[node].split()
    assert len(workspace.deploy().steps("move-member")) == 2
    assert not workspace.verify().amiss


def test_an_adopted_cluster_is_recovered_in_the_middle_of_a_move(systemd_lab, tmp_path):
    workspace = adopted(systemd_lab, "kubespray", tmp_path)
    provide(workspace, DEFAULT_VERSION)
    deploy_as(
        workspace,
        "manifest",
        etcd_health_timeout=25,
        etcd_start_timeout=25,
        etcd_programs=f"programs/{DEFAULT_VERSION}/usr/local/bin",
    )
    with held(workspace, "deploy", "after", "move-member") as move:
        moved = move.host_at_boundary(1)
    for node in set(NODES) - {moved}:
        systemd_lab.run(node, "systemctl stop etcd && find /var/lib/etcd -mindepth 1 -delete")
    wait_for(lambda: not workspace.run("recover", "--dry-run").code, "the member has lost its leader", 60)
    name = workspace.run("recover", "--dry-run").cluster["name"]
    assert not succeed(workspace, f"recover --confirm {name}").amiss
    assert len(workspace.deploy().steps("move-member")) == 2
    assert not workspace.verify().amiss


def test_a_cluster_is_not_taken_for_empty_while_all_its_hosts_are_replaced(fresh_lab, tmp_path):
    workspace = Workspace(fresh_lab, tmp_path)
    workspace.inventory(hosts={"node-2": None, "node-3": None})
    workspace.deploy()
    put(workspace, "before")
    workspace.inventory(hosts={"node-1": {"etcd_member": "absent"}, "node-3": None})
    assert Mentions("`nornir-etcd members apply`") in workspace.deploy(code=3).out.splitlines()
    (remedy,) = remedies(workspace)
    assert remedy == Mentions("`nornir-etcd members apply`")
    succeed(workspace, "backup create")
    succeed(workspace, "members apply --yes --accept-no-margin")
    assert fresh_lab.run("node-2", f"{ETCDCTL} get before --keys-only").stdout.split() == ["before"]
