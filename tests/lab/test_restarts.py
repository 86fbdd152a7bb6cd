"""What API servers notice of a member's restart, with their own member alone and with all members."""

from __future__ import annotations

import json
import os
import pty
import re
import select
import subprocess
import time
from datetime import datetime, timedelta
from itertools import pairwise
from typing import TYPE_CHECKING

import pytest
import yaml

from nornir_etcd.model.apiserver import parse_apiserver
from tests.contract.releases import newer_release
from tests.faults.faults import NODES, wait_for
from tests.lab import apiserver
from tests.lab.host_files import serve_kubeadm_config
from tests.lab.in_place import adopted, vary
from tests.lab.upgrades import upgrade, way
from tests.lab.workspace import ETCDCTL, MANIFEST, ONE_LEADER, PROGRAM, Run, Workspace
from tests.mentions import Mentions

if TYPE_CHECKING:
    from pathlib import Path

    from nornir_etcd.lab import Lab

pytestmark = pytest.mark.lab

CHANGE = ("--set", "etcd_snapshot_count=5000")
MIRROR_CALL = 34
"""Seconds for which a kubelet waits for an API server without etcd."""
DROPPED = ("raft proposal dropped", "Deadline Exceeded")
"""How a dropped write ends: the old leader refuses it, and a follower that has passed it on never learns of it."""


def with_apiservers(
    lab: Lab, directory: Path, nodes: tuple[str, ...] = NODES, lingers: int = 60, **data: str
) -> Workspace:
    workspace = Workspace(lab, directory)
    workspace.inventory(data=ONE_LEADER | data)
    workspace.deployed()
    for node in nodes:
        apiserver.place(lab, node, lingers=lingers)
    for node in nodes:
        apiserver.await_mirrors(lab, node)
    return workspace


def servers(lab: Lab, node: str) -> list[str]:
    """The hosts in the endpoints of an API server."""
    names = {f"https://{one.address}:2379": one.name for one in lab.nodes} | {apiserver.OWN: "own"}
    return [names[url] for url in parse_apiserver((lab.root(node) / apiserver.MANIFEST[1:]).read_text()).etcd_servers]


def restart_order(lab: Lab, since: float) -> list[str]:
    """When API servers have ended, and written for the first time again."""
    lines = [(line.time, node, line.text) for node in NODES for line in apiserver.log(lab, node) if line.time > since]
    marks = sorted(line for line in lines if line[2].startswith(("ending", "wrote 1 ")))
    return [f"{node} {text.split()[0]}" for _, node, text in marks]


def one_at_a_time(hosts: list[str]) -> list[str]:
    return [f"{host} {word}" for host in hosts for word in ("ending", "wrote")]


def lost_writes(lab: Lab, run: Run, since: float) -> list[str]:
    """The writes that failed, except those under way while the run moved the leader: raft may drop these."""
    moves = [
        (datetime.fromisoformat(step["started_at"]).timestamp(), step["seconds"])
        for step in run.steps("move-leader")
        if step["started_at"]
    ]
    lost = []
    for node in NODES:
        writes = [line for line in apiserver.log(lab, node) if line.text.startswith(("wrote ", "failed ", "cannot "))]
        for previous, write in pairwise(writes):
            is_under_way = any(previous.time < start + seconds and start < write.time for start, seconds in moves)
            is_dropped = is_under_way and write.text.endswith(DROPPED)
            if write.time > since and not write.text.startswith("wrote ") and not is_dropped:
                lost.append(f"{node} {write.text}")
    return lost


def test_an_api_server_with_one_member_ends_first_and_its_kubelet_never_waits(fresh_lab: Lab, tmp_path: Path) -> None:
    workspace = with_apiservers(fresh_lab, tmp_path)
    assert workspace.run("certs").code == 0  # for the new API servers
    verified = workspace.verify("--check", "apiserver")
    assert [finding["subject"] for finding in verified.findings("apiserver.endpoints", "advice")] == list(NODES)
    assert (
        verified.out.splitlines().count(Mentions("advice:", "API servers", "node-1, node-2, node-3", "own member")) == 1
    )
    since = time.time()
    run = upgrade(workspace, way(fresh_lab)[-1], "--events", "events")
    events = [json.loads(line) for line in (tmp_path / "events").read_text().splitlines()]
    notice = next(event for event in events if event["event"] in {"notice", "step-started"})["text"]
    assert notice == Mentions("API servers", "node-1, node-2, node-3", "own member", "about")
    assert (notice in run.err, notice in run.cluster["notes"]) == (True, True)
    assert [servers(fresh_lab, node) for node in NODES] == 3 * [["own"]], "never unasked"
    assert restart_order(fresh_lab, since) == one_at_a_time([step["host"] for step in run.steps("upgrade-member")])
    for node in NODES:
        assert not [line for line in apiserver.log(fresh_lab, node) if line.text.endswith(": 504")]
    assert lost_writes(fresh_lab, run, since) == [], "it ends before etcd"


def test_api_servers_get_all_members_and_then_notice_no_restart(fresh_lab: Lab, tmp_path: Path) -> None:
    # The newest etcd completes the requests that are under way when it stops. 3.5.16 breaks them off.
    workspace = with_apiservers(fresh_lab, tmp_path, lingers=0, etcd_version=newer_release())
    since = time.time()
    assert len(workspace.run("apiservers", "--dry-run").steps("replace-etcd-servers")) == 3
    run = workspace.run("apiservers")
    assert run.code == 0, run.out + run.err
    assert [servers(fresh_lab, node) for node in NODES] == [
        ["own", "node-2", "node-3"],
        ["own", "node-1", "node-3"],
        ["own", "node-1", "node-2"],
    ]
    assert restart_order(fresh_lab, since) == one_at_a_time(list(NODES))
    assert (
        apiserver.OWN + "\n" in fresh_lab.run("node-1", "cat /etc/kubernetes/kube-apiserver.yaml.nornir-etcd-*").stdout
    )
    assert workspace.run("apiservers").cluster["outcome"] == "unchanged"
    fresh_lab.set_delay("600")  # for a manifest that is only replaced
    since = time.time()
    changed = workspace.deploy(*CHANGE)
    assert (len(changed.steps("replace-manifest")), changed.err) == (3, "")
    assert changed.findings("apiserver.endpoints", "advice") == []
    assert restart_order(fresh_lab, since) == []
    assert lost_writes(fresh_lab, changed, since) == []


@pytest.mark.parametrize(("between", "calls"), [("", 1), (f"mv {MANIFEST} /root/; sleep 3;", 2)])
def test_the_labs_kubelet_waits_for_an_api_server_without_etcd(
    fresh_lab: Lab, tmp_path: Path, between: str, calls: int
) -> None:
    workspace = with_apiservers(fresh_lab, tmp_path, ("node-1",))
    before = workspace.containers()["node-1"]
    start = time.monotonic()
    edit = f"sed s/--snapshot-count=/\\&1/ {MANIFEST} >/etc/kubernetes/new"
    fresh_lab.run("node-1", f"{edit}; {between} mv /etc/kubernetes/new {MANIFEST}")
    wait_for(lambda: workspace.containers()["node-1"] not in {"", before} or time.sleep(0.5), "it starts", 120)
    assert time.monotonic() - start > calls * MIRROR_CALL
    assert sum(line.text.endswith("/etcd-node-1: 504") for line in apiserver.log(fresh_lab, "node-1")) == calls


@pytest.mark.parametrize(("answer", "expected", "code"), [("y", ["own", "node-2", "node-3"], 0), ("", ["own"], 3)])
def test_a_deploy_on_a_terminal_offers_all_members(
    fresh_lab: Lab, tmp_path: Path, answer: str, expected: list[str], code: int
) -> None:
    with_apiservers(fresh_lab, tmp_path, ("node-1",))
    main, side = pty.openpty()
    environment = {name: value for name, value in os.environ.items() if name != "CI"}
    command = [PROGRAM, "deploy", *CHANGE]
    shown = b""
    with subprocess.Popen(command, cwd=tmp_path, stdin=side, stdout=side, stderr=side, env=environment) as process:  # noqa: S603 - ours
        os.write(main, f"{answer}\n".encode())
        end = time.monotonic() + 120
        while process.poll() is None and time.monotonic() < end:
            shown += os.read(main, 65536) if select.select([main], [], [], 0.2)[0] else b""
        process.kill()
    os.close(main), os.close(side)
    assert process.returncode == code, shown
    assert shown.count(b"example: give the API servers all members now? Each restarts once. [y/N") == 1
    assert servers(fresh_lab, "node-1") == expected


def test_a_member_that_the_host_cannot_reach_is_no_endpoint(fresh_lab: Lab, tmp_path: Path) -> None:
    workspace = with_apiservers(fresh_lab, tmp_path, ("node-1",))
    address = fresh_lab.nodes[2].address
    rule = f"to {address} ipproto tcp dport 2379 prohibit"
    fresh_lab.run("node-1", f"ip rule add {rule}")
    try:
        run = workspace.run("apiservers")
    finally:
        fresh_lab.run("node-1", f"ip rule del {rule}")
    assert (run.code, servers(fresh_lab, "node-1"), apiserver.restarts(fresh_lab, "node-1")) == (3, ["own"], 0)
    assert Mentions("cannot connect", f"{address}:2379", "firewall") in run.out.splitlines()


def test_no_api_server_restarts_while_another_one_is_not_ready(fresh_lab: Lab, tmp_path: Path) -> None:
    workspace = with_apiservers(fresh_lab, tmp_path, ("node-1",))
    apiserver.place(fresh_lab, "node-2", servers="https://localhost:1")
    run = workspace.run("apiservers", "--set", "etcd_health_timeout=16")
    assert (run.code, apiserver.restarts(fresh_lab, "node-1")) == (3, 0)
    assert Mentions("note:", "waiting up to 16 s", "API server on node-2") in run.err.splitlines()
    assert run.cluster["refusals"] == [Mentions("not changed", "no API server", "node-2")]


def test_the_lists_and_kubeadms_configuration_follow_the_members(fresh_lab: Lab, tmp_path: Path) -> None:
    workspace = adopted(fresh_lab, "kubeadm", tmp_path)
    config = serve_kubeadm_config(fresh_lab, "node-1")
    pki = apiserver.PKI
    files = {"certfile": f"{pki}/apiserver-etcd-client.crt", "keyfile": f"{pki}/apiserver-etcd-client.key"}
    apiserver.place(fresh_lab, "node-1", cafile=f"{pki}/etcd/ca.crt", **files)
    apiserver.await_mirrors(fresh_lab, "node-1")

    def in_config() -> list[str]:
        content = yaml.safe_load(json.loads(config.read_text())["data"]["ClusterConfiguration"])
        (argument,) = content["apiServer"]["extraArgs"]
        assert argument["name"] == "etcd-servers"
        return list(argument["value"].split(","))

    urls = [f"https://{node.address}:2379" for node in fresh_lab.nodes]
    vary(workspace, "node-1", etcd_apiserver_endpoints="all")
    assert "run `nornir-etcd apiservers --update-kubeadm-config`" in workspace.deploy().out
    assert servers(fresh_lab, "node-1") == ["own", "node-2", "node-3"]
    assert workspace.run("apiservers", "--update-kubeadm-config").code == 0
    assert in_config() == urls
    assert workspace.run("apiservers", "--update-kubeadm-config").cluster["outcome"] == "unchanged"
    vary(workspace, "node-1", etcd_apiserver_endpoints="ask")
    vary(workspace, "node-3", etcd_member="absent")
    run = workspace.run("members", "apply", "--accept-no-margin", "--accept-downtime")
    assert run.code == 0, run.out + run.err
    assert (servers(fresh_lab, "node-1"), in_config()) == (["own", "node-2"], urls[:2])


def test_a_member_that_stops_does_not_wait_for_watches(fresh_lab: Lab, tmp_path: Path) -> None:
    workspace = Workspace(fresh_lab, tmp_path)
    workspace.inventory(data={"etcd_version": newer_release(), "etcd_election_timeout": 8000})  # it would wait 21 s
    workspace.deployed()
    for address in ("127.0.0.1", fresh_lab.nodes[0].address):
        watch = f"timeout 60 {ETCDCTL.replace('127.0.0.1', address)} watch key"
        fresh_lab.run("node-1", f"setsid {watch} </dev/null >/dev/null 2>&1 &")
    (log,) = fresh_lab.root("node-1").glob("var/log/pods/kube-system_etcd*/etcd/*.log")
    workspace.deploy("--hosts", "node-1", *CHANGE)
    fresh_lab.run("node-1", "pkill -x etcdctl")
    stamps = re.findall(r'"ts":"([^"]*)Z".*"msg":"clos(?:ing|ed) etcd server"', log.read_text())
    began, ended = map(datetime.fromisoformat, stamps)
    assert timedelta(seconds=1) < ended - began < timedelta(seconds=21)
