"""Adds members that have joined a cluster by other means to its existing workspace. Files are only appended to."""

import socket
from collections.abc import Mapping, Sequence
from contextlib import closing, suppress
from copy import deepcopy
from pathlib import Path
from stat import S_IMODE
from tempfile import TemporaryDirectory
from typing import Any, NamedTuple
from urllib.parse import urlsplit

from nornir.core import Nornir
from nornir.core.inventory import Host
from ruamel.yaml import YAML
from ruamel.yaml.error import YAMLError

from nornir_etcd.adoption.members import ClusterMember, by_host_name, check_urls, name_and_address
from nornir_etcd.adoption.reading import TIMEOUT_SECONDS
from nornir_etcd.adoption.search import AnsibleHost, read_hosts, read_member_hosts
from nornir_etcd.adoption.session import Sessions, Trust, general_proxy
from nornir_etcd.ansible.connection import Connection
from nornir_etcd.ansible.members import AnsibleMember
from nornir_etcd.ansible.nornir_inventory import common_items, ssh_config
from nornir_etcd.engine.inventory import clusters_in
from nornir_etcd.etcd.answers import MemberInfo
from nornir_etcd.etcd_client.membership_rpc import read_current_members
from nornir_etcd.etcd_client.route import etcd_client
from nornir_etcd.exceptions import EtcdError, InventoryError, NornirEtcdError, RemoteError
from nornir_etcd.model.cluster import Cluster
from nornir_etcd.plan.unlisted import is_joining, unlisted_remedy
from nornir_etcd.ssh.known_hosts import USER_KNOWN_HOSTS
from nornir_etcd.ssh.options import OPTIONS_NAME, look_up_destination, merged_options
from nornir_etcd.util import textfile, yaml_document, yaml_writer

PER_HOST_VARIABLES = {"etcd_address", "etcd_extra_sans", "etcd_member", "etcd_name"}
"""The variables that are specific to one host, and so are not copied from the existing hosts to a new one."""


class Additions(NamedTuple):
    """The members that a workspace lacks, and the changes to its files that add them.

    Attributes:
        hosts: the new members, by the names of their hosts.
        texts: the text to append to each file, by path.
        notes: other differences between the cluster and the inventory, one line each.
        unread: the hosts that cannot be added, each with the reason.
    """

    hosts: Mapping[str, ClusterMember]
    texts: Mapping[Path, str]
    notes: Sequence[str]
    unread: Sequence[str]


def has_member(nr: Nornir, connections: Mapping[str, Connection]) -> bool:
    """Return whether any of these hosts is a member of a cluster in the inventory, even an unlisted member.

    Raises:
        InventoryError: the inventory is invalid, or has no cluster.
    """
    addresses = {connection.hostname for connection in connections.values()}
    for hostname in list(addresses):
        with suppress(OSError):
            addresses |= {str(address[0]) for *_, address in socket.getaddrinfo(hostname, None)}
    for cluster in clusters_in(nr.inventory)[0]:
        members = {member.address for member in cluster.hosts}
        members |= {str(nr.inventory.hosts[member.name].hostname) for member in cluster.hosts}
        with suppress(NornirEtcdError):  # If the cluster does not answer, only the addresses in the inventory count.
            members |= {
                str(urlsplit(url).hostname) for info in _query_member_list(nr, cluster) for url in info.peer_urls
            }
        if addresses & members:
            return True
    return False


def find_additions(  # noqa: PLR0913 - one for each option of adopt
    nr: Nornir,
    file: Path,
    connections: Mapping[str, Connection],
    ansible_hosts: Sequence[AnsibleHost],
    trust: Trust,
    *,
    host_timeout: int | None = None,
) -> Additions:
    """Return the live members that an inventory does not name.

    Args:
        nr: Nornir with the inventory.
        file: the file with its hosts.
        connections: how to log in to new hosts, by name. By default, as to the first member, at the address of the peer
            URL.
        ansible_hosts: hosts of an Ansible inventory.
        trust: decides about new host keys.
        host_timeout: seconds for a command that reads a host. By default, `etcd_host_timeout` of the first member.

    Raises:
        InventoryError: the inventory is invalid, or the name or peer URL of a new member is.
        NornirEtcdError: a cluster does not answer.
    """
    hosts = dict[str, ClusterMember]()
    texts = dict[Path, str]()
    notes = list[str]()
    unread = list[str]()
    for cluster in clusters_in(nr.inventory)[0]:
        infos, differences = _compare_with_inventory(cluster, _query_member_list(nr, cluster))
        notes += differences
        if not infos:
            continue
        check_urls(infos)
        first = nr.inventory.hosts[cluster.members[0].name]
        timeout = host_timeout or cluster.members[0].settings.etcd_host_timeout
        with (
            TemporaryDirectory(prefix="nornir-etcd-") as folder,
            closing(Sessions(Path(folder), trust, timeout)) as sessions,
        ):
            members = read_member_hosts(
                sessions, infos, read_hosts(sessions, connections), ansible_hosts, _reusable_connection(first)
            )
            keys = sessions.known_hosts.read_text(encoding="utf-8")
        unread += [f"{member.info.label}: not added: {member.problem}" for member in members if member.problem]
        new_hosts = by_host_name([member for member in members if not member.problem], {*nr.inventory.hosts, *hosts})
        hosts |= new_hosts
        known_hosts = Path((merged_options(first).extras or {}).get("alt_key_file") or USER_KNOWN_HOSTS).expanduser()
        for path, text in (_texts_to_append(new_hosts, cluster, first, file) | {known_hosts: keys}).items():
            texts[path] = texts.get(path, "") + text
    names = {member.session for member in hosts.values()} | {host.hostname for host in nr.inventory.hosts.values()}
    reason = "is not a new member of a cluster in this workspace; to adopt another cluster, pass a new --directory"
    non_members = [name for name, connection in connections.items() if names.isdisjoint({name, connection.hostname})]
    return Additions(hosts, texts, notes, [*unread, *(f"{name}: {reason}" for name in non_members)])


def append_hosts(additions: Additions) -> None:
    """Append the new hosts to the workspace's files, the inventory last.

    Raises:
        InventoryError: a file cannot be written, or has a form that a host cannot be appended to.
    """
    for path, text in reversed([*additions.texts.items()]):
        with textfile.convert_read_errors(path):
            present = textfile.read_bytes(path) if path.exists() else b""
        separator = b"" if present[-1:] in {b"", b"\n"} else b"\n"
        content = present + separator + text.encode()
        if path.suffix in {".yaml", ".yml"} and not _adds_only(present, content, additions.hosts):
            raise InventoryError(f"{path}: expected hosts as keys without indentation; add this by hand:", text)
        # Keep the file's owner and mode, because root may run this in another user's workspace.
        state = path.stat() if present else None
        owner = (state.st_uid, state.st_gid) if state else None
        try:
            textfile.write(path, content, S_IMODE(state.st_mode) if state else None, owner)
        except OSError as error:
            raise InventoryError(f"{path}: cannot be written: {error.strerror}") from error


def _adds_only(present: bytes, content: bytes, new_hosts: Mapping[str, ClusterMember]) -> bool:
    """Return whether the new content of an inventory file keeps all existing hosts, and adds exactly the new ones."""
    try:
        present_hosts, hosts = (YAML(typ="safe", pure=True).load(text) for text in (present, content))
    except YAMLError:
        return False
    return bool({**hosts, **present_hosts} == hosts and hosts.keys() - present_hosts.keys() == new_hosts.keys())


def _query_member_list(nr: Nornir, cluster: Cluster) -> Sequence[MemberInfo]:
    """Return a cluster's member list, from the first member that answers.

    Raises:
        NornirEtcdError: no member answers.
    """
    for member in cluster.members:
        host = nr.inventory.hosts[member.name]
        try:
            return read_current_members(etcd_client(host, nr.config, member), timeout=TIMEOUT_SECONDS).members
        except (EtcdError, RemoteError) as error:
            failure = error
        finally:
            host.close_connections()
    raise failure


def _compare_with_inventory(cluster: Cluster, live: Sequence[MemberInfo]) -> tuple[list[MemberInfo], list[str]]:
    """Return the members that the inventory lacks, and notes about members that moved, left or are still joining."""
    live_urls = {url for info in live for url in info.peer_urls}
    listed_urls = {host.peer_url for host in cluster.hosts}
    absent = {member.etcd_name: member.name for member in cluster.members if member.peer_url not in live_urls}
    new = []
    notes = []
    for info in live:
        place = f"a member at {', '.join(info.peer_urls)}"
        if listed_urls & set(info.peer_urls):
            continue
        if info.name in absent:
            remedy = "correct its address in the inventory, or run `nornir-etcd members apply` to move the member"
            notes.append(f"{absent.pop(info.name)}: is {place}; {remedy}")
        elif is_joining(info):
            notes.append(f"{info.label}: is {place} that is still joining; {unlisted_remedy(info)}")
        else:
            new.append(info)
    removed = "is no longer a member; remove it from the inventory, or run `nornir-etcd members apply` to add it again"
    return new, [*notes, *(f"{name}: {removed}" for name in absent.values())]


def _reusable_connection(host: Host) -> Connection:
    """Return the SSH connection settings of an inventory host, in a form that a new host can reuse."""
    options = merged_options(host)
    extras = dict(options.extras or {})
    proxy = ""
    # The name is an alias in the ssh config, which has no entry for a new host yet.
    if options.hostname != host.hostname:
        config = extras.pop("ssh_config_file", None)
        proxy = general_proxy(look_up_destination(str(options.hostname), options.port, options.username, config))
    return Connection(str(host.hostname), options.port, options.username or "", options.password, extras, proxy)


def _texts_to_append(
    members: Mapping[str, ClusterMember], cluster: Cluster, first: Host, host_file: Path
) -> dict[Path, str]:
    """Return the text to append, by path: to the inventory and, if there is a jump host, to the ssh config."""
    # The new hosts are appended in UTF-8, so the file must not have another encoding of YAML.
    present: dict[str, Any] = yaml_document.load(textfile.read(host_file), host_file)
    shared = common_items([present[member.name].get("data") or {} for member in cluster.members])
    shared = {name: value for name, value in shared.items() if name not in PER_HOST_VARIABLES}
    entries = {}
    config = ""
    for name, member in members.items():
        entry = deepcopy(present[first.name])
        entry |= {"hostname": member.connection.hostname, "data": shared | name_and_address(name, member)}
        if member.connection.username != _reusable_connection(first).username:
            entry["username"] = member.connection.username
        if member.connection.proxy:
            entry["connection_options"][OPTIONS_NAME]["hostname"] = name
            config += f"\n{ssh_config([AnsibleMember(name, member.connection, [])])}"
        entries[name] = {key: value for key, value in entry.items() if value}
    path = Path(str((merged_options(first).extras or {}).get("ssh_config_file")))
    return {host_file: yaml_writer.document(entries)} | ({path: config} if config else {})
