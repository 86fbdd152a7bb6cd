"""Runs the deep queries on a member, which are slow or rarely needed: hash, metrics, probes and authentication."""

import json
from collections.abc import Collection, Mapping
from contextlib import closing, suppress
from http import HTTPStatus

from nornir.core.task import Task

from nornir_etcd.etcd.answers import HashKv, Probes, Scrape
from nornir_etcd.etcd.durations import seconds_to_read
from nornir_etcd.etcd.http_ports import HTTP_URLS, NoHttp
from nornir_etcd.etcd.metrics import cluster_version_in
from nornir_etcd.etcd.versions import live_path, parse_version, ready_path
from nornir_etcd.etcd_client import rpc
from nornir_etcd.etcd_client.access import check_root_access
from nornir_etcd.etcd_client.errors import COMPACTED, is_refusal
from nornir_etcd.etcd_client.http_route import known_flags, request_over_http
from nornir_etcd.etcd_client.https import HttpAnswer, HttpSession, is_not_http, is_not_whitelisted
from nornir_etcd.etcd_client.route import KeptSession, Route
from nornir_etcd.exceptions import (
    EtcdError,
    EtcdRefused,
    EtcdTimeout,
    NornirEtcdError,
)
from nornir_etcd.model.cluster import Cluster
from nornir_etcd.model.observation import EndpointObservation
from nornir_etcd.observe.metrics import METRICS_PATH, measure_metrics, scrape
from nornir_etcd.ssh.tunnel import existing_tunnel
from nornir_etcd.unknown import Maybe, Unknown, read_or_unknown
from nornir_etcd.util.threads import ThreadPool

VERSION_PATH = "/version"
"""Every release answers this path, even without a quorum (server/etcdserver/api/etcdhttp/version.go)."""
NO_ANSWER = 0
"""The value that is recorded in place of an HTTP status if no response came in time."""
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
    route = Route(host, task.nornir.config, member, existing_tunnel(host), kept.get(host.name))
    return examine(endpoints[host.name], route, revision, (earlier or {}).get(host.name), measure=earlier is not None)


def examine(
    endpoint: EndpointObservation,
    route: Route,
    revision: int | None,
    first: Scrape | None = None,
    *,
    measure: bool = False,
) -> EndpointObservation:
    """Run the deep queries on a member if it can be reached, and return its observation with the answers.

    Args:
        endpoint: the previous observation.
        route: the route to the member.
        revision: hash the keys up to this revision; None if no revision is common to all members.
        first: an earlier scrape of its metrics.
        measure: whether to measure the disk between two scrapes.
    """
    if endpoint.blind is not None or endpoint.client_port is not True or endpoint.replaced_cluster:
        causes = (endpoint.blind, endpoint.replaced_cluster and endpoint.status, endpoint.client_port, REFUSED)
        return unexamined_endpoint(endpoint, next(cause for cause in causes if isinstance(cause, Unknown)))
    is_hash_pending = False
    # This is a second attempt, now that the member's flags are known. The gRPC queries need not be repeated.
    if isinstance(endpoint.probes, NoHttp):
        endpoint, last_scrape = _query_probes(endpoint, route)
    else:
        # A hash holds up the member's next commit, and reads wait behind that. So a long one must follow all else.
        is_hash_pending = _seconds_to_hash(endpoint) >= route.timeout
        with ThreadPool(max_workers=2) as pool:
            hashing = None if is_hash_pending else pool.submit(_add_hash, endpoint, route, revision)
            auth = pool.submit(_query_auth_enabled, endpoint, route)
            endpoint, last_scrape = _query_probes(endpoint, route)
        hashed = hashing.result() if hashing else endpoint
        endpoint = endpoint._replace(hash=hashed.hash, refusal=hashed.refusal, auth=auth.result())
    # The disk is measured after the queries, because that may have to wait for another scrape.
    metrics = read_or_unknown(lambda: measure_metrics(route, last_scrape, first, measure=measure))
    endpoint = endpoint._replace(metrics=metrics)
    return _add_hash(endpoint, route, revision) if is_hash_pending else endpoint


def _seconds_to_hash(endpoint: EndpointObservation) -> int:
    return 0 if isinstance(endpoint.status, Unknown) else seconds_to_read(endpoint.status.db_size)


def _query_probes(endpoint: EndpointObservation, route: Route) -> tuple[EndpointObservation, Maybe[Scrape]]:
    """Request the probes, /version and /metrics. Return the updated observation, and the scrape of the metrics."""
    paths = probe_paths("" if isinstance(endpoint.status, Unknown) else endpoint.status.version)
    try:
        answers = request_over_http(route, lambda session: _get_paths_and_metrics(session, [VERSION_PATH, *paths]))
    except NornirEtcdError as error:
        reason = _http_failure_reason(endpoint, route, error)
        last_scrape = reason if isinstance(reason, NoHttp) else read_or_unknown(lambda: scrape(route))
        return endpoint._replace(probes=reason, cluster_version=reason), last_scrape
    probes = Probes({path: answers[path].status if path in answers else NO_ANSWER for path in paths})
    version = _cluster_version(answers.get(VERSION_PATH))
    if isinstance(version, Unknown) and METRICS_PATH in answers:  # A metrics port does not serve /version.
        version = cluster_version_in(answers[METRICS_PATH].body) or version
    last_scrape = read_or_unknown(lambda: scrape(route, answers.get(METRICS_PATH)))
    return endpoint._replace(probes=probes, cluster_version=version), last_scrape


def _http_failure_reason(endpoint: EndpointObservation, route: Route, error: NornirEtcdError) -> Unknown:
    """Return why an HTTP request failed: `NoHttp` if the member works, but its flags move or restrict HTTP."""
    if isinstance(endpoint.status, Unknown) or isinstance(error, EtcdTimeout):
        return Unknown(str(error))
    if is_not_whitelisted(error):
        return NoHttp("its --host-whitelist does not have its address")
    if is_not_http(error):
        return NoHttp(f"its client port serves only gRPC, as with --{HTTP_URLS}")
    if known_flags(route.host).get(HTTP_URLS):
        return NoHttp(f"--{HTTP_URLS}: {error.thing}: {error.found}")
    return Unknown(str(error))


def _query_auth_enabled(endpoint: EndpointObservation, route: Route) -> Maybe[bool]:
    """Ask whether authentication is on. Skip the query if the linearizable read failed, since it needs a quorum too."""
    if isinstance(endpoint.read_seconds, Unknown):
        return endpoint.read_seconds
    return read_or_unknown(lambda: rpc.auth_enabled(route.client(), timeout=route.timeout))


def _add_hash(endpoint: EndpointObservation, route: Route, revision: int | None) -> EndpointObservation:
    """Ask the member for its hash, and return the observation with the hash or the reason why there is none."""
    if revision is None:
        return endpoint._replace(hash=Unknown("no member reports a revision at which to compare the hashes"))
    timeout = route.timeout + _seconds_to_hash(endpoint)
    is_full = not isinstance(endpoint.alarms, Unknown) and any(alarm.kind == "NOSPACE" for alarm in endpoint.alarms)
    hash_kv = read_or_unknown(lambda: _query_hash(route, revision, timeout, is_full=is_full))
    if isinstance(hash_kv, Unknown) and endpoint.refusal is None and not isinstance(endpoint.read_seconds, Unknown):
        # The hash needs the role root, which even a user who may read all keys can lack.
        endpoint = endpoint._replace(
            refusal=check_root_access(route.client(), route.certificate, timeout=route.timeout)
        )
    return endpoint._replace(hash=hash_kv)


def _query_hash(route: Route, revision: int, timeout: float, *, is_full: bool) -> HashKv:
    """Return the hash at a revision, or at the member's newest revision if the given one was just compacted.

    For the compacted revision, older releases refuse the request, and 3.5.30 repeats the hash and the compact revision
    from before the compaction. A full database stays at that revision during its repair, and the repair needs a hash of
    the current data.
    """
    if is_full and (newest := rpc.hash_kv(route.client(), revision=0, timeout=timeout)).revision == revision:
        return newest
    try:
        return rpc.hash_kv(route.client(), revision=revision, timeout=timeout)
    except EtcdRefused as error:
        if not is_refusal(error, COMPACTED):
            raise
    return rpc.hash_kv(route.client(), revision=0, timeout=timeout)


def revision_to_hash_again(endpoints: Collection[EndpointObservation]) -> int | None:
    """Return the revision at which members whose hashes cannot be compared should hash again; 0 means their newest.

    Hashes cannot be compared if a compaction ran between them. The same happens at the compacted revision itself:
    members repeat the hash from that compaction, unless they have restarted since (hashStorage.HashByRev in
    server/storage/mvcc/hash.go). A request for revision 0 avoids that, and suits a cluster without later writes.

    Returns:
        None if the hashes can be compared, or if a member has failed a linearizable read, and so may stay behind.
    """
    hashes = [endpoint.hash for endpoint in endpoints if isinstance(endpoint.hash, HashKv)]
    is_comparable = len({(answer.revision, answer.compact_revision) for answer in hashes}) <= 1
    if is_comparable or any(isinstance(endpoint.read_seconds, Unknown) for endpoint in endpoints):
        return None
    compacted = max(answer.compact_revision for answer in hashes)
    return min((answer.revision for answer in hashes if answer.revision > compacted), default=0)


def observe_hash(
    task: Task, cluster: Cluster, *, endpoints: Mapping[str, EndpointObservation], revision: int
) -> Maybe[HashKv]:
    """Ask an observed member for its hash at a revision, or at its newest one for 0."""
    route = Route(task.host, task.nornir.config, cluster.member(task.host.name), existing_tunnel(task.host))
    timeout = route.timeout + _seconds_to_hash(endpoints[task.host.name])
    return read_or_unknown(lambda: rpc.hash_kv(route.client(), revision=revision, timeout=timeout))


def unexamined_endpoint(endpoint: EndpointObservation, reason: Unknown) -> EndpointObservation:
    """Return a copy of a member's observation in which the results of the deep queries are unknown for a reason."""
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


def _get_paths_and_metrics(session: HttpSession, paths: list[str]) -> dict[str, HttpAnswer]:
    """Request several paths and then the metrics, in one round trip and within the time limit of one request."""
    answers: dict[str, HttpAnswer] = {}
    with closing(session.get_all([*paths, METRICS_PATH])) as responses, suppress(EtcdTimeout):
        for path in paths:
            answers[path] = next(responses)
        with suppress(EtcdError):  # After an error, the metrics are requested again on a new connection.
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
