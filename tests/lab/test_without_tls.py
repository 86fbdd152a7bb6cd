"""A cluster without TLS is adopted, verified, backed up and maintained. Its backup fills a cluster of ours."""

from __future__ import annotations

import shutil
from typing import TYPE_CHECKING

import pytest

from nornir_etcd.lab.clusters import build
from nornir_etcd.lab.reset import wipe_hosts
from tests.contract.releases import newer_release, programs
from tests.lab.adoption import adopt, wrong
from tests.lab.in_place import vary_group
from tests.lab.ways_to_start import WITHOUT_TLS
from tests.lab.workspace import Workspace

if TYPE_CHECKING:
    from pathlib import Path

    from nornir_etcd.lab import Lab

pytestmark = pytest.mark.lab


def test_a_plain_cluster_is_read_and_maintained_and_its_backup_is_restored(systemd_lab: Lab, tmp_path: Path) -> None:
    build(systemd_lab, "systemd")
    for command in (WITHOUT_TLS, "systemctl start etcd"):
        systemd_lab.each(lambda node, command=command: systemd_lab.run(node.name, command))  # type: ignore[misc]  # a default
    systemd_lab.run("node-1", "etcdctl put /service/pg/leader one")
    done = adopt(systemd_lab, tmp_path)
    assert done.code == 0, done.err
    plain = Workspace(systemd_lab, tmp_path / "etcd")
    for leader, via in (("node-2", "direct"), ("node-3", "ssh")):
        route = ("--set", f"etcd_via={via}")
        assert wrong(plain.verify(*route, code=1)) == {"tls.open.client", "tls.open.peer"}
        members = plain.run("move-leader", "--to", leader, *route).cluster["members"]
        assert [member["name"] for member in members if member["role"] == "leader"] == [leader]
    vary_group(plain, etcd_waivers=[{"code": "tls.open", "reason": "a closed network"}])
    assert plain.run("nightly").code == 0
    vary_group(plain, etcd_waivers=[])
    refused = plain.deploy(code=3).cluster
    assert (len(refused["refusals"]), refused["plan"], refused["findings"]) == (1, [], [])

    ours = Workspace(wipe_hosts(systemd_lab), tmp_path / "ours")
    source = str(programs(newer_release(), tmp_path / "programs"))
    ours.inventory(data={"etcd_deploy_mode": "systemd", "etcd_version": newer_release(), "etcd_programs": source})
    shutil.copytree(plain.directory / "backups", ours.directory / "backups", dirs_exist_ok=True)
    name = ours.deploy().cluster["name"]
    restored = ours.run("restore", "--from", "etcd", "--confirm", name)
    assert restored.code == 0, restored.out + restored.err
    assert ours.run("usage").cluster["usage"]["total"]["key_count"] == 1
