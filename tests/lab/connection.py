"""A connection of the writer (writes.py) to one member."""

from __future__ import annotations

from pathlib import Path
from typing import Any, NamedTuple
from urllib.parse import urlsplit

import grpc.aio
from etcd3.etcdrpc import rpc_pb2

from nornir_etcd.etcd.urls import url_host
from nornir_etcd.etcd_client.connection import _channel_options, channel_credentials
from nornir_etcd.etcd_client.errors import explain_rpc_error
from nornir_etcd.signers.store import CertificateStore
from tests.lab.history import ABSENT, Found
from tests.lab.verdict import Reading

TIMEOUT = 5.0  # seconds for one call, as etcdctl's --command-timeout
CONNECT_TIMEOUT = 2.0  # seconds for one connection attempt
READ_TIMEOUT = 10.0
PAGE = 1000  # keys in one answer


class Identity(NamedTuple):
    """Paths of what a client trusts and of what it shows; they need not be there yet.

    `cacert` may be the controller's folder of certificates: the client then trusts what the controller trusts.
    """

    cacert: str
    cert: str
    key: str

    @property
    def present(self) -> bool:
        """Whether all three files are there."""
        return all(Path(path).exists() for path in self)

    def files(self) -> dict[str, str]:
        folder = Path(self.cacert)
        return self._asdict() | ({"cacert": str(CertificateStore(folder).cacert())} if folder.is_dir() else {})


class Connection:
    """A connection to one member, made from the files as they are now; `open` also proves that etcd answers on it."""

    def __init__(self, endpoint: str, identity: Identity) -> None:
        url = urlsplit(endpoint)
        self.endpoint = f"{url_host(url.hostname or '')}:{url.port}"
        self.identity = identity.cert
        self.writes = 0
        self.term = 0
        self.cluster = 0
        self._channel = grpc.aio.secure_channel(
            self.endpoint,
            channel_credentials(endpoint, identity.files()),
            options=_channel_options(CONNECT_TIMEOUT, None),
        )

    async def prove(self) -> None:
        """Ask for the member's status, which it gives without a quorum."""
        await self._call("Maintenance/Status", rpc_pb2.StatusRequest(), rpc_pb2.StatusResponse, TIMEOUT)

    async def put(self, key: str, value: str) -> int:
        """Put a key and return the revision."""
        self.writes += 1
        request = rpc_pb2.PutRequest(key=key.encode(), value=value.encode())
        answer = await self._call("KV/Put", request, rpc_pb2.PutResponse, TIMEOUT)
        self.term = answer.header.raft_term
        self.cluster = answer.header.cluster_id
        return int(answer.header.revision)

    async def get(self, key: str) -> tuple[int, Found]:
        """Read a key linearizably, and return the revision and its state."""
        answer = await self._call("KV/Range", rpc_pb2.RangeRequest(key=key.encode()), rpc_pb2.RangeResponse, TIMEOUT)
        return answer.header.revision, next(map(_state, answer.kvs), ABSENT)

    async def swap(self, key: str, expected: int, value: str) -> tuple[int, Found]:
        """Put a key if it was last written at that revision, as Kubernetes does; return the same as `get`."""
        name = key.encode()
        unchanged = rpc_pb2.Compare(key=name, target=rpc_pb2.Compare.MOD, mod_revision=expected)
        put = rpc_pb2.RequestOp(request_put=rpc_pb2.PutRequest(key=name, value=value.encode()))
        get = rpc_pb2.RequestOp(request_range=rpc_pb2.RangeRequest(key=name))
        request = rpc_pb2.TxnRequest(compare=[unchanged], success=[put, get], failure=[get])
        answer = await self._call("KV/Txn", request, rpc_pb2.TxnResponse, TIMEOUT)
        return answer.header.revision, next(map(_state, answer.responses[-1].response_range.kvs), ABSENT)

    async def read(self, prefix: str) -> Reading:
        """Read all keys of a prefix linearizably, all at the revision of the first answer."""
        key = prefix.encode()
        end = prefix[:-1].encode() + bytes([ord(prefix[-1]) + 1])
        revision = 0
        keys = {}
        while True:
            request = rpc_pb2.RangeRequest(key=key, range_end=end, limit=PAGE, revision=revision)
            answer = await self._call("KV/Range", request, rpc_pb2.RangeResponse, READ_TIMEOUT)
            revision = revision or answer.header.revision
            for kv in answer.kvs:
                keys[kv.key.decode()] = _state(kv)
            if not answer.more:
                return Reading(revision, keys)
            key = answer.kvs[-1].key + b"\0"

    async def _call(self, path: str, request: Any, response: Any, timeout: float) -> Any:  # noqa: ASYNC109 - gRPC's deadline
        method = self._channel.unary_unary(
            f"/etcdserverpb.{path}",
            request_serializer=type(request).SerializeToString,
            response_deserializer=response.FromString,
        )
        try:
            return await method(request, timeout=timeout)
        except grpc.aio.AioRpcError as error:
            raise explain_rpc_error(
                error.code().name, error.details() or "", endpoint=self.endpoint, timeout=timeout
            ) from error

    async def close(self) -> None:
        """Close it; calls in flight are cancelled."""
        await self._channel.close()


def _state(kv: Any) -> Found:
    return Found(kv.value.decode(errors="replace"), kv.mod_revision, kv.version)
