"""Real S3 servers on loopback: rclone's, which stores files, and moto's."""

from __future__ import annotations

import socket
import subprocess
import sys
import time
from contextlib import contextmanager
from dataclasses import dataclass, field
from pathlib import Path
from typing import TYPE_CHECKING
from urllib.request import urlopen

from moto.server import ThreadedMotoServer

from tests.ports import free_port

if TYPE_CHECKING:
    from collections.abc import Iterator

RCLONE = Path(sys.executable).with_name("rclone")
LIFETIME = 300
"""Seconds after which timeout(1) ends a server that a killed test left behind."""
BUCKET = "backups"
KEY_ID = "KEY-ID"
KEY = "KEY-NOT-SHOWN"


@dataclass
class Rclone:
    """An S3 server whose buckets are folders."""

    folder: Path
    port: int = field(default_factory=free_port)
    process: subprocess.Popen[bytes] | None = None

    @property
    def url(self) -> str:
        return f"http://127.0.0.1:{self.port}"

    def start(self) -> None:
        (self.folder / BUCKET).mkdir(exist_ok=True)
        options = ["--addr", f"127.0.0.1:{self.port}", "--auth-key", f"{KEY_ID},{KEY}", "--config", ""]
        argv = ["timeout", f"{LIFETIME}", RCLONE, "serve", "s3", *options, self.folder]
        with self.folder.with_name("rclone.log").open("ab") as log:
            self.process = subprocess.Popen(argv, stdout=log, stderr=log)  # noqa: S603 - the server
        await_port(self.port)

    def stop(self) -> None:
        if self.process:
            self.process.terminate()
            self.process.wait(timeout=20)


@contextmanager
def rclone(folder: Path) -> Iterator[Rclone]:
    """Run rclone's server with an empty bucket."""
    folder.mkdir()
    server = Rclone(folder)
    try:
        server.start()
        yield server
    finally:
        server.stop()


@contextmanager
def moto() -> Iterator[str]:
    """Run moto's server, and return its URL."""
    server = ThreadedMotoServer("127.0.0.1", free_port(), verbose=False)
    server.start()
    try:
        host, port = server.get_host_and_port()
        with urlopen(f"http://{host}:{port}/moto-api/reset", b"", timeout=20):
            pass
        yield f"http://{host}:{port}"
    finally:
        server.stop()


def await_port(port: int) -> None:
    for _ in range(500):
        with socket.socket() as probe:
            if probe.connect_ex(("127.0.0.1", port)) == 0:
                return
        time.sleep(0.02)
    raise AssertionError(f"nothing listens on port {port}")
