"""A client of each API server that creates ConfigMaps all the time, and remembers which were acknowledged."""

from __future__ import annotations

import base64
import http.client
import json
import ssl
import threading
import time
from dataclasses import dataclass
from http import HTTPStatus
from itertools import pairwise
from typing import TYPE_CHECKING, Any, Self

import yaml

if TYPE_CHECKING:
    from collections.abc import Sequence
    from pathlib import Path

    from nornir_etcd.lab import Lab

CONFIGMAPS = "/api/v1/namespaces/default/configmaps"
INTERVAL = 0.2
"""Seconds between two writes through one API server."""
TIMEOUT = 5.0
MOST_WRITES = 20_000
"""Through one API server. The writer then ends, even if nobody stops it."""


@dataclass(frozen=True)
class Write:
    """An acknowledged write. Times are seconds since the epoch."""

    name: str
    host: str
    began: float
    ended: float
    revision: int


def admin_context(lab: Lab, directory: Path) -> ssl.SSLContext:
    """Return the TLS settings of kubeadm's admin.conf."""
    config = yaml.safe_load(lab.run("node-1", "cat /etc/kubernetes/admin.conf").stdout)
    user = config["users"][0]["user"]
    identity = directory / "admin.pem"
    identity.touch(mode=0o600)
    identity.write_bytes(base64.b64decode(user["client-certificate-data"]) + base64.b64decode(user["client-key-data"]))
    ca = base64.b64decode(config["clusters"][0]["cluster"]["certificate-authority-data"])
    context = ssl.create_default_context(cadata=ca.decode())
    context.load_cert_chain(identity)
    return context


class ApiWriter:
    """A context manager that returns when a write through the API server of each host is acknowledged."""

    def __init__(self, lab: Lab, hosts: Sequence[str], directory: Path) -> None:
        self.writes: list[Write] = []
        self.failures = 0
        self.last_errors: dict[str, str] = {}
        self._addresses = {host: lab.node(host).address for host in hosts}
        self._context = admin_context(lab, directory)
        self._stopping = threading.Event()
        self._threads = [threading.Thread(target=self._write, args=(host,), daemon=True) for host in hosts]

    def __enter__(self) -> Self:
        for thread in self._threads:
            thread.start()
        try:
            self.wait()
        except BaseException:
            self.__exit__()
            raise
        return self

    def __exit__(self, *_: object) -> None:
        self._stopping.set()
        for thread in self._threads:
            thread.join()

    def _connect(self, host: str, timeout: float) -> http.client.HTTPSConnection:
        return http.client.HTTPSConnection(self._addresses[host], 6443, timeout=timeout, context=self._context)

    def _write(self, host: str) -> None:
        connection = self._connect(host, TIMEOUT)
        for number in range(MOST_WRITES):
            if self._stopping.wait(INTERVAL):
                break
            name = f"{host}-{number}"
            began = time.time()
            try:
                created = _request(connection, "POST", {"metadata": {"name": name}})
            except (OSError, http.client.HTTPException) as error:
                self.failures += 1
                self.last_errors[host] = repr(error)
                connection.close()  # the next request connects again
                continue
            self.writes.append(Write(name, host, began, time.time(), int(created["metadata"]["resourceVersion"])))
        connection.close()

    def wait(self, timeout: float = 120) -> None:
        """Wait until each API server has acknowledged a write that began after this call."""
        since = time.time()
        while silent := self._addresses.keys() - {write.host for write in self.between(since, time.time())}:
            assert time.time() < since + timeout, f"no write through {sorted(silent)}: {self.last_errors}"
            time.sleep(INTERVAL)

    def between(self, start: float, end: float) -> list[Write]:
        """Return the writes that began and were acknowledged in a period."""
        return [write for write in self.writes.copy() if start <= write.began and write.ended <= end]

    def pauses(self, start: float, end: float) -> dict[str, float]:
        """Return the most seconds without an acknowledged write in a period, by host and for `any` of them."""
        writes = self.between(start, end)
        times = {host: [write.ended for write in writes if write.host == host] for host in self._addresses}
        times["any"] = [write.ended for write in writes]
        return {
            name: max(later - earlier for earlier, later in pairwise([start, *sorted(ends), end]))
            for name, ends in times.items()
        }

    def stored(self) -> dict[str, set[str]]:
        """Return the names of the ConfigMaps that each API server lists."""
        names = {}
        for host in self._addresses:
            connection = self._connect(host, 60)
            try:
                names[host] = {item["metadata"]["name"] for item in _request(connection, "GET")["items"]}
            finally:
                connection.close()
        return names

    def lost(self) -> set[str]:
        """Return the acknowledged writes that some API server does not list."""
        acknowledged = {write.name for write in self.writes.copy()}
        return acknowledged - set.intersection(*self.stored().values())


def _request(connection: http.client.HTTPSConnection, method: str, body: object = None) -> Any:
    connection.request(method, CONFIGMAPS, body and json.dumps(body), {"Content-Type": "application/json"})
    response = connection.getresponse()
    text = response.read()
    if response.status not in {HTTPStatus.OK, HTTPStatus.CREATED}:
        raise http.client.HTTPException(f"{response.status} {text[:300]!r}")
    return json.loads(text)
