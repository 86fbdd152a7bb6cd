"""Several copies of one workspace: an outdated one, and a clone that has no certificates at all."""

from __future__ import annotations

import shutil
from typing import TYPE_CHECKING

import pytest

from nornir_etcd.lab.clusters import build
from nornir_etcd.lab.reset import wipe_hosts
from nornir_etcd.model.backup_manifest import BackupManifest
from tests.lab import leaks
from tests.lab.adoption import adopt
from tests.lab.in_place import adopted
from tests.lab.membership import want
from tests.lab.runs import actions, ask_safe_to_stop, succeed
from tests.lab.workspace import Workspace
from tests.mentions import Mentions

if TYPE_CHECKING:
    from pathlib import Path

    from nornir_etcd.lab import Lab
    from tests.lab.workspace import Run

pytestmark = pytest.mark.lab

PKI = "/etc/kubernetes/pki"
SHARING = {"etcd_ca": "intermediate", "etcd_shared_ca_dir": "ca"}
ROTATE = ("certs", "rotate-ca", "--force")


def workspace(lab: Lab, directory: Path, **data: object) -> Workspace:
    directory.mkdir()
    made = Workspace(lab, directory)
    made.inventory(data=data)
    shutil.copy(lab.key_file.with_suffix(".pub"), directory / "backup.pub")
    return made


def copy(source: Workspace, target: Workspace, folder: str) -> None:
    shutil.copytree(source.directory / folder, target.directory / folder, dirs_exist_ok=True)


def keys_on_hosts(lab: Lab) -> list[str]:
    """The lines of all private keys that the hosts use."""
    found = f"cd {PKI}; cat *-key.pem *.key etcd/*.key 2>/dev/null || true"
    lines = (line for node in lab.nodes for line in lab.run(node.name, found).stdout.splitlines())
    keys = [line for line in lines if len(line) >= leaks.SHORTEST and "-----" not in line]
    assert keys
    return keys


def codes(run: Run) -> set[str]:
    assert (run.code, run.cluster["plan"]) == (3, []), run.out
    return {refusal["code"] for refusal in run.cluster["refused"]}


def test_a_renewed_certificate_stays_whichever_copy_runs(fresh_lab: Lab, tmp_path: Path) -> None:
    alice, bob = (workspace(fresh_lab, tmp_path / name, etcd_ca="intermediate") for name in ("alice", "bob"))
    alice.deploy()
    copy(alice, bob, "certs")
    first = keys_on_hosts(fresh_lab)
    succeed(alice, "certs", "renew", "--force")
    renewed = keys_on_hosts(fresh_lab)
    assert renewed != first
    assert actions(bob.deploy()) == actions(succeed(bob, "certs")) == []
    assert bob.verify().amiss == []

    # A file that must be written again beside the key does not bring the former key back.
    fresh_lab.run("node-2", f"chmod 666 {PKI}/etcd/etcd.pem")
    assert actions(succeed(bob, "certs")) == ["place-files"]
    for folder in ("members", "apiservers"):
        shutil.rmtree(alice.directory / "certs/example" / folder)
    assert actions(alice.deploy()) == []
    assert keys_on_hosts(fresh_lab) == renewed

    succeed(bob, "certs", "renew", "--force")
    assert keys_on_hosts(fresh_lab) != renewed
    assert alice.verify().amiss == []


def test_a_renewal_that_has_not_reached_a_host_is_finished(fresh_lab: Lab, tmp_path: Path) -> None:
    alice = workspace(fresh_lab, tmp_path / "alice")
    alice.deploy()
    fresh_lab.run("node-2", f"cp -a {PKI}/etcd {PKI}/before")
    succeed(alice, "certs", "renew", "--force")
    renewed = keys_on_hosts(fresh_lab)
    fresh_lab.run("node-2", f"cp {PKI}/before/etcd*.pem {PKI}/etcd/")
    (finding,) = alice.verify().findings("cert.placed", "warning")
    assert (finding["subject"], finding["remedy"]) == ("node-2", Mentions("`nornir-etcd certs`"))
    assert actions(succeed(alice, "certs")) == ["place-files"]
    assert keys_on_hosts(fresh_lab) == renewed


@pytest.mark.parametrize("ca", ["cluster", "intermediate", "dedicated"])
def test_a_clone_does_all_that_needs_no_signature_and_stores_no_key(fresh_lab: Lab, tmp_path: Path, ca: str) -> None:
    alice, clone = (workspace(fresh_lab, tmp_path / name, etcd_ca=ca) for name in ("alice", "clone"))
    alice.deploy()
    keys = keys_on_hosts(fresh_lab)
    assert clone.verify().amiss == alice.verify().amiss
    assert actions(clone.deploy()) == actions(succeed(clone, "certs")) == []
    assert "replace-manifest" in actions(clone.deploy("--set", "etcd_snapshot_count=20000"))
    for words in (("backup", "create"), ("maintain",), ("usage",), ("diagnose", "--duration", "5s")):
        succeed(clone, *words)
    ask_safe_to_stop(clone, "node-1", "--hold", "1m", code=0)
    ask_safe_to_stop(clone, "node-1", "--release", code=0)
    assert clone.verify("--no-ssh", code=4).cluster["members"][0]["healthy"] is None
    assert codes(clone.run("certs", "renew", "--force")) == {"ca.missing"}
    assert codes(clone.run(*ROTATE)) == {"ca.missing"}
    assert not list(leaks.files_with(keys, clone.directory))
    assert not (clone.directory / "certs").exists()
    assert keys_on_hosts(fresh_lab) == keys


def test_a_clone_of_an_adopted_cluster_borrows_a_certificate_that_is_only_for_clients(
    fresh_lab: Lab, tmp_path: Path
) -> None:
    clone = adopted(fresh_lab, "kubeadm", tmp_path)
    expected = clone.verify().amiss
    shutil.rmtree(clone.directory / "certs")
    run = clone.verify()
    assert run.amiss == expected
    (finding,) = run.findings("cert.controller", "ok")
    assert finding["message"].endswith(("healthcheck-client.crt", "apiserver-etcd-client.crt"))
    succeed(clone, "backup", "create")
    assert not list(leaks.files_with(keys_on_hosts(fresh_lab), clone.directory))
    assert clone.run("certs", "renew", "--force").code == 3


def test_the_ca_comes_back_although_a_clone_has_saved_the_last_backups(fresh_lab: Lab, tmp_path: Path) -> None:
    keep = {f"etcd_backup_keep_{rule}": 0 for rule in ("hourly", "daily", "weekly")} | {"etcd_backup_keep_last": 1}
    data = {"etcd_backup_store": str(tmp_path / "store"), **keep}
    alice, clone = (workspace(fresh_lab, tmp_path / name, **data) for name in ("alice", "clone"))
    alice.deploy()
    ca = fresh_lab.run("node-1", f"cat {PKI}/etcd/ca.pem").stdout
    assert Mentions("lacks the private key of the CA") in succeed(clone, "backup", "create").cluster["notes"]
    assert clone.verify().findings("backup.keys", "warning")
    for saving in (alice, clone, clone):
        succeed(saving, "backup", "create")
    assert len(list(tmp_path.glob("store/example/*.tar.zst"))) == 2
    assert not clone.verify().findings("backup.keys", "warning")
    wipe_hosts(fresh_lab)
    succeed(clone, "restore", "--confirm", "example")
    assert fresh_lab.run("node-1", f"cat {PKI}/etcd/ca.pem").stdout == ca


def test_ca_keys_that_adopt_has_left_on_the_hosts_stay_out_of_backups(fresh_lab: Lab, tmp_path: Path) -> None:
    build(fresh_lab, "kubeadm")
    saved = {}
    for name, options in (("declined", ["--no-ca-key"]), ("copied", [])):
        (tmp_path / name).mkdir()
        assert adopt(fresh_lab, tmp_path / name, *options).code == 0
        clone = Workspace(fresh_lab, tmp_path / name / "etcd")
        shutil.rmtree(clone.directory / "certs")
        succeed(clone, "backup", "create")
        assert not clone.verify().findings("backup.keys", "warning")
        (path,) = clone.directory.glob("backups/etcd/*Z.json")
        saved[name] = BackupManifest.from_bytes(path.read_bytes(), "")
    assert set(saved["copied"].ca_keys) >= set(saved["copied"].cas) != set()
    assert saved["declined"].ca_keys == ()
    names = {name: {file.name for file in manifest.key_archive.files} for name, manifest in saved.items()}
    assert names["declined"] == {name for name in names["copied"] if not name.endswith(("ca.key", "ca-key.pem"))}


def test_a_copy_behind_a_rotation_changes_nothing_until_it_has_the_shared_cas(fresh_lab: Lab, tmp_path: Path) -> None:
    alice, bob = (workspace(fresh_lab, tmp_path / name, **SHARING) for name in ("alice", "bob"))
    assert "export-cas" in actions(alice.deploy())
    assert not list(leaks.files_with(leaks.keys(alice.directory / "certs"), alice.directory / "ca"))
    copy(alice, bob, "ca")
    assert actions(succeed(bob, "certs")) == ["import-cas", "issue-client"]

    # Each run of Alice's ends in another phase of the rotation.
    for confirmations in ((), ("--clients-trust-new",), ("--clients-trust-new", "--clients-use-new")):
        succeed(alice, *ROTATE, *confirmations)
        before = [bob.fingerprint(node.name) for node in fresh_lab.nodes]
        for words in (("deploy",), ("certs", "renew", "--force"), ROTATE, ("members", "apply")):
            assert codes(bob.run(*words)) == {"ca.outdated"}, words
        (finding,) = bob.verify().findings("ca.outdated", "warning")
        assert finding["remedy"] == Mentions("git pull", "nornir-etcd certs")
        assert [bob.fingerprint(node.name) for node in fresh_lab.nodes] == before
        copy(alice, bob, "ca")
        assert actions(succeed(bob, "certs")) == ["import-cas", "issue-client"]
        assert actions(bob.deploy()) == []
    assert bob.verify().amiss == []
    succeed(bob, "certs", "renew", "--force")
    assert alice.verify().amiss == []


def test_a_clone_sees_a_cluster_that_only_runs_on_hosts_that_are_to_leave(fresh_lab: Lab, tmp_path: Path) -> None:
    alice, clone = (workspace(fresh_lab, tmp_path / name) for name in ("alice", "clone"))
    want(alice, 1)
    alice.deploy()
    want(clone, 2, absent=[1])
    assert codes(clone.run("deploy"))
    assert not (clone.directory / "certs").exists()
    assert clone.containers()["node-2"] == ""


def test_a_clone_makes_no_second_ca_even_for_empty_hosts(fresh_lab: Lab, tmp_path: Path) -> None:
    alice, clone = (workspace(fresh_lab, tmp_path / name, **SHARING) for name in ("alice", "clone"))
    succeed(alice, "certs")
    copy(alice, clone, "ca")
    ca = fresh_lab.run("node-1", f"cat {PKI}/etcd/ca.pem").stdout
    wipe_hosts(fresh_lab)
    assert codes(clone.run("deploy")) == {"ca.missing"}
    succeed(clone, "certs")
    clone.deploy()
    assert fresh_lab.run("node-1", f"cat {PKI}/etcd/ca.pem").stdout == ca
