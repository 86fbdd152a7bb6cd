"""Waits so that only one API server is down at a time, even if an interrupted run has left one restarting."""

import time

from nornir.core import Nornir

from nornir_etcd.model.cluster import Cluster
from nornir_etcd.model.observation import ClusterObservation
from nornir_etcd.model.state import cluster_state
from nornir_etcd.observe.apiserver import observe_readiness
from nornir_etcd.observe.cluster import observe
from nornir_etcd.plan.apiserver.reliance import is_apiserver_starting

POLL_SECONDS = 2.0
"""Seconds between two observations."""


def await_other_apiservers(
    nr: Nornir, cluster: Cluster, host: str, observation: ClusterObservation
) -> tuple[ClusterObservation, list[str]]:
    """Wait for the API servers that are restarting on other hosts, unless this host's API server is down anyway.

    Args:
        nr: Nornir with exactly the hosts of the cluster.
        cluster: the cluster.
        host: the host whose API server is stopped next.
        observation: a new observation.

    Returns:
        The latest observation, including the API servers' readiness, and the hosts whose API server is still down.
    """
    deadline = time.monotonic() + cluster.member(host).settings.etcd_health_timeout
    while True:
        observation = observe_readiness(nr, observation)
        state = cluster_state(cluster, observation)
        restarting_hosts = [
            member.name for member in state.members if member.name != host and is_apiserver_starting(member, state)
        ]
        awaited_hosts = restarting_hosts if host in observation.possible_apiservers else []
        if not awaited_hosts or time.monotonic() >= deadline:
            return observation, awaited_hosts
        time.sleep(POLL_SECONDS)
        observation = observe(nr, cluster)
