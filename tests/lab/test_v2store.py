"""The check of the v2 store before members go to 3.6, over SSH on real hosts."""

from __future__ import annotations

from typing import TYPE_CHECKING

import pytest
from nornir import InitNornir

from nornir_etcd import clusters_in
from nornir_etcd.observe import disks
from nornir_etcd.observe.cluster import observe
from nornir_etcd.observe.disks import observe_v2store
from nornir_etcd.unknown import Unknown
from tests.contract.releases import newer_patch, version_of
from tests.lab.workspace import Workspace
from tests.mentions import Mentions

if TYPE_CHECKING:
    from pathlib import Path

    from nornir_etcd.lab import Lab

pytestmark = pytest.mark.lab

STAND_IN = """\
cat >/usr/local/bin/etcdutl <<'end'
#!/bin/sh
# A stand-in for etcdutl 3.5.36, which a lab cannot have.
case $1 in
    version) printf 'etcdutl version: 3.5.36\\nAPI version: 3.5\\n' ;;
    check) ls "$4"/member/wal/*.wal >/dev/null || exit; {answer} ;;
esac
end
chmod 755 /usr/local/bin/etcdutl
"""
CLEAN = "echo 'No custom content found in both v2store and WAL records.'"
CUSTOM = "echo 'Error: detected custom v2 content in WAL records' >&2; exit 1"


def test_every_member_is_checked_by_its_containers_etcdutl_or_by_the_hosts(
    fresh_lab: Lab, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.chdir(tmp_path)  # where the certificates lie that etcd is asked with
    workspace = Workspace(fresh_lab, tmp_path)
    workspace.inventory(data={"etcd_version": newer_patch()})
    workspace.deployed()
    nr = InitNornir(config_file=str(tmp_path / "config.yaml"), logging={"enabled": False})
    (present,), _ = clusters_in(nr.inventory)
    (expected,), _ = clusters_in(nr.inventory, {"etcd_version": "3.6.17-0"})
    try:
        observation = observe(nr, present)
        assert observe_v2store(nr, present, observation) == {}, "nobody goes to 3.6"
        fresh_lab.run("node-1", STAND_IN.format(answer=CLEAN))
        fresh_lab.run("node-2", STAND_IN.format(answer=CUSTOM))
        found = observe_v2store(nr, expected, observation)
        assert (found["node-1"], found["node-2"]) == (True, False)
        in_containers = version_of(newer_patch())
        if in_containers < disks.V2_CHECK:
            assert found["node-3"] == Unknown(Mentions("no etcdutl", "3.5.32", "container", "PATH"))
        monkeypatch.setattr(disks, "V2_CHECK", in_containers)
        assert observe_v2store(nr, expected, observation) == dict.fromkeys(("node-1", "node-2", "node-3"), True)
    finally:
        nr.close_connections()
