"""Every command works if the client port serves only gRPC (--listen-client-http-urls), or only certain clients."""

from __future__ import annotations

from typing import TYPE_CHECKING

import pytest

from nornir_etcd.etcd.http_ports import HTTP_URLS
from nornir_etcd.lab.clusters import DEFAULT_VERSION, build, kubespray
from nornir_etcd.lab.clusters.hand_made import CLIENT
from nornir_etcd.lab.clusters.site import Site
from tests.contract.releases import newer_patch, programs
from tests.lab import in_place
from tests.lab.adoption import adopt, wrong
from tests.lab.every_command import APPLY, change_everything, results_without_change
from tests.lab.membership import LOSE_DATA, await_no_leader
from tests.lab.runs import succeed
from tests.lab.ways_to_start import WAYS, adopted
from tests.lab.workspace import MANIFEST, Workspace

if TYPE_CHECKING:
    from pathlib import Path

    from nornir_etcd.lab import Lab

pytestmark = pytest.mark.lab


def assert_is_verified(workspace: Workspace) -> None:
    run = workspace.verify()
    assert not wrong(run)
    assert len(run.findings("member.probes", "ok")) == len(run.findings("member.elections", "ok")) == 3


def test_every_command_works_with_the_hosts_address_in_a_configuration_file(systemd_lab: Lab, tmp_path: Path) -> None:
    def configuration(flags: dict[str, str]) -> str:
        return WAYS["yaml"].file(flags | {HTTP_URLS: flags["advertise-client-urls"].replace(":2379", ":2382")})

    workspace, _ = adopted(systemd_lab, WAYS["yaml"]._replace(file=configuration), tmp_path)
    assert_is_verified(workspace)
    assert not wrong(workspace.verify("--no-ssh"))
    third = systemd_lab.node("node-3")
    third.wipe()
    succeed(workspace, *APPLY)
    assert f"https://{third.address}:2382" in third.run("cat /etc/etcd/start").stdout
    for node in ("node-2", "node-3"):
        systemd_lab.run(node, LOSE_DATA)
    await_no_leader(systemd_lab, "node-1", CLIENT.etcdctl)
    succeed(workspace, "recover", "--confirm", "etcd")
    succeed(workspace, "backup", "create")
    planned = results_without_change(workspace, newer_patch())
    assert not planned["upgrade", "--to", newer_patch()][2]
    change_everything(workspace, newer_patch(), planned)
    assert_is_verified(workspace)


def test_a_host_may_stop_if_both_its_etcds_have_the_variable_with_loopback(systemd_lab: Lab, tmp_path: Path) -> None:
    site = Site(systemd_lab, DEFAULT_VERSION, tmp_path / "site", tuple(node.name for node in systemd_lab.nodes))
    kubespray.run_playbook(site, kubespray.Inventory(events=True))
    for node in systemd_lab.nodes:
        for unit, port in (("etcd", 2390), ("etcd-events", 2391)):
            node.run(f"echo ETCD_LISTEN_CLIENT_HTTP_URLS=https://127.0.0.1:{port} >> /etc/{unit}.env")
            node.run(f"systemctl restart {unit}")
    assert adopt(systemd_lab, tmp_path).code == 0
    workspace = Workspace(systemd_lab, tmp_path / "etcd")
    assert len(workspace.run("verify").findings("member.probes", "ok")) == 3
    answer = workspace.finish(workspace.start("safe-to-stop", "node-1"))
    assert answer.code == 0, answer.out
    systemd_lab.run("node-2", "systemctl stop etcd-events")
    answer = workspace.finish(workspace.start("safe-to-stop", "node-1"))
    assert "its quorum would be lost" in " ".join(answer.out.split())


def test_it_is_deployed_as_an_own_flag(fresh_lab: Lab, tmp_path: Path) -> None:
    workspace = Workspace(fresh_lab, tmp_path)
    for url in ("https://0.0.0.0:2379", f"https://{fresh_lab.nodes[0].address}:2382"):
        workspace.inventory(data={"etcd_extra_args": {HTTP_URLS: url}})
        assert {refusal["code"] for refusal in workspace.deploy(code=3).cluster["refused"]} == {"flag.rejected"}
    workspace.inventory(data={"etcd_extra_args": {HTTP_URLS: "https://0.0.0.0:2382"}})
    workspace.deploy()
    assert_is_verified(workspace)
    assert len(workspace.verify("--no-ssh").findings("member.probes", "ok")) == 3


def test_an_upgrade_needs_no_http(systemd_lab: Lab, tmp_path: Path) -> None:
    flags = {HTTP_URLS: "unix://http:0", "listen-metrics-urls": ""}
    workspace, _ = adopted(systemd_lab, WAYS["default-data"], tmp_path, flags)
    assert wrong(workspace.run("verify")) == {"member.probes"}
    in_place.vary_group(workspace, etcd_programs=str(programs(newer_patch(), tmp_path)))
    succeed(workspace, "upgrade", "--to", newer_patch())


def test_the_controller_gets_and_keeps_the_name_that_etcd_requires(fresh_lab: Lab, tmp_path: Path) -> None:
    build(fresh_lab, "kubeadm")
    workspace = Workspace(fresh_lab, tmp_path / "etcd")
    before = workspace.containers()
    for node in fresh_lab.nodes:
        manifest = node.run(f"cat {MANIFEST}").stdout
        node.write(MANIFEST, manifest.replace("- --name=", "- --client-cert-allowed-hostname=localhost\n    - --name="))
        workspace.await_restart(node.name, before[node.name])
    done = adopt(fresh_lab, tmp_path)
    assert done.code == 0, done.out + done.err
    assert succeed(workspace, "certs", "renew", "--force").steps("issue-client")
    workspace.verify("--check", "member.unhealthy")
