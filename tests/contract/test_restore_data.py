"""A snapshot becomes the data of a new cluster with the tools of every release at hand."""

from __future__ import annotations

import os
import subprocess
from typing import TYPE_CHECKING

import pytest

from nornir_etcd.apply.data.restore_data import RestoreArguments, restore_script, restored_folder
from nornir_etcd.etcd_client.rpc import count_keys, member_status, snapshot
from nornir_etcd.plan.data.restoration import REVISION_BUMP
from tests.contract.etcd_cluster import EtcdCluster
from tests.contract.releases import OWN, RELEASES, programs, version_of
from tests.unit.builders import make_cluster

if TYPE_CHECKING:
    from pathlib import Path

pytestmark = pytest.mark.contract

TIMEOUT = 20.0
RUNTIME = """
ctr() {
    while [ "${1#restoring-}" = "$1" ]; do shift; done
    shift
    "$@"
}
"""
"""Stands in for containerd: runs the program on this machine, without a container."""


def restore(script: str, folder: Path) -> subprocess.CompletedProcess[str]:
    path = f"{folder}:{os.defpath}"
    return subprocess.run(  # noqa: S603 - our own script
        ["/bin/sh", "-c", RUNTIME + script], capture_output=True, text=True, timeout=60, check=False, env={"PATH": path}
    )


@pytest.mark.parametrize("release", RELEASES)
def test_a_restored_member_has_every_key_and_a_higher_revision(release: str, tmp_path: Path) -> None:
    folder = programs(release, tmp_path)
    version = str(version_of(release))
    with EtcdCluster(tmp_path / "one") as cluster:
        node = cluster.nodes[0]
        node.stop()
        node.binary = folder / "etcd"
        node.start()
        cluster.wait_healthy()
        client = cluster.open(node).connection
        for number in range(20):
            client.put(f"key{number}", "value")
        before = member_status(client, timeout=TIMEOUT).revision
        saved = tmp_path / "a.db"
        saved.write_bytes(b"".join(part.blob for part in snapshot(client, timeout=TIMEOUT)))
        client.close()
        node.stop()

        data = tmp_path / "one" / node.name
        (member,) = make_cluster(1, etcd_version=version, etcd_data_dir=str(data)).members
        new = RestoreArguments(str(saved), "20260102T030405Z-1", f"{member.name}={member.peer_url}")
        done = restore(restore_script(member, new), folder)
        assert done.returncode == 0, done.stderr
        made = data / restored_folder(member, new.token).rpartition("/")[2]
        assert sorted(path.name for path in data.iterdir()) == ["member", made.name]
        again = restore(restore_script(member, new._replace(snapshot="/gone")), folder)
        assert (again.returncode, again.stderr) == (0, "")

        (data / "member").rename(tmp_path / "former")
        made.rename(data / "member")
        node.start()
        cluster.wait_healthy()
        client = cluster.open(node).connection
        assert count_keys(client, revision=0, timeout=TIMEOUT) == 20
        bumped = member_status(client, timeout=TIMEOUT).revision
        assert bumped == before + (REVISION_BUMP if "--bump-revision" in restore_script(member, new) else 0)
        client.close()


def test_a_database_without_a_checksum_is_restored_only_if_all_its_pages_are_whole(tmp_path: Path) -> None:
    with EtcdCluster(tmp_path / "one") as cluster:
        cluster.wait_healthy()
        client = cluster.open(cluster.nodes[0]).connection
        for number in range(200):
            client.put(f"key{number}", "value" * 50)
        client.close()
        cluster.nodes[0].stop()
        database = tmp_path / "one" / cluster.nodes[0].name / "member/snap/db"
        content = database.read_bytes()
    (member,) = make_cluster(1, etcd_version="3.5.1", etcd_data_dir=str(tmp_path / "data")).members
    new = RestoreArguments(str(database), "t", f"{member.name}={member.peer_url}", checksum=False)
    pages = [content[start : start + 4096] for start in range(0, len(content), 4096)]
    # Some pages with these values are no longer in use.
    database.write_bytes(b"".join(b"x" * 4096 if b"value" in page else page for page in pages))
    done = restore(restore_script(member, new), programs(OWN, tmp_path))
    assert (done.returncode, f"{database}: the database is damaged: " in done.stderr) == (1, True), done.stderr
    database.write_bytes(content)
    done = restore(restore_script(member, new), programs(OWN, tmp_path))
    assert done.returncode == 0, done.stderr
    assert database.read_bytes() == content


def test_a_damaged_snapshot_leaves_nothing_behind_and_the_reason_is_shown(tmp_path: Path) -> None:
    (tmp_path / "a.db").write_bytes(b"x" * 4096)
    (member,) = make_cluster(1, etcd_version="3.5.1", etcd_data_dir=str(tmp_path / "data")).members
    script = restore_script(member, RestoreArguments(str(tmp_path / "a.db"), "t", f"{member.name}={member.peer_url}"))
    done = restore(script, programs(OWN, tmp_path))
    assert done.returncode == 1
    assert "the snapshot was not restored: Error: " in done.stderr
    assert list((tmp_path / "data").iterdir()) == []


@pytest.mark.parametrize(("tool", "shown"), [("echo first; echo 'bus: reset'; exit 1", "bus: reset"), ("exit 9", "9")])
def test_an_error_that_is_not_of_the_tool_is_shown_too(tmp_path: Path, tool: str, shown: str) -> None:
    (tmp_path / "a.db").write_bytes(b"x" * 4096)
    (member,) = make_cluster(1, etcd_version="3.5.1", etcd_data_dir=str(tmp_path / "data")).members
    script = restore_script(member, RestoreArguments(str(tmp_path / "a.db"), "t", f"{member.name}={member.peer_url}"))
    done = restore(f"ctr() {{ {tool}; }}\n{script}", tmp_path)
    assert (done.returncode, done.stderr.strip().endswith(shown)) == (1, True), done.stderr
