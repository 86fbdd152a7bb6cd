"""`nornir-etcd init`, and which template a workspace has."""

from __future__ import annotations

import base64
import os
import shutil
import subprocess
from datetime import UTC, datetime
from typing import TYPE_CHECKING

import pyrage
import pytest

from nornir_etcd import workspace
from nornir_etcd.exceptions import InventoryError
from nornir_etcd.pki.authority import make_authority
from nornir_etcd.pki.leaf import apiserver_request, client_request, issue, member_request
from nornir_etcd.signers.store import CertificateStore
from nornir_etcd.workspace import create_workspace, is_workspace, plan_update
from tests.mentions import Mentions
from tests.unit.folders import files_of
from tests.unit.program import PROGRAM, ROOT, run
from tests.unit.tools import need

if TYPE_CHECKING:
    from pathlib import Path

LAID_OUT = [
    "config.yaml",
    "inventory/defaults.yaml",
    "inventory/groups.yaml",
    "inventory/hosts.yaml",
    "notebooks/lifecycle.ipynb",
    "notebooks/ops.ipynb",
    "runbooks/certs.py",
    "runbooks/deploy.py",
    "runbooks/verify.py",
    "schedule/cron/nornir-etcd-verify",
    "schedule/kubernetes/cronjob.yaml",
    "schedule/rules/etcd.rules.test.yaml",
    "schedule/rules/etcd.rules.yaml",
    "schedule/systemd/nornir-etcd-verify.service",
    "schedule/systemd/nornir-etcd-verify.timer",
    "templates/etcd.yaml.j2",
]


def test_init_lays_out_the_whole_workspace_and_shows_what_is_next(tmp_path: Path) -> None:
    done = run(PROGRAM, "init", "my workspace", cwd=tmp_path)
    assert (done.code, done.err) == (0, "")
    assert [line[:3] for line in done.out.splitlines() if line[:1].isdigit()] == [f"{n}. " for n in range(1, 7)]
    assert "cd 'my workspace'" in done.out
    laid_out = files_of(tmp_path / "my workspace")
    assert set(LAID_OUT) <= laid_out.keys()
    ignored = {name: laid_out.pop(name) for name in ("certs/.gitignore", "backups/.gitignore")}
    assert set(ignored.values()) == {b"*\n"}
    key = pyrage.x25519.Identity.from_str(laid_out.pop("certs/backup.key").decode().splitlines()[-1])
    assert laid_out.pop("backup.pub").decode().splitlines()[1:] == [str(key.to_public())]
    assert (tmp_path / "my workspace/certs/backup.key").stat().st_mode & 0o777 == 0o600
    assert str(key) not in done.out
    del laid_out[".gitignore"]
    assert all(content == (ROOT / name).read_bytes() for name, content in laid_out.items())
    assert not [name for name in laid_out if name.endswith(".pyc")]


def test_git_takes_neither_keys_nor_backups_of_a_workspace(tmp_path: Path) -> None:
    create_workspace(tmp_path)
    laid_out = {name for name in files_of(tmp_path) if not name.startswith(("certs/", "backups/"))}
    assert {"backup.pub", ".gitignore"} <= laid_out
    for name in ("backup.key", "nornir.log", "nornir.log.1", "notebooks/nornir.log", "id_ed25519"):
        (tmp_path / name).touch()
    authority = make_authority("ca", now=datetime.now(UTC))
    CertificateStore(tmp_path / "certs" / "example").write_authority(authority)
    CertificateStore(tmp_path / "elsewhere").write_authority(authority)
    (tmp_path / "backups" / "example.tar.zst").touch()
    git = need("git", "git")
    for words in (["init", "--quiet"], ["add", "."]):
        subprocess.run([git, *words], cwd=tmp_path, check=True, timeout=60)  # noqa: S603 - arguments of the test's own
    taken = subprocess.run([git, "ls-files"], cwd=tmp_path, check=True, timeout=60, capture_output=True, text=True)  # noqa: S603
    assert set(taken.stdout.splitlines()) == laid_out


def test_an_existing_gitignore_keeps_its_lines_and_its_exceptions_win(tmp_path: Path) -> None:
    (tmp_path / ".gitignore").write_bytes(b"\xef\xbb\xbf*.key\r\n!public-key.pem\r\n")
    create_workspace(tmp_path)
    lines = (tmp_path / ".gitignore").read_text(encoding="utf-8").splitlines()
    assert lines[-2:] == ["*.key", "!public-key.pem"]
    assert [pattern for pattern in workspace.IGNORED if lines.count(pattern) != 1] == []
    assert workspace.plan_update(tmp_path) == workspace.WorkspaceUpdate({}, {}, [])


def test_an_update_creates_the_key_for_backups_once_and_never_in_a_clone(tmp_path: Path) -> None:
    create_workspace(tmp_path)
    private, public = tmp_path / "certs/backup.key", tmp_path / "backup.pub"
    first = public.read_bytes()

    def update() -> set[str]:
        changes = workspace.plan_update(tmp_path)
        workspace.apply_update(tmp_path, changes)
        return {*changes.new, *changes.updates}

    public.unlink()
    assert (update(), public.read_bytes()) == ({"backup.pub"}, first)
    private.unlink()
    assert update() == set()
    public.unlink()
    (tmp_path / ".gitignore").unlink()
    assert update() == {"certs/backup.key", "backup.pub", ".gitignore"}
    assert public.read_bytes() != first
    assert private.stat().st_mode & 0o777 == 0o600


@pytest.mark.costly
def test_a_workspace_that_was_laid_out_is_one_that_the_program_takes(tmp_path: Path) -> None:
    create_workspace(tmp_path)
    done = run(PROGRAM, "deploy", "--hosts", "nobody", cwd=tmp_path)
    assert done.code == 2
    assert done.err == Mentions("error: --hosts:", "nobody", "master-1, master-2, master-3", lines=1)


def test_init_names_every_conflicting_file_and_touches_nothing(tmp_path: Path) -> None:
    (tmp_path / "inventory").mkdir()
    (tmp_path / "inventory" / "groups.yaml").write_text("mine", encoding="utf-8")
    (tmp_path / "inventory" / "hosts.yaml").symlink_to("nowhere")
    (tmp_path / "templates").write_text("a file", encoding="utf-8")
    before = files_of(tmp_path)
    done = run(PROGRAM, "init", ".", cwd=tmp_path)
    assert done.code == 2
    assert [line.split(":")[1].strip() for line in done.err.splitlines()] == [
        "inventory/groups.yaml",
        "inventory/hosts.yaml",
        "templates",
    ]
    assert done.out == ""
    assert files_of(tmp_path) == before
    assert not (tmp_path / "runbooks").exists()


def test_another_project_with_a_file_of_the_same_name_is_no_workspace(tmp_path: Path) -> None:
    (tmp_path / "config.yaml").write_text("title: a blog", encoding="utf-8")
    done = run(PROGRAM, "init", ".", "--yes", cwd=tmp_path)
    assert (done.code, done.err) == (2, Mentions("error: config.yaml:", "exists", lines=1))
    assert files_of(tmp_path) == {"config.yaml": b"title: a blog"}


@pytest.mark.parametrize("encoding", ["utf-8", "utf-8-sig"])
def test_files_that_only_an_editor_or_git_changed_on_windows_count_as_unchanged(tmp_path: Path, encoding: str) -> None:
    create_workspace(tmp_path)
    own = workspace.templates(tmp_path)
    for path in (tmp_path / "config.yaml", tmp_path / "templates" / "etcd.yaml.j2"):
        path.write_text(path.read_text(encoding="utf-8"), encoding=encoding, newline="\r\n")
    assert workspace.plan_update(tmp_path) == workspace.WorkspaceUpdate({}, {}, [])
    assert workspace.templates(tmp_path) == own


def test_a_template_in_another_encoding_is_named_with_its_line(tmp_path: Path) -> None:
    (tmp_path / "templates").mkdir()
    (tmp_path / "templates" / "etcd.yaml.j2").write_bytes("a\n# Zürich\n".encode("latin-1"))
    with pytest.raises(InventoryError, match=r"etcd\.yaml\.j2: line 2: expected UTF-8 text"):
        workspace.templates(tmp_path)


@pytest.mark.costly
def test_a_directory_that_is_a_file_is_named(tmp_path: Path) -> None:
    (tmp_path / "file").touch()
    done = run(PROGRAM, "init", "file", cwd=tmp_path)
    assert (done.code, done.out) == (2, "")
    assert done.err.startswith("error: file: it already exists")


def test_a_layout_that_cannot_be_finished_takes_back_what_it_wrote(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    shipped = tmp_path / "shipped"
    (shipped / "inventory").mkdir(parents=True)
    (shipped / "config.yaml").touch()
    (shipped / "inventory" / ("x" * 200)).touch()
    monkeypatch.setattr("nornir_etcd.util.shipped._SHIPPED", shipped)
    deep = tmp_path
    while len(str(deep)) < 3900:  # config.yaml still fits into the longest path there is (4096), the other does not
        deep /= "d" * 100
    with pytest.raises(InventoryError, match="File name too long"):
        create_workspace(deep)
    assert not (deep / "config.yaml").exists()


@pytest.fixture
def used(tmp_path: Path) -> Path:
    """A workspace with certificates of every kind, and what else people have in one."""
    folder = tmp_path / "used"
    create_workspace(folder)
    now = datetime.now(UTC)
    authority = make_authority("ca", now=now)
    store = CertificateStore(folder / "certs" / "example")
    store.write_authority(authority)
    store.write_client(issue(authority, client_request("nornir-etcd"), now=now))
    store.write_leaf("master-1", issue(authority, member_request("master-1", "192.0.2.11"), now=now))
    store.write_apiserver("master-1", issue(authority, apiserver_request(), now=now))
    store.add_authority("2026", make_authority("new", now=now))
    (folder / "known_hosts").write_text("master-1 ssh-ed25519 AAAA\n", encoding="utf-8")
    (folder / "id_ed25519").write_text("PRIVATE KEY of SSH", encoding="utf-8")
    (folder / "backups" / "example.tar.zst").write_text("Secrets", encoding="utf-8")
    return folder


@pytest.mark.costly
def test_who_verifies_gets_one_private_key_the_clients(used: Path, tmp_path: Path) -> None:
    for _ in range(2):  # a second time brings what was renewed
        done = run(PROGRAM, "init", "../his", "--to-verify", cwd=used)
        assert (done.code, done.err) == (0, "")
    found = files_of(tmp_path / "his")
    assert [name for name, content in found.items() if b"PRIVATE KEY" in content] == ["certs/example/client-key.pem"]
    assert {
        *("config.yaml", "inventory/hosts.yaml", "known_hosts", "templates/etcd.yaml.j2"),
        *(f"certs/example/{one}" for one in ("ca.pem", "client.pem", "members/master-1.pem", "trust.json")),
    } <= found.keys()
    assert "backups/example.tar.zst" not in found
    assert {path.stat().st_mode & 0o077 for path in (tmp_path / "his").rglob("*")} == {0}
    assert run(PROGRAM, "init", "from-here", "--to-verify", "--config", "used/config.yaml", cwd=tmp_path).code == 0
    assert files_of(tmp_path / "from-here") == found
    store = CertificateStore(tmp_path / "his" / "certs" / "example")
    assert store.read().trusted == CertificateStore(used / "certs" / "example").read().trusted
    assert run(PROGRAM, "verify", "--hosts", "nobody", cwd=tmp_path / "his").code == 2


@pytest.mark.costly
def test_a_bundle_of_a_former_release_is_handed_on_without_the_keys_in_it(used: Path, tmp_path: Path) -> None:
    certs = used / "certs" / "example"
    (certs / "trusted.pem").write_bytes((certs / "ca.pem").read_bytes() + (certs / "ca-key.pem").read_bytes())
    assert run(PROGRAM, "init", "../his", "--to-verify", cwd=used).code == 0
    assert b"PRIVATE KEY" not in (tmp_path / "his/certs/example/trusted.pem").read_bytes()
    assert (tmp_path / "his/certs/example/.gitignore").read_text() == "*\n"


@pytest.mark.costly
def test_secrets_beside_an_inventory_of_ansibles_are_not_moved(used: Path, tmp_path: Path) -> None:
    folder = used / "inv"
    (folder / "credentials").mkdir(parents=True)
    (folder / "credentials" / "root.creds").write_text("hunter2", encoding="utf-8")
    (folder / "id.key").write_text("-----BEGIN PRIVATE KEY-----", encoding="utf-8")
    (folder / "group_vars").mkdir()
    (folder / "group_vars" / "etcd.yaml").write_text("deploy_name: example\n", encoding="utf-8")
    (folder / "hosts.ini").write_text("[etcd]\nmaster-1 ansible_host=192.0.2.11\n", encoding="utf-8")
    (used / "config.yaml").write_text(
        "inventory: {plugin: EtcdAnsibleInventory, options: {inventory: inv}}\n", encoding="utf-8"
    )
    done = run(PROGRAM, "init", "../his", "--to-verify", cwd=used)
    assert (done.code, done.err.count("\n")) == (0, 1)
    assert "inv/id.key: Ansible cannot read it" in done.err
    found = files_of(tmp_path / "his")
    assert {"inv/hosts.ini", "inv/group_vars/etcd.yaml"} <= found.keys()
    assert not {"inv/credentials/root.creds", "inv/id.key"} & found.keys()
    (folder / "id.key").unlink()
    (folder / "group_vars" / "all.yaml").write_text("ca_key: |\n  -----BEGIN PRIVATE KEY-----\n", encoding="utf-8")
    done = run(PROGRAM, "init", "../hers", "--to-verify", cwd=used)
    assert (done.code, done.err.count("error: ")) == (2, 1)
    assert Mentions("inv/group_vars/all.yaml:", "private key") in done.err.splitlines()
    assert not (tmp_path / "hers").exists()


@pytest.mark.costly
@pytest.mark.skipif(os.geteuid() != 0, reason="only root can make links of others")
def test_no_link_is_followed_that_who_verifies_has_put_into_his_workspace(used: Path, tmp_path: Path) -> None:
    """Root lays it out again when certificates were renewed."""
    his = tmp_path / "his"
    assert run(PROGRAM, "init", "../his", "--to-verify", cwd=used).code == 0
    (his / "config.yaml").unlink()
    (tmp_path / "victim").write_text("root's")
    (his / "config.yaml").symlink_to(tmp_path / "victim")
    os.lchown(his / "config.yaml", 1234, 1234)
    done = run(PROGRAM, "init", "../his", "--to-verify", cwd=used)
    assert (done.code, done.err.count("\n")) == (2, 1)
    assert "a link that user 1234 created" in done.err
    assert (tmp_path / "victim").read_text() == "root's"
    (his / "config.yaml").unlink()
    shutil.rmtree(his / "certs")
    (tmp_path / "roots").mkdir()
    (his / "certs").symlink_to(tmp_path / "roots")
    os.lchown(his / "certs", 1234, 1234)
    assert run(PROGRAM, "init", "../his", "--to-verify", cwd=used).code == 2
    assert not list((tmp_path / "roots").iterdir())


@pytest.mark.costly
@pytest.mark.parametrize("form", ["base64 of PEM", "base64 of DER", "DER"])
def test_a_key_in_any_form_is_not_handed_on(used: Path, tmp_path: Path, form: str) -> None:
    pem = (used / "certs/example/ca-key.pem").read_bytes()
    der = base64.b64decode(b"".join(pem.splitlines()[1:-1]))
    content = {"base64 of PEM": base64.b64encode(pem), "base64 of DER": base64.b64encode(der), "DER": der}[form]
    (used / "templates" / "notes").write_bytes(content)
    done = run(PROGRAM, "init", "../his", "--to-verify", cwd=used)
    assert (done.code, done.err.count("\n")) == (2, 1)
    assert Mentions("templates/notes:", "private key") in done.err.splitlines()
    assert not (tmp_path / "his").exists()


@pytest.mark.costly
@pytest.mark.parametrize(
    "line",
    [
        "password: hunter2",
        "connection_options: {netmiko: {extras: {secret: 'it''s hunter2'}}}",
        "connection_options: {netmiko: {extras: {passphrase: hunter2}}}",
        "connection_options: {napalm: {extras: {optional_args: {secret: hunter2}}}}",
        "connection_options: {scrapli: {password: hunter2}}",
    ],
)
def test_an_inventory_with_a_password_is_not_copied(used: Path, tmp_path: Path, line: str) -> None:
    with (used / "inventory" / "defaults.yaml").open("a", encoding="utf-8") as file:
        file.write(f"{line}\n")
    done = run(PROGRAM, "init", "../his", "--to-verify", cwd=used)
    assert done.code == 2
    assert done.err == Mentions("inventory/defaults.yaml:", "password", without=["hunter2"], lines=1)
    assert not (tmp_path / "his").exists()


@pytest.mark.costly
def test_a_file_outside_of_the_workspace_is_named_and_left_alone(used: Path, tmp_path: Path) -> None:
    (used / "inventory" / "hosts.yaml").rename(tmp_path / "hosts.yaml")
    text = (used / "config.yaml").read_text(encoding="utf-8")
    (used / "config.yaml").write_text(text.replace("inventory/hosts.yaml", "../hosts.yaml"), encoding="utf-8")
    before = (tmp_path / "hosts.yaml").stat().st_ino
    done = run(PROGRAM, "init", "../his", "--to-verify", cwd=used)
    assert done.code == 0, done.err
    assert Mentions("not copied", "outside", "../hosts.yaml") in done.out.splitlines()
    assert (tmp_path / "hosts.yaml").stat().st_ino == before  # what is written is another file


@pytest.mark.costly
def test_a_workspace_that_deploys_is_not_written_over_with_one_that_verifies(used: Path, tmp_path: Path) -> None:
    before = files_of(used)
    done = run(PROGRAM, "init", ".", "--to-verify", cwd=used)
    assert done.code == 2
    assert Mentions("certs/example/ca-key.pem:", "private key", "client's") in done.err.splitlines()
    assert {**files_of(used), "nornir.log": b""} == {**before, "nornir.log": b""}
    create_workspace(tmp_path / "new")
    done = run(PROGRAM, "init", "../his", "--to-verify", cwd=tmp_path / "new")
    assert (done.code, done.err.count("\n")) == (2, 1)
    assert Mentions("client certificate", "missing", "`nornir-etcd certs`") in done.err.splitlines()
    assert not (tmp_path / "his").exists()


def test_a_workspace_with_its_own_layout_gets_only_the_key_and_gitignore(tmp_path):
    (tmp_path / "config.yaml").write_text("inventory:\n  options: {host_file: hosts.yaml}\n")
    assert is_workspace(tmp_path)
    update = plan_update(tmp_path)
    assert (set(update.new), update.updates) == ({"certs/backup.key", "backup.pub", ".gitignore"}, {})
