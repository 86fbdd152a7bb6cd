"""Reads up to which revision the members are compacted. HashKV would report it, but only after a scan."""

from dataclasses import replace

from nornir.core import Nornir
from nornir.core.task import Task

from nornir_etcd.etcd_client.revisions import oldest_revision
from nornir_etcd.etcd_client.route import etcd_client
from nornir_etcd.model.observation import ClusterObservation
from nornir_etcd.model.state import ClusterState
from nornir_etcd.observe.parallel import run_on_hosts
from nornir_etcd.plan import space


def with_compact_revisions(nr: Nornir, state: ClusterState) -> ClusterObservation:
    """Return the observation with the compact revisions, if maintenance may be due. They take dozens of small reads."""

    def read_compact_revision(task: Task) -> int:
        member = state.member(task.host.name)
        client = etcd_client(task.host, task.nornir.config, member)
        oldest = oldest_revision(client, timeout=member.settings.etcd_timeout)
        return oldest if oldest > 1 else 0

    endpoints = dict(state.observation.endpoints)
    for name, revision in run_on_hosts(
        nr, read_compact_revision, hosts=state.healthy if space.may_need_room(state) else ()
    ).items():
        endpoints[name] = endpoints[name]._replace(compact_revision=revision)
    return replace(state.observation, endpoints=endpoints)
