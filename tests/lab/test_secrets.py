"""Every secret of a day's runs is searched for where it could be printed or left: on both sides, and in transit."""

from __future__ import annotations

from typing import TYPE_CHECKING

import pytest

from nornir_etcd.pki import keys
from tests.contract.registries import PASSWORD as REGISTRY_PASSWORD
from tests.contract.registries import USER as REGISTRY_USER
from tests.contract.registries import htpasswd, registry
from tests.contract.releases import DEBIAN
from tests.lab import leaks
from tests.lab.users import NODES, PASSWORD, Users
from tests.lab.workspace import Workspace
from tests.unit.images.archives import make, pack, saved_files

if TYPE_CHECKING:
    from collections.abc import Iterator
    from pathlib import Path

    from nornir_etcd.lab import Lab

pytestmark = pytest.mark.lab

PASSPHRASE = "PASSPHRASE-NOT-SHOWN"  # noqa: S105 - the point of the test
RUNS = (("deploy",), ("certs", "renew", "--force"), ("verify",), ("members", "plan"))


@pytest.fixture
def workspace(fresh_lab: Lab, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[Workspace]:
    """Its hosts want a password for sudo, its CA's key has a passphrase."""
    users = Users(Workspace(fresh_lab, tmp_path / "workspace"))
    for node in NODES:
        users.remove(node)
        users.add(node, sudo="ALL")
    passphrase = tmp_path / "passphrase"
    passphrase.touch(mode=0o600)
    passphrase.write_text(f"{PASSPHRASE}\n")
    own = {"etcd_sudo_password_env": "LAB_SUDO_PASSWORD", "etcd_ca_passphrase_file": str(passphrase)}
    users.inventory({node: {"data": own} for node in NODES})
    monkeypatch.setenv("LAB_SUDO_PASSWORD", PASSWORD)
    monkeypatch.setenv("REGISTRY_PASSWORD", REGISTRY_PASSWORD)
    yield users.workspace
    for node in NODES:
        users.remove(node)


def every_secret(folder: Path) -> list[str]:
    """All keys of a folder of certificates, the CA's also as it is without its passphrase, and every password."""
    encrypted = (folder / "example/ca-key.pem").read_bytes()
    bare = keys.dump_key(keys.load_key(encrypted, PASSPHRASE.encode())).decode().splitlines()[1:-1]
    words = [*leaks.password(PASSWORD), *leaks.password(REGISTRY_PASSWORD, REGISTRY_USER), PASSPHRASE]
    return [*leaks.keys(folder), *bare, *words]


def push(workspace: Workspace, folder: Path) -> None:
    """Push an image into a registry that wants a login."""
    with registry(folder / "registry", auth=htpasswd(folder / "htpasswd")) as server:
        tag = DEBIAN[0]
        (folder / "archives").mkdir()
        pack(folder / "archives/etcd.tar", saved_files(make(), f"registry.k8s.io/etcd:{tag}"))
        run, arguments = leaks.watched(
            workspace,
            *("images", "push", "--from", str(folder / "archives"), "--ca", str(server.ca)),
            *("--user", REGISTRY_USER, "--password-env", "REGISTRY_PASSWORD"),
            *("--set", f"registry={server.address}", "--set", f"etcd_version={tag}"),
            report=False,
        )
    assert run.code == 0, run.err
    assert ": pushed, sha256:" in run.out
    leaks.hold_nothing(workspace, run, arguments, every_secret(workspace.directory / "certs"))


def expose(workspace: Workspace) -> None:
    """Put the CA's key beside its certificate on a host, as a former release has done with a ca.pem that held both."""
    key = workspace.directory / "certs/example/ca-key.pem"
    with (workspace.lab.root("node-1") / "etc/kubernetes/pki/ca.pem").open("ab") as file:
        file.write(key.read_bytes())
    found = workspace.verify(code=1).findings("cert.exposed", "critical")
    assert [one["subject"] for one in found] == ["node-1"]


def test_no_secret_of_a_run_is_printed_or_left_anywhere_but_in_its_own_file(
    workspace: Workspace, tmp_path: Path
) -> None:
    certs = workspace.directory / "certs"
    known: list[str] = []
    for words in RUNS:
        run, arguments = leaks.watched(workspace, *words)
        assert run.code == 0, f"{words}\n{run.out}\n{run.err}"
        known += every_secret(certs)  # renewed keys, and those before them
        leaks.hold_nothing(workspace, run, arguments, known)
        if words == RUNS[0]:
            expose(workspace)  # the next run takes it out
    push(workspace, tmp_path)

    held = {path.relative_to(tmp_path): about for path, about in leaks.files_with(known, tmp_path)}
    assert {str(path) for path in held if path.parts[:2] != ("workspace", "certs")} == {"passphrase"}
    for node, disk in leaks.disks(workspace.lab).items():
        on_host = {path.relative_to(disk): about for path, about in leaks.files_with(known, disk)}
        assert on_host, node
        assert {path.name for path in on_host} == {"etcd-key.pem"}, node
        held |= on_host
    assert {(about.st_mode & 0o777, about.st_uid) for about in held.values()} == {(0o600, 0)}
