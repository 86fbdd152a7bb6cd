"""CA rotation, maintenance, a lost quorum and a drain, beside real API servers and kubelets."""

from __future__ import annotations

import os
import sys
import time

import pytest
from cryptography import x509
from cryptography.hazmat.primitives.serialization import load_pem_private_key

from nornir_etcd.lab.clusters import kubeadm
from nornir_etcd.lab.kubernetes import control_plane
from nornir_etcd.testing import require_own_pid_namespaces
from tests.faults.any_cluster import signed
from tests.kubernetes.plane import HOSTS, NO_OUTAGE, Plane, eventually
from tests.lab.adoption import wrong
from tests.lab.databases import MIB, fragment, sizes
from tests.lab.examples import reboot_example
from tests.lab.in_place import vary_group
from tests.lab.workspace import MANIFEST, PROGRAM

pytestmark = pytest.mark.lab

PKI = "/etc/kubernetes/pki"
OWN_CA = ("--set", "etcd_ca=intermediate")
CLIENT_FILES = {
    "caFile": ("ca.pem", f"{PKI}/external-ca.crt"),
    "certFile": ("client.pem", f"{PKI}/external-client.crt"),
    "keyFile": ("client-key.pem", f"{PKI}/external-client.key"),
}
"""For kubeadm's external etcd: the file in the workspace and on the hosts, by kubeadm's name for it."""


def build_on_our_etcd(plane: Plane) -> None:
    """Deploy etcd, and let kubeadm use it as an external one. Only the CA of such a cluster is rotated."""
    lab = plane.lab
    plane.workspace.inventory(data={"etcd_version": plane.next_release, "etcd_restart_pause_ms": 3000})
    plane.run("deploy")
    external: dict[str, object] = {"endpoints": [f"https://{node.address}:2379" for node in lab.nodes]}
    for name, (source, path) in CLIENT_FILES.items():
        lab.nodes[0].write(path, (plane.workspace.directory / "certs/example" / source).read_bytes(), 0o600)
        external[name] = path
    control_plane.init(lab, {"external": external})
    for host in HOSTS[1:]:
        control_plane.join(lab, host)


def test_the_ca_is_replaced_and_the_api_stays_up(plane: Plane) -> None:
    build_on_our_etcd(plane)
    former = (plane.workspace.directory / "certs/example/ca.pem").read_text()
    with plane.writing() as writer:
        with plane.step("certs rotate-ca") as pauses:
            run = plane.run("certs", "rotate-ca", *OWN_CA, "--clients-use-new")
        assert writer.lost() == set()
    assert pauses["any"] < NO_OUTAGE
    assert (run.cluster["authority"]["kind"], run.cluster["authority"]["phase"]) == ("intermediate", "settled")
    for host in HOSTS:
        assert former not in plane.lab.run(host, f"cat {plane.flags(host, 'kube-apiserver')['etcd-cafile']}").stdout
    assert wrong(plane.workspace.run("verify", *OWN_CA)) == set()
    assert plane.deploy_pod("after-the-rotation") in HOSTS


@pytest.mark.parametrize("plane", [1], indirect=True)
def test_an_expired_ca_is_signed_again_and_the_api_comes_back(plane: Plane) -> None:
    lab = plane.lab
    control_plane.build(lab, version=plane.release, size=1)
    node = lab.nodes[0]
    ca = x509.load_pem_x509_certificate((node.root() / f"{PKI[1:]}/etcd/ca.crt").read_bytes())
    key = load_pem_private_key((node.root() / f"{PKI[1:]}/etcd/ca.key").read_bytes(), None)
    node.write(f"{PKI}/etcd/ca.crt", signed(ca, ca.public_key(), key, days=(-3650, -1)))
    before = node.run("pgrep -x etcd; pkill -KILL -x etcd").stdout
    eventually(lambda: node.run("pgrep -x etcd", check=False).stdout not in {"", before}, "etcd runs again")
    plane.adopt()

    assert plane.workspace.run("nightly").steps("renew-ca") == []
    assert [refusal["code"] for refusal in plane.workspace.run("certs").cluster["refused"]] == ["confirm.certificates"]
    run = plane.run("certs", "--yes")
    assert {"renew-ca", "restart-member", "restart-apiserver"} <= {step["action"] for step in run.cluster["plan"]}, (
        run.out
    )
    ready = "kubectl --kubeconfig /etc/kubernetes/admin.conf get --raw /readyz"
    eventually(lambda: node.run(ready, check=False).stdout == "ok", "the API server is ready")
    assert plane.run("certs").cluster["outcome"] == "unchanged"


def test_members_are_defragmented_and_no_api_server_stops(plane: Plane) -> None:
    plane.build(plane.next_release)
    plane.adopt()
    plane.run("apiservers")
    vary_group(plane.workspace, etcd_fragmentation_warning_bytes=MIB, etcd_divert_clients="always")
    fragment(plane.lab, kubeadm.CLIENT.etcdctl, key="/not-of-kubernetes")
    before = sizes(plane.lab, kubeadm.CLIENT.etcdctl)
    containers = [plane.containers("etcd"), plane.containers("kube-apiserver")]
    with plane.writing() as writer:
        with plane.step("maintain") as pauses:
            run = plane.run("maintain")
        assert writer.lost() == set()
    assert max(pauses.values()) < NO_OUTAGE
    assert ["clients sent to the others" in step["reason"] for step in run.steps("defragment")] == [True] * 3
    assert max(sizes(plane.lab, kubeadm.CLIENT.etcdctl)) < min(before) - 6 * MIB
    assert [plane.containers("etcd"), plane.containers("kube-apiserver")] == containers
    assert plane.deploy_pod("after-the-maintenance") in HOSTS


def test_a_lost_quorum_is_recovered_and_the_controllers_continue(plane: Plane) -> None:
    plane.build(plane.next_release)
    plane.adopt()
    with plane.writing() as writer:
        plane.run("move-leader", "--to", "node-1")  # a follower's disk may lack the last acknowledged writes
        for host in HOSTS[1:]:
            plane.lab.run(host, f"pkill -STOP -x etcd; rm {MANIFEST}; find /var/lib/etcd -mindepth 1 -delete")
            plane.lab.run(host, "pkill -KILL -x etcd", check=False)
        # If a kubelet restarts etcd once more, that leaves a database without a log.
        plane.lab.run("node-3", "mkdir -p /var/lib/etcd/member/snap; touch /var/lib/etcd/member/snap/db")
        status = f"{kubeadm.CLIENT.etcdctl} endpoint status --write-out fields"
        eventually(lambda: '"Leader" : 0\n' in plane.lab.run("node-1", status).stdout, "no leader")
        before = writer.between(0, time.time())
        with plane.step("recover"):
            plane.run("recover", "--confirm", "etcd")
        assert writer.lost() == set()
    assert writer.writes[-1].revision > max(write.revision for write in before)
    assert plane.deploy_pod("after-the-recovery") in HOSTS
    assert wrong(plane.workspace.run("verify")) == set()


def test_a_host_is_drained_and_rebooted_as_the_page_shows_it(plane: Plane) -> None:
    plane.build(plane.next_release)
    plane.adopt()
    lab = plane.lab
    host = plane.deploy_pod("tenant")
    other = next(name for name in HOSTS if name != host)
    # The lab has no load balancer that waits for /readyz, and an API server that is starting forbids everything.
    server = f"--server https://{lab.node(other).address}:6443"
    kubectl = f'kubectl() {{ nornir-etcd lab ssh --name {lab.name} {other} kubectl {server} "$@"; }}'

    def type_block(number: int) -> None:
        example = reboot_example("kubectl drain", number)
        script = f"PATH={PROGRAM.parent}{os.pathsep}$PATH; host={host}; {kubectl}\n{example}"
        run = plane.workspace.finish(plane.workspace.launch("sh", "-ec", script), timeout=600)
        assert run.code == 0, run.out + run.err

    def may_stop(name: str) -> bool:
        return plane.workspace.finish(plane.workspace.start("safe-to-stop", name)).code == 0

    with plane.writing() as writer:
        with plane.step("drain and reboot") as pauses:
            type_block(0)
            assert plane.host_of("tenant") != host
            assert not may_stop(other), "the hold"
            lab.kill(host)
            lab.start(host)
            type_block(1)
            eventually(lambda: may_stop(other), "a yes for the next host")
        assert writer.lost() == set()
    assert pauses[other] < NO_OUTAGE
    assert plane.kubectl(f"get node {host} --output jsonpath={{.spec.unschedulable}}") == ""


def test_the_hosts_are_patched_and_rebooted_and_the_api_stays(plane: Plane, monkeypatch: pytest.MonkeyPatch) -> None:
    plane.build(plane.next_release)
    plane.adopt()
    workspace = plane.workspace
    monkeypatch.chdir(workspace.directory)
    require_own_pid_namespaces(workspace.nornir())
    harmless = ("--refresh", "true", "--pending", "exit 100", "--install", "true", "--output", "report.json")
    with plane.writing() as writer:
        with plane.step("patch"):
            run = workspace.finish(workspace.launch(sys.executable, "runbooks/patch.py", *harmless), timeout=900)
        assert run.code == 0, run.out + run.err
        assert writer.lost() == set()
    assert sorted(step["host"] for step in run.steps("reboot")) == sorted(HOSTS)
    assert plane.deploy_pod("after-the-reboots") in HOSTS
