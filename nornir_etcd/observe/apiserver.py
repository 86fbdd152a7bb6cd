"""Asks whether the API servers on the members' hosts are ready, through SSH, and whether any compacts the cluster."""

from contextlib import closing
from dataclasses import replace

from nornir.core import Nornir
from nornir.core.task import Task

from nornir_etcd.etcd_client import https
from nornir_etcd.exceptions import ConnectionLost, EtcdError, RemoteError
from nornir_etcd.model import apiserver
from nornir_etcd.model.observation import ApiServerState, ClusterObservation
from nornir_etcd.model.state import ClusterState
from nornir_etcd.observe.cluster import run_on_hosts
from nornir_etcd.observe.connect import etcd_client
from nornir_etcd.ssh.tunnel import Tunnel

READY_PATH = "/readyz"
READY_TIMEOUT = 5.0
"""Seconds to wait for one answer: /readyz in turn queries etcd."""
_NOT_ANONYMOUS = (401, 403)  # --anonymous-auth=false, or a role was removed
COMPACTED_KEY = b"compact_rev_key"
"""An API server notes its last compaction here (staging/src/k8s.io/apiserver/pkg/storage/etcd3/compact.go)."""


def with_readiness(nr: Nornir, observation: ClusterObservation) -> ClusterObservation:
    """Return the observation with the API servers that are ready. One that runs and cannot be asked counts as ready."""
    running = {
        name: host.apiserver.manifest
        for name, host in observation.hosts.items()
        if isinstance(host.apiserver, ApiServerState) and host.apiserver.container and host.apiserver.container.running
    }

    def is_ready(task: Task) -> bool:
        server = running[task.host.name]
        with closing(Tunnel(task.host, task.nornir.config)) as tunnel:
            return not isinstance(server, apiserver.ApiServer) or readiness(tunnel, server)[0] is not False

    answers = run_on_hosts(nr, is_ready, lambda *_: False, running)
    return replace(observation, ready_apiservers=frozenset(name for name, ready in answers.items() if ready))


def readiness(tunnel: Tunnel, server: apiserver.ApiServer) -> tuple[bool | None, str]:
    """Return whether the API server is ready (None: unknown), and its answer or why there is none."""
    address, port, unknown = server.address, server.port, "its readiness is not known"
    if not address:
        return None, f"{unknown}: it serves on no port of the host"
    try:
        with https.session(address, port, {}, timeout=READY_TIMEOUT, verify=False, dial=tunnel.dial) as session:
            status = session.get(READY_PATH).status
    except EtcdError as error:  # it does not answer yet, or not in time
        return False, f"{READY_PATH} on port {port}: {error.found}"
    except ConnectionLost:
        raise
    except RemoteError as error:
        return None, f"{unknown}: {error}"
    if status in _NOT_ANONYMOUS:
        return None, f"{unknown}: {READY_PATH} requires authentication: HTTP {status}"
    return status == 200, f"{READY_PATH} on port {port}: HTTP {status}"  # noqa: PLR2004 - OK


def is_compacted_by_clients(nr: Nornir, state: ClusterState) -> bool:
    """Return whether API servers compact a cluster, wherever they run. If no member answers, assume that they do."""
    from nornir_etcd.etcd_client.lease import read_key  # noqa: PLC0415 - gRPC costs 0.1 s of CPU

    def has_key(task: Task) -> bool:
        member = state.member(task.host.name)
        client = etcd_client(task.host, task.nornir.config, member)
        return read_key(client, COMPACTED_KEY, timeout=member.settings.etcd_timeout) is not None

    return all(run_on_hosts(nr, has_key, lambda *_: True, state.healthy).values())
