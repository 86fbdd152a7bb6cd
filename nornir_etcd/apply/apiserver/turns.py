"""Waits so that only one API server is down at a time, even if an interrupted run has left one restarting."""

import time
from collections.abc import Callable, Collection

from nornir.core import Nornir

from nornir_etcd.model.cluster import Cluster
from nornir_etcd.model.observation import ClusterObservation
from nornir_etcd.model.state import ClusterState, cluster_state
from nornir_etcd.observe.apiserver import observe_readiness
from nornir_etcd.observe.cluster import observe
from nornir_etcd.report.events import Announcer

POLL_SECONDS = 2.0
"""Seconds between two observations."""
QUIET_SECONDS = 10
"""A shorter wait is usual after a member's restart, and needs no notice."""


def await_apiservers(
    nr: Nornir,
    cluster: Cluster,
    observation: ClusterObservation,
    awaited: Callable[[ClusterState], Collection[str]],
    announce: Announcer,
) -> ClusterObservation:
    """Wait for API servers, and return the latest observation, even if the time has run out.

    Args:
        nr: Nornir with exactly the hosts of the cluster.
        cluster: the cluster.
        observation: a new observation. The API servers' readiness is added, if it lacks that.
        awaited: returns the hosts whose API server is still needed, and not ready.
        announce: gets a notice if the wait is long. It is no step, because the operator may have reviewed the plan.
    """
    seconds = max(member.settings.etcd_health_timeout for member in cluster.members)
    began = time.monotonic()
    is_announced = False
    if not observation.has_readiness:
        observation = observe_readiness(nr, observation)
    while (hosts := awaited(cluster_state(cluster, observation))) and time.monotonic() < began + seconds:
        if not is_announced and time.monotonic() >= began + QUIET_SECONDS:
            announce("notice", text=f"waiting up to {seconds} s for the API server on {', '.join(sorted(hosts))}")
            is_announced = True
        time.sleep(POLL_SECONDS)
        observation = observe_readiness(nr, observe(nr, cluster))
    return observation
