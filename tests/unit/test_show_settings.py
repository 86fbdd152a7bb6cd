"""`--show-settings` and `host_settings` name each value that differs from the default, with its source."""

import pytest
import yaml

from nornir_etcd import InventoryError, host_settings, load_workspace
from tests.unit.program import PROGRAM, run


@pytest.fixture
def folder(tmp_path):
    assert run(PROGRAM, "init", ".", cwd=tmp_path).code == 0
    files = {
        "hosts": "a: {groups: [etcd], data: {etcd_timeout: 7}}\nb: {groups: [etcd]}",
        "groups": "etcd: {data: {etcd_timeout: 5, etcd_version: 3.5.30-0, etcd_key_type: ecdsa-p256}}",
        "defaults": "data: {etcd_cert_days: 90, rack: r1}",
    }
    for name, text in files.items():
        (tmp_path / f"inventory/{name}.yaml").write_text(text)
    config = yaml.safe_load((tmp_path / "config.yaml").read_text()) | {"logging": {"enabled": False}}
    (tmp_path / "config.yaml").write_text(yaml.safe_dump(config))
    return tmp_path


def test_each_value_has_its_file_or_option(folder):
    table = host_settings(load_workspace(folder), hosts="a", overrides={"etcd_ca_days": "400"})
    found = {row["setting"]: (row["value"], row["source"].rpartition("/")[2]) for row in table}
    assert found.pop("etcd_image")[1] == "follows etcd_version"
    assert found == {
        "etcd_timeout": (7, "hosts.yaml: host a"),
        "etcd_version": ("3.5.30-0", "groups.yaml: group etcd"),
        "etcd_cert_days": (90, "defaults.yaml: defaults"),
        "etcd_ca_days": (400, "overrides"),
    }
    with pytest.raises(InventoryError, match="c is not in the group"):
        host_settings(load_workspace(folder), hosts="c")


def test_a_command_only_shows_them(folder):
    words = ("upgrade", "--to", "3.5.33-0", "--set", "etcd_ca_days=400", "--hosts", "b", "--show-settings")
    done = run(PROGRAM, *words, cwd=folder)
    assert (done.code, done.err) == (0, "")
    rows = {line.split()[1]: " ".join(line.split()[2:]) for line in done.out.splitlines() if line.startswith("b ")}
    assert rows["etcd_version"].endswith(" --to")
    assert rows["etcd_ca_days"] == "400 3650 --set"
    assert rows["etcd_timeout"] == "5 3 inventory/groups.yaml: group etcd"


def test_they_show_why_members_disagree(folder):
    (folder / "inventory/hosts.yaml").write_text("a: {groups: [etcd], data: {etcd_cert_days: 60}}\nb: {groups: [etcd]}")
    table = host_settings(load_workspace(folder))
    assert {row["host"]: row["value"] for row in table if row["setting"] == "etcd_cert_days"} == {"a": 60, "b": 90}
