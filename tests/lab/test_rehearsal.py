"""Backups of a cluster on lab hosts, rehearsed with what only its hosts have."""

from __future__ import annotations

import hashlib
import json
import os
import re
import signal
from typing import TYPE_CHECKING

import pytest

from nornir_etcd import clusters_in
from nornir_etcd.apply.temporary_etcd.host_scripts import MEMORY_FOLDER_PREFIX
from nornir_etcd.backups.folder import FolderStore
from nornir_etcd.etcd_client.route import etcd_client
from nornir_etcd.report.exit_codes import NOT_CHECKED
from tests.contract import backups
from tests.contract.releases import older_minor
from tests.lab import in_place
from tests.lab.databases import fragment
from tests.lab.maintenance import DUE, MAIL, NIGHTLY_QUOTA, deployed
from tests.lab.releases import each_release, version_setting
from tests.lab.upgrades import leader
from tests.lab.workspace import ONE_LEADER, Run, Workspace

if TYPE_CHECKING:
    from collections.abc import Callable
    from pathlib import Path

    from nornir_etcd.lab import Lab

pytestmark = pytest.mark.lab

LEFT = "ls /var/lib /dev/shm; ctr --namespace=k8s.io containers ls -q; pgrep -x etcd; pgrep -f 'rehearsa[l]' || :"
"""Prints what a rehearsal may leave on a host, and that the host's own etcd was not restarted."""
PLACES = ((), ("--set", "etcd_rehearsal_host=node-3"))


@pytest.fixture(autouse=True)
def _without_programs(monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> None:
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("PATH", os.defpath)


@pytest.fixture
def workspace(fresh_lab: Lab, tmp_path: Path) -> Workspace:
    made = Workspace(fresh_lab, tmp_path)
    made.inventory()
    made.deployed()
    return made


def on_all(lab: Lab, command: str) -> list[str]:
    return [node.run(command).stdout for node in lab.nodes]


def store_backup(workspace: Workspace, change: Callable[[bytes], bytes] = bytes, **fields: str) -> None:
    nr = workspace.nornir()
    ((cluster,), _) = clusters_in(nr.inventory)
    try:
        client = etcd_client(nr.inventory.hosts["node-2"], nr.config, cluster.member("node-2"))
        client.put("/registry/secrets/shop/db", "k8s:enc:kms:v2:vault:ciphertext")
        manifest = backups.manifest(client).model_copy(update=fields)
        backups.stored(FolderStore(workspace.directory / "backups"), manifest, change(backups.database(client)))
    finally:
        nr.close_connections()


def rehearse(workspace: Workspace, *words: str) -> Run:
    return workspace.finish(workspace.start("backup", "check", "--rehearse", *words))


def cache_programs(cache: Path, release: str, mark: Path) -> None:
    """Leave programs as release 0.2.0 has cached them. They create a file if they are run."""
    script = f"#!/bin/sh\ntouch {mark}\n".encode()
    listing = "".join(f"{hashlib.sha256(script).hexdigest()}  {name}\n" for name in ("etcd", "etcdutl")).encode()
    folder = cache / "nornir-etcd/etcd" / f"{release[:3]}-{hashlib.sha256(listing).hexdigest()[:16]}"
    folder.mkdir(mode=0o700, parents=True)
    for name, content in {"etcd": script, "etcdutl": script, "SHA256SUMS": listing}.items():
        (folder / name).write_bytes(content)
        (folder / name).chmod(0o700)


@each_release()
def test_a_backup_is_proven_on_a_host_and_neither_it_nor_the_cache_chooses_a_program(
    fresh_lab: Lab, tmp_path: Path, monkeypatch: pytest.MonkeyPatch, release: str
) -> None:
    workspace = Workspace(fresh_lab, tmp_path)
    workspace.inventory(data=version_setting(release) | ONE_LEADER)
    workspace.deployed()
    monkeypatch.setenv("XDG_CACHE_HOME", str(tmp_path / "cache"))
    cache_programs(tmp_path / "cache", release, tmp_path / "was-run")
    cached = set((tmp_path / "cache").rglob("*"))
    store_backup(workspace, image="127.0.0.1:1/forged/etcd:3.5.16-0")
    secrets = "Secrets: 1 with KMS plugin vault"
    before = on_all(fresh_lab, LEFT)
    follower = min({"node-1", "node-2"} - {leader(workspace)})
    for place, host in zip(PLACES, (follower, "node-3"), strict=True):
        run = rehearse(workspace, *place)
        assert run.code == 0, run.err
        data = "1 key .*revision 2,.*same hash"
        assert re.search(rf"Z: test restore passed .* \d+\.\d s.*{data}.*{secrets}\n", run.out + run.err)
        (proof,) = (tmp_path / "backups").rglob("*pro*")
        assert json.loads(proof.read_text())["host"] == host
    assert on_all(fresh_lab, LEFT) == before
    assert (set((tmp_path / "cache").rglob("*")), (tmp_path / "was-run").exists()) == (cached, False)
    verified = workspace.verify().cluster
    note, counted = verified["notes"]
    assert counted == f"the last test restore counted {secrets}"
    assert [(row["provider"], row["count"]) for row in verified["backup"]["encryption"]] == [("kms", 1)]
    assert re.fullmatch("newest backup.* ago.*test restore.* ago.* [0-9.]+ m?s", note)


def test_a_backup_of_3_4_is_proven_with_the_user_of_a_service(systemd_lab: Lab, tmp_path: Path) -> None:
    workspace = in_place.adopted(systemd_lab, "systemd", tmp_path, version=older_minor())
    assert [step["status"] for step in workspace.run("nightly").cluster["plan"]] == ["done", "done"]


def test_a_backup_of_another_minor_release_names_what_is_needed(workspace: Workspace) -> None:
    store_backup(workspace, etcd_version="3.4.23")
    for place, remedy in zip(PLACES, ("install etcd and etcdctl 3.4", "set etcd_version"), strict=True):
        run = rehearse(workspace, *place)
        assert (run.code, len(run.err.splitlines()), remedy in run.err) == (NOT_CHECKED, 1, True), run.err


def test_a_database_that_etcd_rejects_is_damaged(workspace: Workspace) -> None:
    def overwritten(snapshot: bytes) -> bytes:
        database = bytes(len(snapshot) - 32)
        return database + hashlib.sha256(database).digest()

    store_backup(workspace, overwritten)
    before = on_all(workspace.lab, LEFT)
    for place in PLACES:
        run = rehearse(workspace, *place)
        assert (run.code, "its snapshot cannot be restored" in run.err) == (1, True), run.err
    assert on_all(workspace.lab, LEFT) == before


def test_it_needs_no_forwarding_by_sshd(workspace: Workspace) -> None:
    store_backup(workspace)
    on_all(workspace.lab, "sed -i 's/^/no-port-forwarding /' /root/.ssh/authorized_keys")
    try:
        run = rehearse(workspace)
    finally:
        on_all(workspace.lab, "sed -i 's/^no-port-forwarding //' /root/.ssh/authorized_keys")
    assert run.code == 0, run.err
    on_all(workspace.lab, "while pgrep -f 'dev/tc[p]'; do sleep 0.1; done")


def test_hosts_keep_nothing_if_the_controller_is_killed(workspace: Workspace) -> None:
    store_backup(workspace)
    assert workspace.run("move-leader", "--to", "node-3").code == 0
    node = workspace.lab.node("node-1")
    before = node.run(LEFT).stdout
    process = workspace.start("backup", "check", "--rehearse")
    node.run(f"until [ -d {MEMORY_FOLDER_PREFIX}-*/run/data ]; do sleep 0.01; done")
    os.kill(process.pid, signal.SIGKILL)
    process.wait(10)
    node.run("while pgrep -f 'rehearsa[l]'; do sleep 0.1; done")
    assert node.run(LEFT).stdout == before


def test_without_room_the_backup_is_saved_and_the_night_continues(fresh_lab: Lab, tmp_path: Path) -> None:
    workspace = deployed(fresh_lab, tmp_path, **NIGHTLY_QUOTA)
    little_memory = "echo 'MemAvailable: 204800 kB' >/run/meminfo && mount --bind /run/meminfo /proc/meminfo"
    try:
        fresh_lab.run("node-1", little_memory)
        for name in ("node-2", "node-3"):
            fresh_lab.run(name, "mount -t tmpfs -o size=64m tmpfs /dev/shm")
        first = workspace.run("nightly", *MAIL)
        assert (first.code, [step["status"] for step in first.cluster["plan"]]) == (NOT_CHECKED, ["done", "skipped"])
        for part in ("test restore failed", "memory, found 200 MiB", "/dev/shm, found 64 MiB", "etcd_rehearsal_host"):  # noqa: S108
            assert part in first.out
        assert "the test restore was skipped" in workspace.run("nightly", *MAIL).out, "it is mailed again"
        fragment(fresh_lab)
        run = workspace.run("nightly", *DUE)
        assert run.code == NOT_CHECKED, run.out
        assert {"save-backup", "defragment", "issue-certificate"} <= {
            step["action"] for step in run.cluster["plan"] if step["status"] == "done"
        }
        assert rehearse(workspace, *PLACES[1]).code == 0, "the remedy works"
    finally:
        fresh_lab.run("node-1", "umount /proc/meminfo")
        for name in ("node-2", "node-3"):
            fresh_lab.run(name, "umount /dev/shm")
