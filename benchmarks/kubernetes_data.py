"""Fills an etcd with keys like those of a large Kubernetes cluster. The values are random bytes."""

from __future__ import annotations

import random
from itertools import accumulate, islice
from typing import TYPE_CHECKING

from nornir_etcd.etcd_client.rpc import call_etcd

if TYPE_CHECKING:
    from collections.abc import Iterator

    from etcd3 import MultiEndpointEtcd3Client

OBJECTS = (
    ("events/{namespace}/web-{name}.17c9", 600_000, 650),
    ("pods/{namespace}/web-{name}", 130_000, 3800),
    ("secrets/{namespace}/token-{name}", 100_000, 1200),
    ("configmaps/{namespace}/settings-{name}", 80_000, 1500),
    ("leases/{namespace}/job-{name}", 50_000, 400),
    ("cert-manager.io/certificaterequests/{namespace}/tls-{name}", 34_000, 2500),
    ("minions/node-{name}", 5000, 8000),
    ("secrets/{namespace}/sh.helm.release.v1.{name}.v1", 1000, 200_000),
)
"""For each kind of object: its key pattern below /registry/, its count among a million keys, and its size in bytes."""
LOOP = (b"/registry/configmaps/monitoring/operator-state", 3000, 50_000)
"""A key that is rewritten constantly, the number of its writes, and the size of its value in bytes."""
NAMESPACES = ("ci", "shop", "monitoring", "payments", "search", *(f"team-{number}" for number in range(300)))
_TOGETHER = 100
"""The number of puts in one transaction. etcd allows 128 operations (--max-txn-ops)."""
_SECONDS = 60


def fill(client: MultiEndpointEtcd3Client, share: float) -> None:
    """Write this share of a million keys, which take 2 GiB. They arrive in no order, as in a real cluster."""
    chance = random.Random(1)  # noqa: S311 - the same data in every run
    puts = _puts(chance, share)
    while batch := list(islice(puts, _TOGETHER)):
        call_etcd(client, "KV/Txn", _SECONDS, success=[{"request_put": put} for put in batch])
    key, count, size = LOOP
    for _ in range(round(count * share)):
        call_etcd(client, "KV/Txn", _SECONDS, success=[{"request_put": {"key": key, "value": chance.randbytes(size)}}])


def _puts(chance: random.Random, share: float) -> Iterator[dict[str, bytes]]:
    kinds = bytearray().join(bytes([kind]) * round(count * share) for kind, (_, count, _) in enumerate(OBJECTS))
    chance.shuffle(kinds)
    weights = list(accumulate(1 / rank**1.3 for rank in range(1, len(NAMESPACES) + 1)))
    for kind in kinds:
        (pattern, _, size) = OBJECTS[kind]
        (namespace,) = chance.choices(NAMESPACES, cum_weights=weights)
        key = pattern.format(namespace=namespace, name=chance.randbytes(6).hex())
        yield {"key": f"/registry/{key}".encode(), "value": chance.randbytes(size)}
