"""A gRPC client of one member. It decodes few answers, to leave the machine's processor to etcd."""

from __future__ import annotations

from pathlib import Path
from typing import TYPE_CHECKING, Any

import grpc
from etcd3.etcdrpc import rpc_pb2

if TYPE_CHECKING:
    from collections.abc import Iterable, Iterator, Sequence

TIMEOUT_SECONDS = 30
OPTIONS = (
    ("grpc.enable_http_proxy", 0),
    ("grpc.max_receive_message_length", -1),
    ("grpc.max_reconnect_backoff_ms", 500),
    ("grpc.use_local_subchannel_pool", 1),
)


def key_range(prefix: str) -> dict[str, bytes]:
    return {"key": prefix.encode(), "range_end": (prefix[:-1] + chr(ord(prefix[-1]) + 1)).encode()}


def key_name(prefix: str, number: int) -> bytes:
    return f"{prefix}item-{number:06}".encode()


def transactions(prefix: str, count: int, size: int) -> Iterator[Any]:
    """Yield transactions that write keys, and stay within etcd's default limits."""
    batch = min(128, 2**20 // size)
    for first in range(0, count, batch):
        request = rpc_pb2.TxnRequest()
        for number in range(first, min(first + batch, count)):
            request.success.add(request_put={"key": key_name(prefix, number), "value": b"v" * size})
        yield request


class Client:
    def __init__(self, address: str, files: Sequence[str]) -> None:
        """Connect with the files of the CA, the key and the certificate."""
        credentials = grpc.ssl_channel_credentials(*(Path(file).read_bytes() for file in files))
        self.channel = grpc.secure_channel(f"{address}:2379", credentials, OPTIONS)

    def call_each(self, method: str, requests: Iterable[Any]) -> None:
        """Send all requests at once. With a thread for each, most would wait for Python instead of etcd."""
        call: Any = self.channel.unary_unary(f"/etcdserverpb.{method}")
        futures = [call.future(request.SerializeToString(), timeout=TIMEOUT_SECONDS) for request in requests]
        for future in futures:
            future.result()

    def call(self, method: str, request: Any) -> Any:
        call: Any = self.channel.unary_unary(f"/etcdserverpb.{method}")
        return call(request.SerializeToString(), timeout=TIMEOUT_SECONDS)

    def status(self) -> Any:
        return rpc_pb2.StatusResponse.FromString(self.call("Maintenance/Status", rpc_pb2.StatusRequest()))

    def put(self, key: bytes, size: int) -> int:
        """Write a value of that size, and return the revision."""
        answer = self.call("KV/Put", rpc_pb2.PutRequest(key=key, value=b"v" * size))
        return int(rpc_pb2.PutResponse.FromString(answer).header.revision)

    def put_each(self, keys: Iterable[bytes], size: int) -> None:
        """Write keys at the same time, each with a request of its own."""
        self.call_each("KV/Put", (rpc_pb2.PutRequest(key=key, value=b"v" * size) for key in keys))

    def get(self, key: bytes) -> None:
        self.call("KV/Range", rpc_pb2.RangeRequest(key=key))

    def fill(self, prefix: str, count: int, size: int) -> None:
        for request in transactions(prefix, count, size):
            self.call("KV/Txn", request)

    def compact(self) -> None:
        revision = self.put(b"compact_rev_key", 1)  # A revision can only be compacted once.
        self.call("KV/Compact", rpc_pb2.CompactionRequest(revision=revision, physical=True))

    def defragment(self) -> None:
        self.call("Maintenance/Defragment", rpc_pb2.DefragmentRequest())
