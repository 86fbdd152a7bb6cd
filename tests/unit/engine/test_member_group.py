"""Somebody's own Nornir project, whose members are in a group with another name, on hosts that refuse connections."""

import json

import pytest
from nornir import InitNornir

from nornir_etcd import InventoryError, clusters_in, combine_results, verify
from nornir_etcd.engine.files.template import render_template
from tests.mentions import Mentions
from tests.unit.program import PROGRAM, run

LOGIN = "port: 1, username: root, password: unused"
FILES = {
    "config.yaml": "inventory: {plugin: SimpleInventory}\nlogging: {enabled: false}\n",
    "groups.yaml": "store: {}\nzone_a: {groups: [store]}\netcd: {}\n",
    "defaults.yaml": "data: {nornir_etcd_group: store}\n",
    "hosts.yaml": f"""
kv-1: {{hostname: 127.9.0.1, {LOGIN}, groups: [store], data: {{rack: a, deploy_name: one}}}}
kv-2: {{hostname: 127.9.0.2, {LOGIN}, groups: [zone_a], data: {{rack: a, deploy_name: two}}}}
client: {{hostname: 127.9.0.3, {LOGIN}, groups: [etcd], data: {{rack: a, deploy_name: three}}}}
""",
}


@pytest.fixture
def nr(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    for name, text in FILES.items():
        (tmp_path / name).write_text(text, encoding="utf-8")
    return InitNornir(config_file="config.yaml")


def test_the_members_are_the_hosts_of_that_group_and_of_its_children(nr):
    clusters, _ = clusters_in(nr.inventory)
    assert [member.name for cluster in clusters for member in cluster.members] == ["kv-1", "kv-2"]


def test_errors_name_that_group(nr):
    with pytest.raises(InventoryError, match="client is not in the group store"):
        verify(nr, hosts=["client"])
    with pytest.raises(InventoryError, match='has_parent_group="store"'):
        combine_results(nr, nr.run(task=lambda _: "fine"))


@pytest.mark.parametrize(
    ("value", "facts"),
    [
        ("stores", ("group stores", "no hosts", "defaults")),
        (["store"], ("defaults", "['store']")),
        (None, ("defaults",)),
    ],
)
def test_a_wrong_name_is_one_line_that_names_the_variable(nr, value, facts):
    nr.inventory.defaults.data["nornir_etcd_group"] = value
    with pytest.raises(InventoryError) as caught:
        clusters_in(nr.inventory)
    assert str(caught.value) == Mentions("nornir_etcd_group", *facts, lines=1)


def test_an_override_is_refused_and_not_ignored(nr):
    with pytest.raises(InventoryError, match="only read from the inventory"):
        clusters_in(nr.inventory, {"nornir_etcd_group": "etcd"})


@pytest.mark.parametrize(
    ("group", "host", "text"), [("store", "kv-2", "kv-1,kv-2 two"), (None, "client", "client three")]
)
def test_a_template_finds_the_members_with_and_without_the_variable(nr, tmp_path, group, host, text):
    if group is None:
        nr.inventory.defaults.data.clear()
    path = tmp_path / "peers.j2"
    path.write_text("{{ groups[nornir_etcd_group] | join(',') }} {{ cluster.name }}", encoding="utf-8")
    results = nr.filter(name=host).run(task=lambda task: render_template(task, path, {}, {}, secret=False))
    assert results[host].result == text


@pytest.mark.costly
@pytest.mark.usefixtures("nr")
@pytest.mark.parametrize("words", [(), ("--filter", "rack=a"), ("--processes", "1")])
def test_a_command_and_its_workers_use_that_group(tmp_path, words):
    unforked = {"PYTHONWARNINGS": "ignore"}  # A forked command could not start workers.
    done = run(PROGRAM, "verify", "--output", "report.json", *words, cwd=tmp_path, env=unforked)
    clusters = json.loads((tmp_path / "report.json").read_text(encoding="utf-8"))["clusters"]
    assert [member["name"] for cluster in clusters for member in cluster["members"]] == ["kv-1", "kv-2"], done.err
    assert "group" not in done.out + done.err


@pytest.mark.costly
@pytest.mark.usefixtures("nr")
@pytest.mark.parametrize("words", [("hosts", "trust"), ("verify", "--show-settings")])
def test_commands_without_a_report_use_that_group(tmp_path, words):
    done = run(PROGRAM, *words, cwd=tmp_path)
    assert "kv-1" in done.out + done.err
    assert "client" not in done.out + done.err
