"""kubeadm keeps working on a control plane that nornir-etcd has changed: see docs/how-to/from-kubeadm.md."""

from __future__ import annotations

import pytest

from nornir_etcd.lab.clusters import kubeadm
from nornir_etcd.lab.kubernetes import control_plane
from nornir_etcd.model.kubeadm_config import etcd_servers, image_tag
from tests.kubernetes.plane import HOSTS, Plane, eventually
from tests.lab.adoption import wrong
from tests.lab.deployments import scraped
from tests.lab.in_place import vary, vary_group

pytestmark = pytest.mark.lab

SPARE = "node-4"
IGNORED = "--ignore-preflight-errors=SystemVerification,CreateJob,CoreDNSUnsupportedPlugins,CoreDNSMigration"
"""The hosts have the machine's kernel, no network for the Pod of a Job, and no DNS."""


def change_everything(plane: Plane) -> None:
    """Write each file and each setting that kubeadm also writes, and replace a member that kubeadm has added."""
    plane.build()
    plane.adopt()
    plane.run("apiservers", "--update-kubeadm-config")
    plane.upgrade("--update-kubeadm-config")
    plane.run("certs", "renew", "--force")
    plane.lose_data("node-3")
    plane.run("members", "apply", "--yes")


def versions(plane: Plane) -> dict[str, str]:
    """Verify the cluster, and return the image's tag of each member."""
    run = plane.workspace.run("verify")
    assert wrong(run) <= {"cluster.size"}, run.out
    return {member["name"]: f"{member['version']}-0" for member in run.cluster["members"]}


@pytest.mark.parametrize("plane", [4], indirect=True, ids=["four-hosts"])
def test_kubeadm_upgrades_joins_and_resets_after_our_changes(plane: Plane) -> None:
    change_everything(plane)
    lab = plane.lab
    with plane.writing() as writer:
        with plane.step("kubeadm upgrade"):
            apply = f"apply {lab.kubernetes_version} --yes"
            for host, words in zip(HOSTS, (apply, "node", "node"), strict=True):
                control_plane.run_kubeadm(lab.node(host), f"upgrade {words} {IGNORED}")
        assert versions(plane) == dict.fromkeys(HOSTS, plane.next_release)
        assert [plane.flags(host, "kube-apiserver")["etcd-servers"].count("https://") for host in HOSTS] == [3, 3, 3]
        # kubeadm has renewed the certificates too. Within five minutes of ours, no date shows which are newer.
        assert {step["action"] for step in plane.run("deploy").cluster["plan"]} <= {"save-backup", "place-files"}

        with plane.step("kubeadm join"):
            control_plane.join(lab, SPARE)
        (unlisted,) = plane.workspace.verify(code=1).findings("member.unexpected", "critical")
        assert "run `nornir-etcd adopt`" in unlisted["remedy"]
        adopted = plane.workspace.finish(plane.workspace.start("adopt", "--yes"))
        assert adopted.code == 0, adopted.out + adopted.err
        assert versions(plane) == dict.fromkeys((*HOSTS, SPARE), plane.next_release)
        assert writer.lost() == set()

    control_plane.run_kubeadm(lab.node("node-3"), "reset --force")
    members = lab.run("node-1", f"{kubeadm.CLIENT.etcdctl} member list").stdout
    assert sorted(line.split(", ")[2] for line in members.splitlines()) == ["node-1", "node-2", SPARE]
    vary(plane.workspace, "node-3", etcd_member="absent")
    plane.run("members", "apply", "--yes", "--update-apiserver")
    assert versions(plane) == dict.fromkeys(("node-1", "node-2", SPARE), plane.next_release)
    assert lab.node("node-3").address not in plane.flags("node-1", "kube-apiserver")["etcd-servers"]


def test_plain_commands_keep_the_tag_and_the_endpoints_in_kubeadms_configuration_current(plane: Plane) -> None:
    plane.build()
    plane.adopt()
    plane.run("apiservers", "--update-kubeadm-config")
    plane.run("upgrade", "--to", plane.release, "--update-kubeadm-config")
    plane.upgrade()
    vary(plane.workspace, "node-3", etcd_member="absent")
    plane.run("members", "apply", "--accept-no-margin")
    config = plane.kubectl(
        "get --namespace kube-system configmap kubeadm-config --output jsonpath={.data.ClusterConfiguration}"
    )
    urls = [f"https://{plane.lab.node(host).address}:2379" for host in HOSTS[:2]]
    assert (image_tag(config), etcd_servers(config)) == (plane.next_release, urls)
    assert [plane.flags(host, "kube-apiserver")["etcd-servers"].count("https://") for host in HOSTS] == [2, 2, 2]
    assert plane.lab.run("node-3", "curl -ksS https://127.0.0.1:6443/readyz").stdout == "ok"
    assert plane.run("members", "apply").cluster["plan"] == []


@pytest.mark.parametrize("plane", [1], indirect=True, ids=["one-host"])
def test_kubeadm_keeps_the_address_of_the_metrics_and_its_probes_pass(plane: Plane) -> None:
    lab = plane.lab
    control_plane.build(lab, version=plane.next_release, size=1)
    plane.adopt()
    vary_group(plane.workspace, etcd_metrics_address="all")
    plane.run("deploy", "--update-kubeadm-config", "--accept-downtime")
    assert scraped(lab) == {"node-1"}
    control_plane.run_kubeadm(lab.node("node-1"), f"upgrade apply {lab.kubernetes_version} --yes {IGNORED}")
    shown = "{.spec.containers[0].readinessProbe.httpGet.host} {.status.containerStatuses[0].ready}"
    ask = f"get --namespace kube-system pod etcd-node-1 --output 'jsonpath={shown}'"
    eventually(lambda: plane.kubectl(ask).split() == ["0.0.0.0", "true"], "etcd is ready with kubeadm's new probes")  # noqa: S104
    assert scraped(lab) == {"node-1"}
    assert {step["action"] for step in plane.run("deploy", "--dry-run").cluster["plan"]} <= {
        "save-backup",
        "place-files",
    }
