"""Reads the note of a run that is restarting members."""

import time
from contextlib import suppress

from nornir.core import Nornir
from nornir.core.task import Task
from pydantic import ValidationError

from nornir_etcd.etcd_client.route import etcd_client
from nornir_etcd.etcd_client.rpc import call_etcd
from nornir_etcd.exceptions import NornirEtcdError
from nornir_etcd.model.cluster import Cluster
from nornir_etcd.model.own_keys import RESTARTING_KEY
from nornir_etcd.model.running import LOCK_FOLDER, RunningChange
from nornir_etcd.model.state import ClusterState
from nornir_etcd.observe.parallel import run_on_hosts
from nornir_etcd.ssh.run import run_script


def observe_running_change(nr: Nornir, state: ClusterState, began_at: float) -> RunningChange | None:
    """Return the note of a run that was at work during the observation that began at this time.

    The note of a killed run lasts as long as its lease, but its locks on the hosts end at once.
    """
    note = _read_note(nr, state)
    readable = [member.name for member in state.members if note and member.host.error is None]
    answers = run_on_hosts(nr, _is_free_since, hosts=readable, cluster=state.cluster, since=began_at).values()
    return None if answers and all(answer is True for answer in answers) else note


def _is_free_since(task: Task, cluster: Cluster, since: float) -> bool:
    """Whether no run has held the host's lock since that time. A run empties the file when it frees the lock."""
    lock = f"{LOCK_FOLDER}/lock"
    script = f"[ -s {lock} ] || {{ date +%s.%N; date -r {lock} +%s.%N || echo 0; }}"
    timeout = cluster.member(task.host.name).settings.etcd_host_timeout
    answer = run_script(task.host, task.nornir.config, script, deadline=timeout, purpose="read the lock").stdout
    if not answer:
        return False
    now, freed_at = map(float, answer.split())
    return now - freed_at > time.time() - since


def _read_note(nr: Nornir, state: ClusterState) -> RunningChange | None:
    """Return the present note, or else the one from when the observation began. The run may have ended in between."""
    members = state.on(state.healthy)
    first_revision = min((member.status.revision for member in members if member.status), default=0)
    reads = [
        {"request_range": {"key": RESTARTING_KEY, "revision": revision, "serializable": True}}
        for revision in (0, first_revision)
    ]
    for member in members:  # The run may just have gone on to one of them.
        with suppress(NornirEtcdError, ValidationError):
            client = etcd_client(nr.inventory.hosts[member.name], nr.config, member)
            answer = call_etcd(client, "KV/Txn", member.settings.etcd_timeout, success=reads)
            notes = [pair.value for response in answer.responses for pair in response.response_range.kvs]
            return RunningChange.model_validate_json(notes[0]) if notes else None
    return None
