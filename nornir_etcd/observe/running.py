"""Reads the note of a run that is restarting members."""

from contextlib import suppress

from nornir.core import Nornir
from nornir.core.task import Task

from nornir_etcd.etcd_client.route import etcd_client
from nornir_etcd.etcd_client.rpc import call_etcd
from nornir_etcd.exceptions import NornirEtcdError
from nornir_etcd.model.cluster import Cluster
from nornir_etcd.model.own_keys import RESTARTING_KEY
from nornir_etcd.model.running import LOCK_FOLDER, RunningChange
from nornir_etcd.model.state import ClusterState
from nornir_etcd.observe.parallel import run_on_hosts
from nornir_etcd.ssh.run import run_script


def observe_running_change(nr: Nornir, state: ClusterState) -> RunningChange | None:
    """Return the present note, or else the one from when the observation began. The run may have ended in between.

    A run that ends removes its note before it frees the hosts. So a note that outlasts their locks is a killed run's.
    """
    present, earlier = _read_notes(nr, state)
    if present and _are_hosts_free(nr, state) and _read_notes(nr, state)[0] == present:
        return None
    return present or earlier


def _are_hosts_free(nr: Nornir, state: ClusterState) -> bool:
    """Whether hosts could be read, and none of them is locked."""
    readable = [member.name for member in state.members if member.host.error is None]
    answers = run_on_hosts(nr, _is_free, hosts=readable, cluster=state.cluster).values()
    return bool(answers) and all(answer is True for answer in answers)


def _is_free(task: Task, cluster: Cluster) -> bool:
    script = f"[ -s {LOCK_FOLDER}/lock ] || echo free"
    timeout = cluster.member(task.host.name).settings.etcd_host_timeout
    return bool(run_script(task.host, task.nornir.config, script, deadline=timeout, purpose="read the lock").stdout)


def _read_notes(nr: Nornir, state: ClusterState) -> tuple[RunningChange | None, RunningChange | None]:
    """Return the present note, and the one from when the observation began."""
    members = state.on(state.healthy)
    first_revision = min((member.status.revision for member in members if member.status), default=0)
    reads = [
        {"request_range": {"key": RESTARTING_KEY, "revision": revision, "serializable": True}}
        for revision in (0, first_revision)
    ]
    for member in members:  # The run may just have gone on to one of them.
        with suppress(NornirEtcdError, ValueError):
            client = etcd_client(nr.inventory.hosts[member.name], nr.config, member)
            answer = call_etcd(client, "KV/Txn", member.settings.etcd_timeout, success=reads)
            found = (response.response_range.kvs for response in answer.responses)
            present, earlier = (RunningChange.model_validate_json(kvs[0].value) if kvs else None for kvs in found)
            return present, earlier
    return None, None
