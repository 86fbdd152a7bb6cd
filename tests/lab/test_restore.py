"""A whole cluster gets the data of a backup: under writes and watchers, onto empty hosts, and back if it fails."""

from __future__ import annotations

import gzip
import shutil
from contextlib import closing
from typing import TYPE_CHECKING

import pyrage
import pytest
from nornir import InitNornir

from nornir_etcd.engine.inventory import clusters_in
from nornir_etcd.etcd_client.route import etcd_client
from nornir_etcd.model.backup_manifest import BackupManifest
from nornir_etcd.plan.data.restoration import REVISION_BUMP
from tests.contract.backups import database
from tests.faults.boundaries import Watched
from tests.faults.faults import wait_for
from tests.lab import apiserver
from tests.lab.releases import each_release, version_setting
from tests.lab.workspace import ETCDCTL, MANIFEST, Workspace
from tests.mentions import Mentions
from tests.unit.backups.samples import key_file
from tests.unit.backups.snapshots import S390X, zipped

if TYPE_CHECKING:
    from collections.abc import Iterator
    from pathlib import Path

    from etcd3 import MultiEndpointEtcd3Client

    from nornir_etcd.lab import Lab
    from tests.lab.workspace import Run

pytestmark = [pytest.mark.lab, each_release()]

NODES = ("node-1", "node-2", "node-3")
NODE = NODES[0]
TIMEOUT = 20.0
PKI = "/etc/kubernetes/pki"
DATA = "ls -A /var/lib/etcd"
FILES = {"cafile": f"{PKI}/client/ca.crt", "certfile": f"{PKI}/client/tls.crt", "keyfile": f"{PKI}/client/tls.key"}
PLACE = f"""
set -eu
mkdir -p -m 0700 {PKI}/client
cp -L {PKI}/ca.pem {FILES["cafile"]}
cp -L {PKI}/etcd.pem {FILES["certfile"]}
cp -L {PKI}/etcd-key.pem {FILES["keyfile"]}
"""


@pytest.fixture
def workspace(fresh_lab: Lab, tmp_path: Path, release: str) -> Workspace:
    """Three members."""
    made = Workspace(fresh_lab, tmp_path)
    made.inventory(data=version_setting(release))
    made.deployed()
    return made


class Client:
    """Reads and writes through the first member."""

    def __init__(self, workspace: Workspace) -> None:
        config = str(workspace.directory / "config.yaml")
        self.nr = InitNornir(config_file=config, logging={"enabled": False})
        (self.cluster,), _ = clusters_in(self.nr.inventory)
        self.member = self.cluster.members[0]

    def close(self) -> None:
        self.nr.close_connections()

    @property
    def etcd(self) -> MultiEndpointEtcd3Client:
        return etcd_client(self.nr.inventory.hosts[self.member.name], self.nr.config, self.member)

    def put(self, *names: str) -> None:
        for name in names:
            self.etcd.put(name, "value")

    def has(self, name: str) -> bool:
        return self.etcd.get(name)[0] is not None


@pytest.fixture
def client(workspace: Workspace, monkeypatch: pytest.MonkeyPatch) -> Iterator[Client]:
    monkeypatch.chdir(workspace.directory)
    with closing(Client(workspace)) as made:
        yield made


def back_up(workspace: Workspace, *words: str) -> Path:
    """Store a backup and return the path of its manifest."""
    run = workspace.run("backup", "create", *words)
    assert run.code == 0, f"{run.out}\n{run.err}"
    (manifest,) = (workspace.directory / "backups/example").glob("*.json")
    return manifest


def actions(run: Run, status: str = "done") -> list[str]:
    found = (step["action"] for step in run.cluster["plan"] if step["status"] == status)
    return list(dict.fromkeys(found))


def test_all_members_get_the_backup_while_clients_are_stopped_and_revisions_only_grow(
    workspace: Workspace, client: Client
) -> None:
    lab = workspace.lab
    client.put("before", "before/2")
    manifest = BackupManifest.from_bytes(back_up(workspace).read_bytes(), "")
    client.put("after")
    lab.run(NODE, PLACE)
    apiserver.place(lab, NODE, lingers=apiserver.FOREVER, **FILES)
    wait_for(lambda: apiserver.counter(lab, NODE) >= 5, "5 writes")

    refused = workspace.run("restore")
    assert refused.code == 3
    assert [refusal["code"] for refusal in refused.cluster["refused"]] == ["confirm.restore"]
    assert Mentions("(example)", "--confirm") in refused.out.splitlines()
    assert apiserver.restarts(lab, NODE) == 0
    run = workspace.run("restore", "--confirm", "example")
    assert run.code == 0, f"{run.out}\n{run.err}"
    assert not run.amiss
    assert actions(run) == [
        "fetch-backup",
        "issue-apiserver",
        "place-apiserver-files",
        "restore-data",
        "stop-apiserver",
        "stop-member",
        "replace-data",
        "start-restored-member",
        "compare-data",
        "start-apiserver",
        "keep-former-data",
    ]
    assert (client.has("before"), client.has("before/2"), client.has("after")) == (True, True, False)
    wait_for(lambda: len(apiserver.starts(lab, NODE)) == 2 and apiserver.counter(lab, NODE) >= 5, "it writes again")
    revisions = [int(line.text.rpartition("=")[2]) for line in apiserver.log(lab, NODE) if "revision=" in line.text]
    assert revisions == sorted(set(revisions))
    assert revisions[-1] > REVISION_BUMP
    # A watch that continues where it was must be told that it has missed something.
    watch = lab.run(NODE, f"timeout 10 {ETCDCTL} watch --rev={manifest.revision + 2} after 2>&1", check=False)
    assert "required revision has been compacted" in watch.stdout
    for node in NODES:
        assert len(lab.run(node, f"{DATA} | grep removed").stdout.split()) == 1
        assert lab.run(node, "ls /etc/kubernetes").stdout.split() == ["manifests", "pki"] + (
            ["stand-in"] if node == NODE else []
        )
    assert workspace.deploy("--dry-run").cluster["outcome"] == "unchanged"


def test_three_new_hosts_and_a_new_controller_get_all_even_if_that_is_killed_in_between(
    workspace: Workspace, client: Client
) -> None:
    """The CAs come out of the backup, so that the clients of the former cluster are clients of this one."""
    identity = pyrage.x25519.Identity.generate()
    key = workspace.directory / "backup.key"
    key.touch(mode=0o600)
    key.write_text(f"{identity}\n")
    words = (f"--set=etcd_backup_recipients={identity.to_public()}", f"--set=etcd_backup_identity={key}")
    client.put("before")
    back_up(workspace, *words)
    certificates = workspace.directory / "certs/example"
    ca = (certificates / "ca.pem").read_bytes()
    shutil.rmtree(certificates)
    for node in NODES:
        workspace.lab.wipe(node)

    with Watched(workspace, "restore", "--confirm", "example", *words) as killed:
        killed.step("step-started", "replace-data")
        killed.kill()
    assert workspace.deploy(code=3).out.partition("\n")[0] == Mentions("restore is unfinished", without=["deployed"])
    run = workspace.run("restore", "--confirm", "example", *words)
    assert run.code == 0, f"{run.out}\n{run.err}"
    assert "fetch-backup" not in actions(run)
    assert not run.amiss
    assert (certificates / "ca.pem").read_bytes() == ca
    assert not (certificates / "restore").exists()
    with closing(Client(workspace)) as later:
        assert later.has("before")


def test_a_dead_cluster_comes_back_on_other_hosts_with_other_addresses(
    wiped_wide_lab: Lab, tmp_path: Path, release: str
) -> None:
    workspace = Workspace(wiped_wide_lab, tmp_path)
    names = [node.name for node in wiped_wide_lab.nodes]
    former = names[0]
    new = names[2:]
    workspace.inventory(data=version_setting(release), hosts=dict.fromkeys(names[1:]))
    workspace.deployed()
    workspace.lab.run(former, f"{ETCDCTL} put before value")
    back_up(workspace)
    workspace.lab.kill(former)

    workspace.inventory(data=version_setting(release), hosts=dict.fromkeys(names[:2]))
    run = workspace.run("restore", "--confirm", "example")
    assert run.code == 0, f"{run.out}\n{run.err}"
    assert not run.amiss
    assert Mentions(former, "switched off") in run.out.splitlines()
    assert workspace.lab.run(new[0], f"{ETCDCTL} get before --print-value-only").stdout == "value\n"
    assert workspace.deploy("--dry-run").cluster["outcome"] == "unchanged"
    workspace.lab.wipe(new[1])
    run = workspace.run("members", "apply", "--yes", "--accept-no-margin")
    assert run.code == 0, f"{run.out}\n{run.err}"


def test_a_restore_that_fails_puts_the_former_state_back(workspace: Workspace, client: Client) -> None:
    client.put("before")
    path = back_up(workspace)
    manifest = BackupManifest.from_bytes(path.read_bytes(), "")
    path.write_bytes(manifest.model_copy(update={"keys": manifest.keys + 1}).to_bytes())
    client.put("after")
    before = workspace.lab.run(NODE, f"cat {MANIFEST}").stdout
    run = workspace.run("restore", "--confirm", "example")
    assert run.code != 0
    assert Mentions("restored", "number of keys") in run.out.splitlines()
    assert Mentions("put back", "all hosts") in run.out.splitlines()
    assert client.has("after")
    assert workspace.lab.run(NODE, f"cat {MANIFEST}").stdout == before
    assert workspace.deploy("--dry-run").cluster["outcome"] == "unchanged"


def test_an_api_server_is_not_killed_if_no_kubelet_could_start_it_again(workspace: Workspace) -> None:
    lab = workspace.lab
    back_up(workspace)
    apiserver.place(lab, NODE)
    wait_for(lambda: apiserver.alive(lab, NODE), "a write")
    lab.run(NODE, "pkill -STOP -x kubelet")
    try:
        run = workspace.run("restore", "--confirm", "example", "--set=etcd_start_timeout=3")
    finally:
        lab.run(NODE, "pkill -CONT -x kubelet")
    assert actions(run, "failed") == ["stop-apiserver"], run.out
    assert (lab.root(NODE) / apiserver.MANIFEST[1:]).exists()
    written = apiserver.counter(lab, NODE)
    wait_for(lambda: apiserver.counter(lab, NODE) > written, "another write")
    assert apiserver.restarts(lab, NODE) == 0


def test_the_keys_that_the_data_needs_are_named_beforehand(workspace: Workspace, client: Client) -> None:
    client.etcd.put("/registry/secrets/shop/db", b"k8s:enc:aescbc:v1:key1:" + bytes(32))
    back_up(workspace)
    (workspace.directory / "snapshot.gz").write_bytes(gzip.compress(database(client.etcd)))
    needed = Mentions("aescbc key key1", "secrets (1)")
    for source in ("--backup=newest", "--file=snapshot.gz"):
        assert needed in workspace.run("restore", "--dry-run", source).cluster["notes"]
    assert needed in workspace.run("restore").cluster["refusals"], "the confirmation has it"
    run = workspace.run("restore", "--confirm=example", "--file=snapshot.gz")
    assert (run.code, run.cluster["outcome"]) == (0, "changed"), run.out + run.err


def test_packed_snapshots_are_restored_and_one_of_the_other_byte_order_is_refused(
    workspace: Workspace, client: Client
) -> None:
    folder = workspace.directory
    recipient = key_file(folder / "key")
    client.put("before")
    archive = back_up(workspace, f"--set=etcd_backup_recipients={recipient}").with_suffix(".tar.zst.age")
    client.put("between")
    (folder / "rke").write_bytes(zipped({"state": b"{}", "backup/etcd": gzip.compress(database(client.etcd))}))
    client.put("after")
    common = ("restore", "--confirm=example", f"--set=etcd_backup_identity={folder / 'key'}")

    run = workspace.run(*common, f"--file={S390X}")
    assert (run.code != 0, run.cluster["plan"]) == (True, [])
    assert Mentions("big-endian", "s390x") in run.out.splitlines()
    run = workspace.run(*common, "--backup=newest", "--dry-run")
    assert f"backup {archive.name.partition('.')[0]}" in run.out
    assert "archive verified" in workspace.finish(workspace.start("backup", "check", "newest")).out

    for file, keys in ((folder / "rke", ["before", "between"]), (archive, ["before"])):
        run = workspace.run(*common, f"--file={file}")
        assert run.code == 0, run.out
        assert workspace.lab.run(NODE, f"{ETCDCTL} get a c --keys-only").stdout.split() == keys
