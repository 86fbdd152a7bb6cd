"""An inventory file without content gets a whole sentence with a remedy."""

import pytest

from nornir_etcd import clusters_in, load_workspace
from nornir_etcd.engine.inventory import check_selection
from nornir_etcd.exceptions import InventoryError
from tests.mentions import Mentions

EMPTY = ["", "\n", "# nothing yet\n", "---\n", "---\n...\n", "{}\n", "null\n"]
MEMBERS = "a: {hostname: 192.0.2.1, groups: [etcd]}\nb: {hostname: 192.0.2.2, groups: [etcd]}\n"


def inventory(folder, hosts=MEMBERS, groups="etcd: {}\n", defaults="data: {}\n"):
    files = {"config": "logging: {enabled: false}\n", "hosts": hosts, "groups": groups, "defaults": defaults}
    for name, text in files.items():
        (folder / f"{name}.yaml").write_text(text)
    return load_workspace(folder).inventory


@pytest.mark.parametrize(
    "use", [clusters_in, lambda empty: check_selection(empty, []), lambda empty: check_selection(empty, ["a"])]
)
@pytest.mark.parametrize("text", EMPTY)
def test_an_inventory_without_hosts_asks_for_them(tmp_path, text, use):
    with pytest.raises(InventoryError) as raised:
        use(inventory(tmp_path, hosts=text))
    assert str(raised.value) == Mentions("has no hosts", "hosts.yaml", "groups: [etcd]", lines=1)


@pytest.mark.parametrize("text", ["a: {}\n", "a: {groups: []}\n", "a:\n  groups:\n"])
def test_hosts_without_groups_are_told_the_line_to_add(tmp_path, text):
    with pytest.raises(InventoryError) as raised:
        check_selection(inventory(tmp_path, hosts=text), ["a"])
    assert str(raised.value) == Mentions("the group etcd has no hosts", "groups: [etcd]", lines=1)


@pytest.mark.parametrize("text", [*EMPTY, "etcd:\n"])
def test_an_empty_file_of_groups_is_named_once(tmp_path, text):
    with pytest.raises(InventoryError) as raised:
        inventory(tmp_path, groups=text)
    assert str(raised.value) == Mentions("groups.yaml", "etcd", "{}", lines=1)


@pytest.mark.parametrize("text", [*EMPTY, "data:\n"])
def test_empty_defaults_are_fine(tmp_path, text):
    (cluster,), _ = clusters_in(inventory(tmp_path, defaults=text))
    assert len(cluster.members) == 2
