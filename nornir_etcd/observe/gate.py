"""Takes the observation on which the gate decides."""

import time
from dataclasses import replace
from itertools import permutations

from nornir.core import Nornir
from nornir.core.task import Task

from nornir_etcd.etcd.answers import Metrics
from nornir_etcd.etcd.metrics import read_metrics
from nornir_etcd.etcd_client.route import Route
from nornir_etcd.model.cluster import Cluster
from nornir_etcd.model.facts import Fact
from nornir_etcd.model.member_state import known_status
from nornir_etcd.model.observation import ClusterObservation
from nornir_etcd.model.state import is_healthy
from nornir_etcd.observe.cluster import observe
from nornir_etcd.observe.metrics import scrape
from nornir_etcd.observe.parallel import run_on_hosts
from nornir_etcd.observe.peers import observe_unlisted
from nornir_etcd.ssh.tunnel import existing_tunnel
from nornir_etcd.unknown import Maybe, Unknown, read_or_unknown

RECONNECT_SECONDS = 1.0
"""Time for peers to reconnect to a member that has just started.

They try every 100 ms (DialRetryFrequency in server/etcdserver/api/rafthttp/transport.go).
"""


def observe_for_gate(nr: Nornir, cluster: Cluster, facts: Fact = Fact.GATE, *, ssh: bool = True) -> ClusterObservation:
    """Observe a cluster with the links between its members, and with the members that are not in the inventory.

    Args:
        nr: Nornir with exactly the hosts of the cluster.
        cluster: the cluster.
        facts: what to read besides the metrics.
        ssh: whether to read the hosts.
    """
    observation = observe(nr, cluster, facts, if_degraded=Fact.GATE, ssh=ssh)
    if Fact.METRICS not in facts:
        observation = _add_metrics(nr, cluster, observation)
    if _lacks_connection(observation):
        time.sleep(RECONNECT_SECONDS)
        observation = _add_metrics(nr, cluster, observation)
    return replace(observation, unlisted=observe_unlisted(nr, cluster, observation) if cluster.declared else {})


def _add_metrics(nr: Nornir, cluster: Cluster, observation: ClusterObservation) -> ClusterObservation:
    healthy = [name for name, endpoint in observation.endpoints.items() if is_healthy(endpoint)]
    endpoints = dict(observation.endpoints)
    for name, metrics in run_on_hosts(nr, _read_metrics, hosts=healthy, cluster=cluster).items():
        endpoints[name] = endpoints[name]._replace(metrics=metrics)
    return replace(observation, endpoints=endpoints)


def _read_metrics(task: Task, cluster: Cluster) -> Maybe[Metrics]:
    route = Route(task.host, task.nornir.config, cluster.member(task.host.name), existing_tunnel(task.host))
    values = read_or_unknown(lambda: scrape(route))
    return values if isinstance(values, Unknown) else read_metrics(values)


def _lacks_connection(observation: ClusterObservation) -> bool:
    """Return whether a healthy member reports that it is not connected to another healthy member."""
    for source, target in permutations(filter(is_healthy, observation.endpoints.values()), 2):
        connected = source.metrics if isinstance(source.metrics, Unknown) else source.metrics.connected
        status = known_status(target)
        if status is not None and not isinstance(connected, Unknown) and status.member_id not in connected:
            return True
    return False
