"""`members apply` retires a cluster whose members are all absent."""

from __future__ import annotations

import shutil
from typing import TYPE_CHECKING

import pytest
import yaml

from tests.lab import apiserver, leaks
from tests.lab.in_place import adopted, vary_group
from tests.lab.membership import apply, want
from tests.lab.own_runbooks import services
from tests.lab.runs import actions, ask_safe_to_stop, succeed
from tests.lab.shared_hosts import two_clusters
from tests.lab.workspace import ETCDCTL, MANIFEST, Workspace
from tests.mentions import Mentions

if TYPE_CHECKING:
    from pathlib import Path

    from nornir_etcd.lab import Lab

pytestmark = pytest.mark.lab

CONFIRM = ("--confirm", "example")
ABSENT = ("--set", "etcd_member=absent")
RETIRE = ["retire-member"] * 3
ALL_STEPS = [*["stop-member"] * 3, "save-last-backup", *RETIRE]


@pytest.fixture
def workspace(fresh_lab: Lab, tmp_path: Path) -> Workspace:
    made = Workspace(fresh_lab, tmp_path)
    made.inventory()
    made.deployed()
    return made


def refusal(workspace: Workspace, *words: str) -> str:
    before = workspace.containers()
    (refused,) = apply(workspace, *words, code=3).cluster["refused"]
    assert workspace.containers() == before
    return refused["code"]


def files(folder: Path) -> set[Path]:
    return {path for name in ("certs", "backups") for path in (folder / name).rglob("*")}


def test_a_retired_cluster_leaves_its_data_and_no_key_and_can_be_restored(workspace: Workspace) -> None:
    lab = workspace.lab
    lab.run("node-1", f"{ETCDCTL} put /last word")
    succeed(workspace, "backup", "create")
    keep_one = {"etcd_backup_keep_last": 1, **{f"etcd_backup_keep_{kind}": 0 for kind in ("hourly", "daily", "weekly")}}
    want(workspace, absent=[1, 2, 3], settings=keep_one)
    assert workspace.verify().cluster["notes"][0] == Mentions("members apply", "retires")
    assert workspace.deploy(code=3).cluster["refused"][0]["code"] == "cluster.retiring"
    assert refusal(workspace) == refusal(workspace, "--yes", "--confirm", "other") == "confirm.restore"
    assert refusal(workspace, *CONFIRM, "--purge") == "retirement.purge"
    assert refusal(workspace, *CONFIRM, "--hosts", "node-1") == "selection.partial"
    before = files(workspace.directory)

    assert actions(apply(workspace, *CONFIRM)) == ALL_STEPS
    assert before < files(workspace.directory)
    for node in lab.nodes:
        assert lab.run(node.name, "find /etc/kubernetes -not -type d").stdout == "/etc/kubernetes/pki/ca.pem\n"
        assert lab.run(node.name, "ls /var/lib/etcd.removed-*/member/wal").stdout
        assert not list(leaks.files_with(leaks.keys(workspace.directory), lab.root(node.name) / "etc"))
    after = files(workspace.directory)
    for words in (("verify",), ("nightly",), ("deploy",), ("members", "apply"), ("certs",), ("backup", "create")):
        run = succeed(workspace, *words)
        assert (run.cluster["is_retired"], run.cluster["plan"]) == (True, []), words
        assert run.cluster["notes"] == [Mentions("retired data", "/var/lib/etcd.removed-", "node-3")], words
    assert files(workspace.directory) == after
    assert workspace.run("restore", *CONFIRM).code == 3

    want(workspace, 1, 2, 3)
    retired_data = Mentions("retired data", "/var/lib/etcd.removed-")
    assert workspace.verify(code=1).out == retired_data
    assert workspace.deploy(code=3).out == retired_data
    without_backups = ("--set", "etcd_backup_store=elsewhere")
    assert workspace.deploy(*without_backups, code=3).cluster["refusals"] == [retired_data]
    assert workspace.verify(*without_backups, code=1).out == Mentions("restore --file")
    assert succeed(workspace, "restore", "--dry-run").out == retired_data
    notes = succeed(workspace, "restore", *CONFIRM).cluster["notes"]
    assert retired_data in notes
    assert Mentions("no later writes") in notes
    assert retired_data in workspace.verify().cluster["notes"]
    assert lab.run("node-2", f"{ETCDCTL} get /last --print-value-only").stdout == "word\n"


def test_it_is_refused_while_an_api_server_or_another_member_needs_the_cluster(workspace: Workspace) -> None:
    lab = workspace.lab
    want(workspace, absent=[1, 2])
    assert refusal(workspace, *CONFIRM) == "member.unlisted"
    want(workspace, absent=[1, 2, 3])
    apiserver.place(lab, "node-2")
    assert refusal(workspace, *CONFIRM) == "retirement.in_use"
    apiserver.remove(lab, "node-2")
    lab.run("node-2", "while crictl ps -q --name kube-apiserver | grep -q .; do sleep 0.2; done", timeout=60)

    # This is what an API server on another host keeps in etcd.
    lease = lab.run("node-1", f"{ETCDCTL} lease grant 60").stdout.split()[1]
    lab.run("node-1", f"{ETCDCTL} put --lease={lease} /other/prefix/masterleases/192.0.2.7 x")
    assert apply(workspace, *CONFIRM, code=3).cluster["refusals"] == [Mentions("an API server at 192.0.2.7")]
    lab.run("node-1", f"{ETCDCTL} lease revoke {lease}")
    assert actions(succeed(workspace, "members", "plan"), "planned") == ALL_STEPS


def test_a_clone_finishes_a_retirement_that_has_lost_its_quorum(workspace: Workspace) -> None:
    want(workspace, absent=[1, 2, 3])
    for node in ("node-1", "node-2"):
        workspace.lab.run(node, f"rm {MANIFEST}")
        workspace.await_stop(node)
    shutil.rmtree(workspace.directory / "certs")
    assert apply(workspace, code=3).cluster["refusals"] == [Mentions("without a last backup")]
    assert actions(apply(workspace, *CONFIRM)) == RETIRE
    assert workspace.verify().cluster["is_retired"]


def test_services_are_retired(systemd_lab: Lab, tmp_path: Path) -> None:
    workspace = services(systemd_lab, tmp_path)
    assert actions(apply(workspace, *CONFIRM, *ABSENT)) == ALL_STEPS
    assert systemd_lab.run("node-1", "systemctl is-active etcd", check=False).stdout == "inactive\n"
    assert systemd_lab.run("node-1", "find /etc/systemd -name 'etcd.service*'").stdout == ""
    assert workspace.verify(*ABSENT).cluster["is_retired"]


def test_an_adopted_cluster_is_retired_and_its_files_are_kept(fresh_lab: Lab, tmp_path: Path) -> None:
    workspace = adopted(fresh_lab, "kubeadm", tmp_path)
    vary_group(workspace, etcd_member="absent")
    assert actions(apply(workspace, "--confirm", "etcd")) == ALL_STEPS
    assert fresh_lab.run("node-1", "ls /etc/kubernetes/etcd.yaml.former /etc/kubernetes/pki/etcd.removed-*/server.key")
    assert fresh_lab.run("node-1", "ls /etc/kubernetes | grep etcd").stdout == "etcd.yaml.cleared\netcd.yaml.former\n"
    assert set(workspace.containers().values()) == {""}
    assert succeed(workspace, "nightly").cluster["is_retired"]
    assert actions(apply(workspace)) == []


def test_a_retired_cluster_does_not_keep_its_machines_from_stopping(systemd_lab: Lab, tmp_path: Path) -> None:
    with two_clusters(systemd_lab, tmp_path) as workspace:
        path = workspace.directory / "inventory/hosts.yaml"
        hosts = yaml.safe_load(path.read_text())
        ending = [name for name in hosts if name.startswith("events-")]
        for name in ending:
            hosts[name]["data"]["etcd_member"] = "absent"
        path.write_text(yaml.safe_dump(hosts))
        retire = ("--confirm", "events", "--hosts", ",".join(ending))
        assert {one["code"] for one in apply(workspace, *retire, code=3).cluster["refused"]} == {"origin.process"}
        for node in systemd_lab.nodes:
            node.run("systemctl disable --now etcd-events")
            node.run("rm -r /etc/systemd/system/etcd-events.service /var/lib/etcd/events")
        run = workspace.verify()
        assert [member["healthy"] for member in run.cluster_named("etcd")["members"]] == [True] * 3
        assert run.cluster_named("events")["is_retired"]
        for name in ("node-1", "events-node-1"):
            assert ask_safe_to_stop(workspace, name, code=0).startswith("yes")
