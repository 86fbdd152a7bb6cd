"""A backup brings the cluster back on a control plane that kubeadm has built again: see docs/incidents/disaster.md."""

from __future__ import annotations

import base64
import json
import shutil
from typing import TYPE_CHECKING, NamedTuple

import pytest

from nornir_etcd.lab.kubernetes import control_plane
from tests.faults.boundaries import Watched
from tests.kubernetes.plane import Plane, eventually
from tests.kubernetes.shop import CONFIG, MANIFEST, encrypt, key_of
from tests.kubernetes.test_kubeadm_afterwards import IGNORED
from tests.lab.adoption import wrong
from tests.mentions import Mentions

if TYPE_CHECKING:
    from pathlib import Path

pytestmark = [pytest.mark.lab, pytest.mark.parametrize("plane", [1], indirect=True, ids=["one-host"])]

HOST = "node-1"
PKI = "/etc/kubernetes/pki"
RESTORE = ("restore", "--confirm", "etcd")
TOKEN_SECRET = {
    "apiVersion": "v1",
    "kind": "Secret",
    "type": "kubernetes.io/service-account-token",
    "metadata": {"name": "ci", "annotations": {"kubernetes.io/service-account.name": "ci"}},
}


class Lost(NamedTuple):
    """What is left of a lost cluster: a token that a client has, and the archive of the backup."""

    token: str
    archive: Path


def lose_and_rebuild(plane: Plane, *, then_bare: bool = False) -> Lost:
    """Back up a cluster with a token and an encrypted Secret. Then install its host again, and run `kubeadm init`."""
    lab = plane.lab
    folder = plane.workspace.directory
    control_plane.build(lab, version=plane.release, size=1)
    encrypt(lab, [HOST], "key1")
    plane.adopt()
    lab.node(HOST).write("/root/token.json", json.dumps(TOKEN_SECRET))
    plane.kubectl("create serviceaccount ci")
    plane.kubectl("create --filename /root/token.json")
    plane.kubectl("create secret generic db --from-literal password=first")
    token = eventually(lambda: plane.kubectl("get secret ci --output jsonpath={.data.token}"), "a token")
    plane.run("backup", "create")
    if then_bare:
        plane.run("backup", "create", "--set", "etcd_backup_content=database")
    lab.node(HOST).wipe()
    control_plane.build(lab, version=plane.release, size=1)
    return Lost(base64.b64decode(token).decode(), next((folder / "backups/etcd").glob("*.tar.zst*")))


def accepts(plane: Plane, token: str) -> bool:
    plane.lab.node(HOST).write("/root/header", f"Authorization: Bearer {token}\n", 0o600)
    ask = "curl -sk --noproxy '*' -o /dev/null -w '%{http_code}' -H @/root/header https://127.0.0.1:6443/api"
    return plane.lab.run(HOST, ask).stdout == "200"


def password(plane: Plane) -> bytes:
    ask = "kubectl get secret db --output jsonpath={.data.password}"
    return base64.b64decode(plane.lab.run(HOST, ask, check=False).stdout)


def checksums(plane: Plane) -> set[str]:
    return set(plane.lab.run(HOST, f"find {PKI} {MANIFEST} -type f | xargs sha256sum").stdout.splitlines())


def test_the_old_workspace_restores_tokens_and_secrets_and_kubeadm_keeps_them(plane: Plane) -> None:
    lost = lose_and_rebuild(plane)
    certificates = plane.workspace.directory / "certs/etcd"
    old = {name: (certificates / name).read_bytes() for name in ("ca.pem", "ca-key.pem")}
    before = checksums(plane)
    public_key = plane.lab.run(HOST, f"cat {PKI}/sa.pub").stdout
    key_id = json.loads(base64.urlsafe_b64decode(lost.token.partition(".")[0] + "=="))["kid"]

    planned = plane.run("restore", "--dry-run")
    assert planned.steps("add-keys")[0]["reason"] == Mentions(key_id[:16], "aesgcm key key1")
    assert (checksums(plane), (certificates / "ca.pem").read_bytes()) == (before, old["ca.pem"])

    restored = plane.run(*RESTORE)
    assert accepts(plane, lost.token)
    assert password(plane) == b"first"
    assert accepts(plane, plane.kubectl("create token ci").strip())
    assert {line.split()[1] for line in before - checksums(plane)} == {f"{PKI}/sa.pub", MANIFEST}
    assert plane.lab.run(HOST, f"cat {PKI}/sa.pub").stdout.startswith(public_key)
    assert plane.lab.run(HOST, f"stat -c %a {PKI}/encryption-config.yaml").stdout == "600\n"
    (former,) = certificates.glob("former-*")
    assert {name: (former / name).read_bytes() for name in old} == old
    files = b"".join(path.read_bytes() for path in plane.workspace.directory.rglob("*") if path.is_file())
    assert key_of("key1") not in planned.out + restored.out + restored.err + files.decode(errors="replace")
    assert wrong(plane.run("verify")) == {"backup.keys"}, "kubeadm has made a new CA"
    plane.run("backup", "create")
    assert wrong(plane.run("verify")) == set()

    control_plane.run_kubeadm(plane.lab.node(HOST), f"upgrade apply {plane.lab.kubernetes_version} --yes {IGNORED}")
    assert plane.flags(HOST, "kube-apiserver")["encryption-provider-config"] == f"{PKI}/encryption-config.yaml"
    assert accepts(plane, lost.token)
    assert password(plane) == b"first"


def test_a_backup_of_the_database_alone_gets_the_keys_of_the_one_before(plane: Plane) -> None:
    lost = lose_and_rebuild(plane, then_bare=True)
    restored = plane.run(*RESTORE)
    assert Mentions("lacks the API servers' keys, so those of backup") in restored.cluster["notes"]
    assert accepts(plane, lost.token)
    assert password(plane) == b"first"


def test_a_new_workspace_refuses_a_loss_and_its_steps_avoid_it(plane: Plane) -> None:
    lost = lose_and_rebuild(plane)
    folder = plane.workspace.directory
    old = folder.rename(folder.with_name("old"))
    plane.adopt()
    bare = (*RESTORE, "--file", str(old / lost.archive.relative_to(folder)))  # Only the database of a file is used.
    shutil.copytree(old, folder, ignore=shutil.ignore_patterns("certs", "known_hosts"), dirs_exist_ok=True)
    before = checksums(plane)

    refused = plane.workspace.run(*bare)
    (refusal,) = refused.cluster["refused"]
    assert (refusal["code"], refused.cluster["plan"], checksums(plane)) == ("confirm.loss", [], before)
    assert refusal["remedy"] == Mentions("add the aesgcm key key1", "add the flag", "--accept-loss")

    accepted = plane.run(*bare, "--accept-loss")
    assert Mentions("sa.key", "tokens are rejected") in accepted.cluster["notes"]
    assert password(plane) == b""

    encrypt(plane.lab, [HOST], "key1")  # the steps of the refusal
    assert password(plane) == b"first"
    assert Mentions("unreadable") not in plane.run(*bare, "--dry-run").cluster["notes"]
    assert not accepts(plane, lost.token)

    # The host gets a key of its own under the same name, and the controller loses its CA.
    plane.lab.run(HOST, f"sed -i 's#{key_of('key1')}#{key_of('other')}#' {CONFIG}")
    shutil.rmtree(folder / "certs")
    with Watched(plane.workspace, *RESTORE) as killed:
        killed.step("step-started", "start-restored-member")
        killed.kill()
    assert plane.run(*RESTORE).steps("add-keys")
    assert accepts(plane, lost.token)
    assert password(plane) == b"first"
    keys = plane.lab.run(HOST, f"cat {CONFIG}").stdout
    assert keys.index(key_of("other")) < keys.index(key_of("key1"))
