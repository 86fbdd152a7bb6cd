"""With etcd_metrics_address, members are scraped from outside their hosts, however they are started."""

from __future__ import annotations

import json
import re
import socket
import subprocess
import time
from typing import TYPE_CHECKING

import pytest
import yaml

from nornir_etcd.lab.clusters import DEFAULT_VERSION
from tests.contract.releases import programs
from tests.lab import ways_to_start
from tests.lab.adoption import wrong
from tests.lab.deployments import get, scraped
from tests.lab.host_files import ENVIRONMENT, changes, serve_kubeadm_config, texts
from tests.lab.in_place import adopted, vary, vary_group
from tests.lab.membership import APPLY
from tests.lab.releases import LAST_STEP, each_upgrade
from tests.lab.runs import succeed
from tests.lab.workspace import MANIFEST, Workspace
from tests.mentions import Mentions
from tests.unit.program import ROOT
from tests.unit.tools import need

if TYPE_CHECKING:
    from pathlib import Path

    from nornir_etcd.lab import Lab

pytestmark = pytest.mark.lab

HOSTS = {"node-1", "node-2", "node-3"}


def seen_by_prometheus(lab: Lab, folder: Path) -> list[dict[str, str]]:
    """The labels of the members that have a leader, for a Prometheus with the manual's example."""
    (example,) = re.findall(r"(?s)```yaml\n(scrape_configs:.*?)```", (ROOT / "docs/how-to/monitor.md").read_text())
    for number, node in enumerate(lab.nodes, 11):
        example = example.replace(f"192.0.2.{number}:", f"{node.address}:")
    config = folder / "prometheus.yaml"
    config.write_text(f"global: {{scrape_interval: 1s}}\n{example}")
    with socket.create_server(("127.0.0.1", 0)) as free:
        port = free.getsockname()[1]
    words = [f"--config.file={config}", f"--storage.tsdb.path={folder}/tsdb", f"--web.listen-address=127.0.0.1:{port}"]
    series = []
    with subprocess.Popen([need("prometheus", "prometheus"), *words], stderr=subprocess.DEVNULL) as prometheus:  # noqa: S603
        try:
            for _ in range(60):
                time.sleep(1)
                answer = get("127.0.0.1", port, '/api/v1/query?query=etcd_server_has_leader{job=~".*etcd.*"}==1')
                series = json.loads(answer)["data"]["result"] if answer.startswith("{") else []
                if len(series) == len(lab.nodes):
                    break
        finally:
            prometheus.kill()
    return [each["metric"] for each in series]


@each_upgrade(LAST_STEP)
def test_our_static_pods_are_scraped_through_their_life(
    fresh_lab: Lab, tmp_path: Path, former: str, later: str
) -> None:
    lab = fresh_lab
    workspace = Workspace(lab, tmp_path)
    workspace.inventory(data={"etcd_version": former})
    workspace.deploy()
    assert scraped(lab) == set()

    absent = workspace.deploy("--set", f"etcd_metrics_address={lab.node('node-1').address}", code=3)
    assert [line.partition(":")[0] for line in absent.cluster["refusals"]] == ["node-2", "node-3"], absent.out

    data = {"etcd_version": former, "etcd_metrics_address": "member"}
    hosts = {"node-2": {"etcd_metrics_address": "all"}}
    workspace.inventory(data=data, hosts=hosts)
    assert len(workspace.run("verify").findings("manifest.drift", "warning")) == 3
    workspace.deploy()
    assert (scraped(lab), scraped(lab, ipv6=True)) == (HOSTS, {"node-2"})
    labels = seen_by_prometheus(lab, tmp_path)
    assert [(each["job"], each["cluster"]) for each in labels] == 3 * [("etcd", "example")]

    hosts["node-3"] = {"etcd_metrics_address": lab.node("node-3").address6}
    workspace.inventory(data=data | {"etcd_version": later}, hosts=hosts)
    succeed(workspace, "upgrade")
    assert (scraped(lab), scraped(lab, ipv6=True)) == ({"node-1", "node-2"}, {"node-2", "node-3"})
    succeed(workspace, "backup", "create")
    succeed(workspace, "restore", "--confirm", "example")
    assert (scraped(lab), scraped(lab, ipv6=True)) == ({"node-1", "node-2"}, {"node-2", "node-3"})
    assert workspace.deploy().cluster["outcome"] == "unchanged"
    for host in HOSTS:
        assert "true" in lab.run(host, "curl -sS --noproxy '*' http://127.0.0.1:2381/health").stdout


def test_our_services_are_scraped(systemd_lab: Lab, tmp_path: Path) -> None:
    workspace = Workspace(systemd_lab, tmp_path)
    service = {"etcd_deploy_mode": "systemd", "etcd_programs": str(programs(DEFAULT_VERSION, tmp_path / "programs"))}
    workspace.inventory(data=service | {"etcd_version": DEFAULT_VERSION, "etcd_metrics_address": "member"}, ipv6=True)
    workspace.deploy()
    assert (scraped(systemd_lab), scraped(systemd_lab, ipv6=True)) == (set(), HOSTS)


def test_kubeadms_members_are_scraped_and_its_configuration_follows(fresh_lab: Lab, tmp_path: Path) -> None:
    lab = fresh_lab
    workspace = adopted(lab, "kubeadm", tmp_path)
    config = serve_kubeadm_config(lab, "node-1")
    before = texts(workspace, MANIFEST)
    vary_group(workspace, etcd_metrics_address="member")
    assert "one value for all hosts" in workspace.deploy("--update-kubeadm-config", code=3).cluster["refusals"][0]
    assert "run `nornir-etcd deploy` after it" in " ".join(workspace.deploy().cluster["notes"])
    lab.wipe("node-3")
    succeed(workspace, *APPLY)
    assert scraped(lab) == HOSTS

    vary_group(workspace, etcd_metrics_address="all")
    workspace.deploy("--update-kubeadm-config")
    assert scraped(lab) == scraped(lab, ipv6=True) == HOSTS
    written = yaml.safe_load(json.loads(config.read_text())["data"]["ClusterConfiguration"])
    assert written["etcd"]["local"]["extraArgs"] == [{"name": "listen-metrics-urls", "value": "http://0.0.0.0:2381"}]
    assert workspace.deploy("--update-kubeadm-config").cluster["outcome"] == "unchanged"
    succeed(workspace, "backup", "create")
    succeed(workspace, "restore", "--confirm", "etcd")
    assert scraped(lab) == HOSTS

    workspace.deploy("--set", "etcd_metrics_address=127.0.0.1")
    assert (scraped(lab), texts(workspace, MANIFEST)["node-1"]) == (set(), before["node-1"])


def test_kubesprays_members_are_scraped_once_the_port_is_free(systemd_lab: Lab, tmp_path: Path) -> None:
    lab = systemd_lab
    workspace = adopted(lab, "kubespray", tmp_path)
    before = texts(workspace, ENVIRONMENT)
    vary_group(workspace, etcd_metrics_address="all")
    hold = "import socket, time; held = socket.create_server(('127.0.0.1', 2381)); time.sleep(300)"
    lab.run("node-2", f'systemd-run --unit=holder /usr/bin/python3 -c "{hold}" && sleep 2')
    (refusal,) = workspace.deploy(code=3).cluster["refusals"]
    assert refusal == Mentions("node-2:", "2381", "127.0.0.1", "taken", "python3")
    lab.run("node-2", "systemctl stop holder")
    notes = " ".join(workspace.deploy().cluster["notes"])
    assert scraped(lab) == HOSTS
    assert changes(before, texts(workspace, ENVIRONMENT)) == {("+ ETCD_LISTEN_METRICS_URLS=http://0.0.0.0:2381",)}
    assert "etcd_extra_vars: {ETCD_LISTEN_METRICS_URLS: 'http://0.0.0.0:2381'}" in notes
    assert not wrong(workspace.verify())


def test_members_with_a_configuration_file_are_scraped(systemd_lab: Lab, tmp_path: Path) -> None:
    workspace, _ = ways_to_start.adopted(systemd_lab, ways_to_start.WAYS["yaml"], tmp_path)
    vary_group(workspace, etcd_metrics_address="member")
    vary(workspace, "node-3", etcd_metrics_address=systemd_lab.node("node-3").address6)
    workspace.deploy()
    assert (scraped(systemd_lab), scraped(systemd_lab, ipv6=True)) == ({"node-1", "node-2"}, {"node-3"})
    assert workspace.deploy().cluster["outcome"] == "unchanged"
