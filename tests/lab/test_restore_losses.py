"""What a backup or a restore cannot keep is said beforehand, and a lost key costs no data."""

import shutil

import pytest

from nornir_etcd.model.backup_manifest import BackupManifest
from tests.lab.membership import await_no_leader
from tests.lab.runs import succeed
from tests.lab.workspace import ETCDCTL, Workspace
from tests.mentions import Mentions
from tests.unit.backups.samples import key_file

pytestmark = pytest.mark.lab

PKI = "/etc/kubernetes/pki"
V2 = (
    f"curl -s --cacert {PKI}/ca.pem --cert {PKI}/etcd.pem --key {PKI}/etcd-key.pem "
    "https://127.0.0.1:2379/v2/keys/network/config"
)
ONE_HOST = {"node-2": None, "node-3": None}


def assert_needs_consent(workspace, *words):
    before = workspace.containers()
    refused = workspace.run(*words, "--confirm", "example")
    (refusal,) = refused.cluster["refused"]
    assert (refused.code, refusal["code"], workspace.containers()) == (3, "confirm.loss", before), refused.out
    assert refused.out.partition("\n")[0] == Mentions("v2 API", "--accept-loss")


def test_keys_of_the_v2_api_are_only_dropped_with_consent(fresh_lab, tmp_path):
    workspace = Workspace(fresh_lab, tmp_path)
    workspace.inventory(data={"etcd_extra_args": {"enable-v2": "true"}})
    workspace.deploy()
    succeed(workspace, "backup", "create")
    fresh_lab.run("node-1", f"{V2} -X PUT -d value=10.244.0.0/16 && {ETCDCTL} put a b")
    assert_needs_consent(workspace, "restore")
    saved = workspace.run("backup", "create")
    assert (saved.code, saved.out.partition("\n")[0]) == (1, Mentions("incomplete", "v2 API"))

    for node in ("node-2", "node-3"):
        fresh_lab.wipe(node)
    await_no_leader(fresh_lab, "node-1")
    assert_needs_consent(workspace, "recover")
    assert "10.244.0.0/16" in fresh_lab.run("node-1", V2).stdout
    recovered = workspace.run("recover", "--confirm", "example", "--accept-loss")
    assert recovered.cluster["outcome"] == "changed", recovered.out
    assert "Key not found" in fresh_lab.run("node-1", V2).stdout

    assert_needs_consent(workspace, "restore")
    restored = workspace.run("restore", "--confirm", "example", "--accept-loss")
    assert restored.cluster["outcome"] == "changed", restored.out
    assert fresh_lab.run("node-1", f"{ETCDCTL} get a --print-value-only").stdout == "b\n"


def test_a_copy_and_a_controller_without_the_key_get_the_data_and_a_new_ca(fresh_lab, tmp_path):
    workspace = Workspace(fresh_lab, tmp_path)
    workspace.inventory(hosts=ONE_HOST)
    workspace.deployed()
    former = (tmp_path / "certs/example/ca.pem").read_bytes()
    fresh_lab.run("node-1", f"{ETCDCTL} put a b")
    succeed(workspace, "backup", "create")

    def assert_restored(name, *words):
        fresh_lab.wipe("node-1")
        shutil.rmtree(tmp_path / "certs")
        run = succeed(workspace, "restore", "--confirm", name, *words)
        assert (tmp_path / f"certs/{name}/ca.pem").read_bytes() != former
        assert fresh_lab.run("node-1", f"{ETCDCTL} get a --print-value-only").stdout == "b\n"
        return run

    workspace.inventory(data={"deploy_name": "copy"}, hosts=ONE_HOST)
    assert_restored("copy", "--from", "example")

    (path,) = (tmp_path / "backups/example").glob("*Z.json")
    manifest = BackupManifest.from_bytes(path.read_bytes(), "")
    lost = manifest.key_archive.model_copy(update={"recipients": (key_file(tmp_path / "lost"),)})
    path.write_bytes(manifest.model_copy(update={"key_archive": lost}).to_bytes())
    workspace.inventory(hosts=ONE_HOST)
    fresh_lab.wipe("node-1")
    refused = workspace.run("restore", "--confirm", "example")
    assert (refused.code, [refusal["code"] for refusal in refused.cluster["refused"]]) == (3, ["confirm.new_ca"])
    assert Mentions("cannot be decrypted", "certs/backup.key", "--accept-new-ca") in refused.cluster["refusals"]
    assert Mentions("CA has changed") in assert_restored("example", "--accept-new-ca").cluster["notes"]
