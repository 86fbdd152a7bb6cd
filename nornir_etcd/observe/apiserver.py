"""Finds out whether the API servers on the members' hosts are ready, and whether others use the cluster."""

from contextlib import closing
from dataclasses import replace
from http import HTTPStatus

from nornir.core import Nornir
from nornir.core.task import Task

from nornir_etcd.etcd.urls import url_host
from nornir_etcd.etcd_client import https
from nornir_etcd.etcd_client.compaction import is_compacted_by_apiserver
from nornir_etcd.etcd_client.lease import keys_with_short_leases
from nornir_etcd.etcd_client.route import etcd_client
from nornir_etcd.exceptions import ConnectionLost, EtcdError, RemoteError
from nornir_etcd.model import apiserver
from nornir_etcd.model.observation import ApiServerState, ClusterObservation
from nornir_etcd.model.state import ClusterState
from nornir_etcd.observe.curl import CurlRequest, get_on_host
from nornir_etcd.observe.parallel import run_on_hosts
from nornir_etcd.plan.data.compaction import compacted_revision
from nornir_etcd.ssh.tunnel import Tunnel
from nornir_etcd.unknown import Maybe, Unknown
from nornir_etcd.util.escape import printable

READY_PATH = "/readyz"
WITHOUT_CACHES = "?exclude=informer-sync"
"""The query for READY_PATH that skips the check which fails as long as one Secret cannot be decrypted."""
READY_TIMEOUT_SECONDS = 5.0
"""Seconds to wait for one answer: /readyz in turn queries etcd."""
_ACCESS_DENIED_STATUSES = (401, 403)  # The API server has --anonymous-auth=false, or a role was removed.
READINESS_UNKNOWN = "its readiness is not known"
KUBELET_CLIENT = "/var/lib/kubelet/pki/kubelet-client-current.pem"
"""The kubelet's certificate and key. Every authenticated user may read /readyz (role system:public-info-viewer)."""


def observe_readiness(nr: Nornir, observation: ClusterObservation) -> ClusterObservation:
    """Query the running API servers, and return a copy of the observation with their readiness."""
    running = {
        name: host.apiserver.manifest
        for name, host in observation.hosts.items()
        if isinstance(host.apiserver, ApiServerState) and host.apiserver.container and host.apiserver.container.running
    }

    def read_readiness(task: Task) -> tuple[bool | None, str]:
        server = running[task.host.name]
        if not isinstance(server, apiserver.ApiServer):
            return None, f"{READINESS_UNKNOWN}: its manifest could not be read"
        with closing(Tunnel(task.host, task.nornir.config)) as tunnel:
            return query_readiness_on_host(task, tunnel, server)

    answers = run_on_hosts(nr, read_readiness, lambda _, error: (None, f"{READINESS_UNKNOWN}: {error.reason}"), running)
    return replace(
        observation,
        has_readiness=True,
        ready_apiservers=frozenset(name for name, (ready, _) in answers.items() if ready),
        unclear_apiservers={name: answer for name, (ready, answer) in answers.items() if ready is None},
    )


def query_readiness_on_host(
    task: Task, tunnel: Tunnel, server: apiserver.ApiServer, query: str = ""
) -> tuple[bool | None, str]:
    """Return the result of `query_readiness`. If it is unknown, retry on the host with its client certificates."""
    ready, answer = query_readiness(tunnel, server, query)
    if ready is not None or not server.address:
        return ready, answer
    # If etcd uses the general CA of Kubernetes, the API server also accepts its own etcd client certificate.
    etcd_client_files = (server.files["etcd-certfile"], server.files["etcd-keyfile"])
    credentials = [(KUBELET_CLIENT, KUBELET_CLIENT), server.kubelet_client, etcd_client_files]
    request = CurlRequest(f"https://{url_host(server.address)}:{server.port}{READY_PATH}{query}", credentials)
    (response,) = get_on_host(task, [request], "check whether the API server is ready")
    if isinstance(response, Unknown):
        return None, f"{answer}, and {response.reason}"
    if response.status in _ACCESS_DENIED_STATUSES:
        return (
            None,
            f"{READINESS_UNKNOWN}: {READY_PATH} accepts no client certificate of the host: HTTP {response.status}",
        )
    return response.status == HTTPStatus.OK, f"{READY_PATH} on port {server.port}: HTTP {response.status}"


def query_readiness(tunnel: Tunnel, server: apiserver.ApiServer, query: str = "") -> tuple[bool | None, str]:
    """Request /readyz. Return whether the API server is ready (None if unknown), and the response or error."""
    address = server.address
    port = server.port
    if not address:
        return None, f"{READINESS_UNKNOWN}: it serves on no port of the host"
    try:
        with https.session(address, port, {}, timeout=READY_TIMEOUT_SECONDS, verify=False, dial=tunnel.dial) as session:
            status = session.get(READY_PATH + query).status
    except EtcdError as error:  # The API server does not answer yet, or not in time.
        return False, f"{READY_PATH} on port {port}: {error.found}"
    except ConnectionLost:
        raise
    except RemoteError as error:
        return None, f"{READINESS_UNKNOWN}: {error}"
    if status in _ACCESS_DENIED_STATUSES:
        return None, f"{READINESS_UNKNOWN}: {READY_PATH} requires authentication: HTTP {status}"
    return status == HTTPStatus.OK, f"{READY_PATH} on port {port}: HTTP {status}"


def is_compacted_by_clients(nr: Nornir, state: ClusterState) -> bool:
    """Return whether an API server has successfully compacted the cluster. If no member answers, assume so.

    An API server records a compaction in etcd before it requests it. That record alone is not enough: with
    authentication on, etcd may refuse the compaction (etcd#8458).
    """

    def read_compaction_key(task: Task) -> bool | None:
        member = state.member(task.host.name)
        client = etcd_client(task.host, task.nornir.config, member)
        return is_compacted_by_apiserver(client, compacted_revision(state), timeout=member.settings.etcd_timeout)

    answers = set(run_on_hosts(nr, read_compaction_key, lambda *_: None, state.healthy).values()) - {None}
    return answers != {False}


def observe_leased_apiservers(nr: Nornir, state: ClusterState) -> Maybe[tuple[str, ...]]:
    """Return the addresses of the API servers that use a live cluster, even from other hosts.

    Each keeps the key PREFIX/masterleases/ADDRESS with a lease of 15 s, whatever its --etcd-prefix is.
    """

    def read_apiserver_leases(task: Task) -> tuple[str, ...]:
        member = state.member(task.host.name)
        client = etcd_client(task.host, task.nornir.config, member)
        keys = keys_with_short_leases(client, seconds=60, timeout=member.settings.etcd_timeout)
        addresses = (key.decode(errors="replace").partition("/masterleases/")[2] for key in keys)
        return tuple(sorted(map(printable, filter(None, addresses))))

    answers = run_on_hosts(nr, read_apiserver_leases, hosts=sorted(state.healthy)[:1])
    return next(iter(answers.values()), Unknown("no member is healthy"))
