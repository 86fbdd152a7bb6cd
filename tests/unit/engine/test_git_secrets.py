"""`git add -A` stages no key, passphrase or backup that the inventory names."""

import errno
import re
import shlex
from contextlib import chdir

import pytest
import yaml
from nornir import InitNornir

from nornir_etcd import clusters_in, load_workspace
from nornir_etcd.engine.git import commit_of
from nornir_etcd.util import textfile
from tests.mentions import Mentions
from tests.unit.repository import git

SECRET = "not for Git"  # noqa: S105 - of the test


KEY = {"netmiko": {"extras": {"key_file": "deploy"}}}


def project(folder, options=None, **variables):
    """Write a Nornir project that `init` has never touched."""
    group = {"data": variables, "connection_options": options or {}}
    files = {
        "config": {"logging": {"enabled": False}},
        "hosts": {"node-1": {"hostname": "127.0.0.1", "groups": ["etcd"]}},
        "groups": {"etcd": group},
    }
    folder.mkdir(parents=True, exist_ok=True)
    for name, content in files.items():
        (folder / f"{name}.yaml").write_text(yaml.safe_dump(content))
    return folder


def put(path, text=SECRET):
    path.parent.mkdir(parents=True, exist_ok=True)
    path.write_text(text)


def warnings_of(folder):
    return clusters_in(load_workspace(folder).inventory)[1]


def staged_secrets(top):
    git(top, "init", "-q")
    git(top, "add", "-A")
    return [name for name in git(top, "ls-files", "-z").split("\0") if name and (top / name).read_text() == SECRET]


NAMED = {
    "identity": ({"etcd_backup_identity": "keys/age.txt"}, "keys/age.txt"),
    "passphrase": ({"etcd_ca_passphrase_file": "{{ deploy_name }}.txt"}, "example.txt"),
    "login key": ({"options": KEY}, "deploy"),
    "client key": ({"options": {"etcd": {"extras": {"key": "tls/client"}}}}, "tls/client"),
    "CA key": ({"generate_certs_dir": "pki"}, "pki/authorities/new/ca-key.pem"),
    "key of the backups": ({}, "certs/backup.key"),
    "backup": ({"etcd_backup_store": "saved"}, "saved/example/20260101T000000Z.tar.zst"),
    "snapshot": ({"etcd_backup_store": "saved"}, "saved/etcd-example-1.db"),
}


@pytest.mark.parametrize("is_repository", [True, False])
@pytest.mark.parametrize("case", NAMED)
def test_a_named_secret_is_ignored_before_and_after_git_init(tmp_path, case, is_repository):
    settings, name = NAMED[case]
    put(project(tmp_path, **settings) / name)
    if is_repository:
        git(tmp_path, "init", "-q")
    assert warnings_of(tmp_path) == ()
    assert staged_secrets(tmp_path) == []
    assert "config.yaml" in git(tmp_path, "ls-files")


@pytest.mark.parametrize("case", NAMED)
def test_a_tracked_secret_is_reported_until_the_advice_is_followed(tmp_path, case):
    settings, name = NAMED[case]
    put(project(tmp_path, **settings) / name)
    assert staged_secrets(tmp_path) == [name]
    git(tmp_path, "commit", "-qm", "all")
    (warning,) = warnings_of(tmp_path)
    assert warning == Mentions("Git tracks", name)
    git(tmp_path.parent, *shlex.split(re.search("`git (.*)`", warning)[1]))
    assert warnings_of(tmp_path) == ()
    assert staged_secrets(tmp_path) == []


@pytest.mark.parametrize("name", ["#pass", "!pass", "pass [1]", "pa*s", "pa?s", "a\\b", "a /b c", "-pass", "ü"])
def test_a_special_character_ignores_that_file_alone(tmp_path, name):
    put(project(tmp_path, etcd_ca_passphrase_file=name) / name)
    others = ("pass", "pass 1", "docs/#pass")
    for other in others:
        put(tmp_path / other, "public")
    git(tmp_path, "init", "-q")
    assert warnings_of(tmp_path) == ()
    assert staged_secrets(tmp_path) == []
    assert set(others) <= set(git(tmp_path, "ls-files").splitlines())


@pytest.mark.parametrize(("name", "rules"), [("age.txt", "ops/etcd/.gitignore"), ("../../age.txt", ".gitignore")])
def test_a_workspace_in_a_subfolder_protects_the_whole_repository(tmp_path, name, rules):
    workspace = project(tmp_path / "ops" / "etcd", etcd_backup_identity=name)
    put(workspace / name)
    git(tmp_path, "init", "-q")
    assert warnings_of(workspace) == ()
    assert staged_secrets(tmp_path) == []
    assert list(tmp_path.rglob(".gitignore")) == [tmp_path / rules]


def test_the_rule_is_there_before_the_file_and_is_written_once(tmp_path):
    put(project(tmp_path, etcd_backup_identity="age.txt") / ".gitignore", "*.txt\n!age.txt")
    warnings_of(tmp_path)
    rules = (tmp_path / ".gitignore").read_text()
    warnings_of(tmp_path)
    assert (tmp_path / ".gitignore").read_text() == rules
    assert rules.startswith("*.txt\n!age.txt\n")
    put(tmp_path / "age.txt")
    assert staged_secrets(tmp_path) == []


def test_a_rule_of_the_user_is_enough(tmp_path):
    put(project(tmp_path, etcd_backup_identity="keys/age.txt") / ".gitignore", "keys/\n")
    put(tmp_path / "keys/age.txt")
    git(tmp_path, "init", "-q")
    assert warnings_of(tmp_path) == ()
    assert (tmp_path / ".gitignore").read_text() == "keys/\n"


def test_a_folder_of_keys_with_other_rules_gets_those_for_keys(tmp_path):
    put(project(tmp_path, generate_certs_dir="pki") / "pki/.gitignore", "*.csr\n")
    warnings_of(tmp_path)
    put(tmp_path / "pki/members/node-1-key.pem")
    assert staged_secrets(tmp_path) == []


def test_the_target_of_a_link_and_a_key_in_the_ssh_config_are_ignored(tmp_path, monkeypatch):
    options = {"netmiko": {"extras": {"ssh_config_file": "ssh_config"}}}
    put(project(tmp_path, options, etcd_backup_identity="link") / "target")
    (tmp_path / "link").symlink_to("target")
    put(tmp_path / "ssh_config", 'Host *\n  IdentityFile "keys/my key"\n')
    put(tmp_path / "keys/my key")
    monkeypatch.chdir(tmp_path)
    warnings_of(tmp_path)
    assert staged_secrets(tmp_path) == ["link"]  # Git stores only the name of its target.
    assert warnings_of(tmp_path) == ()


def test_a_workspace_that_cannot_be_written_warns(tmp_path, monkeypatch):
    def refuse(*_):
        raise OSError(errno.EROFS, "Read-only file system")

    put(project(tmp_path, etcd_backup_identity="age.txt") / "age.txt")
    monkeypatch.setattr(textfile, "write", refuse)
    assert warnings_of(tmp_path) == ()
    git(tmp_path, "init", "-q")
    assert warnings_of(tmp_path) == (Mentions("etcd_backup_identity", "would add", "age.txt"),)


def test_a_file_that_git_crypt_encrypts_is_not_reported(tmp_path):
    put(project(tmp_path, etcd_backup_identity="age.txt") / "age.txt")
    put(tmp_path / ".gitattributes", "age.txt filter=git-crypt\n")
    assert staged_secrets(tmp_path) == ["age.txt"]
    assert warnings_of(tmp_path) == ()


@pytest.mark.parametrize("name", ["backup.pub", "keys"])
def test_a_public_key_or_a_folder_that_is_named_by_mistake_stays_in_git(tmp_path, name):
    put(project(tmp_path, etcd_backup_identity=name) / "keys/README", "public")
    put(tmp_path / "backup.pub", "public")
    staged_secrets(tmp_path)
    assert warnings_of(tmp_path) == ()
    assert not (tmp_path / ".gitignore").exists()


def test_nothing_is_written_for_a_secret_elsewhere(tmp_path):
    put(tmp_path / "other/age.txt")
    git(tmp_path / "other", "init", "-q")
    assert warnings_of(project(tmp_path / "workspace", etcd_backup_identity="../other/age.txt")) == ()
    assert not list(tmp_path.rglob(".gitignore"))


def test_a_script_in_another_folder_protects_the_project_and_leaves_that_folder_alone(tmp_path):
    folder = project(tmp_path / "net", etcd_backup_identity=str(tmp_path / "net/age.txt"), options=KEY)
    put(folder / "age.txt")
    git(folder, "init", "-q")
    options = {"host_file": str(folder / "hosts.yaml"), "group_file": str(folder / "groups.yaml")}
    with chdir(tmp_path):
        clusters_in(InitNornir(inventory={"options": options}, logging={"enabled": False}).inventory)
    assert list(tmp_path.rglob(".gitignore")) == [folder / ".gitignore"]
    assert staged_secrets(folder) == []


def test_a_new_rule_is_no_uncommitted_change_for_the_history(tmp_path):
    staged_secrets(project(tmp_path, etcd_backup_identity="age.txt"))
    git(tmp_path, "commit", "-qm", "all")
    warnings_of(tmp_path)
    assert commit_of(tmp_path)[1] is False
