"""Reads the note of a run that is restarting members."""

from contextlib import suppress

from nornir.core import Nornir
from pydantic import ValidationError

from nornir_etcd.etcd_client.route import etcd_client
from nornir_etcd.etcd_client.rpc import call_etcd
from nornir_etcd.exceptions import NornirEtcdError
from nornir_etcd.model.own_keys import RESTARTING_KEY
from nornir_etcd.model.running import RunningChange
from nornir_etcd.model.state import ClusterState


def observe_running_change(nr: Nornir, state: ClusterState) -> RunningChange | None:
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
