"""The last API server stops only on request, and API servers follow the members."""

from __future__ import annotations

import json
import time
from typing import TYPE_CHECKING

import pytest

from nornir_etcd.model.kubeadm_config import etcd_servers, image_tag
from tests.faults.boundaries import Watched
from tests.faults.faults import wait_for
from tests.lab import apiserver, databases
from tests.lab.host_files import CONFIGURATION, serve_kubeadm_config
from tests.lab.in_place import adopted, vary_group
from tests.lab.membership import NARROW, apply, steps, urls, want
from tests.lab.test_restarts import lost_writes, servers, with_apiservers
from tests.lab.upgrades import upgrade, way
from tests.lab.workspace import ETCDCTL, ONE_LEADER, Workspace
from tests.mentions import Mentions

if TYPE_CHECKING:
    from pathlib import Path

    from nornir_etcd.lab import Lab

pytestmark = pytest.mark.lab

MARK = "/etc/kubernetes/kube-apiserver.yaml.outdated"


def configure(config: Path, text: str) -> None:
    config.write_text(json.dumps(json.loads(config.read_text()) | {"data": {"ClusterConfiguration": text}}))


def configured(config: Path) -> str:
    return str(json.loads(config.read_text())["data"]["ClusterConfiguration"])


def test_the_only_api_server_gets_other_members_before_its_own_is_removed(fresh_lab: Lab, tmp_path: Path) -> None:
    workspace = with_apiservers(fresh_lab, tmp_path, ("node-3",))
    want(workspace, 1, 2, absent=[3], settings=ONE_LEADER)
    refused = apply(workspace, NARROW, code=3)
    assert (refused.cluster["plan"], refused.cluster["refusals"]) == ([], [Mentions("node-3", "--accept-downtime")])
    declined = apply(workspace, NARROW, "--accept-downtime", "--no-update-apiserver", code=3)
    assert declined.cluster["refusals"] == [Mentions("not removed", "without a member", "--update-apiserver")]
    removed = apply(workspace, NARROW, "--accept-downtime")
    order = ("replace-etcd-servers", "remove-member", "clear-member")
    assert steps(removed, *order) == [("node-3", action, "done") for action in order]
    assert (servers(fresh_lab, "node-3"), apiserver.restarts(fresh_lab, "node-3")) == (["node-1", "node-2"], 1)
    wait_for(lambda: apiserver.alive(fresh_lab, "node-3"), "it writes")
    assert apply(workspace).cluster["plan"] == []


def test_an_upgrade_does_not_stop_the_only_api_server_and_its_remedy_works(fresh_lab: Lab, tmp_path: Path) -> None:
    workspace = with_apiservers(fresh_lab, tmp_path, ("node-1",))
    assert workspace.run("certs").code == 0  # for the new API server
    release = way(fresh_lab)[-1]
    before = workspace.containers()
    for words in (("--dry-run",), ()):
        refused = workspace.run("upgrade", "--to", release, *words)
        assert (refused.code, refused.cluster["plan"]) == (3, [])
        assert refused.cluster["refusals"] == [Mentions("node-1", "`nornir-etcd apiservers`", "--accept-downtime")]
    assert (workspace.containers(), apiserver.restarts(fresh_lab, "node-1")) == (before, 0)
    assert workspace.run("apiservers").code == 0
    upgrade(workspace, release)
    assert apiserver.restarts(fresh_lab, "node-1") == 1


def test_maintain_skips_the_member_that_the_only_api_server_needs(fresh_lab: Lab, tmp_path: Path) -> None:
    workspace = with_apiservers(fresh_lab, tmp_path, ("node-1",), etcd_version=way(fresh_lab)[-1])
    databases.put_hex_dumps(fresh_lab, 6)
    revision = json.loads(fresh_lab.run("node-1", f"{ETCDCTL} del '' --from-key -w json").stdout)["header"]["revision"]
    fresh_lab.run("node-1", f"{ETCDCTL} compact --physical {revision}")
    command = ("maintain", "--accept-restart", "--set", "etcd_fragmentation_warning_bytes=1048576")
    run = workspace.run(*command)
    assert {step["host"] for step in run.cluster["plan"] if "defragment" in step["action"]} == {"node-2", "node-3"}
    assert Mentions("node-1: not defragmented", "--accept-downtime") in run.cluster["notes"]
    run = workspace.run(*command, "--accept-downtime")
    done = [(step["host"], step["status"]) for step in run.cluster["plan"] if "defragment" in step["action"]]
    assert done == [("node-1", "done")], run.out


def test_a_deploy_that_was_killed_after_a_join_still_updates_the_endpoints(fresh_lab: Lab, tmp_path: Path) -> None:
    workspace = Workspace(fresh_lab, tmp_path)
    want(workspace, 1, 2, settings=ONE_LEADER)
    workspace.deployed()
    nodes = ("node-1", "node-2")
    for node in nodes:
        apiserver.place(fresh_lab, node, servers=",".join(urls(workspace, 1, 2)))
    for node in nodes:
        apiserver.await_mirrors(fresh_lab, node)
    config = serve_kubeadm_config(fresh_lab, "node-1")
    configure(config, f"etcd:\n  external:\n    endpoints: {json.dumps(urls(workspace, 1, 2))}\n")
    want(workspace, 1, 2, 3, settings=ONE_LEADER)
    since = time.time()
    with Watched(workspace, "deploy") as killed:
        killed.step("step-finished", "promote-member", "node-3")
    assert [apiserver.restarts(fresh_lab, node) for node in nodes] == [0, 0]
    verified = workspace.verify("--check", "cluster.unfinished")
    assert "`nornir-etcd members apply`" in verified.out
    fresh_lab.run("node-1", f"{ETCDCTL} del nornir-etcd/lock")  # as its lease would, after a minute
    run = workspace.deploy()
    assert [servers(fresh_lab, node) for node in nodes] == [
        ["node-1", "node-2", "node-3"],
        ["node-2", "node-1", "node-3"],
    ]
    assert (etcd_servers(configured(config)), lost_writes(fresh_lab, run, since)) == (urls(workspace, 1, 2, 3), [])
    assert not any((fresh_lab.root(node) / MARK[1:]).exists() for node in nodes)
    assert apply(workspace).cluster["plan"] == []


def test_values_that_kubeadms_configuration_has_follow_without_the_option(fresh_lab: Lab, tmp_path: Path) -> None:
    *_, former, later = way(fresh_lab)
    workspace = adopted(fresh_lab, "kubeadm", tmp_path, version=former)
    config = serve_kubeadm_config(fresh_lab, "node-1")
    metrics = "    extraArgs: [{name: listen-metrics-urls, value: 'http://127.0.0.1:2381'}]\n"
    configure(config, CONFIGURATION.replace("  local:\n", f"  local:\n    imageTag: {former}\n{metrics}"))
    statuses = config.with_name("statuses")
    with Watched(workspace, "upgrade", "--to", later) as upgrading:
        upgrading.step("step-finished", "upgrade-member")
        statuses.write_text("504 403 500")  # After its member's restart, an API server needs a while to serve again.
        upgraded = upgrading.finish()
    assert (upgraded.code, statuses.read_text()) == (0, ""), upgraded.out
    assert (image_tag(configured(config)), "--update-kubeadm-config" in upgraded.out) == (later, False)
    vary_group(workspace, etcd_metrics_address="all")
    assert "--update-kubeadm-config" not in workspace.deploy().out
    assert "http://0.0.0.0:2381" in configured(config)
    assert workspace.deploy().cluster["plan"] == []
