"""Repeats one kind of request until it is killed, and ignores errors. `Stage.load` starts it."""

from __future__ import annotations

import itertools
import json
import sys
import threading
import time
from contextlib import suppress
from functools import cache
from typing import TYPE_CHECKING, Any, NamedTuple

import grpc
from etcd3.etcdrpc import rpc_pb2

from tests.lab.slowness.client import Client, key_name, key_range, transactions

if TYPE_CHECKING:
    from collections.abc import Callable

MAX_DATABASE_BYTES = 600 * 2**20
"""Beyond this, a writer compacts, and writes many small values: only their number makes etcd shorten its WAL."""


class Load(NamedTuple):
    request: str
    """A key of `REQUESTS`."""
    prefix: str = ""
    keys: int = 1
    size: int = 0
    threads: int = 1
    """For each member."""
    interval: float = 0
    """The least seconds from the start of a request to the start of the next."""
    pause: float = 0
    """The least seconds from its end."""
    revision: int = 0
    """The first revision to compact."""


def _write_or_read(client: Client, load: Load, number: int) -> None:
    key = key_name(load.prefix, number // 2 % load.keys)
    if number % 2:
        client.get(key)
    else:
        client.put(key, load.size)


def _write(client: Client, load: Load, number: int) -> None:
    if client.status().dbSize > MAX_DATABASE_BYTES:
        load = load._replace(keys=2000, size=200)
        if number % 60 == 0:
            client.compact()
    client.put_each((key_name(load.prefix, index) for index in range(load.keys)), load.size)


def _write_in_batches(client: Client, load: Load, _number: int) -> None:
    """Write with transactions. With a request for each small key, this client reaches its limit before etcd does."""
    if client.status().dbSize < MAX_DATABASE_BYTES:
        client.call_each("KV/Txn", _batches(load))


@cache
def _batches(load: Load) -> list[Any]:
    """Build the transactions once. Python needs longer to build one than etcd needs to apply it."""
    return list(transactions(load.prefix, load.keys, load.size))


def _read(client: Client, load: Load, number: int) -> None:
    client.get(key_name(load.prefix, number * 7919 % load.keys))  # A prime stride visits all keys, out of order.


def _list(client: Client, load: Load, _number: int) -> None:
    client.call("KV/Range", rpc_pb2.RangeRequest(**key_range(load.prefix)))


def _watch_slowly(client: Client, load: Load, _number: int) -> None:
    request = rpc_pb2.WatchRequest(create_request=key_range(load.prefix)).SerializeToString()
    watch: Any = client.channel.stream_stream("/etcdserverpb.Watch/Watch")
    for answer in watch(itertools.repeat(request, load.keys)):
        if rpc_pb2.WatchResponse.FromString(answer).events:
            time.sleep(load.pause)


def _snapshot(client: Client, _load: Load, _number: int) -> None:
    snapshot: Any = client.channel.unary_stream("/etcdserverpb.Maintenance/Snapshot")
    for _ in snapshot(b""):
        pass


def _compact(client: Client, load: Load, number: int) -> None:
    """Compact one more revision, and rest for twice as long. That takes the same share of the time on any machine."""
    started = time.monotonic()
    client.call("KV/Compact", rpc_pb2.CompactionRequest(revision=load.revision + number, physical=True))
    time.sleep(2 * (time.monotonic() - started))


REQUESTS: dict[str, Callable[[Client, Load, int], None]] = {
    "write-or-read": _write_or_read,
    "write": _write,
    "write-in-batches": _write_in_batches,
    "read": _read,
    "list": _list,
    "watch-slowly": _watch_slowly,
    "snapshot": _snapshot,
    "defragment": lambda client, *_: client.defragment(),
    "compact": _compact,
}


def _repeat(client: Client, load: Load, first: int) -> None:
    for number in itertools.count(first, load.threads):
        started = time.monotonic()
        try:
            REQUESTS[load.request](client, load, number)
        except grpc.RpcError:
            time.sleep(0.1)
        time.sleep(max(load.pause, started + load.interval - time.monotonic()))


def main() -> None:
    fields, addresses, files = json.loads(sys.argv[1])
    load = Load(*fields)
    ended = threading.Event()

    def run(client: Client, first: int) -> None:
        try:
            _repeat(client, load, first)
        finally:
            ended.set()

    for address in addresses:
        client = Client(address, files)
        with suppress(grpc.RpcError):
            client.status()
        for first in range(load.threads):
            threading.Thread(target=run, args=(client, first), daemon=True).start()
            time.sleep(load.interval / len(addresses) / load.threads)
    print("started", flush=True)  # noqa: T201 - the caller waits for it
    ended.wait()


if __name__ == "__main__":
    main()
