"""Finds out what members serve to clients that have no certificate, by reading from their sockets."""

from contextlib import closing
from functools import partial

from nornir.core import Nornir
from nornir.core.task import Task

from nornir_etcd.etcd.http_ports import WHITELIST, whitelisted_host
from nornir_etcd.etcd.transport import Port
from nornir_etcd.etcd_client.anonymous import AnonymousClient
from nornir_etcd.exceptions import NornirEtcdError
from nornir_etcd.model.exposure import (
    SCHEMES,
    Access,
    Answer,
    Exposure,
    ExposureTarget,
    Scheme,
)
from nornir_etcd.model.member_state import MemberState
from nornir_etcd.model.state import ClusterState
from nornir_etcd.model.targets import known_targets
from nornir_etcd.observe.parallel import run_on_hosts
from nornir_etcd.settings.addresses import is_loopback
from nornir_etcd.ssh.tunnel import Tunnel
from nornir_etcd.unknown import Maybe, Unknown
from nornir_etcd.util.threads import ThreadPool

MAX_PARALLEL_READS = 8
"""Maximum number of a member's sockets to read at the same time."""
SILENT = Unknown("the member does not answer")
CUT_OFF = Unknown("it ends the connection without an answer")


def observe_exposures(nr: Nornir, state: ClusterState, *, ssh: bool) -> dict[str, Exposure]:
    """Return what each member serves without a certificate, by host name.

    Args:
        nr: Nornir with exactly the hosts of the cluster.
        state: the cluster, observed with its sockets.
        ssh: whether the run reads hosts.
    """
    names = [member.name for member in state.members]
    return run_on_hosts(nr, observe_exposure, lambda _, reason: Exposure((), reason), names, state=state, ssh=ssh)


def observe_exposure(task: Task, state: ClusterState, *, ssh: bool) -> Exposure:
    """Return what the host's member serves without a certificate. The arguments are those of `observe_exposures`."""
    member = state.member(task.host.name)
    has_host = ssh and member.host.error is None
    if has_host and member.status is None and member.is_surely_down:
        return Exposure((), is_complete=False)
    targets: Maybe[tuple[ExposureTarget, ...]] = (member.host.error or member.host.targets) if ssh else ()
    is_complete: Maybe[bool] = targets if isinstance(targets, Unknown) else bool(targets)
    if isinstance(targets, Unknown) or not targets:
        refusal = member.endpoint.refusal
        if member.status is None and not (refusal and refusal.is_about_user):
            return Exposure((), SILENT)  # Another program may be listening on the member's ports.
        targets = tuple(known_targets(member))
    access = partial(_probe_access, task, member, has_host=has_host)
    # Usually no socket is left to read, so no threads are needed.
    if all(target.answer is not None or not target.schemes for target in targets):
        return Exposure(tuple(map(access, targets)), is_complete)
    with ThreadPool(max_workers=MAX_PARALLEL_READS) as pool:
        return Exposure(tuple(pool.map(access, targets)), is_complete)


def _probe_access(task: Task, member: MemberState, target: ExposureTarget, *, has_host: bool) -> Access:
    """Try each URL scheme on a socket until one gets an answer, and return what the socket serves."""
    if target.answer is not None:
        return Access(target, target.port, "https", target.answer)
    for scheme in target.schemes:
        try:
            access = _read_via_host_or_directly(task, member, target, scheme, has_host=has_host)
        except NornirEtcdError as error:
            return Access(target, target.port, scheme, Unknown(str(error)))
        except ConnectionRefusedError:
            return Access(target, target.port, scheme, Unknown("connection refused"))
        if access is not None:
            return access
    # A port that requires a certificate may hang up before its TLS alert arrives. Any other port should answer.
    if target.expected == "mutual" or target.schemes == SCHEMES:
        return Access(target, target.port, "https", "closed")
    return Access(target, target.port, target.schemes[-1], CUT_OFF)


def _read_via_host_or_directly(
    task: Task, member: MemberState, target: ExposureTarget, scheme: Scheme, *, has_host: bool
) -> Access | None:
    """Read from a socket through SSH, which avoids firewalls, or from the controller if sshd does not forward.

    The controller only connects to the member's own address, because any other may lead to another machine.
    """
    host = whitelisted_host({WHITELIST: member.flag(WHITELIST)})
    reader = partial(
        AnonymousClient, scheme, number=target.number, timeout=float(member.settings.etcd_timeout), host=host
    )
    if has_host:
        address = "127.0.0.1" if target.is_everywhere else target.address
        try:
            with closing(Tunnel(task.host, task.nornir.config)) as tunnel:
                return _read_target(reader(address, dial=tunnel.dial, listen=tunnel.listen), target)
        except NornirEtcdError:
            is_members = target.is_everywhere or target.address == member.address
            if not is_members or not _may_reach(member, target.number):
                raise
    return _read_target(reader(member.address), target)


def _read_target(reader: AnonymousClient, target: ExposureTarget) -> Access | None:
    """Return what a socket serves, or None if it does not use the reader's URL scheme."""
    port, answer = probe_port(reader, target.port)
    if answer is None:
        return None
    release = reader.read_release() if answer == "authenticates" else ""
    return Access(target, port, reader.scheme, answer, release)


def _may_reach(member: MemberState, number: int) -> bool:
    """Return whether the controller may be able to reach a port, given what the observation has tried already."""
    endpoint = member.endpoint
    tried = {member.client_port: endpoint.client_port, member.peer_port: endpoint.peer_port}
    return not is_loopback(member.address) and endpoint.via != "ssh" and not isinstance(tried.get(number), Unknown)


def probe_port(reader: AnonymousClient, port: Port | None) -> tuple[Port | None, Answer | None]:
    """Return whether a port serves peers or clients, and its answer to a request without a certificate.

    The peer request is tried first, because before 3.6 a peer port also serves gRPC.
    """
    if port == "peer":
        return port, reader.probe_as_peer()
    if port is None and reader.probe_as_peer() == "open":
        return "peer", "open"
    answer = reader.probe_as_client()
    return "client" if answer in {"open", "authenticates"} else port, answer
