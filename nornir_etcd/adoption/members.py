"""Builds the inventory of an adopted cluster from its members, and explains which commands will refuse them."""

import posixpath
import re
from collections import defaultdict
from collections.abc import Callable, Collection, Iterable, Iterator, Mapping, Sequence
from typing import Any, NamedTuple

from nornir_etcd.adoption.host_facts import POD, EtcdProcess, HostFacts
from nornir_etcd.adoption.origin import ROLE, Origin, starting_file, version_and_image
from nornir_etcd.adoption.tls import listed_tls_variables, tls_variables
from nornir_etcd.adoption.variables import address_of, member_variables
from nornir_etcd.ansible.connection import Connection
from nornir_etcd.ansible.members import GROUP, AnsibleMember, ConvertedInventory
from nornir_etcd.ansible.nornir_inventory import common_items
from nornir_etcd.deployment.modes import mode_of_definition
from nornir_etcd.etcd import versions
from nornir_etcd.etcd.answers import MemberInfo
from nornir_etcd.etcd.urls import PEER_PORT, host_in
from nornir_etcd.exceptions import InventoryError
from nornir_etcd.model.definition import command_flags, hidden_flags_reason, image_of
from nornir_etcd.model.in_place import package_upgrade_warnings
from nornir_etcd.plan.access import COMMANDS_WITHOUT_MUTUAL_TLS
from nornir_etcd.plan.deployment.edits import COMMANDS_WITHOUT_EDITS
from nornir_etcd.plan.deployment.origin import REPLACE_MEMBERS_REMEDY
from nornir_etcd.settings.addresses import is_loopback, member_address, parse_ip
from nornir_etcd.settings.problems import InvalidValue, short_repr, shown_name
from nornir_etcd.settings.values import member_name, simple_name

ROLE_VARIABLES = ("etcd_preset", "etcd_pki_dir", "etcd_general_ca", "etcd_client_certificates")
"""Variables that describe the files of the Ansible role, which `deploy` replaces."""
_JOIN_FLAGS = {"initial-cluster": "member=https://192.0.2.1:2380", "initial-cluster-state": "existing"}
"""Example flags of a joining member, which are used to test whether a definition can be edited."""


class ClusterMember(NamedTuple):
    """A member of the cluster that is being adopted, with its host.

    Attributes:
        session: the name of its host in `Sessions`.
        info: its entry in the live member list.
        connection: the SSH settings of its host.
        host: the facts of its host; empty if the host cannot be read.
        problem: the reason why its host cannot be read.
        name: the name of its host in an Ansible inventory, if there is one.
        near: the address of a member that has only one peer URL, which shows the network that all members share.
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
        """The address in the member's peer URL. If there are several, one that also serves clients is preferred."""
        clients = set(map(host_in, self.info.client_urls))
        addresses = addresses_of(self.info, self.near or self.connection.hostname)
        return min(addresses, key=lambda address: address not in clients)

    @property
    def tls_variables(self) -> dict[str, Any]:
        """The inventory variables that describe the member's ports without mutual TLS."""
        return tls_variables(self.host) if self.host.flags else listed_tls_variables(self.info)

    @property
    def version(self) -> str:
        """The member's etcd version as an image tag; empty if it is unknown."""
        return version_and_image(self.host)[0]

    @property
    def started_by(self) -> str:
        """The path of the manifest or unit that starts the member; empty if it is unknown, or if there is none."""
        return starting_file(self.host)


def addresses_of(info: MemberInfo, near: str = "") -> list[str]:
    """Return the valid addresses of a member's peer URLs on the standard port, the most similar to `near` first."""
    expected = rf"https?://(\[[^\]]+\]|[^:/]+):{PEER_PORT}/?"
    addresses = [address_of(url) for url in info.peer_urls if re.fullmatch(expected, url)]
    # Validate here: an address reaches an ssh config, a ProxyCommand and known_hosts before settings are checked.
    addresses = [address for address in addresses if _is_valid(member_address, address)]
    return sorted(addresses, key=lambda address: _distance(address, near))


def _distance(address: str, near: str) -> tuple[bool, int]:
    """Return a sort key: whether two addresses differ in kind (IPv4, IPv6, name), and in how many trailing bits."""
    first = parse_ip(address)
    second = parse_ip(near)
    if first and second and first.version == second.version:
        return False, (int(first) ^ int(second)).bit_length()
    return (True, int(not first)) if first or second else (False, int(address != near))


def check_urls(members: Iterable[MemberInfo]) -> None:
    """Check that every member has a peer URL with a valid address and the standard port.

    Raises:
        InventoryError: a member has no such URL. The error lists all these members.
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
        names = (*_candidate_names(member), re.sub(r"[^\w-]", "-", member.address), f"member-{member.info.id:x}")
        named[next(name for name in names if _is_valid(member_name, name) and name not in {*named, *taken})] = member
    return dict(sorted(named.items(), key=lambda item: _natural_sort_key(item[0])))


def _natural_sort_key(name: str) -> list[tuple[int, str]]:
    """Return a key that sorts node-2 before node-10."""
    return [(int(part), "") if part.isdigit() else (-1, part) for part in re.split(r"(\d+)", name)]


def _candidate_names(member: ClusterMember) -> Iterable[str]:
    """Yield possible inventory names: from Ansible, kubespray's certificate file, the hostname, and the member."""
    yield member.name
    file = posixpath.basename(member.host.flags.get("cert-file", ""))
    yield file.removeprefix("member-").removesuffix(".pem") if file.startswith("member-") else ""
    yield member.host.hostname
    yield member.info.name


def _is_valid(check: Callable[[object], str], value: str) -> bool:
    try:
        return bool(check(value))
    except InvalidValue:
        return False


def inventory_of(cluster: str, members: Mapping[str, ClusterMember], origin: Origin) -> ConvertedInventory:
    """Return the inventory of a cluster.

    Args:
        cluster: the cluster's name.
        members: the cluster's members by name.
        origin: how the cluster was built.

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
    """Return the variables for a member's name and address, if these differ from those of its host.

    Raises:
        InventoryError: the member's name is invalid.
    """
    if member.info.name:
        check_name(host, "the member's name", member.info.name)
    data = {"etcd_name": member.info.name} if member.info.name not in {host, ""} else {}
    if is_loopback(member.address):  # On the controller, a loopback address may lead to another etcd.
        data["etcd_via"] = "ssh"
    return data | ({"etcd_address": member.address} if member.address != member.connection.hostname else {})


def check_name(host: str, subject: str, name: str) -> None:
    """Validate a name that a host has reported. The settings would only validate it after Jinja has rendered it.

    Raises:
        InventoryError: the name is invalid.
    """
    try:
        simple_name(name)
    except InvalidValue as error:
        raise InventoryError(
            f"{host}: {subject}: {error.message_for(short_repr(name))}; correct it on the host"
        ) from None


def adoption_notes(
    cluster: str, members: Mapping[str, ClusterMember], origin: Origin, inventory: ConvertedInventory, *, ca_key: bool
) -> Iterator[str]:
    """Yield what an operator should know about a cluster that was taken over, one line each.

    Args:
        cluster: the cluster's name.
        members: the cluster's members by the names of their hosts.
        origin: how the cluster was built.
        inventory: the inventory of the workspace.
        ca_key: whether the controller has the key of etcd's CA.
    """
    for host, member in members.items():
        yield from _member_notes(host, member, kubeadm=origin.preset == "kubeadm")
    yield from limit_notes({host: member.host.etcd for host, member in members.items() if member.host.flags})
    yield from package_upgrade_warnings({host: member.host.etcd.packages for host, member in members.items()})
    tags = sorted({member.version for member in members.values() if member.version}, key=versions.parse_version)
    if len(tags) > 1:
        remedy = f"`nornir-etcd upgrade --to {tags[-1]}` completes the upgrade"
        yield f"the members have different versions: {', '.join(tags)}; {remedy}"
    if any(member.tls_variables for member in members.values()):
        yield (
            f"not all ports have mutual TLS: {COMMANDS_WITHOUT_MUTUAL_TLS}; "
            f"other commands that change the cluster refuse"
        )
    elif not ca_key and origin.preset == "cfssl":
        yield f"to change the cluster, copy the certificates of the workspace that deployed it to certs/{cluster}"
    elif not ca_key:
        path = f"certs/{cluster}/ca-key.pem"
        yield f"to renew certificates or to add members, put the key of etcd's CA at {path} (mode 0600)"
    if origin.builder == ROLE:
        names = [name for name in inventory.groups[GROUP] if name in ROLE_VARIABLES]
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
        yield (
            f"{host}: its data is not in a folder of the host, so it will be lost with the container; "
            f"{REPLACE_MEMBERS_REMEDY}"
        )
    elif (
        kubeadm
        and data
        and not hidden_flags_reason(member.host.etcd.text)
        and f"--data-dir={data}" not in member.host.texts.get(POD, "")
    ):
        # kubeadm writes etcd.local.dataDir for both the flag and the mount (cmd/kubeadm/app/phases/etcd/local.go).
        remedy = "pass --etcd-upgrade=false to `kubeadm upgrade`, or it starts etcd without this data"
        yield f"{host}: its data is in {data}, which kubeadm does not know; {remedy}"


def limit_notes(processes: Mapping[str, EtcdProcess]) -> Iterator[str]:
    """Yield one note for each reason why commands will be refused. `processes` has the etcd of each host."""
    hosts = defaultdict[str, list[str]](list)
    for host, etcd in processes.items():
        if limit := _limitation(etcd):
            hosts[limit].append(host)
    for limit, names in hosts.items():
        yield f"{', '.join(names)}: {limit}; these commands work: {COMMANDS_WITHOUT_EDITS}"


def _limitation(etcd: EtcdProcess) -> str:
    if not etcd.text:
        refused = "deploy, upgrade, members, restore and recover are refused"
        return f"no unit or static Pod of its own starts etcd, so nornir-etcd never stops it: {refused}"
    try:
        command_flags(etcd.text)
        mode_of_definition(etcd.text).edited(etcd.text, _JOIN_FLAGS, image_of(etcd.text))
    except ValueError as error:
        refused = "upgrade, members apply and a deploy that changes flags may refuse, and show what to change by hand"
        return f"its files cannot be edited ({error}): {refused}"
    return ""
