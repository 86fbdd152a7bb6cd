"""The members of a cluster, each with its host: names, connections and variables for the inventory."""

import posixpath
import re
from collections.abc import Callable, Collection, Iterable, Iterator, Mapping, Sequence
from typing import Any, NamedTuple

from nornir_etcd.adoption.host_facts import POD, HostFacts
from nornir_etcd.adoption.limits import limit_notes
from nornir_etcd.adoption.origin import ROLE, Origin, starting_file, version_and_image
from nornir_etcd.adoption.tls import listed_tls_variables, tls_variables
from nornir_etcd.adoption.variables import address_of, member_variables
from nornir_etcd.ansible.connection import Connection
from nornir_etcd.ansible.members import GROUP, AnsibleMember, ConvertedInventory
from nornir_etcd.ansible.nornir_inventory import common_items
from nornir_etcd.etcd import versions
from nornir_etcd.etcd.answers import MemberInfo
from nornir_etcd.etcd.urls import PEER_PORT, host_in
from nornir_etcd.exceptions import InventoryError
from nornir_etcd.model.definition import hidden_by
from nornir_etcd.model.in_place import replaced_by_packages
from nornir_etcd.plan.access import WORKING
from nornir_etcd.plan.deployment.origin import REPLACE
from nornir_etcd.settings.addresses import ip, is_loopback, member_address
from nornir_etcd.settings.problems import Unwanted, shortened, shown_name
from nornir_etcd.settings.values import member_name, simple_name

REPLACED = ("etcd_preset", "etcd_pki_dir", "etcd_general_ca", "etcd_client_certificates")
"""Variables that describe the files of the Ansible role, which `deploy` replaces."""


class ClusterMember(NamedTuple):
    """A member of the cluster.

    Attributes:
        session: the name of its host in the sessions.
        info: its entry in the live member list.
        connection: how to log in to its host.
        host: what its host shows; without values if it cannot be reached.
        problem: why it cannot be reached.
        name: the name of its host in an Ansible inventory, if there is one.
        near: an address in the network that all members share, if some have only one.
    """

    session: str
    info: MemberInfo
    connection: Connection
    host: HostFacts = HostFacts()
    problem: str = ""
    name: str = ""
    near: str = ""

    @property
    def address(self) -> str:
        """Its address in the member list. Of several, one at which it also serves clients."""
        clients = set(map(host_in, self.info.client_urls))
        addresses = addresses_of(self.info, self.near or self.connection.hostname)
        return min(addresses, key=lambda address: address not in clients)

    @property
    def tls_variables(self) -> dict[str, Any]:
        """The variables for its ports that lack mutual TLS."""
        return tls_variables(self.host) if self.host.flags else listed_tls_variables(self.info)

    @property
    def version(self) -> str:
        """The version of its etcd as a tag; empty if it is unknown."""
        return version_and_image(self.host)[0]

    @property
    def started_by(self) -> str:
        """The file that starts its etcd; empty if it is unknown, or if there is none."""
        return starting_file(self.host)


def addresses_of(info: MemberInfo, near: str = "") -> list[str]:
    """Return the addresses in a member's peer URLs that settings can describe, the most similar to `near` first."""
    expected = rf"https?://(\[[^\]]+\]|[^:/]+):{PEER_PORT}/?"
    addresses = [address_of(url) for url in info.peer_urls if re.fullmatch(expected, url)]
    # An address gets into an ssh config, a ProxyCommand and known_hosts before any setting is checked.
    addresses = [address for address in addresses if _is_valid(member_address, address)]
    return sorted(addresses, key=lambda address: _distance(address, near))


def _distance(address: str, near: str) -> tuple[bool, int]:
    """Return whether two addresses are of different kinds (IPv4, IPv6, name), and in how many last bits they differ."""
    first = ip(address)
    second = ip(near)
    if first and second and first.version == second.version:
        return False, (int(first) ^ int(second)).bit_length()
    return (True, int(not first)) if first or second else (False, int(address != near))


def check_urls(members: Iterable[MemberInfo]) -> None:
    """Check that every member has a peer URL that settings can describe.

    Raises:
        InventoryError: with every other one.
    """
    if invalid := {member.label: ", ".join(member.peer_urls) for member in members if not addresses_of(member)}:
        text = f"expected a peer URL https://ADDRESS:{PEER_PORT}"
        remedy = "if it is wrong, correct it with `etcdctl member update`"
        raise InventoryError(
            *(
                f"member {shown_name(label)}: {text}, found {shown_name(url)}; {remedy}"
                for label, url in invalid.items()
            )
        )


def by_host_name(members: Sequence[ClusterMember], taken: Collection[str] = ()) -> dict[str, ClusterMember]:
    """Return the members by the names that their hosts get in the inventory, in the order of these names.

    Args:
        members: the members.
        taken: the names of other hosts.
    """
    named: dict[str, ClusterMember] = {}
    for member in members:
        names = (*_names(member), re.sub(r"[^\w-]", "-", member.address), f"member-{member.info.id:x}")
        named[next(name for name in names if _is_valid(member_name, name) and name not in {*named, *taken})] = member
    return dict(sorted(named.items(), key=lambda item: _natural_sort_key(item[0])))


def _natural_sort_key(name: str) -> list[tuple[int, str]]:
    """Return a key that sorts node-2 before node-10."""
    return [(int(part), "") if part.isdigit() else (-1, part) for part in re.split(r"(\d+)", name)]


def _names(member: ClusterMember) -> Iterable[str]:
    """Yield the names that a host has elsewhere: in Ansible, in its certificate's file (kubespray), and its own."""
    yield member.name
    file = posixpath.basename(member.host.flags.get("cert-file", ""))
    yield file.removeprefix("member-").removesuffix(".pem") if file.startswith("member-") else ""
    yield member.host.hostname
    yield member.info.name


def _is_valid(check: Callable[[object], str], value: str) -> bool:
    try:
        return bool(check(value))
    except Unwanted:
        return False


def inventory_of(cluster: str, members: Mapping[str, ClusterMember], origin: Origin) -> ConvertedInventory:
    """Return the inventory of a cluster.

    Args:
        cluster: its name.
        members: its members by name.
        origin: who built it.

    Raises:
        InventoryError: the release of a member is unknown, or its host reports a value that no variable may have.
    """
    running = {name: member for name, member in members.items() if member.host.flags}
    if unknown := {
        name: member.version for name, member in running.items() if not versions.version_or_none(member.version)
    }:
        expected = "expected a release of etcd as the image's tag"
        raise InventoryError(*(f"{name}: {expected}, found {tag!r}" for name, tag in unknown.items()))
    data = {name: member_variables(name, member.host, origin) for name, member in running.items()}
    shared = common_items(data.values())
    inventory = ConvertedInventory(groups={GROUP: {"deploy_name": cluster, **shared}})
    for name, member in members.items():
        different = {key: value for key, value in data.get(name, member.tls_variables).items() if key not in shared}
        inventory.members[name] = AnsibleMember(
            name, member.connection, [GROUP], name_and_address(name, member) | different
        )
    return inventory


def name_and_address(host: str, member: ClusterMember) -> dict[str, Any]:
    """Return the variables for a member's name and address, unless they are those of its host.

    Raises:
        InventoryError: its name is invalid.
    """
    if member.info.name:
        check_name(host, "the member's name", member.info.name)
    data = {"etcd_name": member.info.name} if member.info.name not in {host, ""} else {}
    if is_loopback(member.address):  # on the controller, another etcd may have that address
        data["etcd_via"] = "ssh"
    return data | ({"etcd_address": member.address} if member.address != member.connection.hostname else {})


def check_name(host: str, subject: str, name: str) -> None:
    """Check a name that a host has reported. The settings would only check what Jinja makes of it.

    Raises:
        InventoryError: it is invalid.
    """
    try:
        simple_name(name)
    except Unwanted as error:
        raise InventoryError(f"{host}: {subject}: {error.against(shortened(name))}; correct it on the host") from None


def adoption_notes(
    cluster: str, members: Mapping[str, ClusterMember], origin: Origin, inventory: ConvertedInventory, *, ca_key: bool
) -> Iterator[str]:
    """Yield what an operator should know about a cluster that was taken over, one line each.

    Args:
        cluster: its name.
        members: its members by the names of their hosts.
        origin: who built it.
        inventory: the inventory of the workspace.
        ca_key: whether the controller has the key of etcd's CA.
    """
    for host, member in members.items():
        yield from _member_notes(host, member, kubeadm=origin.preset == "kubeadm")
    yield from limit_notes({host: member.host.etcd for host, member in members.items() if member.host.flags})
    yield from replaced_by_packages({host: member.host.etcd.packages for host, member in members.items()})
    tags = sorted({member.version for member in members.values() if member.version}, key=versions.parse_version)
    if len(tags) > 1:
        remedy = f"`nornir-etcd upgrade --to {tags[-1]}` completes the upgrade"
        yield f"the members have different versions: {', '.join(tags)}; {remedy}"
    if any(member.tls_variables for member in members.values()):
        yield f"not all ports have mutual TLS: {WORKING}; other commands that change the cluster refuse"
    elif not ca_key and origin.preset == "cfssl":
        yield f"to change the cluster, copy the certificates of the workspace that deployed it to certs/{cluster}"
    elif not ca_key:
        path = f"certs/{cluster}/ca-key.pem"
        yield f"to renew certificates or to add members, put the key of etcd's CA at {path} (mode 0600)"
    if origin.builder == ROLE:
        names = [name for name in inventory.groups[GROUP] if name in REPLACED]
        remedy = f"remove {', '.join(names)} from inventory/groups.yaml, and run `nornir-etcd deploy`"
        yield f"its files stay as they are; to convert the cluster, {remedy}"


def _member_notes(host: str, member: ClusterMember, *, kubeadm: bool) -> Iterator[str]:
    if member.problem:
        reason = member.problem.removeprefix(f"{member.session}: ")
        yield f"{host} is in the inventory, but it cannot be read: {reason}"
        return
    data = member.host.flags.get("data-dir")
    processes = member.host.processes
    if member.host.unproven:
        yield f"{host} is in the inventory, but it is unclear which of its processes is the member"
    elif not member.host.flags:
        yield f"{host} is in the inventory, but its etcd does not run"
    elif names := [process.flags.get("name", "") for process in processes if not process.is_main]:
        yield f"{host} also runs {', '.join(names)} on other ports, which this workspace leaves out"
    if data == "":
        yield f"{host}: its data is not in a folder of the host, so it will be lost with the container; {REPLACE}"
    elif (
        kubeadm
        and data
        and not hidden_by(member.host.etcd.text)
        and f"--data-dir={data}" not in member.host.texts.get(POD, "")
    ):
        # It renders the manifest with etcd.local.dataDir for both paths (cmd/kubeadm/app/phases/etcd/local.go).
        remedy = "pass --etcd-upgrade=false to `kubeadm upgrade`, or it starts etcd without this data"
        yield f"{host}: its data is in {data}, which kubeadm does not know; {remedy}"
