"""The gate on lab hosts: broken links, machines with several etcds, and members that would not come back."""

from __future__ import annotations

from contextlib import contextmanager
from typing import TYPE_CHECKING

import pytest

from nornir_etcd.lab.clusters import DEFAULT_VERSION, kubespray
from nornir_etcd.lab.clusters.site import Site
from tests.faults.faults import NODES, wait_for
from tests.lab.adoption import adopt
from tests.lab.deployments import deployed
from tests.lab.in_place import adopted
from tests.lab.runs import ask_safe_to_stop
from tests.lab.shared_hosts import two_clusters
from tests.lab.upgrades import hand_leadership, leader
from tests.lab.workspace import Workspace
from tests.mentions import Mentions

if TYPE_CHECKING:
    from collections.abc import Iterator
    from pathlib import Path

    from nornir_etcd.lab import Lab

pytestmark = pytest.mark.lab


@contextmanager
def cut(lab: Lab, packets: str) -> Iterator[None]:
    """Let node-1 drop packets from node-2."""
    chain = "nft add table inet cut; nft add chain inet cut in '{ type filter hook input priority 0; }'"
    lab.run("node-1", f"{chain}; nft add rule inet cut in ip saddr {lab.nodes[1].address} {packets} drop")
    try:
        yield
    finally:
        lab.run("node-1", "nft delete table inet cut")


def code_of(workspace: Workspace, *words: str) -> int:
    return workspace.finish(workspace.start("safe-to-stop", *words)).code


@pytest.mark.parametrize(
    ("packets", "reason"),
    [
        ("", "node-1 does not reach the peer port of node-2"),
        # Connections open, and TLS fails, as with a wrong MTU: no probe sees that.
        ("meta length 100-65535", "node-1 and node-2 are not connected"),
    ],
)
def test_the_leader_stays_while_its_followers_do_not_reach_each_other(
    packets: str, reason: str, fresh_lab: Lab, tmp_path: Path
) -> None:
    workspace = deployed(fresh_lab, tmp_path)
    hand_leadership(workspace, "node-3")
    with cut(fresh_lab, packets):
        if packets:
            fresh_lab.run("node-1", f"ss -K dst {fresh_lab.nodes[1].address}")
            wait_for(lambda: code_of(workspace, "node-3", "--no-ssh") == 1, "etcd has noticed it", seconds=60)
        assert ask_safe_to_stop(workspace, "node-3", code=1) == Mentions("remaining voters", reason)
        moved = workspace.run("move-leader", "--to", "node-1")
        assert (moved.code, leader(workspace)) == (3, "node-3"), moved.out
        assert Mentions("node-1:", "new leader", "reach") in moved.out.splitlines()
        ask_safe_to_stop(workspace, "node-1", code=0)
    wait_for(lambda: code_of(workspace, "node-3") == 0, "they are connected again", seconds=60)


def test_a_service_that_does_not_start_at_boot(systemd_lab: Lab, tmp_path: Path) -> None:
    """The same hosts also carry kubespray's etcd for events, which is not in the inventory."""
    lab = systemd_lab
    kubespray.run_playbook(Site(lab, DEFAULT_VERSION, tmp_path / "site", NODES), kubespray.Inventory(events=True))
    assert adopt(lab, tmp_path).code == 0
    workspace = Workspace(lab, tmp_path / "etcd")
    assert "it also runs etcd-events.service (pid " in ask_safe_to_stop(workspace, "node-1", code=0)

    lab.run("node-2", "systemctl disable etcd")
    (finding,) = workspace.verify().findings("host.boot", "warning")
    assert (finding["subject"], finding["message"]) == ("node-2", Mentions("etcd.service", "boot", "(disabled)"))
    assert ask_safe_to_stop(workspace, "node-2", code=1) == Mentions("not come back", "etcd.service", "boot")
    lab.run("node-2", finding["remedy"].split("`")[1])
    ask_safe_to_stop(workspace, "node-2", code=0)

    lab.run("node-2", "systemctl kill -s KILL etcd-events; systemctl stop etcd-events")
    refused = ask_safe_to_stop(workspace, "node-1", code=1)
    assert refused == Mentions("not in the inventory", "quorum", "lost", "1 of 3")
    ask_safe_to_stop(workspace, "node-2", code=0)
    assert ask_safe_to_stop(workspace, "node-1", "--no-ssh", code=0) == Mentions("API servers", "not checked")


def test_a_static_pod_needs_its_kubelet_and_its_runtime_at_boot(systemd_lab: Lab, tmp_path: Path) -> None:
    workspace = deployed(systemd_lab, tmp_path)
    assert len(workspace.verify().findings("host.boot", "ok")) == 3
    for unit in ("kubelet.service", "containerd.service"):
        systemd_lab.run("node-1", f"systemctl disable {unit}")
        try:
            assert ask_safe_to_stop(workspace, "node-1", code=1) == Mentions(unit, "boot", "(disabled)")
            systemd_lab.run("node-1", f"systemctl enable --runtime {unit}")
            assert ask_safe_to_stop(workspace, "node-1", code=1) == Mentions(unit, "boot", "(enabled-runtime)")
        finally:
            systemd_lab.run("node-1", f"systemctl disable --runtime {unit}; systemctl enable {unit}")
    assert "not checked" not in ask_safe_to_stop(workspace, "node-1", code=0)


def test_answer_and_hold_are_about_the_machine(systemd_lab: Lab, tmp_path: Path) -> None:
    with two_clusters(systemd_lab, tmp_path) as workspace:
        wait_for(lambda: code_of(workspace, "node-1") == 0, "both clusters are healthy", seconds=60)
        held = ask_safe_to_stop(workspace, "node-1", "--hold", "30m", code=0)
        assert "cluster events, 2 of 3" in held
        assert "it also runs" not in held
        assert "is held by " in ask_safe_to_stop(workspace, "events-node-2", "--hold", "30m", code=1)
        assert "; held by " in ask_safe_to_stop(workspace, "events-node-1", code=0)
        assert ask_safe_to_stop(workspace, "events-node-1", "--release", code=0).endswith(" is released")
        ask_safe_to_stop(workspace, "node-2", code=0)

        systemd_lab.run("node-2", "systemctl kill -s KILL etcd-events; systemctl stop etcd-events")
        wait_for(lambda: code_of(workspace, "node-2") == 0, "the others have a leader")
        refused = ask_safe_to_stop(workspace, "node-1", "--hold", "30m", code=1)
        assert refused == Mentions("events-node-1", "cluster events", "quorum", "lost")
        assert "held by" not in ask_safe_to_stop(workspace, "node-2", code=0)


def test_an_etcd_without_tls_under_another_name_is_found_and_its_script_is_not(
    systemd_lab: Lab, tmp_path: Path
) -> None:
    lab = systemd_lab
    workspace = adopted(systemd_lab, "systemd", tmp_path)
    peers = ",".join(f"{node.name}=http://{node.address}:12380" for node in lab.nodes)
    for node in lab.nodes:
        client = f"http://{node.address}:12379"
        peer = f"http://{node.address}:12380"
        urls = f"-listen-client-urls {client} -advertise-client-urls {client} -listen-peer-urls {peer}"
        flags = (
            f"-name {node.name} -data-dir /run/dns {urls} -initial-advertise-peer-urls {peer} -initial-cluster {peers}"
        )
        node.write("/root/etcd", f"#!/bin/sh\n/root/etcd3 {flags}\nexit\n", 0o755)
        node.run(
            "cp /usr/local/bin/etcd /root/etcd3 && systemd-run --scope --unit=dns sh -c '/root/etcd >/dev/null 2>&1 &'"
        )
    try:
        wait_for(lambda: code_of(workspace, "node-1") == 0, "it has a quorum")
        assert ask_safe_to_stop(workspace, "node-1", code=0).count("it also runs the etcd node-1 (pid ") == 1
        lab.run("node-2", "systemctl kill -s KILL dns.scope")
        assert "its quorum would be lost" in ask_safe_to_stop(workspace, "node-1", code=1)
    finally:
        for name in NODES:
            lab.run(name, "systemctl kill -s KILL dns.scope; rm -rf /run/dns /root/etcd /root/etcd3", check=False)
