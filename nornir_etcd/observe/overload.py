"""Finds members that have just started, and may be too busy with reconnecting clients to answer.

An API server has one connection to each member for each kind of object. After a restart they all come back at once, and
a new TLS handshake waits behind theirs: https://github.com/grpc/grpc/blob/master/doc/connection-backoff.md. With three
API servers and no custom resources, 190 arrived within 2 s, and cost the member more than a second of CPU.
"""

from nornir_etcd.model.observation import ClusterObservation, EndpointObservation, HostObservation
from nornir_etcd.model.state import is_healthy
from nornir_etcd.unknown import Unknown

CLIENT_RECONNECT_SECONDS = 30.0
"""The time after a member's start in which its clients may all reconnect at once.

If the start takes longer, the clients' retries have spread out.
"""


def overloaded_hosts(observation: ClusterObservation) -> set[str]:
    """Return the hosts whose member has just started, and accepts connections but does not answer.

    A member that waits for a quorum looks the same. So in a cluster of several members, another one must be healthy.
    """
    endpoints = observation.endpoints
    if len(endpoints) > 1 and not any(map(is_healthy, endpoints.values())):
        return set()
    silent = (name for name, endpoint in endpoints.items() if _only_listens(endpoint))
    return {name for name in silent if _has_just_started(observation.hosts[name])}


def _only_listens(endpoint: EndpointObservation) -> bool:
    is_explained = endpoint.blind is not None or endpoint.refusal is not None or endpoint.is_other_server
    is_silent = isinstance(endpoint.status, Unknown) and not endpoint.replaced_cluster
    return endpoint.client_port is True and is_silent and not is_explained


def _has_just_started(host: HostObservation) -> bool:
    container = host.container
    if container is None or not container.running or not host.clock:  # `clock` is 0 if it could not be read.
        return False
    return host.clock - container.created_ns / 1e9 < CLIENT_RECONNECT_SECONDS
