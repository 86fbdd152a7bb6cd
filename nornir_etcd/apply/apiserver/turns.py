"""Lets only one API server be away at a time, also if an interrupted run has stopped one."""

import time

from nornir.core import Nornir

from nornir_etcd.model.cluster import Cluster
from nornir_etcd.model.observation import ClusterObservation
from nornir_etcd.model.state import cluster_state
from nornir_etcd.observe.apiserver import with_readiness
from nornir_etcd.observe.cluster import observe
from nornir_etcd.plan.apiserver.reliance import is_returning

PAUSE = 2.0
"""Seconds between two observations."""


def await_turn(
    nr: Nornir, cluster: Cluster, host: str, observation: ClusterObservation
) -> tuple[ClusterObservation, list[str]]:
    """Wait until no API server on another host is about to return, unless the host's own one is away anyway.

    Args:
        nr: Nornir with exactly the hosts of the cluster.
        cluster: the cluster.
        host: whose API server is stopped next.
        observation: a new observation.

    Returns:
        The latest observation, with the API servers that are ready, and the hosts that were waited for in vain.
    """
    end = time.monotonic() + cluster.member(host).settings.etcd_health_timeout
    while True:
        observation = with_readiness(nr, observation)
        state = cluster_state(cluster, observation)
        others = [member.name for member in state.members if member.name != host and is_returning(member, state)]
        away = others if host in observation.possible_apiservers else []
        if not away or time.monotonic() >= end:
            return observation, away
        time.sleep(PAUSE)
        observation = observe(nr, cluster)
