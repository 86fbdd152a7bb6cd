"""Creates an etcd database of a given size, with objects like Pods.

Unlike the random values of `kubernetes_data`, these compress: to about a ninth with zstd -3, and a sixth with gzip.
Objects of one application differ only in their IDs. zstd finds the previous one, and gzip's window is too short for it.
"""

from __future__ import annotations

import json
import random
import tempfile
from contextlib import closing
from itertools import count, islice
from pathlib import Path
from typing import TYPE_CHECKING

from benchmarks.cost import SECONDS
from nornir_etcd.etcd_client.rpc import call_etcd
from tests.contract.etcd_cluster import EtcdCluster

if TYPE_CHECKING:
    from collections.abc import Iterator

    from etcd3 import MultiEndpointEtcd3Client

PREFIX = "/registry/pods/"
BYTES_PER_KEY = 8540
"""What a key takes in the database, including the unused ends of pages."""
_VALUE_BYTES = (5700, 8400)
_APPLICATIONS = 40
_ID_BYTES = 16
_PERCENTS = (21, 18, 61)
"""How many variables have an ID of the Pod, an ID of the application, and words."""
_WORDS = ("cache", "config", "database", "endpoint", "metrics", "payments", "service", "timeout")
_TOGETHER = 64
"""The number of puts in one transaction. etcd keeps the last 5,000 transactions in memory."""


def create(path: Path, size: int, etcd: Path, seed: int = 1) -> None:
    """Write a database of about `size` bytes with this etcd. Unlike a snapshot, it does not end with a hash."""
    # Frequent snapshots let etcd delete its WAL, which would double the space.
    flags = (f"--quota-backend-bytes={2 * size + 2**30}", "--unsafe-no-fsync", "--snapshot-count=500", "--max-wals=1")
    with tempfile.TemporaryDirectory(dir=path.parent) as folder:
        cluster = EtcdCluster(Path(folder), flags=flags)
        (node,) = cluster.nodes
        node.binary = etcd
        with cluster, closing(cluster.open(node)) as plugin:
            cluster.wait_healthy()
            fill(plugin.connection, size, seed)
            node.stop()
        next(Path(folder).glob("*/member/snap/db")).rename(path)


def fill(client: MultiEndpointEtcd3Client, size: int, seed: int) -> None:
    """Write the keys for a database of about `size` bytes."""
    puts = islice(pods(seed), key_count(size))
    while batch := list(islice(puts, _TOGETHER)):
        call_etcd(client, "KV/Txn", SECONDS, success=[{"request_put": put} for put in batch])


def key_count(size: int) -> int:
    """Return the number of keys in a database of `size` bytes."""
    return size // BYTES_PER_KEY


def pods(seed: int = 1) -> Iterator[dict[str, bytes]]:
    """Yield keys and values without end. The seed decides the applications, and the size of their Pods."""
    chance = random.Random(seed)  # noqa: S311 - data that can be repeated
    templates = [_template(chance) for _ in range(_APPLICATIONS)]
    id_counts = [template.count(b"%s") for template in templates]
    for number in count():
        application = chance.randrange(_APPLICATIONS)
        ids = chance.randbytes(id_counts[application] * _ID_BYTES).hex(" ", _ID_BYTES).encode().split()
        key = f"{PREFIX}team-{application}/web-{number}"
        yield {"key": key.encode(), "value": templates[application] % tuple(ids)}


def _template(chance: random.Random) -> bytes:
    """Return the Pod of one application, with %s for each ID."""
    variables = []
    room = chance.randint(*_VALUE_BYTES)
    while room > 0:
        values = ("%s", chance.randbytes(_ID_BYTES).hex(), "-".join(chance.choices(_WORDS, k=2)))
        (value,) = chance.choices(values, _PERCENTS)
        variable = {"name": "_".join(chance.choices(_WORDS, k=2)).upper(), "value": value}
        variables.append(variable)
        room -= len(json.dumps(variable).replace("%s", "00" * _ID_BYTES))
    return json.dumps({"apiVersion": "v1", "kind": "Pod", "spec": {"containers": [{"env": variables}]}}).encode()
