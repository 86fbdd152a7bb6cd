"""Queries a member: its ports, its certificates, its status and its knowledge of the cluster.

`examine` runs additional queries that take longer or are rarely needed.
"""

import json
import logging
from collections.abc import Mapping
from contextlib import suppress
from functools import partial
from http import HTTPStatus

from nornir.core.configuration import Config
from nornir.core.inventory import Host
from nornir.core.task import Result, Task

from nornir_etcd.etcd.answers import HashKv, Probes, Scrape
from nornir_etcd.etcd.transport import Port
from nornir_etcd.etcd.versions import live_path, parse_version, ready_path
from nornir_etcd.etcd_client import scheme, tls
from nornir_etcd.etcd_client.access import refusal_in, root_refusal
from nornir_etcd.etcd_client.errors import COMPACTED, is_refusal
from nornir_etcd.etcd_client.https import HttpAnswer
from nornir_etcd.exceptions import (
    EtcdError,
    EtcdRefused,
    EtcdTimeout,
    EtcdTlsError,
    EtcdUnreachable,
    NornirEtcdError,
    RemoteError,
)
from nornir_etcd.model.cluster import Cluster, Member
from nornir_etcd.model.denial import Denial
from nornir_etcd.model.observation import EndpointObservation
from nornir_etcd.observe.connect import LOOK_SHARE, Route, connection_extras, disconnect, maybe, reroute
from nornir_etcd.observe.metrics import METRICS_PATH, measured, scrape
from nornir_etcd.ssh.tunnel import opened_tunnel
from nornir_etcd.unknown import Maybe, Unknown

NO_PEER_PORT = Unknown("not checked: only client endpoints are known")
NO_CERTIFICATE = Unknown("the port has no certificate that anybody verifies")
VERSION_PATH = "/version"
"""Every release answers this path, even without a quorum (server/etcdserver/api/etcdhttp/version.go)."""

HASHED_BYTES = 50 * 2**20
"""For each of these many bytes of database, a member gets one more second to compute its hash."""
NO_ANSWER = 0
"""Replaces an HTTP status if the path was requested and no response came in time."""
REFUSED = Unknown("not asked: the client port refuses connections")
READS = 3
"""Maximum reads to measure their latency. A single slow one may be chance."""


def observe_endpoint(task: Task, cluster: Cluster, *, tunnel: bool = True, deep: bool = False) -> Result:
    """Query a member: its ports, the certificates that it serves, its status, member list, alarms and health.

    `etcd_via` selects the connection: from the controller, through the host's SSH session, or (auto) through that
    session if a port does not answer the controller. An open tunnel stays in use until the host's connections are
    closed. Every call opens a new gRPC connection, because gRPC repeats the error of a failed one.

    Args:
        task: the Nornir task.
        cluster: the host's cluster.
        tunnel: whether a new tunnel may be opened.
        deep: also run the queries of `examine`, except the hash: only `observe` knows a revision that all members have.

    Returns:
        An `EndpointObservation`.
    """
    member = cluster.member(task.host.name)
    route = Route(task.host, task.nornir.config, member, opened_tunnel(task.host))
    endpoint = silent(Unknown("waits for SSH"))
    if route.tunnel is None and member.settings.etcd_via != "ssh":
        endpoint = query_member(route)
    if route.tunnel is None and tunnel and wants_tunnel(member, endpoint):
        route = route._replace(tunnel=reroute(route.host, route.config))
    if route.tunnel is not None:
        endpoint = query_member(route)
    if deep:
        endpoint = examine(endpoint, route, None)
    return Result(task.host, result=endpoint, severity_level=logging.DEBUG)


def observe_deeper(
    task: Task,
    cluster: Cluster,
    *,
    endpoints: Mapping[str, EndpointObservation],
    revision: int | None,
    earlier: Mapping[str, Scrape] | None,
) -> EndpointObservation:
    """Run the queries of `examine` on an observed member, through the same connection.

    Args:
        task: the Nornir task.
        cluster: the host's cluster.
        endpoints: the previous observations, by host name.
        revision: hash the keys up to this revision, which all members have; None if there is none.
        earlier: earlier scrapes of the metrics, by host name; None if the disk is not measured.

    Returns:
        The previous observation with the additional values.
    """
    host = task.host
    member = cluster.member(host.name)
    route = Route(host, task.nornir.config, member, opened_tunnel(host))
    return examine(endpoints[host.name], route, revision, (earlier or {}).get(host.name), measure=earlier is not None)


def wants_tunnel(member: Member, endpoint: EndpointObservation) -> bool:
    """Whether the member may answer through its host's SSH session."""
    is_silent = isinstance(endpoint.client_port, Unknown) or isinstance(endpoint.peer_port, Unknown)
    return is_silent and member.settings.etcd_via != "direct"


def query_member(route: Route) -> EndpointObservation:
    """Check both ports of a member and query it, over one route."""
    disconnect(route.host)
    member = route.member
    is_quick = route.tunnel is None and member.settings.etcd_via == "auto"
    seconds = route.timeout * LOOK_SHARE if is_quick else route.timeout
    client_port, served_client = _check_port(route, "client", seconds)
    if is_quick and isinstance(client_port, Unknown) and member.peer_port is not None:
        reason = Unknown(f"not looked at, since port {member.client_port} does not answer")
        peer: tuple[Maybe[bool], Maybe[bytes]] = reason, reason
    else:
        peer = _check_port(route, "peer", seconds)
    if client_port is not True:
        endpoint = silent(served_client)
    elif isinstance(served_client, _NoHandshake) and (refusal := _scheme_refusal(route)):
        endpoint = _refused(silent(Unknown(refusal.error)), refusal)
    else:
        endpoint = _query(route)
    return endpoint._replace(
        client_port=client_port,
        peer_port=peer[0],
        served_client=served_client,
        served_peer=peer[1],
        blind=client_port if isinstance(client_port, Unknown) else endpoint.blind,
        via="ssh" if route.tunnel else "direct",
    )


class _NoHandshake(Unknown):
    """A port has answered, but not with TLS."""


def _check_port(route: Route, name: Port, seconds: float) -> tuple[Maybe[bool], Maybe[bytes]]:
    """Return whether a port is open, which may take some seconds, and the certificate that it serves."""
    port = route.member.client_port if name == "client" else route.member.peer_port
    if port is None:
        return NO_PEER_PORT, NO_PEER_PORT
    try:
        connection = route.dial(route.address, port, seconds)
    except ConnectionRefusedError:
        return False, Unknown(f"port {port} refuses connections")
    except NornirEtcdError as error:
        return Unknown(str(error)), Unknown(str(error))
    # Peers with --peer-auto-tls accept any certificate, even an expired one.
    if route.member.tls(name) == "none" or (name, route.member.tls(name)) == ("peer", "auto"):
        connection.close()
        return True, NO_CERTIFICATE
    try:
        return True, tls.certificate_on(connection, route.address, port, timeout=route.timeout)
    except NornirEtcdError as error:
        return True, (_NoHandshake if isinstance(error, EtcdTlsError) else Unknown)(str(error))


def _scheme_refusal(route: Route) -> Denial | None:
    """Return that a client port which did not answer has the other scheme than expected; None if it has not."""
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
    if member.peer_port is not None:  # it is in an inventory
        found = "https://" if expects_plain else "http://"
        remedy = f"if {found} is intended, run `nornir-etcd adopt` with a new --directory: it sets etcd_client_tls"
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
    route = Route(host, config, member, opened_tunnel(host))
    ports: dict[Port, int | None] = {"client": member.client_port, "peer": member.peer_port}
    return {port: _check_port(route, name, route.timeout)[1] for name, port in ports.items() if port is not None}


def _query(route: Route) -> EndpointObservation:
    """Return a member's gRPC answers: the latency of a read, status, member list and alarms."""
    from nornir_etcd.etcd_client import rpc  # noqa: PLC0415 - gRPC costs 0.1 s of CPU, and many runs do not need it

    client = maybe(route.client)
    timeout = route.timeout
    if isinstance(client, Unknown):
        return silent(client)._replace(blind=client)
    # Start with the status, because it needs no quorum: so the read's latency does not include the time to connect.
    # Then do the read: if it fails without a quorum, the other linearizable calls would also wait in vain.
    try:
        endpoint = EndpointObservation(status=rpc.member_status(client, timeout=timeout))
    except EtcdError as error:
        is_cut_off = isinstance(error, EtcdUnreachable) and route.member.tls("client") == "none"
        if is_cut_off and (refusal := _scheme_refusal(route)):
            return _refused(silent(Unknown(refusal.error)), refusal)
        endpoint = EndpointObservation(status=Unknown(str(error)), is_other_server=error.is_other_server)
        refusal = refusal_in(error, _certificate(route))
        if refusal is not None and refusal.cause != "tls":  # the read shows whether that lasts
            endpoint = _refused(endpoint, refusal)
    member_list = partial(rpc.member_list, client, timeout=timeout)
    try:
        seconds, is_denied = rpc.timed_read(client, timeout=timeout)
        for _ in range(READS - 1):
            if seconds * 1000 > route.member.settings.etcd_read_warning_ms:
                seconds = min(seconds, rpc.linearizable_read(client, timeout=timeout))
    except NornirEtcdError as error:
        endpoint = _without_read(endpoint, route, (route.tunnel.trouble() if route.tunnel else None) or error)
        # Its own list shows whether it belongs to a cluster that was replaced.
        status = endpoint.status
        members = status if isinstance(status, Unknown) else maybe(lambda: member_list(linearizable=False))
        return endpoint._replace(members=members)
    if is_denied and endpoint.refusal is None:
        endpoint = endpoint._replace(refusal=root_refusal(client, _certificate(route), timeout=timeout))
    return endpoint._replace(
        read_seconds=seconds,
        members=maybe(lambda: member_list(linearizable=True)),
        alarms=maybe(lambda: rpc.alarms(client, timeout=timeout)),
    )


def _without_read(endpoint: EndpointObservation, route: Route, error: NornirEtcdError) -> EndpointObservation:
    """Return the observation of a member whose read has failed."""
    reason = Unknown(str(error))
    refusal = refusal_in(error, _certificate(route))
    endpoint = endpoint._replace(read_seconds=reason, alarms=reason)
    if isinstance(error, (EtcdTlsError, RemoteError)):
        return endpoint._replace(blind=reason, refusal=refusal)
    return endpoint if refusal is None else _refused(endpoint, refusal)


def _refused(endpoint: EndpointObservation, refusal: Denial) -> EndpointObservation:
    """Return the observation of a member that refuses to show whether it is healthy."""
    return endpoint._replace(refusal=refusal, blind=Unknown(str(refusal.fault)))


def _certificate(route: Route) -> str | None:
    """Return the path of the client certificate with which a member is asked; None if there is none."""
    path = connection_extras(route.host, route.member).get("cert")
    return str(path) if path else None


def silent(cause: object) -> EndpointObservation:
    """Return the observation of a member that was not queried, with the cause if it is an unknown value."""
    reason = cause if isinstance(cause, Unknown) else Unknown("not asked")
    return EndpointObservation(
        served_client=reason, served_peer=reason, read_seconds=reason, status=reason, members=reason, alarms=reason
    )


def examine(
    endpoint: EndpointObservation,
    route: Route,
    revision: int | None,
    first: Scrape | None = None,
    *,
    measure: bool = False,
) -> EndpointObservation:
    """Return the observation of a member with hash, /metrics, probes and more, if it can be reached.

    Args:
        endpoint: the previous observation.
        route: the route to the member.
        revision: hash the keys up to this revision; None if no revision is common to all members.
        first: an earlier scrape of its metrics.
        measure: whether to measure the disk between two scrapes.
    """
    if endpoint.blind is not None or endpoint.client_port is not True or endpoint.replaced_cluster:
        causes = (endpoint.blind, endpoint.replaced_cluster and endpoint.status, endpoint.client_port, REFUSED)
        return unexamined(endpoint, next(cause for cause in causes if isinstance(cause, Unknown)))
    from nornir_etcd.etcd_client import rpc  # noqa: PLC0415 - gRPC costs 0.1 s of CPU, and many runs do not need it

    status = endpoint.status
    read_seconds = endpoint.read_seconds
    version, size = ("", 0) if isinstance(status, Unknown) else (status.version, status.db_size)
    paths = probe_paths(version)
    answers = maybe(lambda: _get(route, [VERSION_PATH, *paths]))
    last = maybe(lambda: scrape(route, None if isinstance(answers, Unknown) else answers.get(METRICS_PATH)))
    if isinstance(answers, Unknown):
        endpoint = endpoint._replace(probes=answers, cluster_version=answers)
    else:
        probes = Probes({path: answers[path].status if path in answers else NO_ANSWER for path in paths})
        endpoint = endpoint._replace(probes=probes, cluster_version=_cluster_version(answers.get(VERSION_PATH)))
    hash_kv: Maybe[HashKv] = Unknown("hashes are compared at one revision, and no member reports one")
    if revision is not None:
        timeout = route.timeout + size / HASHED_BYTES
        is_full = not isinstance(endpoint.alarms, Unknown) and any(alarm.kind == "NOSPACE" for alarm in endpoint.alarms)
        hash_kv = maybe(lambda: _hash(route, revision, timeout, is_full=is_full))
        if isinstance(hash_kv, Unknown) and endpoint.refusal is None and not isinstance(read_seconds, Unknown):
            # Its user may be allowed to read all keys, and still not be root.
            refusal = root_refusal(route.client(), _certificate(route), timeout=route.timeout)
            endpoint = endpoint._replace(refusal=refusal)
    # If no quorum answered the read, do not wait for it again.
    if isinstance(read_seconds, Unknown):
        endpoint = endpoint._replace(auth=read_seconds)
    else:
        endpoint = endpoint._replace(auth=maybe(lambda: rpc.auth_enabled(route.client(), timeout=route.timeout)))
    metrics = maybe(lambda: measured(route, last, first, measure=measure))  # last: it may have to wait
    return endpoint._replace(hash=hash_kv, metrics=metrics)


def _hash(route: Route, revision: int, timeout: float, *, is_full: bool) -> HashKv:
    """Return the hash at a revision, or at the member's newest one if the cluster was just compacted up to it.

    For that revision, older releases refuse, and 3.5.30 repeats the hash and the compact revision from before the
    compaction. A full database stays at it during its repair, which has to see the data as it is now.
    """
    from nornir_etcd.etcd_client import rpc  # noqa: PLC0415 - gRPC costs 0.1 s of CPU, and many runs do not need it

    if is_full and (newest := rpc.hash_kv(route.client(), revision=0, timeout=timeout)).revision == revision:
        return newest
    try:
        return rpc.hash_kv(route.client(), revision=revision, timeout=timeout)
    except EtcdRefused as error:
        if not is_refusal(error, COMPACTED):
            raise
    return rpc.hash_kv(route.client(), revision=0, timeout=timeout)


def unexamined(endpoint: EndpointObservation, reason: Unknown) -> EndpointObservation:
    """Return the observation of a member that is not queried further."""
    auth: Maybe[bool] = True if endpoint.refusal is not None and endpoint.refusal.is_about_user else reason
    return endpoint._replace(hash=reason, metrics=reason, probes=reason, cluster_version=reason, auth=auth)


def probe_paths(version: str) -> list[str]:
    """Return the health paths of a release. The path that does not depend on other members comes first.

    For releases without /livez, the liveness probe uses /metrics. It is omitted here, because it is read anyway.

    Args:
        version: version that the member reports; empty if unknown.
    """
    paths = ["/health"]
    with suppress(ValueError):
        release = parse_version(version)
        paths = [live_path(release), ready_path(release), *paths]
    return [path for path in dict.fromkeys(paths) if path != "/metrics"]


def _get(route: Route, paths: list[str]) -> dict[str, HttpAnswer]:
    """Request several paths and then the metrics, on one connection and within the time limit of one request."""
    answers: dict[str, HttpAnswer] = {}
    with route.session() as session, suppress(EtcdTimeout):
        for path in paths:
            answers[path] = session.get(path)
        with suppress(EtcdError):  # then they get a connection of their own
            answers[METRICS_PATH] = session.get(METRICS_PATH)
    return answers


def _cluster_version(answer: HttpAnswer | None) -> Maybe[str]:
    """Return the cluster's version from /version: `not_decided` if etcd does not know it yet."""
    if answer is None:
        return Unknown(f"{VERSION_PATH}: no answer in time")
    if answer.status != HTTPStatus.OK:
        return Unknown(f"{VERSION_PATH}: expected HTTP status 200, found {answer.status}")
    with suppress(ValueError, RecursionError, TypeError, KeyError):
        version = json.loads(answer.body)["etcdcluster"]
        if isinstance(version, str):
            return version
    return Unknown(f"{VERSION_PATH}: expected JSON with etcdcluster, found {answer.body[:40]!a}")
