"""Converts Nornir's inventory to clusters."""

from collections.abc import Collection, Iterable, Mapping
from contextlib import suppress
from dataclasses import replace
from pathlib import Path
from typing import Any

from nornir.core import Nornir
from nornir.core.inventory import Host, Hosts, Inventory
from nornir.init_nornir import load_inventory

from nornir_etcd.engine import log
from nornir_etcd.engine.git_secrets import keep_out_of_git
from nornir_etcd.engine.groups import check_groups, member_group, require_members
from nornir_etcd.etcd_client.connection import CONNECTION_NAME, load_pem_file
from nornir_etcd.etcd_client.plugin import layered_variables
from nornir_etcd.exceptions import InventoryError, PkiError, argument, one_line
from nornir_etcd.model.cluster import Cluster, endpoint_cluster, load_clusters
from nornir_etcd.pki.certificate import only_certificates
from nornir_etcd.settings.problems import shown_name
from nornir_etcd.signers.store import store_of

_MAX_SHOWN_NAMES = 30


class _TrackedInventory(Inventory):
    """An inventory whose filtered copies keep a reference to the unfiltered inventory."""

    unfiltered: Inventory | None = None
    config_file: Path | None = None
    """The configuration file from which the inventory was loaded."""

    def filter(self, *rules: Any, **values: Any) -> Inventory:
        """Filter the hosts as Nornir does, and let the result remember the unfiltered inventory."""
        part = _TrackedInventory(super().filter(*rules, **values).hosts, self.groups, self.defaults)
        part.config_file = self.config_file
        part.unfiltered = self if self.unfiltered is None else self.unfiltered
        return part


class WholeInventory(_TrackedInventory):
    """An inventory that is known to be complete, so it is not loaded again, not even after a filter.

    Use it for an inventory created in memory: `nr.inventory = WholeInventory(hosts, groups, defaults)`.
    """


class EndpointInventory(WholeInventory):
    """An inventory with only endpoints: one cluster of which only the addresses are known.

    Created by `nornir_etcd.cli.endpoints.nornir_for`.
    """


def whole_inventory(nr: Nornir) -> Inventory:
    """Return the inventory, including the members that a filter has removed.

    Otherwise, a plan for the filtered hosts would treat them as a whole cluster. Hosts that are already in Nornir are
    kept, including changes made in memory.

    Raises:
        InventoryError: the inventory cannot be loaded again, so it is unknown which hosts a filter has removed.
    """
    if isinstance(nr.inventory, WholeInventory):
        return nr.inventory
    try:
        loaded = getattr(nr.inventory, "unfiltered", None) or load_inventory(nr.config)
    except Exception as error:  # An inventory plugin may raise anything.
        raise InventoryError(
            "a Nornir filter may have removed hosts, and the whole inventory cannot be loaded again: "
            f"{one_line(error)}; make its source readable, or use nornir_etcd.WholeInventory as nr.inventory if you "
            "created it in memory"
        ) from error
    if loaded.hosts.keys() <= nr.inventory.hosts.keys():
        return nr.inventory
    ordered = {**loaded.hosts, **nr.inventory.hosts}
    whole = _TrackedInventory(Hosts(ordered), nr.inventory.groups, nr.inventory.defaults)
    whole.config_file = getattr(nr.inventory, "config_file", None)
    return whole


def clusters_in(
    inventory: Inventory, overrides: Mapping[str, str] | None = None
) -> tuple[tuple[Cluster, ...], tuple[str, ...]]:
    """Return the clusters of an inventory, and warnings. Also make Git ignore their secrets in the workspace.

    Raises:
        InventoryError: with every problem in the inventory.
    """
    log.shorten_our_tasks()  # Every runbook calls this function first, and so does the caller of a cluster's tasks.
    if isinstance(inventory, EndpointInventory):
        # Here, a member's name is its address and port, which an inventory does not allow as a host name.
        hosts = []
        for number, host in enumerate(inventory.hosts.values(), 1):
            extras = host.connection_options[CONNECTION_NAME].extras or {}
            hosts.append((layered_variables(host)._replace(name=f"endpoint-{number}"), extras["port"]))
        ca = load_pem_file("", extras["cacert"], only_certificates) if "cacert" in extras else None
        cluster, warnings = endpoint_cluster(hosts, ca, overrides)
        return (cluster,), warnings
    check_groups(inventory)
    members = [layered_variables(host) for host in require_members(inventory).values()]
    clusters, warnings = load_clusters(members, overrides or {})
    warnings += keep_out_of_git(inventory, clusters)
    return tuple(replace(cluster, ca=_trusted_ca(inventory, cluster)) for cluster in clusters), warnings


def named_ca(inventory: Inventory, cluster: Cluster) -> Path | None:
    """Return the CA file that the inventory names for connections to the members, or None if it names none."""
    extras = inventory.hosts[cluster.members[0].name].get_connection_parameters(CONNECTION_NAME).extras or {}
    return Path(str(extras["cacert"])).expanduser() if "cacert" in extras else None


def _trusted_ca(inventory: Inventory, cluster: Cluster) -> bytes | None:
    """Return the CAs with which the controller verifies members, or None. The connection reports a bad file later."""
    with suppress(PkiError):
        return load_pem_file("", str(named_ca(inventory, cluster) or store_of(cluster).cacert()), only_certificates)
    return None


def host_names(hosts: object, name: str = "hosts") -> list[str]:
    """Convert a selection of hosts to a list of unique names.

    Args:
        hosts: a name, a Nornir host, an iterable of these, or a Nornir object.
        name: the name of the user's argument, for error messages.

    Raises:
        InventoryError: the selection has another type.
    """
    if isinstance(hosts, Nornir):
        hosts = hosts.inventory.hosts
    # A Nornir host is iterable too, over its variables.
    is_several = isinstance(hosts, Iterable) and not isinstance(hosts, str | bytes | Host)
    names = [host.name if isinstance(host, Host) else host for host in (hosts if is_several else [hosts])]  # type: ignore[attr-defined]  # as just tested
    if wrong := [type(host).__name__ for host in names if not isinstance(host, str)]:
        expected = "a host's name, a host of Nornir, an iterable of these, or a Nornir object"
        raise InventoryError(f"{argument(name)}: expected {expected}, found {wrong[0]}")
    return list(dict.fromkeys(map(str, names)))


def one_host(nr: Nornir, host: str | Host | None, option: str) -> str:
    """Return the name of the one host that an argument names; empty for None.

    Raises:
        InventoryError: it names several hosts, or one that is not a member.
    """
    if host is None:
        return ""
    names = host_names(host, option)
    if len(names) != 1:
        raise InventoryError(f"{argument(option)}: expected one host, found {len(names)}")
    check_selection(whole_inventory(nr), names, option)
    return names[0]


def check_selection(inventory: Inventory, hosts: Collection[str], option: str = "hosts") -> None:
    """Check that the selection is not empty, and that all selected hosts are in the group of the members.

    Raises:
        InventoryError: lists every name that is not a member, or there are no members.
    """
    check_groups(inventory)
    members = list(require_members(inventory))
    shown_members = f"{', '.join(members[:_MAX_SHOWN_NAMES])}{', ...' if len(members) > _MAX_SHOWN_NAMES else ''}"
    group_text = f"in the group {shown_name(member_group(inventory))}; it contains {shown_members}"
    names = set(members)
    if unknown := [name for name in hosts if name not in names]:
        raise InventoryError(*(f"{argument(option)}: {name} is not {group_text}" for name in unknown))
    if not hosts:
        raise InventoryError(f"the selection matches no host {group_text}")
