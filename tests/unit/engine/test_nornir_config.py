"""Faults of Nornir's configuration and inventory files."""

from __future__ import annotations

from pathlib import Path

import pytest
from nornir import InitNornir
from nornir.core import Nornir
from nornir.core.inventory import Defaults, Groups, Host, Hosts

from nornir_etcd import clusters_in, load_workspace, verify
from nornir_etcd.cli import prompts
from nornir_etcd.engine.inventory import WholeInventory, whole_inventory
from nornir_etcd.engine.nornir_config import init_nornir
from nornir_etcd.exceptions import InventoryError
from tests.mentions import Mentions
from tests.unit.program import PROGRAM, run

HOSTS = "node-1: {hostname: 192.0.2.11, groups: [etcd]}\n"
CONFIG = """
inventory:
  plugin: SimpleInventory
  options: {host_file: hosts.yaml, group_file: groups.yaml, defaults_file: defaults.yaml}
logging: {enabled: false}
"""


@pytest.fixture
def workspace(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    """A good workspace, and the working directory."""
    files = {"config.yaml": CONFIG, "hosts.yaml": HOSTS, "groups.yaml": "etcd: {}\n", "defaults.yaml": ""}
    for name, content in files.items():
        (tmp_path / name).write_text(content, encoding="utf-8")
    monkeypatch.chdir(tmp_path)
    return tmp_path


def faults() -> tuple[str, ...]:
    """Return what is wrong with the workspace."""
    with pytest.raises(InventoryError) as caught:
        init_nornir(Path("config.yaml"))
    assert not any("\n" in line for line in caught.value.problems)
    return caught.value.problems


BAD_FILES = {
    "list of hosts": ("hosts.yaml", b"- node-1\n", Mentions("hosts.yaml", "mapping", "found a list")),
    "text for hosts": ("hosts.yaml", b"node-1\n", Mentions("hosts.yaml", "mapping", "found text")),
    "broken hosts": ("hosts.yaml", b"node-1: [\n", Mentions("hosts.yaml: line 2, column 1: not valid YAML: ")),
    "binary hosts": (
        "hosts.yaml",
        bytes(range(256)),
        Mentions("hosts.yaml: line 2", "encoding", "UTF-8"),
    ),
    "control character": (
        "hosts.yaml",
        b"a: {}\nnode-1: \x1b[2J\n",
        Mentions("hosts.yaml: line 2", "U+001B"),
    ),
    "UTF-16 hosts": (
        "hosts.yaml",
        HOSTS.encode("utf-16"),
        Mentions("hosts.yaml", "encoding", "UTF-8"),
    ),
    "Latin-1 hosts": (
        "hosts.yaml",
        "# one\n# Zürich\n".encode("latin-1"),
        Mentions("hosts.yaml: line 2", "encoding", "UTF-8"),
    ),
    "tab": (
        "hosts.yaml",
        b"node-1:\n\tgroups: []\n",
        Mentions("hosts.yaml: line 2", "tab", "spaces"),
    ),
    "no-break space": (
        "hosts.yaml",
        "a:\n  username:\xa0root\n  port: 22\n".encode(),
        Mentions("hosts.yaml", "no-break space in line 2"),
    ),
    "password of digits": (
        "hosts.yaml",
        b"a: {password: 1234}\n",
        Mentions("hosts.yaml: a: password", "found a number", "in quotes", without=["1234"]),
    ),
    "impossible date": (
        "hosts.yaml",
        b"a:\n  data: {day: 2026-11-31}\n",
        Mentions("hosts.yaml: line 2", "date", "in quotes"),
    ),
    "number without digits": (
        "hosts.yaml",
        b"a: {username: -_}\n",
        Mentions("hosts.yaml: line 1", "number", "in quotes"),
    ),
    "twice the same": ("hosts.yaml", b"a: {}\na: {}\n", Mentions("hosts.yaml: line 2", 'duplicate key "a"')),
    "object": (
        "hosts.yaml",
        b"a: !!python/object/apply:os.system [x]\n",
        Mentions("hosts.yaml: line 1, column 4: not valid YAML: "),
    ),
    "host of text": ("hosts.yaml", b"node-1: x\n", Mentions("hosts.yaml: node-1", "mapping", "found text")),
    "host of nothing": ("hosts.yaml", b"node-1:\n", Mentions("hosts.yaml: node-1", "mapping", "found nothing")),
    "host with a number": ("hosts.yaml", b"1: {groups: [etcd]}\n", Mentions("hosts.yaml: 1", "text", "found a number")),
    "port of text": (
        "hosts.yaml",
        b"a: {port: '22'}\n",
        Mentions("hosts.yaml: a: port", "number", "found text", "remove the quotes"),
    ),
    "groups of text": ("hosts.yaml", b"a: {groups: etcd}\n", Mentions("hosts.yaml: a: groups", "list", "found text")),
    "list of data": ("hosts.yaml", b"a: {data: [x]}\n", Mentions("hosts.yaml: a: data", "mapping", "found a list")),
    "variable beside data": (
        "hosts.yaml",
        b"a: {etcd_version: 3.5.16-0}\n",
        Mentions("hosts.yaml: a: etcd_version", "under data"),
    ),
    "options of text": (
        "hosts.yaml",
        b"a: {connection_options: {netmiko: x}}\n",
        Mentions("hosts.yaml: a: connection_options: netmiko", "mapping", "found text"),
    ),
    "unknown group": (
        "hosts.yaml",
        b"a: {groups: [etdc]}\n",
        Mentions("host a: groups", "(etcd)", "'etdc'"),
    ),
    "group in itself": (
        "groups.yaml",
        b"etcd: {groups: [b]}\nb: {groups: [etcd]}\n",
        Mentions("cycle", "etcd in b in etcd"),
    ),
    "list of defaults": ("defaults.yaml", b"data: [a]\n", Mentions("defaults.yaml: data", "mapping", "found a list")),
    "broken configuration": ("config.yaml", b"a: [\n", Mentions("config.yaml: line 2, column 1: not valid YAML: ")),
    "binary configuration": ("config.yaml", bytes(range(256)), Mentions("config.yaml: line 2: expected UTF-8 text, ")),
    "empty configuration": (
        "config.yaml",
        b"",
        Mentions("config.yaml", "empty"),
    ),
    "list as configuration": (
        "config.yaml",
        b"- a\n",
        Mentions("config.yaml", "mapping"),
    ),
    "missing hosts": (
        "config.yaml",
        b"inventory: {options: {host_file: inventory/hosts.yaml}}\n",
        Mentions("inventory/hosts.yaml: no such file"),
    ),
}


@pytest.mark.parametrize(("name", "content", "said"), BAD_FILES.values(), ids=BAD_FILES)
def test_a_bad_file_is_reported_with_the_faults_location(
    workspace: Path, name: str, content: bytes, said: Mentions
) -> None:
    (workspace / name).write_bytes(content)
    fault = faults()[0]
    assert fault == said
    assert str(workspace) not in fault


@pytest.mark.parametrize(
    ("section", "fault"),
    [
        ("runner: threaded", Mentions("runner", "mapping", "found text")),
        ("ssh: [a]", Mentions("ssh", "mapping", "found a list")),
        (
            "runner: {options: {num_workers: 0}}",
            Mentions("runner: options: num_workers", "from 1", "found 0"),
        ),
        ("runner: {options: {num_workers: all}}", Mentions("runner: options: num_workers", "whole number")),
    ],
)
def test_a_bad_section_of_the_configuration_is_named(workspace: Path, section: str, fault: Mentions) -> None:
    (workspace / "config.yaml").write_text(CONFIG + section, encoding="utf-8")
    assert faults()[0].partition(": ") == ("config.yaml", ": ", fault)


def test_a_section_may_be_empty_and_the_workers_in_quotes(workspace: Path) -> None:
    (workspace / "config.yaml").write_text(CONFIG + "ssh:\nrunner: {options: {num_workers: '5'}}", encoding="utf-8")
    assert load_workspace().run(lambda task: task.nornir.runner.num_workers)["node-1"].result == 5


def test_every_fault_of_every_file_is_reported_at_once(workspace: Path) -> None:
    (workspace / "hosts.yaml").write_text("a: {port: x, hostnam: y}\nb: {groups: [no]}\nc: []\n", encoding="utf-8")
    (workspace / "groups.yaml").write_text("etcd: {data: 1}\n", encoding="utf-8")
    told = faults()
    assert {line.partition(":")[0] for line in told} == {"hosts.yaml", "groups.yaml"}
    assert len(told) == 4
    (workspace / "hosts.yaml").write_text("a: [\n", encoding="utf-8")
    assert [line.partition(":")[0] for line in faults()] == ["hosts.yaml", "groups.yaml"]


@pytest.mark.parametrize(
    ("hosts", "groups"),
    [
        (r'"a\nb": {port: x}', "{}"),
        (r'a: {"a\nb": 1}', "{}"),
        (r'"a\nb": {groups: [etcd]}', "other: {}"),
        (r'a: {groups: ["a\nb"]}', "{}"),
        ("a: {groups: [etcd]}", r'"a\nb": {}'),
        ("a: {}", r'"a\nb": {groups: ["a\nb"]}'),
    ],
    ids=["host", "key", "host without its group", "missing group", "existing group", "cycle"],
)
def test_a_name_with_a_line_break_is_quoted(workspace: Path, hosts: str, groups: str) -> None:
    (workspace / "hosts.yaml").write_text(hosts, encoding="utf-8")
    (workspace / "groups.yaml").write_text(groups, encoding="utf-8")
    (told,) = faults()
    assert r"'a\nb'" in told


def test_no_value_of_a_bad_inventory_is_printed(workspace: Path) -> None:
    for content in (
        "a: {password: [hunter2]}\n",
        "a: {password: hunter2, password: hunter2}\n",
        "a: {password: [hunter2\n",
        "a:\n  password: *hunter2\n",
        "a:\n  password: !hunter2 x\n",
        "a:\n  password: !hunter2!x\n",
        "a:\n  password: !!timestamp hunter2\n",
    ):
        (workspace / "hosts.yaml").write_text(content, encoding="utf-8")
        assert "hunter2" not in " ".join(faults())


@pytest.mark.parametrize("value", ["2026-02-31", "-_"])
def test_a_password_that_yaml_takes_for_something_else_is_not_shown(workspace: Path, value: str) -> None:
    for content in (f"a: {{password: {value}}}\n", f"a:\n  data:\n    passwords:\n    - {value}\n"):
        (workspace / "hosts.yaml").write_text(content, encoding="utf-8")
        (problem,) = faults()
        assert value not in problem


@pytest.mark.parametrize("encoding", ["utf-8-sig", "utf-16"])
def test_a_configuration_may_be_saved_by_windows(workspace: Path, encoding: str) -> None:
    (workspace / "config.yaml").write_text(CONFIG, encoding=encoding, newline="\r\n")
    (workspace / "hosts.yaml").write_text(HOSTS, encoding="utf-8-sig", newline="\r\n")
    assert list(init_nornir(Path("config.yaml")).inventory.hosts) == ["node-1"]


@pytest.mark.parametrize("encoding", ["utf-16", "gbk"])
def test_an_inventory_has_the_encoding_that_its_options_name(workspace: Path, encoding: str) -> None:
    options = f"{{encoding: {encoding}, host_file: other.yaml, group_file: /dev/null, defaults_file: /dev/null}}"
    (workspace / "config.yaml").write_text(f"inventory: {{options: {options}}}\nlogging: {{enabled: false}}")
    (workspace / "other.yaml").write_text("node-1: {data: {site: 北京}}\n", encoding=encoding, newline="\r\n")
    assert init_nornir(Path("config.yaml")).inventory.hosts["node-1"]["site"] == "北京"


def test_good_files_are_nornirs(workspace: Path) -> None:
    (workspace / "hosts.yaml").write_text(
        "node-1:\n  hostname: 192.0.2.11\n  port: 22\n  groups: [etcd]\n  data: {1: one, rack: }\n"
        "  connection_options: {netmiko: {extras: {use_keys: true}}}\nnode-2: {}\nnode-3: {groups: , data: }\n",
        encoding="utf-8",
    )
    nr = init_nornir(Path("config.yaml"))
    assert list(nr.inventory.hosts) == ["node-1", "node-2", "node-3"]
    assert nr.inventory.hosts["node-1"].port == 22


def test_a_missing_file_is_named_with_the_similar_one(workspace: Path, capsys: pytest.CaptureFixture[str]) -> None:
    (workspace / "defaults.yaml").rename(workspace / "defaults.yml")
    assert faults() == (Mentions("defaults.yaml:", "defaults_file", "defaults.yml"),)
    (workspace / "defaults.yml").unlink()
    remedy = "remove defaults_file"
    with pytest.warns(UserWarning, match=remedy):
        load_workspace()
    init_nornir(Path("config.yaml"), prompts.warn)
    assert capsys.readouterr().err == Mentions("warning: defaults.yaml", "not exist", remedy, lines=1)
    (workspace / "config.yaml").rename(workspace / "config.yml")
    assert faults() == (Mentions("config.yaml:", "not exist", "config.yml"),)


def test_files_that_the_configuration_does_not_set_may_be_missing(workspace: Path) -> None:
    (workspace / "config.yaml").write_text("logging: {enabled: false}\n", encoding="utf-8")
    (workspace / "groups.yaml").unlink()
    (workspace / "defaults.yaml").unlink()
    assert faults() == (Mentions("groups.yaml", "no group", "`etcd: {}`"),)
    (workspace / "hosts.yaml").write_text("node-1: {}\n", encoding="utf-8")
    assert list(init_nornir(Path("config.yaml")).inventory.hosts) == ["node-1"]


def test_a_filtered_workspace_knows_all_its_hosts_without_its_files(workspace: Path) -> None:
    (workspace / "hosts.yaml").write_text("node-1: {}\nnode-2: {}\n", encoding="utf-8")
    nr = init_nornir(Path("config.yaml"))
    assert whole_inventory(nr) is nr.inventory
    (workspace / "hosts.yaml").unlink()
    assert list(whole_inventory(nr.filter(name="node-2").filter(filter_func=lambda _: True)).hosts) == [
        "node-1",
        "node-2",
    ]


def test_a_filtered_nornir_whose_inventory_cannot_be_loaded_again_is_refused(workspace: Path) -> None:
    (workspace / "hosts.yaml").write_text("node-1: {}\nnode-2: {}\n", encoding="utf-8")
    filtered = InitNornir(config_file="config.yaml").filter(name="node-2")
    (workspace / "hosts.yaml").unlink()
    with pytest.raises(InventoryError, match=r"cannot be loaded again.*hosts\.yaml.*WholeInventory"):
        whole_inventory(filtered)


def test_an_inventory_made_in_memory_counts_as_complete_if_it_is_marked_so() -> None:
    hosts = Hosts({"node-1": Host("node-1")})
    nr = Nornir(WholeInventory(hosts, Groups(), Defaults()))
    assert whole_inventory(nr) is nr.inventory


@pytest.mark.costly
def test_paths_in_a_configuration_are_relative_to_it_and_those_of_options_to_the_user(workspace: Path) -> None:
    elsewhere = workspace / "elsewhere"
    elsewhere.mkdir()
    (workspace / "config.yaml").write_text(CONFIG.replace("{enabled: false}", "{log_file: nornir.log}"))
    (workspace / "hosts.yaml").write_text("node-1: {hostname: 127.0.0.1, port: 1, groups: [etcd]}\n")
    (workspace / "templates").mkdir()
    (workspace / "templates" / "etcd.yaml.j2").write_text("{{ nothing }}\n")
    words = ("--config", "../config.yaml", "--events", "events", "--output", "report.json")
    done = run(PROGRAM, "verify", *words, cwd=elsewhere)
    assert "nothing" in done.out  # the workspace's own template is used, and refused
    assert sorted(path.name for path in elsewhere.iterdir()) == ["events", "report.json"]
    assert (workspace / "nornir.log").exists()

    (workspace / "templates" / "etcd.yaml.j2").unlink()
    done = run(PROGRAM, "verify", *words, cwd=elsewhere)
    assert f"{workspace}/certs/example" in " ".join((elsewhere / "report.json").read_text().split())
    (workspace / "groups.yaml").write_text("etcd: {connection_options: {netmiko: {extras: {key_file: id}}}}\n")
    done = run(PROGRAM, "verify", *words, cwd=elsewhere)
    assert done.err == Mentions("error: node-1", f"key file {workspace}/id")
    (workspace / "hosts.yaml").write_text("node-1: []\n")
    done = run(PROGRAM, "verify", *words, cwd=elsewhere)
    assert done.err == Mentions("error: ../hosts.yaml: node-1", "mapping", "found a list", lines=1)


def test_a_filtered_nornir_of_the_user_is_loaded_again(workspace: Path) -> None:
    (workspace / "hosts.yaml").write_text("node-1: {}\nnode-2: {}\n", encoding="utf-8")
    assert list(whole_inventory(InitNornir(config_file="config.yaml").filter(name="node-2")).hosts) == [
        "node-1",
        "node-2",
    ]


@pytest.mark.parametrize("path", ["{folder}", "{folder}/config.yaml", "~/{name}", "."])
def test_a_loaded_workspace_works_from_another_one(
    workspace: Path, path: str, tmp_path_factory: pytest.TempPathFactory, monkeypatch: pytest.MonkeyPatch
) -> None:
    other = tmp_path_factory.mktemp("other")
    for name, content in {"config.yaml": CONFIG, "hosts.yaml": HOSTS.replace("node-1", "other-1")}.items():
        (other / name).write_text(content, encoding="utf-8")
    (workspace / "hosts.yaml").write_text("node-1: {hostname: 127.0.0.1, port: 1, groups: [etcd]}\n")
    (workspace / "groups.yaml").write_text(
        "etcd:\n  connection_options: {netmiko: {extras: {alt_key_file: known_hosts}}}\n"
        "  data: {generate_certs_dir: '{{ deploy_name }}/pki', etcd_programs: bin, etcd_snapshot_dir: kept}\n"
    )
    (workspace / "known_hosts").touch()
    (workspace / "templates").mkdir()
    (workspace / "templates" / "etcd.yaml.j2").write_text("{{ nothing }}\n")
    monkeypatch.setenv("HOME", str(workspace.parent))
    monkeypatch.chdir(workspace if path == "." else other)
    nr = load_workspace(path.format(folder=workspace, name=workspace.name))
    assert Path.cwd() == (workspace if path == "." else other)
    monkeypatch.chdir(other)

    (cluster,), _ = clusters_in(nr.inventory, {"etcd_backup_identity": "age.key"})
    settings = cluster.members[0].settings
    paths = ("generate_certs_dir", "cfssl_dir", "etcd_programs", "etcd_backup_store", "etcd_backup_identity")
    assert [getattr(settings, name) for name in paths] == [
        f"{workspace}/{name}" for name in ("example/pki", "example/pki/cfssl", "bin", "kept", "age.key")
    ]
    (report,) = verify(nr.filter(name="node-1")).clusters
    assert [member.name for member in report.members] == ["node-1"]
    assert "nothing" in report.error, "the workspace's own template is used, and refused"
    assert sorted(path.name for path in other.iterdir()) == ["config.yaml", "hosts.yaml"]


def test_absolute_paths_and_a_bucket_stay_as_they_are(workspace: Path) -> None:
    overrides = {"generate_certs_dir": "/srv/pki", "etcd_backup_store": "s3://bucket/etcd"}
    settings = clusters_in(load_workspace(workspace).inventory, overrides)[0][0].members[0].settings
    assert {name: getattr(settings, name) for name in overrides} == overrides


def test_a_folder_that_is_no_workspace_is_named(tmp_path: Path) -> None:
    with pytest.raises(InventoryError, match=f"^{tmp_path}/config.yaml: the configuration file does not exist"):
        load_workspace(tmp_path)
