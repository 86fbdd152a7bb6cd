"""What `init` prints leads to a running cluster."""

import re
from pathlib import Path

import pytest
from nornir.plugins.inventory.simple import SimpleInventory

from nornir_etcd.cli.main import init
from nornir_etcd.engine.inventory import clusters_in


def test_its_two_lines_select_the_public_registry(tmp_path: Path, capsys: pytest.CaptureFixture[str]) -> None:
    init(tmp_path)
    settings = re.findall(r"(?m)^ +(registry\w*): (.+)$", capsys.readouterr().out)
    groups = tmp_path / "inventory/groups.yaml"
    for name, value in settings:
        groups.write_text(re.sub(f"(?m)^    {name}: .*$", f"    {name}: {value}", groups.read_text()))
    files = (str(groups.with_name(f"{name}.yaml")) for name in ("hosts", "groups", "defaults"))
    (cluster,) = clusters_in(SimpleInventory(*files).load())[0]
    version = cluster.members[0].settings.etcd_version
    assert {member.settings.etcd_image for member in cluster.members} == {f"registry.k8s.io/etcd:{version}"}
