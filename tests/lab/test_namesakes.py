"""A process is not ours because it is called etcd."""

from __future__ import annotations

from typing import TYPE_CHECKING

import pytest

from nornir_etcd import clusters_in
from nornir_etcd.apply.temporary_etcd.on_controller import write_one_day_certificates
from nornir_etcd.apply.undelete.search.decoder import _ETCD_FLAGS, _Program, _run_second_process
from nornir_etcd.lab.clusters import KINDS
from nornir_etcd.lab.clusters.hand_made import CLIENT, PKI
from nornir_etcd.lab.provision import PAUSE_IMAGE
from nornir_etcd.model.paths import layout
from nornir_etcd.testing import lab_for_tests
from tests.contract.releases import newer_patch
from tests.lab import in_place
from tests.lab.adoption import adopt, wrong
from tests.lab.databases import MIB, fill, is_repaired
from tests.lab.every_command import APPLY, change_everything, results_without_change
from tests.lab.membership import await_no_leader
from tests.lab.namesakes import AS_NOBODY, FOLDER, forget_use, install_etcd, namesakes, start, start_hidden_etcd
from tests.lab.runs import succeed
from tests.lab.ways_to_start import WAYS, adopted
from tests.lab.workspace import MANIFEST, Workspace
from tests.mentions import Mentions

if TYPE_CHECKING:
    from pathlib import Path

    from nornir_etcd.lab import Lab

pytestmark = pytest.mark.lab


def compare_every_command(workspace: Workspace, directory: Path) -> None:
    succeed(workspace, "backup", "create")
    without = results_without_change(workspace, newer_patch())
    with namesakes(workspace.lab):
        for node in workspace.lab.nodes:
            start_hidden_etcd(node, directory)
        assert results_without_change(workspace, newer_patch()) == without
        change_everything(workspace, newer_patch(), without)


@pytest.mark.parametrize("kind", ["kubeadm", "kubespray", "kubespray-docker"])
def test_every_command_gives_the_same_result_beside_namesakes(tmp_path: Path, kind: str) -> None:
    with lab_for_tests("-namesakes", systemd=KINDS[kind].systemd, docker=3 * KINDS[kind].docker) as lab:
        workspace = in_place.adopted(lab, kind, tmp_path)
        compare_every_command(workspace, tmp_path)


def test_every_command_gives_the_same_result_if_a_supervisor_starts_the_members(
    systemd_lab: Lab, tmp_path: Path
) -> None:
    workspace, _ = adopted(systemd_lab, WAYS["supervisor"], tmp_path)
    compare_every_command(workspace, tmp_path)


def test_disasters_are_repaired_beside_namesakes(systemd_lab: Lab, tmp_path: Path) -> None:
    lab = systemd_lab
    etcdctl = CLIENT.etcdctl
    lose_data = "systemctl stop etcd && rm -rf /var/lib/etcd/member"
    with namesakes(lab):
        for node in lab.nodes:
            start_hidden_etcd(node, tmp_path)
        workspace, _ = adopted(lab, WAYS["yaml"], tmp_path, {"quota-backend-bytes": str(16 * MIB)})
        fill(lab, etcdctl)
        succeed(workspace, "maintain")
        lab.run("node-3", lose_data)
        succeed(workspace, *APPLY)
        lab.run("node-2", lose_data)
        lab.run("node-3", lose_data)
        await_no_leader(lab, "node-1", etcdctl)
        succeed(workspace, "recover", "--confirm", "etcd")
        assert is_repaired(lab, etcdctl)


def test_a_user_who_takes_the_ports_of_a_stopped_member_is_not_that_member(fresh_lab: Lab, tmp_path: Path) -> None:
    workspace = in_place.adopted(fresh_lab, "kubeadm", tmp_path)
    node = fresh_lab.node("node-1")
    node.run(f"sed -i 's/- etcd$/- missing/' {MANIFEST}")
    workspace.await_stop("node-1")
    with namesakes(fresh_lab):
        urls = f"--listen-client-urls=http://0.0.0.0:2379 --advertise-client-urls=http://{node.address}:2379"
        pid = start(node, f"{AS_NOBODY} {install_etcd(node, tmp_path)} --data-dir=data/taken {urls}")
        node.run(f"until grep -q 'ready to serve client requests' {FOLDER}/log; do sleep 0.1; done")
        forget_use(node)
        assert FOLDER not in str(workspace.verify(code=1).report)
        night = workspace.run("nightly")
        assert [(step["action"], step["status"]) for step in night.cluster["plan"]] == [
            ("save-backup", "done"),
            ("prove-backup", "done"),
        ]
        (tmp_path / "again").mkdir()
        refused = adopt(fresh_lab, tmp_path / "again")
        assert (refused.code, Mentions(f"(pid {pid})", "this host's") in refused.err.splitlines()) == (2, True), (
            refused.err
        )


def test_verify_and_backups_continue_if_it_is_unclear_which_process_is_the_member(
    systemd_lab: Lab, tmp_path: Path
) -> None:
    workspace, _ = adopted(systemd_lab, WAYS["supervisor"], tmp_path)
    in_place.vary_group(workspace, etcd_data_dir="/var/lib/elsewhere")
    verified = workspace.run("verify")
    assert ("correct the inventory" in verified.out, "members apply" in verified.out) == (True, False), verified.out
    assert [member["healthy"] for member in verified.cluster["members"]] == [True] * 3
    assert "does not have /var/lib/elsewhere/member/snap/db open" in str(verified.report)
    night = workspace.run("nightly")
    assert [step["status"] for step in night.cluster["plan"]] == ["done", "skipped"], night.out
    assert Mentions("unclear", "process") in night.out.splitlines()


def test_another_users_etcd_is_asked_with_its_own_files_only(systemd_lab: Lab, tmp_path: Path) -> None:
    workspace = in_place.adopted(systemd_lab, "systemd", tmp_path)
    node = systemd_lab.node("node-1")
    with namesakes(systemd_lab):
        etcd = install_etcd(node, tmp_path)
        node.run(f"cd {FOLDER}/data && install -o nobody {PKI}/peer.crt {PKI}/peer.key {PKI}/ca.crt .")
        peers = "https://127.0.0.1:3380"
        flags = (
            f"--name=other --data-dir=data/other --initial-cluster=other={peers} --listen-peer-urls={peers} "
            f"--initial-advertise-peer-urls={peers} --listen-client-urls=http://127.0.0.1:3379 "
            "--advertise-client-urls=http://127.0.0.1:3379 --peer-client-cert-auth "
            "--peer-cert-file=data/peer.crt --peer-key-file=data/peer.key --peer-trusted-ca-file=data/ca.crt"
        )
        pid = start(node, f"{AS_NOBODY} {etcd} {flags} --cert-file={PKI}/server.crt --key-file={PKI}/server.key")
        node.run(f"until grep -q 'ready to serve client requests' {FOLDER}/log; do sleep 0.1; done")
        forget_use(node)
        answer = workspace.finish(workspace.start("safe-to-stop", "node-1"))
        assert answer.code == 1, answer.out
        assert Mentions(f"other (pid {pid})", "not in the inventory", "quorum", "lost") in answer.out.splitlines()
        assert not wrong(workspace.verify())


def test_a_pod_with_a_container_named_etcd_is_not_the_member_with_docker(tmp_path: Path) -> None:
    """The container has the name and the labels that cri-dockerd gives that of a Pod from the API."""
    uid = "0b6f5c1e-7a52-4c1b-9d0e-3f8a2b4c6d7e"
    labels = {"container.name": "etcd", "pod.name": "mesh", "pod.namespace": "kube-system", "pod.uid": uid}
    options = " ".join(f"--label io.kubernetes.{name}={value}" for name, value in labels.items())
    with lab_for_tests("-namesakes", docker=3) as lab:
        workspace = Workspace(lab, tmp_path)
        workspace.inventory()
        for node in lab.nodes:
            node.run(f"docker run -d --net=none --name=k8s_etcd_mesh_kube-system_{uid}_0 {options} {PAUSE_IMAGE}")
        workspace.deploy()
        workspace.inventory(data={"etcd_snapshot_count": 20000})
        workspace.deploy()
        assert not wrong(workspace.verify())
        assert [step["status"] for step in succeed(workspace, "nightly").cluster["plan"]] == ["done", "done"]


def test_the_temporary_etcd_of_undelete_has_the_members_user_and_stops_no_reboot(
    systemd_lab: Lab, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    workspace = in_place.adopted(systemd_lab, "systemd", tmp_path)
    monkeypatch.chdir(workspace.directory)
    nr = workspace.nornir()
    ((cluster,), _) = clusters_in(nr.inventory)
    urls = [f"--{kind}-client-urls=https://127.0.0.1:@PORT@" for kind in ("listen", "advertise")]
    program = _Program("etcd", layout(cluster.member("node-1").settings).find_member, [*_ETCD_FLAGS, *urls])
    try:
        with _run_second_process(
            nr.inventory.hosts["node-1"], nr.config, write_one_day_certificates(tmp_path), program
        ):
            assert workspace.finish(workspace.start("safe-to-stop", "node-1")).code == 0
            assert systemd_lab.run("node-1", "pgrep -c -u etcd -f '^/proc/self/'").stdout == "1\n"
    finally:
        nr.close_connections()
