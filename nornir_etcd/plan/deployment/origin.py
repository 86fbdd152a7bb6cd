"""Finds out who runs etcd on a host and with which files. An etcd from others is not changed.

All information is from the host: sockets and their processes, containers, the manifest and the files beside it. There
is at most one reason per host, because all others would follow from it.
"""

from __future__ import annotations

import posixpath
import re
from collections.abc import Collection, Iterable
from typing import TYPE_CHECKING
from urllib.parse import urlsplit

from nornir_etcd.deployment.runtimes import runtime
from nornir_etcd.deployment.runtimes.container import Container
from nornir_etcd.etcd.urls import CLIENT_PORT, has_url
from nornir_etcd.model.cluster import Member
from nornir_etcd.model.definition import trusted_ca
from nornir_etcd.model.fault import Fault
from nornir_etcd.model.own_urls import PEER_URLS, lost_addresses
from nornir_etcd.model.refusal import Refusal
from nornir_etcd.plan.deployment.ansible_role import is_roles
from nornir_etcd.plan.ports import conflicts
from nornir_etcd.settings.addresses import is_loopback
from nornir_etcd.unknown import Maybe, Unknown

if TYPE_CHECKING:
    from nornir_etcd.model.member_state import MemberState
    from nornir_etcd.model.observation import Listener
    from nornir_etcd.model.state import ClusterState

_CONTAINER = r"[0-9a-f]{64}"
_FILES = {
    "cert-file": "etcd_server_certificate",
    "key-file": "etcd_server_key",
    "trusted-ca-file": "etcd_trusted_ca",
    "peer-cert-file": "etcd_peer_certificate",
    "peer-key-file": "etcd_peer_key",
    "peer-trusted-ca-file": "etcd_peer_trusted_ca",
}
"""The variable for each flag with a file."""
REPLACE = "run `nornir-etcd backup create` now, then replace the members one at a time by others with a hostPath volume"
_UNIT = r"(?<![\w@:.\\-])([\w@:\\-][\w@:.\\-]{0,255}\.service)"


def origin_refusals(state: ClusterState, *, data: bool = True, files: bool = True) -> list[Refusal]:
    """Return why a cluster must not be changed: others run it, or it does not match the inventory.

    Args:
        state: the cluster's state.
        data: whether members may be stopped and started, and not only get certificates.
        files: whether files on the hosts may change. Otherwise it only matters that the right etcd answers: not what
            its files say, nor who listens on loopback, which may be a member of another cluster.
    """
    return [
        refusal
        for member in state.hosts
        if member.host.error is None
        and (
            refusal := _process(member, loopback=files)
            or (_text(member) if files or not member.paths.foreign else _other_address(member))
            or (_misplaced_data(member) if data else None)
            or _address(member)
        )
    ]


def _misplaced_data(member: MemberState) -> Refusal | None:
    fault = data_elsewhere(member) or log_elsewhere(member)
    return fault.refusal("data.elsewhere", member.name) if fault else None


def _process(member: MemberState, *, loopback: bool) -> Refusal | None:
    """Return that an etcd without a kubelet uses the member's ports; None if there is none."""
    listeners = () if isinstance(member.host.listeners, Unknown) else member.host.listeners
    listeners = tuple(listener for listener in listeners if loopback or not is_loopback(listener.address))
    etcds = [listener for listener in conflicts(listeners, member) if _is_foreign(listener, member)]
    listener = next((etcd for etcd in etcds if not _is_moved(etcd, member)), None)
    if listener is None:
        return None
    expected = member.settings.container_runtime
    if member.has_definition and re.search(_CONTAINER, listener.cgroup):
        unlisted = f"a container that {runtime(expected).client} does not list (pid {listener.pid})"
        remedy = "set container_runtime to the runtime of the kubelet"
        return Refusal(
            "origin.runtime",
            member.name,
            f"container_runtime is {expected}, but etcd runs in {unlisted}",
            remedy=remedy,
        )
    return Refusal(
        "origin.process",
        member.name,
        f"an etcd runs here that {member.form.starter} did not start: {_process_details(listener)}",
        remedy=_adopting(member),
    )


def _is_foreign(listener: Listener, member: MemberState) -> bool:
    """Whether it is certain that an etcd process does not belong to the member's container.

    Not every cgroup contains its container's name (on a host that is itself a container, none does). In that case, a
    running container is assumed to be the member's.
    """
    containers = member.host.containers
    if listener.process != "etcd" or not foreign_listeners([listener], containers):
        return False
    if isinstance(containers, Unknown):
        return not member.has_definition  # otherwise the runtime just does not answer
    runs = any(container.running for container in containers)
    in_another = not member.form.is_in_container and re.search(_CONTAINER, listener.cgroup)
    return not runs or bool(in_another) or is_of_a_unit(listener, member)


def is_of_a_unit(listener: Listener, member: Member) -> bool:
    """Whether a process certainly belongs to a systemd unit, which is not the member's, and not to a container."""
    unit = re.search(_UNIT, listener.cgroup)
    if unit is None or re.search(_CONTAINER, listener.cgroup):
        return False
    return member.form.can_start and unit[1] != member.form.unit


def _is_moved(listener: Listener, member: MemberState) -> bool:
    """Whether a process is the member's own, which is yet to be moved to its expected form of deployment."""
    unit = posixpath.basename(member.paths.unit)
    return member.is_moving and (not is_of_a_unit(listener, member) or unit in re.findall(_UNIT, listener.cgroup))


def _process_details(listener: Listener) -> str:
    """Return who runs an etcd: its process, its unit or container, and its user."""
    details = [f"pid {listener.pid}"]
    if container := re.search(_CONTAINER, listener.cgroup):
        details.append(f"container {container[0][:12]}")
    elif unit := re.search(_UNIT, listener.cgroup):
        details.append(f"unit {unit[1]}")
    if listener.uid >= 0:
        details.append(f"user ID {listener.uid}")
    return ", ".join(details)


def _is_unread(member: MemberState) -> bool:
    """Whether the host has a manifest or unit and could not print it. Preflight explains that for others than root."""
    state = member.host.files.get(member.paths.definition)
    has_content = state is not None and (state.kind == "file" or state.size > 0)  # a masked unit has none
    return has_content and member.form.can_start and member.definition is None and member.host.uid == 0


def _text(member: MemberState) -> Refusal | None:
    """Return that another tool manages the member, or that the inventory does not match it.

    None if the manifest or unit is ours, the Ansible role's, missing, or the one that the inventory describes.
    """
    path = member.starting_file
    text = member.present
    certificate = member.flag("cert-file")
    if _is_unread(member):
        return Refusal("file.unreadable", member.name, f"{path} could not be read", remedy="check it on the host")
    if member.form.can_start and (not text or (not member.paths.foreign and (trusted_ca(text) or is_roles(member)))):
        return None
    if isinstance(member.written_flags, Unknown) and not member.hidden_by:
        return Refusal("file.unreadable", member.name, member.written_flags.reason, remedy="correct it")
    if member.paths.foreign:
        return mismatch(member)
    if certificate.endswith("/etcd/server.crt"):
        return Refusal("origin.tool", member.name, f"{path} is kubeadm's", remedy=_adopting(member))
    files = f"--cert-file={certificate}" if certificate else "no certificate"
    return Refusal(
        "origin.tool",
        member.name,
        f"{path} was written by another tool: it starts etcd with {files}",
        remedy=_adopting(member),
    )


def _adopting(member: Member) -> str:
    """Return the command for a cluster that others built. In an existing workspace, it needs a directory of its own."""
    command = f"nornir-etcd adopt root@{member.address} --directory adopted"
    return f"to operate this cluster as it is, run `{command}`, which writes a workspace for it"


def mismatch(member: MemberState) -> Refusal | None:
    """Return the first variable that does not match a member that others built; None if all do.

    Both count: what it runs with, and what it gets at its next start.
    """
    if address := _other_address(member):
        return address
    sources = {f"{member.starting_file} has": member.written_flags, "etcd runs with": member.flags}
    files = _FILES if member.has_mutual_tls else {}  # otherwise its certificate files are never written
    variables = {flag: (name, str(getattr(member.settings, name))) for flag, name in files.items()}
    variables["name"] = ("etcd_name", member.etcd_name)
    for source, flags in sources.items():
        if isinstance(flags, Unknown):
            continue
        for flag, (variable, present) in variables.items():
            expected = flags.get(flag, "default" if flag == "name" else "")
            if expected != present and not _is_set_at_start(member, flag):
                return Refusal(
                    "origin.mismatch",
                    member.name,
                    f"{variable} is {present}, but {source} {expected or 'none'}",
                    remedy="correct the inventory",
                )
    return None


def _is_set_at_start(member: MemberState, flag: str) -> bool:
    """Whether a flag's value is not in the files, as the process shows: a kubelet has put in that of a variable."""
    return member.flag(flag) != member.written_flag(flag) and "$(" in member.written_flag(flag)


def _other_address(member: MemberState) -> Refusal | None:
    """Return that a member has another peer URL than the inventory, now and after its next start; None if not."""
    known = [flags for flags in (member.written_flags, member.flags) if not isinstance(flags, Unknown)]
    urls = [url for flags in known for url in flags.get(PEER_URLS, "http://localhost:2380").split(",")]
    if not known or has_url(urls, member.peer_url) or lost_addresses(member):
        return None
    addresses = " or ".join(dict.fromkeys(filter(None, (urlsplit(url).hostname for url in urls)))) or "none"
    return Refusal(
        "origin.address",
        member.name,
        f"etcd_address is {member.address}, but the member's peer URL has {addresses}",
        remedy="correct the inventory",
    )


def data_elsewhere(member: MemberState) -> Fault | None:
    """Return that inventory and manifest have different data directories; None if they are the same."""
    expected = member.paths.data
    lacks_data = not isinstance(member.data, Unknown) and not member.has_data
    if lacks_data and member.status and member.host.process is None and not member.form.can_start:
        # Without its database, nothing shows which process it is, nor where that keeps its data.
        remedy = "if etcd keeps it in another folder, correct the inventory"
        return Fault(f"etcd answers, but etcd_data_dir ({expected}) has no data", remedy)
    known = (flags for flags in (member.flags, member.written_flags) if not isinstance(flags, Unknown))
    directory = next((flags["data-dir"] for flags in known if flags.get("data-dir", expected) != expected), expected)
    if directory == expected:
        return None
    if not directory:
        return Fault(
            f"the data directory in {member.starting_file} is not on the host, so the data is lost with the container",
            REPLACE,
        )
    return Fault(f"etcd_data_dir is {expected}, but etcd keeps its data in {directory}", "correct the inventory")


def log_elsewhere(member: MemberState) -> Fault | None:
    """Return that a member's log is outside its data directory; None if it is not."""
    if not (directory := member.flag("wal-dir") or member.written_flag("wal-dir")):
        return None
    expected = f"{member.paths.guard}/wal"
    remedy = f"stop etcd, move the WAL to {expected}, and remove --wal-dir or the WAL's own volume"
    in_turn = "one member at a time, each healthy before the next"
    return Fault(f"etcd keeps its WAL in {directory}, outside its data directory", f"{remedy}, {in_turn}")


def unclaimed_among(state: ClusterState, hosts: Collection[str]) -> list[Refusal]:
    """Return why data on these `hosts` is not used, one line each: see `unclaimed`."""
    return list(filter(None, map(unclaimed, state.on(hosts))))


def unclaimed(member: MemberState) -> Refusal | None:
    """Return why data is not used although its IDs match: none of our files is beside it. Otherwise None.

    This can be an etcd that others have stopped for a while, or a host that was reinstalled.
    """
    paths = member.paths
    if not member.has_data or member.has_definition or paths.foreign:
        return None
    ours = (f"{paths.etcd}/..data", paths.former, paths.roles_manifest, *paths.links)
    if any(map(member.host.has, ours)):
        return None
    why = "nothing is changed, since nothing on the host shows that nornir-etcd started it"
    remedy = f"if no other tool starts that etcd, hand it over: run `touch {paths.former}` on the host"
    return Refusal(
        "data.unclaimed",
        member.name,
        f"{paths.data} holds the data of an etcd that does not run",
        remedy=f"{why}; {remedy}",
    )


def _address(member: MemberState) -> Refusal | None:
    """Return that etcd cannot use the inventory's address on this host; None if that is uncertain."""
    host = member.host
    status = member.status
    listeners = () if isinstance(host.listeners, Unknown) else host.listeners
    # The kernel may allow etcd to listen on an address that does not exist yet (ip_nonlocal_bind).
    if host.has_address is False and all(listener.address != member.address for listener in listeners):
        return Refusal(
            "origin.address",
            member.name,
            f"etcd_address is {member.address}, which is not an address of this host",
            remedy="correct the inventory",
        )
    if isinstance(host.listeners, Unknown) or isinstance(host.data, Unknown):
        return None
    # If an etcd has just started or stopped, only one of the two observations saw it. Its data is on this host.
    if status is None or member.endpoint.via == "ssh" or host.listens_on(CLIENT_PORT):
        return None
    if host.data.node_id == status.member_id:
        return None
    fault = f"an etcd answers at {member.address} port {CLIENT_PORT}, and nothing on this host listens there"
    return Refusal(
        "origin.forwarded",
        member.name,
        f"{fault}: the port is forwarded to a container or another machine",
        remedy="nothing is changed",
    )


def foreign_listeners(listeners: Iterable[Listener], containers: Maybe[tuple[Container, ...]]) -> list[Listener]:
    """Return the listeners that may not belong to the member's own containers."""
    ids = [] if isinstance(containers, Unknown) else [container.cgroup or container.id for container in containers]
    return [listener for listener in listeners if not any(container in listener.cgroup for container in ids)]


def listening_process(listener: Listener) -> str:
    """Return a short description of the listening process."""
    return f"{listener.process} (pid {listener.pid})" if listener.pid else "an unknown process"
