"""Writes an inventory of a lab, for Nornir's SimpleInventory."""

from collections.abc import Mapping
from pathlib import Path
from typing import Any

from nornir_etcd.lab.lab import Lab
from nornir_etcd.util import yaml_writer


def write_inventory(
    lab: Lab, directory: Path, *, groups: Mapping[str, Any] = {}, hosts: Mapping[str, Any] = {}, ipv6: bool = False
) -> Path:
    """Write an inventory of a lab's hosts, and a config.yaml that refers to it.

    Args:
        lab: the lab; it must be up.
        directory: the output directory; created if it does not exist.
        groups: content for groups.yaml; keys of `etcd`, such as "data", are added to the lab's own.
        hosts: data for individual hosts, by name; hosts with None are omitted.
        ipv6: use the hosts' IPv6 addresses.

    Returns:
        The config.yaml, for InitNornir(config_file=...); its paths are absolute.
    """
    directory.mkdir(parents=True, exist_ok=True)
    directory = directory.resolve()
    ssh_keys = {"use_keys": True, "key_file": str(lab.key_file)}
    host_keys = {"ssh_strict": True, "alt_host_keys": True, "alt_key_file": str(lab.known_hosts)}
    connection_options = {"netmiko": {"platform": "linux", "extras": ssh_keys | host_keys}}
    inventory_hosts = {
        node.name: {
            "hostname": node.address6 if ipv6 else node.address,
            "username": "root",
            "platform": "linux",
            "groups": ["etcd"],
            # containerd is the program's default.
            "data": ({} if node.runtime == "containerd" else {"container_runtime": node.runtime}) | data,
        }
        for node in lab.nodes
        if (data := hosts.get(node.name, {})) is not None
    }
    file_names = {"host_file": "hosts", "group_file": "groups", "defaults_file": "defaults"}
    options = {option: f"{directory}/{name}.yaml" for option, name in file_names.items()}
    files = {
        "hosts": inventory_hosts,
        "groups": {**groups, "etcd": {"connection_options": connection_options} | groups.get("etcd", {})},
        "defaults": {"data": {}},
        "config": {
            "inventory": {"plugin": "SimpleInventory", "options": options},
            "runner": {"plugin": "threaded", "options": {"num_workers": 20}},
            "logging": {"enabled": False},
        },
    }
    for name, content in files.items():
        (directory / f"{name}.yaml").write_text(yaml_writer.document(content), encoding="utf-8")
    return directory / "config.yaml"
