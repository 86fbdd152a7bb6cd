"""Samples the keys that clients are writing. etcd's metrics count writes, but only a watch shows where they go."""

from __future__ import annotations

from typing import TYPE_CHECKING

from nornir_etcd.etcd_client.rpc import ALL_KEYS, explain_error, read_stream, start_call
from nornir_etcd.etcd_client.stall import StallTimer
from nornir_etcd.exceptions import EtcdRefused
from nornir_etcd.model.activity.member import WrittenKey

if TYPE_CHECKING:
    from etcd3 import MultiEndpointEtcd3Client

MAX_SAMPLED_WRITES = 1000
MAX_SAMPLED_BYTES = 8 * 1024 * 1024
"""A watch always sends the values too, so the sample must end early if they are large."""
DEADLINE_MARGIN_SECONDS = 10
"""The time after a sample's end at which etcd ends the watch itself, in case the controller is suspended."""


def sample_writes(client: MultiEndpointEtcd3Client, *, seconds: float) -> list[WrittenKey]:
    """Watch all keys until the sample is full or the time is over. Of the values, only the sizes are kept.

    Raises:
        EtcdError: the call failed before the first write arrived.
    """
    import grpc  # noqa: PLC0415 - importing gRPC costs 0.1 s of CPU

    deadline = seconds + DEADLINE_MARGIN_SECONDS
    call = start_call(client.channel.unary_stream, "Watch/Watch", deadline, create_request=ALL_KEYS)
    # etcd counts a watch that reaches its deadline as a failed request, but not one that its client cancels.
    timer = StallTimer(seconds, call.cancel)
    stream = read_stream(call)
    writes: list[WrittenKey] = []
    received_bytes = 0
    try:
        for answer in stream:
            if answer.canceled:
                raise EtcdRefused("etcd has refused a watch of all keys", remedy="use a user with the role root")
            writes += (WrittenKey(event.kv.key, len(event.kv.value)) for event in answer.events)
            received_bytes += answer.ByteSize()
            if len(writes) >= MAX_SAMPLED_WRITES or received_bytes >= MAX_SAMPLED_BYTES:
                break
    except grpc.RpcError as error:
        if not writes and not timer.has_expired:
            raise explain_error(client, error, seconds) from error
    finally:
        timer.close()
        stream.close()
    return writes
