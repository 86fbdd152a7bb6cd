"""Ansible's inventories in use: as Nornir's inventory, and as the beginning of a workspace."""

from __future__ import annotations

import logging
import os
import stat
from pathlib import Path
from typing import TYPE_CHECKING

import pytest
import yaml

from nornir_etcd import clusters_in
from nornir_etcd.ansible_inventory import AnsibleInventory
from nornir_etcd.engine.nornir_config import init_nornir
from nornir_etcd.etcd_client.plugin import layered_variables
from nornir_etcd.settings import load_settings
from nornir_etcd.ssh.options import check_options, merged_options
from tests.mentions import Mentions
from tests.unit.program import PROGRAM, ROOT, Done, run

if TYPE_CHECKING:
    from nornir.core import Nornir

    from nornir_etcd.settings import Settings

DATA = Path(__file__).parents[1] / "data" / "ansible"
pytestmark = pytest.mark.contract
ENV = {"PYTHONPATH": os.environ.get("PYTHONPATH", str(ROOT))}
CASES = {
    "flat": ([DATA / "flat" / "hosts"], None),
    "kubespray": ([DATA / "kubespray" / "inventory.ini"], None),
    "yaml": ([DATA / "yaml" / "hosts.yaml"], None),
    "directory": ([DATA / "directory"], None),
    "vars_dirs": ([DATA / "vars_dirs" / "hosts"], None),
    "playbook": ([DATA / "playbook" / "inventory" / "hosts.ini"], DATA / "playbook" / "site.yml"),
}
OTHERS = [case for case in CASES if case not in ("kubespray", "playbook")]


def nornir_of(folder: Path, inventories: list[Path], playbook: Path | None = None) -> Nornir:
    """Nornir, with Ansible's inventory as its own."""
    options = {"inventory": [str(path) for path in inventories]} | ({"playbook": str(playbook)} if playbook else {})
    config = {"inventory": {"plugin": "EtcdAnsibleInventory", "options": options}, "logging": {"enabled": False}}
    (folder / "own.yaml").write_text(yaml.safe_dump(config), encoding="utf-8")
    return init_nornir(folder / "own.yaml")


def init(folder: Path, inventories: list[Path], playbook: Path | None = None) -> Done:
    """Lay out a workspace from Ansible's inventory."""
    words = [word for path in inventories for word in ("--from-ansible", str(path))]
    words += ["--playbook", str(playbook)] if playbook else []
    return run(PROGRAM, "init", "work", *words, cwd=folder, env=ENV)


def settings_of(nr: Nornir) -> dict[str, Settings]:
    """The settings of each member."""
    return load_settings([layered_variables(host) for host in nr.inventory.hosts.values()])[0]


@pytest.mark.long
@pytest.mark.parametrize("case", ["kubespray", "playbook", *(pytest.param(case) for case in OTHERS)])
def test_a_workspace_from_ansibles_inventory_comes_to_the_same_as_the_inventory_itself(
    case: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.chdir(tmp_path)
    inventories, playbook = CASES[case]
    direct = nornir_of(tmp_path, inventories, playbook)
    assert init(tmp_path, inventories, playbook).code == 0
    monkeypatch.chdir(tmp_path / "work")
    Path("known_hosts").touch()
    config = yaml.safe_load(Path("config.yaml").read_text(encoding="utf-8"))
    Path("config.yaml").write_text(yaml.safe_dump(config | {"logging": {"enabled": False}}), encoding="utf-8")
    laid_out = init_nornir(Path("config.yaml"))
    assert settings_of(laid_out) == settings_of(direct)
    assert clusters_in(laid_out.inventory)[0] == clusters_in(direct.inventory)[0]
    for name, host in laid_out.inventory.hosts.items():
        one = merged_options(host)
        other = merged_options(direct.inventory.hosts[name])
        assert (one.hostname, one.port, one.username) == (other.hostname, other.port, other.username)
        check_options(name, one)


@pytest.mark.long
def test_a_whole_workspace_is_created_and_what_is_not_carried_over_is_reported_first(tmp_path: Path) -> None:
    done = init(tmp_path, *CASES["kubespray"])
    lines = done.out.splitlines()
    assert (done.code, done.err) == (0, "")
    assert [line.partition(" ")[0] for line in lines[:6]] == ["not", "not", "not", "Created", "", "1."]
    assert all(line.startswith("not carried over: ") for line in lines[:3])
    assert (tmp_path / "work" / "config.yaml").read_bytes() == (ROOT / "config.yaml").read_bytes()
    assert (tmp_path / "work" / "runbooks" / "deploy.py").is_file()


@pytest.mark.long
def test_nothing_is_written_over_and_nothing_is_written_of_a_bad_inventory(tmp_path: Path) -> None:
    (tmp_path / "work").mkdir()
    (tmp_path / "work" / "ssh_config").write_text("mine", encoding="utf-8")
    done = init(tmp_path, *CASES["kubespray"])
    assert (done.code, done.out) == (2, "")
    assert done.err == Mentions("error: work/ssh_config:", "exists", lines=1)
    (tmp_path / "hosts").write_text("[etcd]\nm3 hunter2\n", encoding="utf-8")
    done = init(tmp_path, [Path("hosts")])
    assert done.code == 2
    assert done.err == Mentions(
        f"error: {tmp_path}/hosts: line 2:", "Expected key=value host variable assignment", without=["hunter2"], lines=1
    )
    assert [path.name for path in (tmp_path / "work").iterdir()] == ["ssh_config"]


YAML_HOSTS = "etcd:\n  hosts:\n    m1: {ansible_password: hunter2}\n"
BAD_FILES = {
    "tab": ("hosts.yml", b"etcd:\n  hosts:\n\tm1:\n", Mentions("line 3,", "tab", "spaces")),
    "UTF-16": (
        "hosts.yml",
        YAML_HOSTS.encode("utf-16"),
        Mentions("encoding", "UTF-8"),
    ),
    "INI with a byte-order mark": (
        "hosts.ini",
        "[etcd]\nm1\n".encode("utf-8-sig"),
        Mentions("byte-order mark", "UTF-8 without BOM"),
    ),
    "Latin-1": (
        "hosts.yml",
        f"# Zürich\n{YAML_HOSTS}".encode("latin-1"),
        Mentions("line 1:", "encoding", "UTF-8"),
    ),
    "open quote": (
        "hosts.ini",
        b"[etcd]\nm1 ansible_password=hunter'2\n",
        Mentions("line 2: Ansible: Error parsing host definition: No closing quotation"),
    ),
    "configuration with a byte-order mark": (
        "./ansible.cfg",
        "[defaults]\n".encode("utf-8-sig"),
        Mentions("byte-order mark", "UTF-8 without BOM"),
    ),
    "variables": (
        "group_vars/etcd.yml",
        b"a: 1\nday: 2026-02-31\n",
        Mentions("line 2,", "date", "quotes"),
    ),
}


@pytest.mark.long
@pytest.mark.parametrize(("name", "content", "reason"), BAD_FILES.values(), ids=BAD_FILES)
def test_a_file_that_ansible_cannot_read_is_named_with_line_and_cause(
    tmp_path: Path, name: str, content: bytes, reason: Mentions
) -> None:
    (tmp_path / "group_vars").mkdir()
    (tmp_path / "hosts").write_text("[etcd]\nm1\n", encoding="utf-8")
    (tmp_path / name).write_bytes(content)
    done = init(tmp_path, [Path("hosts" if "/" in name else name)])
    assert (done.code, done.out) == (2, "")
    assert done.err.startswith("error: ")
    assert done.err == Mentions(f"{Path(name)}:", without=["hunter"], lines=1)
    assert done.err == reason


@pytest.mark.long
@pytest.mark.parametrize("locale", ["C", "xx_XX.UTF-8"])
def test_ansible_reads_an_inventory_whatever_the_locale_is(tmp_path: Path, locale: str) -> None:
    (tmp_path / "hosts").write_text("[etcd]\nm1 place=Zürich\n", encoding="utf-8", newline="\r\n")
    words = ("init", "work", "--from-ansible", "hosts")
    own = {"LC_ALL": locale, "PYTHONUTF8": "0", "PYTHONCOERCECLOCALE": "0"}
    assert run(PROGRAM, *words, cwd=tmp_path, env=ENV | own).code == 0


def test_a_playbook_needs_its_inventory(tmp_path: Path) -> None:
    done = run(PROGRAM, "init", "work", "--playbook", "site.yml", cwd=tmp_path, env=ENV)
    assert (done.code, done.out) == (2, "")
    assert done.err == "error: --playbook: requires --from-ansible\n"


def test_passwords_reach_sessions_and_nothing_else(tmp_path: Path) -> None:
    (tmp_path / "hosts").write_text(
        "[etcd]\nm1 ansible_password=hunter2 ansible_become_pass=hunter3\nm2\n", encoding="utf-8"
    )
    (tmp_path / "host_vars").mkdir()
    (tmp_path / "host_vars" / "m2.yml").write_text(
        "ansible_become_password: \"{{ lookup('env', 'SUDO_PW') }}\"\n", encoding="utf-8"
    )
    hosts = AnsibleInventory(str(tmp_path / "hosts")).load().hosts
    options = merged_options(hosts["m1"])
    assert (options.password, (options.extras or {})["secret"]) == ("hunter2", "hunter3")
    assert "hunter" not in str(hosts["m1"].items())
    assert hosts["m2"]["etcd_sudo_password_env"] == "SUDO_PW"  # noqa: S105 - the name of a variable
    assert "secret" not in (merged_options(hosts["m2"]).extras or {})


@pytest.mark.long
def test_an_agent_goes_before_the_users_own_key(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    (tmp_path / ".ssh").mkdir()
    (tmp_path / ".ssh" / "id_rsa").touch()
    monkeypatch.setenv("HOME", str(tmp_path))
    monkeypatch.setenv("SSH_AUTH_SOCK", "/run/agent")
    hosts = str(DATA / "vars_dirs" / "hosts")
    assert merged_options(AnsibleInventory(hosts).load().hosts["etcd-1"]).extras == {"allow_agent": True}
    monkeypatch.delenv("SSH_AUTH_SOCK")
    extras = merged_options(AnsibleInventory(hosts).load().hosts["etcd-1"]).extras or {}
    assert extras == {"allow_agent": True, "use_keys": True, "key_file": str(tmp_path / ".ssh" / "id_rsa")}


def test_the_ssh_config_of_a_jump_host_is_its_owners_alone() -> None:
    inventory = AnsibleInventory(str(DATA / "kubespray" / "inventory.ini")).load()
    path = Path((merged_options(inventory.hosts["node1"]).extras or {})["ssh_config_file"])
    assert "ProxyCommand ssh " in path.read_text(encoding="utf-8")
    assert stat.S_IMODE(path.parent.stat().st_mode) == 0o700


def test_what_is_not_taken_is_logged(caplog: pytest.LogCaptureFixture) -> None:
    with caplog.at_level(logging.WARNING):
        AnsibleInventory(str(DATA / "kubespray" / "inventory.ini")).load()
    record, _ = caplog.records
    assert record.name.startswith("nornir_etcd")
    assert "StrictHostKeyChecking: host keys are checked here" in record.getMessage()


@pytest.mark.long
def test_every_load_asks_ansible_again(tmp_path: Path) -> None:
    (tmp_path / "play.yml").write_text("- {hosts: etcd, vars_files: [../vars.yml]}\n", encoding="utf-8")
    (tmp_path / "hosts").write_text("[etcd]\nm1\n", encoding="utf-8")
    inventory = AnsibleInventory(str(tmp_path / "hosts"), playbook=str(tmp_path / "play.yml"))
    for name in ("one", "two"):
        (tmp_path.parent / "vars.yml").write_text(f"deploy_name: {name}\n", encoding="utf-8")
        assert inventory.load().hosts["m1"]["deploy_name"] == name


def test_a_runbook_takes_ansibles_inventory(tmp_path: Path) -> None:
    nornir_of(tmp_path, [DATA / "flat" / "hosts"])
    done = run(PROGRAM, "deploy", "--config", "own.yaml", "--hosts", "nobody", cwd=tmp_path, env=ENV)
    assert (done.code, done.err) == (
        2,
        Mentions("error: --hosts:", "nobody", "master-1, master-2, master-3", lines=1),
    )


def test_the_groups_of_an_inventory_are_named_and_one_can_be_taken(tmp_path: Path) -> None:
    (tmp_path / "hosts.ini").write_text("[db]\nother\n[etcd_cluster]\nm1 ansible_host=127.0.0.1\n", encoding="utf-8")
    for command in (("init", "new"), ("adopt",)):
        done = run(PROGRAM, *command, "--from-ansible", "hosts.ini", cwd=tmp_path, env=ENV)
        assert done.code == 2
        assert done.err.splitlines()[-1] == Mentions("etcd_cluster, db", "--group")
    done = run(PROGRAM, "init", "new", "--from-ansible", "hosts.ini", "--group", "etcd_cluster", cwd=tmp_path, env=ENV)
    assert done.code == 0, done.err
    assert run(PROGRAM, "images", "list", cwd=tmp_path / "new").out.split()[3:] == ["m1"]


@pytest.mark.long
def test_a_chain_of_groups_that_ansible_cannot_read_is_one_line_with_file_and_limit(tmp_path: Path) -> None:
    chain = "".join(f"[g{number + 1}:children]\ng{number}\n" for number in range(1500))
    (tmp_path / "hosts.ini").write_text(f"[g0]\nm1\n{chain}[etcd:children]\ng1500\n", encoding="utf-8")
    done = run(PROGRAM, "init", "new", "--from-ansible", "hosts.ini", cwd=tmp_path, env=ENV)
    (line,) = done.err.splitlines()
    assert line == Mentions("error: hosts.ini:", "nested", "100")
