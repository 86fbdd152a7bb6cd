"""Queries a member: its ports, its certificates, its status and its knowledge of the cluster.

`observe.examination` has the queries that take longer or are rarely needed.
"""

import logging
import socket
from collections.abc import Mapping
from contextlib import suppress
from functools import partial

from nornir.core.configuration import Config
from nornir.core.inventory import Host
from nornir.core.task import Result, Task

from nornir_etcd.etcd.transport import Port
from nornir_etcd.etcd_client import rpc, scheme, tls
from nornir_etcd.etcd_client.access import check_root_access, denial_from_error
from nornir_etcd.etcd_client.route import DIRECT_TIMEOUT_SHARE, KeptSession, Route, disconnect, switch_to_tunnel
from nornir_etcd.exceptions import (
    EtcdError,
    EtcdTlsError,
    EtcdUnreachable,
    NornirEtcdError,
    RemoteError,
)
from nornir_etcd.model.cluster import Cluster, Member
from nornir_etcd.model.denial import Denial
from nornir_etcd.model.observation import EndpointObservation
from nornir_etcd.observe.examination import examine
from nornir_etcd.settings.addresses import is_loopback
from nornir_etcd.ssh.tunnel import existing_tunnel
from nornir_etcd.unknown import Maybe, Unknown, read_or_unknown
from nornir_etcd.util.threads import ThreadPool

NO_PEER_PORT = Unknown("not checked: only client endpoints are known")
NO_CERTIFICATE = Unknown("the port has no certificate that anybody verifies")
MAX_TIMED_READS = 3
"""Maximum number of reads for measuring the latency. A slow read is repeated, because it may be an outlier."""


def observe_endpoint(
    task: Task,
    cluster: Cluster,
    *,
    tunnel: bool = True,
    deep: bool = False,
    kept: Mapping[str, KeptSession] | None = None,
) -> Result:
    """Query a member: its ports, the certificates that it serves, its status, member list, alarms and health.

    `etcd_via` selects the connection: from the controller, through the host's SSH session, or (auto) through that
    session if a port does not answer the controller. An open tunnel stays in use until the host's connections are
    closed. Every call opens a new gRPC connection, because gRPC repeats the error of a failed one.

    Args:
        task: the Nornir task.
        cluster: the host's cluster.
        tunnel: whether a new tunnel may be opened.
        deep: also run the queries of `examine`.
        kept: where to leave the HTTPS connection for later queries, by host name. The caller closes it.

    Returns:
        An `EndpointObservation`.
    """
    member = cluster.member(task.host.name)
    route = Route(task.host, task.nornir.config, member, existing_tunnel(task.host), (kept or {}).get(member.name))
    endpoint = silent_endpoint(Unknown("not checked: there is no SSH session to the host yet"))
    if route.tunnel is None and member.settings.etcd_via != "ssh":
        endpoint = query_member(route)
    if route.tunnel is None and tunnel and wants_tunnel(member, endpoint):
        route = route._replace(tunnel=switch_to_tunnel(route.host, route.config))
    if route.tunnel is not None:
        endpoint = query_member(route)
    if deep:
        endpoint = examine(endpoint, route)
    return Result(task.host, result=endpoint, severity_level=logging.DEBUG)


def wants_tunnel(member: Member, endpoint: EndpointObservation) -> bool:
    """Return whether to try an SSH tunnel: a port has not answered, and `etcd_via` allows a tunnel."""
    is_silent = isinstance(endpoint.client_port, Unknown) or isinstance(endpoint.peer_port, Unknown)
    return is_silent and member.settings.etcd_via != "direct"


def query_member(route: Route) -> EndpointObservation:
    """Check both ports of a member and query it, over one route."""
    disconnect(route.host)
    if route.kept is not None:
        route.kept.close()
    member = route.member
    can_fall_back_to_ssh = route.tunnel is None and member.settings.etcd_via == "auto"
    seconds = route.timeout * DIRECT_TIMEOUT_SHARE if can_fall_back_to_ssh else route.timeout
    client_port, connection = _dial(route, member.client_port, seconds)
    with ThreadPool(max_workers=3) as pool:
        is_skipped = can_fall_back_to_ssh and isinstance(client_port, Unknown) and member.peer_port is not None
        checking_peer = None if is_skipped else pool.submit(_check_port, route, "peer", seconds)
        if isinstance(connection, Unknown):
            served_client: Maybe[bytes] = connection
            endpoint = silent_endpoint(connection)
        else:
            shaking_hands = pool.submit(_read_client_port_certificate, route, connection)
            endpoint = _query_grpc(route, pool)
            served_client = shaking_hands.result()
    skipped = Unknown(f"not checked, because port {member.client_port} does not answer")
    peer = checking_peer.result() if checking_peer else (skipped, skipped)
    if isinstance(served_client, _NoHandshake) and (refusal := _detect_wrong_scheme(route)):
        endpoint = _with_denial(silent_endpoint(Unknown(refusal.error)), refusal)
    return endpoint._replace(
        client_port=client_port,
        peer_port=peer[0],
        served_client=served_client,
        served_peer=peer[1],
        blind=client_port if isinstance(client_port, Unknown) else endpoint.blind,
        via="ssh" if route.tunnel else "direct",
    )


class _NoHandshake(Unknown):
    """The reason for an unknown certificate if the port accepted the connection, but the TLS handshake failed."""


def _check_port(route: Route, name: Port, seconds: float) -> tuple[Maybe[bool], Maybe[bytes]]:
    """Return whether a port accepts a connection within `seconds`, and the certificate that it serves."""
    port = route.member.client_port if name == "client" else route.member.peer_port
    if port is None:
        return NO_PEER_PORT, NO_PEER_PORT
    is_open, connection = _dial(route, port, seconds)
    if is_open is False and name == "peer" and is_loopback(route.address) and route.address != route.member.address:
        # The route leads to the advertised client URL. Peers are served at the member's address all the same.
        is_open, connection = _dial(route, port, seconds, route.member.address)
    return is_open, connection if isinstance(connection, Unknown) else _read_certificate(route, name, port, connection)


def _dial(route: Route, port: int, seconds: float, address: str = "") -> tuple[Maybe[bool], Maybe[socket.socket]]:
    """Return whether a port is open, and the connection to it."""
    try:
        return True, route.dial(address or route.address, port, seconds)
    except ConnectionRefusedError:
        return False, Unknown(f"port {port} refuses connections")
    except NornirEtcdError as error:
        return Unknown(str(error)), Unknown(str(error))


def _read_certificate(route: Route, name: Port, port: int, connection: socket.socket) -> Maybe[bytes]:
    """Return the certificate that is served on a new connection, whether it is valid or not. Close the connection."""
    # Peers with --peer-auto-tls accept any certificate, even an expired one.
    if route.member.tls(name) == "none" or (name, route.member.tls(name)) == ("peer", "auto"):
        connection.close()
        return NO_CERTIFICATE
    try:
        return tls.read_server_certificate(connection, route.address, port, timeout=route.timeout)
    except NornirEtcdError as error:
        return (_NoHandshake if isinstance(error, EtcdTlsError) else Unknown)(str(error))


def _read_client_port_certificate(route: Route, connection: socket.socket) -> Maybe[bytes]:
    """Return the client port's certificate. If the route has a `KeptSession`, keep the connection for later queries."""
    port = route.member.client_port
    if route.kept is None or route.port != port or route.member.tls("client") == "none":
        return _read_certificate(route, "client", port, connection)
    with suppress(NornirEtcdError):
        if certificate := route.kept.open(route.session(lambda *_: connection)).certificate:
            return certificate
    # Either side's certificate may be invalid. A handshake without verification still gets the member's.
    route.kept.close()
    connection.close()
    return _check_port(route, "client", route.timeout)[1]


def _detect_wrong_scheme(route: Route) -> Denial | None:
    """Return a denial if the client port uses TLS although plain HTTP is expected, or the reverse; otherwise None."""
    member = route.member
    expects_plain = member.tls("client") == "none"
    has_other_scheme = scheme.serves_tls if expects_plain else scheme.is_plain_etcd
    if not has_other_scheme(route.address, member.client_port, timeout=route.timeout, dial=route.dial):
        return None
    fault = "expected https:// on the client port, found an etcd without TLS"
    remedy = "write http:// in the endpoint, and pass no certificates"
    if expects_plain:
        fault = "expected http:// on the client port, found TLS"
        remedy = "write https:// in the endpoint, and pass --cacert, --cert and --key"
    if member.peer_port is not None:  # The member comes from an inventory, not from a list of endpoints.
        actual_scheme = "https://" if expects_plain else "http://"
        remedy = (
            f"if {actual_scheme} is intended, run `nornir-etcd adopt` with a new --directory: it sets etcd_client_tls"
        )
    return Denial("scheme", error=fault, remedy=remedy)


def served_certificates(host: Host, config: Config, member: Member) -> dict[int, Maybe[bytes]]:
    """Return the certificate that each port of a member serves now, over the same route as the last observation.

    Args:
        host: the member's host.
        config: Nornir's configuration.
        member: the member.

    Returns:
        The certificate in PEM by port; unknown if the port does not answer.
    """
    route = Route(host, config, member, existing_tunnel(host))
    ports: dict[Port, int | None] = {"client": member.client_port, "peer": member.peer_port}
    return {port: _check_port(route, name, route.timeout)[1] for name, port in ports.items() if port is not None}


def _query_grpc(route: Route, pool: ThreadPool) -> EndpointObservation:
    """Return a member's gRPC answers: the latency of a read, status, member list and alarms."""
    client = read_or_unknown(route.client)
    timeout = route.timeout
    if isinstance(client, Unknown):
        return silent_endpoint(client)._replace(blind=client)
    # Start with the status, because it needs no quorum: so the read's latency does not include the time to connect.
    # Then do the read: if it fails without a quorum, the other linearizable calls would also wait in vain.
    try:
        endpoint = EndpointObservation(status=rpc.member_status(client, timeout=timeout))
    except EtcdError as error:
        is_cut_off = isinstance(error, EtcdUnreachable) and route.member.tls("client") == "none"
        if is_cut_off and (refusal := _detect_wrong_scheme(route)):
            return _with_denial(silent_endpoint(Unknown(refusal.error)), refusal)
        endpoint = EndpointObservation(status=Unknown(str(error)), is_other_server=error.is_other_server)
        refusal = denial_from_error(error, route.certificate)
        # After a TLS error, the read below shows whether the error persists.
        if refusal is not None and refusal.cause != "tls":
            endpoint = _with_denial(endpoint, refusal)
    member_list = partial(rpc.member_list, client, timeout=timeout)
    try:
        seconds, is_denied = rpc.timed_read(client, timeout=timeout)
        for _ in range(MAX_TIMED_READS - 1):
            if seconds * 1000 > route.member.settings.etcd_read_warning_ms:
                seconds = min(seconds, rpc.linearizable_read(client, timeout=timeout))
    except NornirEtcdError as error:
        endpoint = _with_failed_read(endpoint, route, (route.tunnel.last_error() if route.tunnel else None) or error)
        # The member's local list shows whether it belongs to a cluster that was replaced.
        status = endpoint.status
        members = status if isinstance(status, Unknown) else read_or_unknown(lambda: member_list(linearizable=False))
        return endpoint._replace(members=members)
    # The read shows that the member has a leader now. At the first query, it may have been busy or in an election.
    if endpoint.refusal is None and (isinstance(endpoint.status, Unknown) or not endpoint.status.leader):
        with suppress(EtcdError):
            endpoint = EndpointObservation(status=rpc.member_status(client, timeout=timeout))
    if is_denied and endpoint.refusal is None:
        endpoint = endpoint._replace(refusal=check_root_access(client, route.certificate, timeout=timeout))
    listing = pool.submit(read_or_unknown, lambda: member_list(linearizable=True))
    alarms = read_or_unknown(lambda: rpc.alarms(client, timeout=timeout))
    return endpoint._replace(read_seconds=seconds, members=listing.result(), alarms=alarms)


def _with_failed_read(endpoint: EndpointObservation, route: Route, error: NornirEtcdError) -> EndpointObservation:
    """Return the observation of a member whose read has failed."""
    reason = Unknown(str(error))
    refusal = denial_from_error(error, route.certificate)
    endpoint = endpoint._replace(read_seconds=reason, alarms=reason)
    if isinstance(error, (EtcdTlsError, RemoteError)):
        return endpoint._replace(blind=reason, refusal=refusal)
    return endpoint if refusal is None else _with_denial(endpoint, refusal)


def _with_denial(endpoint: EndpointObservation, refusal: Denial) -> EndpointObservation:
    """Return the observation of a member whose health is unknown because it denies access."""
    return endpoint._replace(refusal=refusal, blind=Unknown(str(refusal.fault)))


def silent_endpoint(cause: object) -> EndpointObservation:
    """Return the observation of a member that was not queried. If `cause` is an `Unknown`, it is the reason."""
    reason = cause if isinstance(cause, Unknown) else Unknown("not asked")
    return EndpointObservation(
        served_client=reason, served_peer=reason, read_seconds=reason, status=reason, members=reason, alarms=reason
    )
