"""Clients that share a few keys: they read them, and change them by compare-and-swap. Part of the writer."""

from __future__ import annotations

import secrets
import time
from contextlib import suppress
from dataclasses import replace
from random import Random
from typing import TYPE_CHECKING

from nornir_etcd.exceptions import NornirEtcdError
from tests.lab.history import Operation

if TYPE_CHECKING:
    from tests.lab.connection import Connection

KEYS = 2
"""So few that calls meet on one key."""
CLIENTS = 2
"""Each swaps from what it has seen last, so many swaps expect a state that has passed."""
READS = 0.4
"""The share of reads."""


class Registers:
    """The shared keys of a run. Each call is added to `history`, also one without an answer."""

    def __init__(self, prefix: str, history: list[Operation]) -> None:
        self._keys = [f"{prefix}{number}" for number in range(KEYS)]
        self._history = history
        self._last_seen: dict[tuple[int, str], int] = {}
        self._random = Random(0)  # noqa: S311 - no secret

    async def use(self, connection: Connection) -> None:
        """Let one of the clients read or swap one of the keys."""
        client = self._random.randrange(CLIENTS)
        key = self._random.choice(self._keys)
        value = "" if self._random.random() < READS else secrets.token_hex(8)
        with suppress(NornirEtcdError):
            self._last_seen[client, key] = await self._call(
                connection, key, value, self._last_seen.get((client, key), 0)
            )

    async def read_all(self, connection: Connection) -> None:
        """Read every key, so that a last swap that was lost shows."""
        for key in self._keys:
            await self._call(connection, key, "", 0)

    async def _call(self, connection: Connection, key: str, value: str, expected: int) -> int:
        """Swap a key, or read it if there is no value. Return the revision of its state."""
        began = time.monotonic()
        call = Operation("swap" if value else "read", key, connection.endpoint, began, began, value, expected)
        try:
            revision, seen = await (connection.swap(key, expected, value) if value else connection.get(key))
            call = replace(call, revision=revision, seen=seen)
        finally:
            self._history.append(replace(call, ended=time.monotonic()))
        return call.seen.revision
