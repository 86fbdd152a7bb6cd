"""Finds out what runs etcd on a host, and refuses to change an etcd that the inventory does not describe.

All evidence comes from the host: sockets and their processes, containers, the manifest and the files beside it. Each
host gets at most one refusal, because further refusals would only follow from the first.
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
from nornir_etcd.plan.deployment.ansible_role import is_deployed_by_role
from nornir_etcd.plan.ports import conflicts
from nornir_etcd.settings.addresses import is_loopback
from nornir_etcd.unknown import Maybe, Unknown

if TYPE_CHECKING:
    from nornir_etcd.model.member_state import MemberState
    from nornir_etcd.model.observation import Listener
    from nornir_etcd.model.state import ClusterState

_CONTAINER_ID_PATTERN = r"[0-9a-f]{64}"
_FILE_VARIABLES = {
    "cert-file": "etcd_server_certificate",
    "key-file": "etcd_server_key",
    "trusted-ca-file": "etcd_trusted_ca",
    "peer-cert-file": "etcd_peer_certificate",
    "peer-key-file": "etcd_peer_key",
    "peer-trusted-ca-file": "etcd_peer_trusted_ca",
}
"""The inventory variable for each etcd flag that names a certificate or key file."""
REPLACE_MEMBERS_REMEDY = (
    "run `nornir-etcd backup create` now, then replace the members one at a time by others with a hostPath volume"
)
_UNIT_PATTERN = r"(?<![\w@:.\\-])([\w@:\\-][\w@:.\\-]{0,255}\.service)"


def origin_refusals(state: ClusterState, *, data: bool = True, files: bool = True) -> list[Refusal]:
    """Return why a cluster must not be changed: another tool runs it, or it does not match the inventory.

    Args:
        state: the cluster's state.
        data: whether to check the location of the data. Commands that stop and start members need this.
        files: whether the command may change files on the hosts. If not, it only matters that the right etcd answers.
            Its files are then ignored, and so are listeners on loopback, which may belong to another cluster.
    """
    return [
        refusal
        for member in state.hosts
        if member.host.error is None
        and (
            refusal := _process_refusal(member, loopback=files)
            or (_definition_refusal(member) if files or not member.paths.foreign else _peer_url_refusal(member))
            or (_misplaced_data(member) if data else None)
            or _address_refusal(member)
        )
    ]


def _misplaced_data(member: MemberState) -> Refusal | None:
    fault = data_elsewhere(member) or log_elsewhere(member)
    return fault.refusal("data.elsewhere", member.name) if fault else None


def _process_refusal(member: MemberState, *, loopback: bool) -> Refusal | None:
    """Return a refusal if an etcd on the member's ports was not started in the expected way; otherwise None."""
    listeners = () if isinstance(member.host.listeners, Unknown) else member.host.listeners
    listeners = tuple(listener for listener in listeners if loopback or not is_loopback(listener.address))
    etcds = [listener for listener in conflicts(listeners, member) if _is_foreign(listener, member)]
    listener = next((etcd for etcd in etcds if not _awaits_move(etcd, member)), None)
    if listener is None:
        return None
    expected = member.settings.container_runtime
    if member.has_definition and re.search(_CONTAINER_ID_PATTERN, listener.cgroup):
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
        f"an etcd runs here that {member.deploy_mode.starter} did not start: {_process_details(listener)}",
        remedy=_adopt_remedy(member),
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
        return not member.has_definition  # If there is a definition, the runtime may just not be answering.
    runs = any(container.running for container in containers)
    in_another = not member.deploy_mode.is_in_container and re.search(_CONTAINER_ID_PATTERN, listener.cgroup)
    return not runs or bool(in_another) or belongs_to_other_unit(listener, member)


def belongs_to_other_unit(listener: Listener, member: Member) -> bool:
    """Whether a process certainly belongs to a systemd unit other than the member's, and not to a container."""
    unit = re.search(_UNIT_PATTERN, listener.cgroup)
    if unit is None or re.search(_CONTAINER_ID_PATTERN, listener.cgroup):
        return False
    return member.deploy_mode.can_start and unit[1] != member.deploy_mode.unit


def _awaits_move(listener: Listener, member: MemberState) -> bool:
    """Whether a process is the member itself, still running in its previous deploy mode."""
    unit = posixpath.basename(member.paths.unit)
    return member.is_moving and (
        not belongs_to_other_unit(listener, member) or unit in re.findall(_UNIT_PATTERN, listener.cgroup)
    )


def _process_details(listener: Listener) -> str:
    """Return who runs an etcd: its process, its unit or container, and its user."""
    details = [f"pid {listener.pid}"]
    if container := re.search(_CONTAINER_ID_PATTERN, listener.cgroup):
        details.append(f"container {container[0][:12]}")
    elif unit := re.search(_UNIT_PATTERN, listener.cgroup):
        details.append(f"unit {unit[1]}")
    if listener.uid >= 0:
        details.append(f"user ID {listener.uid}")
    return ", ".join(details)


def _is_definition_unreadable(member: MemberState) -> bool:
    """Whether a manifest or unit exists that root could not read. For other users, the preflight check reports it."""
    state = member.host.files.get(member.paths.definition)
    has_content = state is not None and (state.kind == "file" or state.size > 0)  # A masked unit is empty.
    return has_content and member.deploy_mode.can_start and member.definition is None and member.host.uid == 0


def _definition_refusal(member: MemberState) -> Refusal | None:
    """Return a refusal if the definition is unreadable, is another tool's, or does not match the inventory.

    None if the manifest or unit is ours, the Ansible role's, missing, or the one that the inventory describes.
    """
    path = member.starting_file
    text = member.active_definition
    certificate = member.flag("cert-file")
    if _is_definition_unreadable(member):
        return Refusal("file.unreadable", member.name, f"{path} could not be read", remedy="check it on the host")
    if member.deploy_mode.can_start and (
        not text or (not member.paths.foreign and (trusted_ca(text) or is_deployed_by_role(member)))
    ):
        return None
    if isinstance(member.written_flags, Unknown) and not member.hidden_by:
        return Refusal("file.unreadable", member.name, member.written_flags.reason, remedy="correct it")
    if member.paths.foreign:
        return inventory_mismatch(member)
    if certificate.endswith("/etcd/server.crt"):
        return Refusal("origin.tool", member.name, f"{path} is kubeadm's", remedy=_adopt_remedy(member))
    files = f"--cert-file={certificate}" if certificate else "no certificate"
    return Refusal(
        "origin.tool",
        member.name,
        f"{path} was written by another tool: it starts etcd with {files}",
        remedy=_adopt_remedy(member),
    )


def _adopt_remedy(member: Member) -> str:
    """Return the advice to run `adopt`. It names a new directory, because a workspace already exists here."""
    command = f"nornir-etcd adopt root@{member.address} --directory adopted"
    return f"to operate this cluster as it is, run `{command}`, which writes a workspace for it"


def inventory_mismatch(member: MemberState) -> Refusal | None:
    """Return a refusal for the first inventory variable that contradicts an adopted member; None if all match.

    Both the flags of the running process and the flags for its next start are compared.
    """
    if address := _peer_url_refusal(member):
        return address
    sources = {f"{member.starting_file} has": member.written_flags, "etcd runs with": member.flags}
    files = _FILE_VARIABLES if member.has_mutual_tls else {}  # Without mutual TLS, certificate files are never written.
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
    """Whether the kubelet has expanded a `$(VARIABLE)` in a flag, so that process and manifest differ."""
    return member.flag(flag) != member.written_flag(flag) and "$(" in member.written_flag(flag)


def _peer_url_refusal(member: MemberState) -> Refusal | None:
    """Return a refusal if a member has the inventory's peer URL neither now nor at its next start; otherwise None."""
    flag_sets = [flags for flags in (member.written_flags, member.flags) if not isinstance(flags, Unknown)]
    urls = [url for flags in flag_sets for url in flags.get(PEER_URLS, "http://localhost:2380").split(",")]
    if not flag_sets or has_url(urls, member.peer_url) or lost_addresses(member):
        return None
    addresses = " or ".join(dict.fromkeys(filter(None, (urlsplit(url).hostname for url in urls)))) or "none"
    return Refusal(
        "origin.address",
        member.name,
        f"etcd_address is {member.address}, but the member's peer URL has {addresses}",
        remedy="correct the inventory",
    )


def data_elsewhere(member: MemberState) -> Fault | None:
    """Return a fault if etcd keeps its data elsewhere than the inventory says; otherwise None."""
    expected = member.paths.data
    lacks_data = not isinstance(member.data, Unknown) and not member.has_data
    if lacks_data and member.status and member.host.process is None and not member.deploy_mode.can_start:
        # The process is identified by its database, so here neither it nor its data directory is known.
        remedy = "if etcd keeps it in another folder, correct the inventory"
        return Fault(f"etcd answers, but etcd_data_dir ({expected}) has no data", remedy)
    flag_sets = (flags for flags in (member.flags, member.written_flags) if not isinstance(flags, Unknown))
    directory = next(
        (flags["data-dir"] for flags in flag_sets if flags.get("data-dir", expected) != expected), expected
    )
    if directory == expected:
        return None
    if not directory:
        return Fault(
            f"the data directory in {member.starting_file} is not on the host, so the data is lost with the container",
            REPLACE_MEMBERS_REMEDY,
        )
    remedy = 'correct the inventory; for another disk, see "Move the data to its own disk" in docs/incidents/slow.md'
    return Fault(f"etcd_data_dir is {expected}, but etcd keeps its data in {directory}", remedy)


def log_elsewhere(member: MemberState) -> Fault | None:
    """Return a fault if a member's WAL is not beside its database, where all work on its data expects it."""
    directory = member.flag("wal-dir") or member.written_flag("wal-dir")
    expected = f"{member.paths.guard}/wal"
    if not directory or posixpath.normpath(directory) == expected:
        return None
    remedy = f"stop etcd, move the WAL to {expected}, and remove --wal-dir or the WAL's own volume"
    in_turn = "one member at a time, each healthy before the next"
    return Fault(f"etcd keeps its WAL in {directory} (--wal-dir), not in {expected}", f"{remedy}, {in_turn}")


def unclaimed_data_refusals(state: ClusterState, hosts: Collection[str]) -> list[Refusal]:
    """Return a refusal for each of `hosts` that has data but no sign that nornir-etcd started its etcd."""
    return list(filter(None, map(unclaimed_data_refusal, state.on(hosts))))


def unclaimed_data_refusal(member: MemberState) -> Refusal | None:
    """Return a refusal if a host has etcd data but none of the files that nornir-etcd writes; otherwise None.

    Matching IDs are not enough. Another tool may have stopped this etcd for a while, or the host was reinstalled.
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


def _address_refusal(member: MemberState) -> Refusal | None:
    """Return a refusal if the inventory's address certainly is not this host's, or is forwarded elsewhere."""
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
    # If etcd has just started or stopped, the host and the endpoint disagree too. But then its data is on this host.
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
