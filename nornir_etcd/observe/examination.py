"""Queries of a member that take longer or are rarely needed: hash, metrics, probes and authentication."""

import json
from collections.abc import Mapping
from contextlib import closing, suppress
from http import HTTPStatus

from nornir.core.task import Task

from nornir_etcd.etcd.answers import HashKv, Probes, Scrape
from nornir_etcd.etcd.http_ports import HTTP_URLS, NoHttp
from nornir_etcd.etcd.metrics import cluster_version_in
from nornir_etcd.etcd.versions import live_path, parse_version, ready_path
from nornir_etcd.etcd_client.access import root_refusal
from nornir_etcd.etcd_client.errors import COMPACTED, is_refusal
from nornir_etcd.etcd_client.http_route import known_flags, over_http
from nornir_etcd.etcd_client.https import HttpAnswer, Session, is_not_http, is_not_whitelisted
from nornir_etcd.etcd_client.route import KeptSession, Route
from nornir_etcd.exceptions import (
    EtcdError,
    EtcdRefused,
    EtcdTimeout,
    NornirEtcdError,
)
from nornir_etcd.model.cluster import Cluster
from nornir_etcd.model.observation import EndpointObservation
from nornir_etcd.observe.metrics import METRICS_PATH, measured, scrape
from nornir_etcd.ssh.tunnel import opened_tunnel
from nornir_etcd.unknown import Maybe, Unknown, maybe
from nornir_etcd.util.threads import ThreadPool

VERSION_PATH = "/version"
"""Every release answers this path, even without a quorum (server/etcdserver/api/etcdhttp/version.go)."""
HASHED_BYTES = 50 * 2**20
"""For each of these many bytes of database, a member gets one more second to compute its hash."""
NO_ANSWER = 0
"""Replaces an HTTP status if the path was requested and no response came in time."""
REFUSED = Unknown("not asked: the client port refuses connections")


def observe_deeper(  # noqa: PLR0913 - what the first queries have left
    task: Task,
    cluster: Cluster,
    *,
    endpoints: Mapping[str, EndpointObservation],
    revision: int | None,
    earlier: Mapping[str, Scrape] | None,
    kept: Mapping[str, KeptSession],
) -> EndpointObservation:
    """Run the queries of `examine` on an observed member, through the same connection.

    Args:
        task: the Nornir task.
        cluster: the host's cluster.
        endpoints: the previous observations, by host name.
        revision: hash the keys up to this revision, which all members have; None if there is none.
        earlier: earlier scrapes of the metrics, by host name; None if the disk is not measured.
        kept: the HTTPS connections of the previous observations, by host name.

    Returns:
        The previous observation with the additional values.
    """
    host = task.host
    member = cluster.member(host.name)
    route = Route(host, task.nornir.config, member, opened_tunnel(host), kept.get(host.name))
    return examine(endpoints[host.name], route, revision, (earlier or {}).get(host.name), measure=earlier is not None)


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
    if isinstance(endpoint.probes, NoHttp):  # gRPC has answered all its part before the flags were known
        endpoint, last = _with_probes(endpoint, route)
    else:
        with ThreadPool(max_workers=2) as pool:
            hashing = pool.submit(_with_hash, endpoint, route, revision)
            auth = pool.submit(_auth, endpoint, route)
            endpoint, last = _with_probes(endpoint, route)
        hashed = hashing.result()
        endpoint = endpoint._replace(hash=hashed.hash, refusal=hashed.refusal, auth=auth.result())
    # This comes last, because it may have to wait.
    return endpoint._replace(metrics=maybe(lambda: measured(route, last, first, measure=measure)))


def _with_probes(endpoint: EndpointObservation, route: Route) -> tuple[EndpointObservation, Maybe[Scrape]]:
    """Return the observation with the probes and the cluster's version, and a scrape of the metrics."""
    paths = probe_paths("" if isinstance(endpoint.status, Unknown) else endpoint.status.version)
    try:
        answers = over_http(route, lambda session: _get(session, [VERSION_PATH, *paths]))
    except NornirEtcdError as error:
        reason = _without_http(endpoint, route, error)
        last = reason if isinstance(reason, NoHttp) else maybe(lambda: scrape(route))
        return endpoint._replace(probes=reason, cluster_version=reason), last
    probes = Probes({path: answers[path].status if path in answers else NO_ANSWER for path in paths})
    version = _cluster_version(answers.get(VERSION_PATH))
    if isinstance(version, Unknown) and METRICS_PATH in answers:  # a port for metrics has no /version
        version = cluster_version_in(answers[METRICS_PATH].body) or version
    last = maybe(lambda: scrape(route, answers.get(METRICS_PATH)))
    return endpoint._replace(probes=probes, cluster_version=version), last


def _without_http(endpoint: EndpointObservation, route: Route, error: NornirEtcdError) -> Unknown:
    """Return why HTTP has failed: `NoHttp` if the member works, and only serves it in another way."""
    if isinstance(endpoint.status, Unknown) or isinstance(error, EtcdTimeout):
        return Unknown(str(error))
    if is_not_whitelisted(error):
        return NoHttp("its --host-whitelist does not have its address")
    if is_not_http(error):
        return NoHttp(f"its client port serves only gRPC, as with --{HTTP_URLS}")
    if known_flags(route.host).get(HTTP_URLS):
        return NoHttp(f"--{HTTP_URLS}: {error.thing}: {error.found}")
    return Unknown(str(error))


def _auth(endpoint: EndpointObservation, route: Route) -> Maybe[bool]:
    """Return whether authentication is on. If no quorum has answered the read, do not wait for it again."""
    from nornir_etcd.etcd_client import rpc  # noqa: PLC0415 - gRPC costs 0.1 s of CPU, and many runs do not need it

    if isinstance(endpoint.read_seconds, Unknown):
        return endpoint.read_seconds
    return maybe(lambda: rpc.auth_enabled(route.client(), timeout=route.timeout))


def _with_hash(endpoint: EndpointObservation, route: Route, revision: int | None) -> EndpointObservation:
    """Return the observation with the member's hash, or with the reason why it refuses it."""
    if revision is None:
        return endpoint._replace(hash=Unknown("no member reports a revision at which to compare the hashes"))
    size = 0 if isinstance(endpoint.status, Unknown) else endpoint.status.db_size
    timeout = route.timeout + size / HASHED_BYTES
    is_full = not isinstance(endpoint.alarms, Unknown) and any(alarm.kind == "NOSPACE" for alarm in endpoint.alarms)
    hash_kv = maybe(lambda: _hash(route, revision, timeout, is_full=is_full))
    if isinstance(hash_kv, Unknown) and endpoint.refusal is None and not isinstance(endpoint.read_seconds, Unknown):
        # Its user may be allowed to read all keys, and still not be root.
        endpoint = endpoint._replace(refusal=root_refusal(route.client(), route.certificate, timeout=route.timeout))
    return endpoint._replace(hash=hash_kv)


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


def _get(session: Session, paths: list[str]) -> dict[str, HttpAnswer]:
    """Request several paths and then the metrics, in one round trip and within the time limit of one request."""
    answers: dict[str, HttpAnswer] = {}
    with closing(session.get_all([*paths, METRICS_PATH])) as responses, suppress(EtcdTimeout):
        for path in paths:
            answers[path] = next(responses)
        with suppress(EtcdError):  # then they get a connection of their own
            answers[METRICS_PATH] = next(responses)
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
