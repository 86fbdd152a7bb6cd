"""Runs the deep queries on a member, which are slow or rarely needed: metrics, probes and authentication."""

import json
from collections.abc import Mapping
from contextlib import closing, suppress
from http import HTTPStatus

from nornir.core.task import Task

from nornir_etcd.etcd.answers import Probes, Scrape
from nornir_etcd.etcd.http_ports import HTTP_URLS, NoHttp
from nornir_etcd.etcd.metrics import cluster_version_in
from nornir_etcd.etcd.versions import live_path, parse_version, ready_path
from nornir_etcd.etcd_client import rpc
from nornir_etcd.etcd_client.http_route import known_flags, request_over_http
from nornir_etcd.etcd_client.https import HttpAnswer, HttpSession, is_not_http, is_not_whitelisted
from nornir_etcd.etcd_client.route import KeptSession, Route
from nornir_etcd.exceptions import (
    EtcdError,
    EtcdTimeout,
    NornirEtcdError,
)
from nornir_etcd.model.cluster import Cluster
from nornir_etcd.model.facts import Fact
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


def observe_deeper(  # noqa: PLR0913 - what to read, and what is known
    task: Task,
    cluster: Cluster,
    *,
    endpoints: Mapping[str, EndpointObservation],
    facts: Fact,
    earlier: Mapping[str, Scrape],
    kept: Mapping[str, KeptSession],
) -> EndpointObservation:
    """Run the queries of `examine` on an observed member, through the same connection.

    Args:
        task: the Nornir task.
        cluster: the host's cluster.
        endpoints: the previous observations, by host name.
        facts: the facts to read.
        earlier: earlier scrapes of the metrics, by host name.
        kept: the HTTPS connections of the previous observations, by host name.

    Returns:
        The previous observation with the additional values.
    """
    host = task.host
    member = cluster.member(host.name)
    route = Route(host, task.nornir.config, member, existing_tunnel(host), kept.get(host.name))
    return examine(endpoints[host.name], route, facts, earlier.get(host.name))


def examine(
    endpoint: EndpointObservation, route: Route, facts: Fact = Fact.DEEP, first: Scrape | None = None
) -> EndpointObservation:
    """Run the deep queries on a member if it can be reached, and return its observation with the answers.

    Args:
        endpoint: the previous observation.
        route: the route to the member.
        facts: the facts to read. Whether authentication is on is always read.
        first: an earlier scrape of its metrics.
    """
    if endpoint.blind is not None or endpoint.client_port is not True or endpoint.replaced_cluster:
        causes = (endpoint.blind, endpoint.replaced_cluster and endpoint.status, endpoint.client_port, REFUSED)
        return unexamined_endpoint(endpoint, next(cause for cause in causes if isinstance(cause, Unknown)))
    if Fact.METRICS not in facts:
        return endpoint._replace(auth=_query_auth_enabled(endpoint, route))
    # This is a second attempt, now that the member's flags are known. The gRPC queries need not be repeated.
    if isinstance(endpoint.probes, NoHttp):
        endpoint, last_scrape = _query_probes(endpoint, route)
    else:
        with ThreadPool(max_workers=1) as pool:
            auth = pool.submit(_query_auth_enabled, endpoint, route)
            endpoint, last_scrape = _query_probes(endpoint, route)
        endpoint = endpoint._replace(auth=auth.result())
    # The disk is measured after the queries, because that may have to wait for another scrape.
    metrics = read_or_unknown(lambda: measure_metrics(route, last_scrape, first, measure=Fact.LATENCY in facts))
    return endpoint._replace(metrics=metrics)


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
