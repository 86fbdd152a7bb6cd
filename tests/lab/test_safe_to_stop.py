"""`safe-to-stop` on lab hosts: its answers, its holds, and the examples of docs/how-to/reboot.md."""

from __future__ import annotations

import re
import sys
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import TYPE_CHECKING

import pytest

from nornir_etcd import release_hold, safe_to_stop
from nornir_etcd.engine.restraint import users_code
from tests.contract.releases import newer_patch
from tests.faults.boundaries import Watched
from tests.faults.faults import NODES, wait_for
from tests.lab import apiserver
from tests.lab.examples import reboot_example
from tests.lab.in_place import adopted
from tests.lab.runs import ask_safe_to_stop
from tests.lab.upgrades import hand_leadership, leader, paused
from tests.lab.workspace import ETCDCTL, MANIFEST, PROGRAM, Workspace
from tests.mentions import Mentions

if TYPE_CHECKING:
    from nornir_etcd.lab import Lab

pytestmark = pytest.mark.lab

CHANGE = ("--set", "etcd_snapshot_count=5000")


@pytest.fixture
def workspace(fresh_lab: Lab, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Workspace:
    monkeypatch.chdir(tmp_path)
    made = Workspace(fresh_lab, tmp_path)
    made.inventory()
    made.deployed()
    return made


def test_a_hold_keeps_all_others_from_stopping_a_member_until_it_is_given_back(workspace: Workspace) -> None:
    containers = workspace.containers()
    held = ask_safe_to_stop(workspace, "node-1", "--hold", "30m", "--owner", "a b", code=0)
    assert re.fullmatch("yes, node-1 .*2 of 3.*held by a b .*node-1 .* UTC", held)
    other = ask_safe_to_stop(workspace, workspace.lab.nodes[1].address, code=1)
    assert other == Mentions("no, node-2", "held by a b", "node-1", "until")
    assert other.endswith("run `nornir-etcd safe-to-stop node-1 --release --owner 'a b'`")
    ask_safe_to_stop(workspace, "node-1", "--hold", "30m", code=1)
    ask_safe_to_stop(workspace, "node-1", "--hold", "1h", "--owner", "a b", code=0)
    workspace.inventory(hosts={"node-3": {"etcd_member": "absent"}})
    refused = [workspace.run("members", "apply", "--accept-no-margin")]
    workspace.inventory()
    refused += [
        workspace.run("deploy", *CHANGE),
        workspace.run("upgrade", "--to", newer_patch(), "--dry-run"),
    ]
    for run in refused:
        assert (run.code, run.cluster["plan"]) == (3, []), run.out
        assert run.cluster["refusals"][0] == Mentions("held by a b", "node-1")
    assert workspace.run("certs", "renew", "--force").code == 0, "it stops nothing"
    assert "not released" in ask_safe_to_stop(workspace, "node-1", "--release", code=1)
    assert ask_safe_to_stop(workspace, "node-1", "--release", "--owner", "a b", code=0) == Mentions(
        "node-1:", "a b", "released", lines=1
    )
    assert ask_safe_to_stop(workspace, "node-1", "--release", code=0) == Mentions("node-1:", "no hold", lines=1)
    assert workspace.containers() == containers

    with Watched(workspace, "deploy", *CHANGE) as run:
        run.planned()
        with paused(run):
            answer = safe_to_stop(workspace.nornir(), "node-2", hold="30m")
        assert (bool(answer), answer.exit_code, answer.held_until) == (False, 1, None)
        assert "the cluster is being changed by " in answer.line


def test_the_answer_follows_members_and_api_servers(workspace: Workspace) -> None:
    lab = workspace.lab
    assert ask_safe_to_stop(workspace, "node-9", code=2) == Mentions(
        "error: host:", "node-1, node-2, node-3", "'node-9'", lines=1
    )
    for node in NODES[:2]:  # both use the first member
        apiserver.place(lab, node, servers=f"https://{lab.nodes[0].address}:2379")
        wait_for(lambda node=node: apiserver.alive(lab, node), "it writes")  # type: ignore[misc]
    assert ask_safe_to_stop(workspace, "node-1", "--hold", "5m", code=1) == Mentions(
        "no API server", "another host", "ready"
    )
    assert ask_safe_to_stop(workspace, "node-1", "--no-ssh", code=0).endswith("API servers were not checked")
    assert ask_safe_to_stop(workspace, "node-2", code=0).endswith("available on node-1")
    lab.run("node-3", f"mv {MANIFEST} /root/")
    workspace.await_stop("node-3")
    wait_for(lambda: not lab.run("node-1", f"{ETCDCTL} get x", check=False).returncode, "a leader")
    assert ask_safe_to_stop(workspace, "node-2", code=1) == Mentions("1 of 3", "quorum 2", "below", "node-3")
    ask_safe_to_stop(workspace, "node-3", code=0)


def test_an_api_server_that_refuses_anonymous_requests_is_asked_with_a_certificate(workspace: Workspace) -> None:
    lab = workspace.lab
    closed = {"anonymous-auth": "false"}
    apiserver.place(lab, "node-2", more_flags=closed)
    apiserver.place(lab, "node-3", more_flags=closed | {"client-ca-file": f"{apiserver.PKI}/ca.pem"})
    for node in NODES[1:]:
        wait_for(lambda node=node: apiserver.alive(lab, node), "it writes")  # type: ignore[misc]
    assert ask_safe_to_stop(workspace, "node-1", code=0).endswith("available on node-3")
    unknown = ask_safe_to_stop(workspace, "node-3", code=4)
    assert unknown == Mentions("node-2:", "/readyz", "client certificate", "HTTP 401")
    assert unknown.endswith("pass --accept-unknown to accept that")
    assert ask_safe_to_stop(workspace, "node-3", "--accept-unknown", code=0).endswith("API servers were not checked")
    refused = workspace.run("apiservers", "--hosts", "node-3")
    assert refused.code == 3
    assert refused.cluster["refusals"][0].endswith("pass --accept-downtime to accept that")
    assert apiserver.restarts(lab, "node-3") == 0


def test_a_dry_run_takes_and_releases_no_hold(workspace: Workspace) -> None:
    nr = workspace.nornir()
    with users_code(dry_run=True):
        answer = safe_to_stop(nr, "node-1", hold="5m")
    assert (answer.exit_code, answer.held_until, answer.line) == (0, None, Mentions("dry run"))
    assert safe_to_stop(nr, "node-2", hold="5m")
    with users_code(dry_run=True):
        assert release_hold(nr, "node-2").line == Mentions("dry run")
    assert not safe_to_stop(nr, "node-1")


def test_of_three_that_ask_at_once_one_gets_the_hold_and_a_new_leader_does_not_extend_it(workspace: Workspace) -> None:
    nr = workspace.nornir()
    for _ in range(3):
        with ThreadPoolExecutor() as pool:
            answers = list(pool.map(lambda node: safe_to_stop(nr, node, hold="5m", owner=node), NODES))
        (winner,) = [node for node, answer in zip(NODES, answers, strict=True) if answer]
        assert release_hold(nr, winner, owner=winner)
    assert safe_to_stop(nr, "node-1", hold="8s", ssh=False)

    def is_free_under_a_new_leader() -> bool:
        hand_leadership(workspace, next(node for node in NODES if node != leader(workspace)))
        return bool(safe_to_stop(nr, "node-2", ssh=False))

    assert not is_free_under_a_new_leader()
    wait_for(is_free_under_a_new_leader, "the hold has expired")
    assert "for node-1" not in workspace.deploy(*CHANGE).out


def test_the_play_of_the_page_restarts_one_host_after_the_other(workspace: Workspace) -> None:
    """In the place of a reboot, a member is stopped until the next host has got a no."""
    lab = workspace.lab
    directory = workspace.directory
    stop = f"mv {MANIFEST} /root/; timeout 60 sh -c 'while crictl ps -q --name ^etcd | grep -q .; do sleep 0.2; done'"
    start = f"[ ! -f /root/etcd.yaml ] || mv /root/etcd.yaml {MANIFEST}"
    starts = "; ".join(f"{PROGRAM} lab ssh --name {lab.name} {node} -- '{start}'" for node in NODES)
    wrapper = directory / "nornir-etcd"
    wrapper.write_text(f'#!/bin/sh\n{PROGRAM} "$@"\ncode=$?\n[ $code = 0 ] || {{ {starts}; }}\nexit $code\n')
    wrapper.chmod(0o755)
    command = f"{PROGRAM} lab ssh --name {lab.name} {{{{ inventory_hostname }}}} --"
    play = reboot_example("Ansible").replace("~/etcd", str(directory)).replace("delay: 10", "delay: 1")
    reboot = f'ansible.builtin.command: {command} "{stop}"\n      delegate_to: localhost'
    (directory / "play.yaml").write_text(play.replace("ansible.builtin.reboot:\n      become: true", reboot))
    (directory / "members.ini").write_text("[etcd]\n" + "\n".join(NODES))
    path = f"PATH={directory}:{PROGRAM.parent}:/usr/bin:/bin:/usr/sbin"
    run = workspace.finish(workspace.launch("env", path, "ansible-playbook", "-i", "members.ini", "play.yaml"))
    assert run.code == 0, run.out + run.err
    for node in NODES[1:]:
        assert f"FAILED - RETRYING: [{node} -> localhost]: Wait until this host may stop" in run.out
    assert "there is no hold" in ask_safe_to_stop(workspace, "node-3", "--release", code=0)


def test_the_script_for_kured_holds_only_from_the_reboot_until_the_host_is_back(fresh_lab: Lab, tmp_path: Path) -> None:
    workspace = adopted(fresh_lab, "kubeadm", tmp_path)
    addresses = ",".join(node.address for node in fresh_lab.nodes)
    script = reboot_example("kured", 1).replace("10.0.0.1,10.0.0.2,10.0.0.3", addresses)
    script = script.replace("/usr/local/bin/nornir-etcd", f"{sys.executable} -m nornir_etcd.cli")
    script = script.replace("systemctl reboot", "touch /root/rebooted").replace("sleep 10", "sleep 1")

    def kured(node: str, command: str, *, required: bool = True) -> int:
        (fresh_lab.root(node) / "root/etcd-reboot").write_text(script)
        fresh_lab.run(node, f"{'touch' if required else 'rm -f'} /var/run/reboot-required")
        line = f"KURED_NODE_ID={node} sh /root/etcd-reboot {command}"
        return fresh_lab.run(node, line, check=False, timeout=120).returncode

    assert [kured(node, "ask") for node in ("node-1", "node-2")] == [0, 0]
    workspace.deploy(*CHANGE, "--dry-run")  # outside its window, kured asks for days
    assert kured("node-1", "reboot") == 0
    assert (fresh_lab.root("node-1") / "root/rebooted").exists()
    assert "held by kured for node-1" in workspace.deploy(*CHANGE, code=3).out
    assert kured("node-2", "ask") == 1
    with ThreadPoolExecutor() as pool:
        second = pool.submit(kured, "node-2", "reboot")
        assert kured("node-3", "ask") == 1
        assert not second.done()
        assert kured("node-1", "ask", required=False) == 1
        assert second.result() == 0
    assert (fresh_lab.root("node-2") / "root/rebooted").exists()
    assert kured("node-2", "ask", required=False) == 1
    workspace.deploy(*CHANGE, "--dry-run")
