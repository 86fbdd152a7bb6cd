"""Object stores on loopback: the S3 servers of rclone and moto, Azurite, and an emulator of Google Cloud Storage."""

from __future__ import annotations

import json
import os
import socket
import subprocess
import sys
import threading
import time
from base64 import b64encode
from contextlib import contextmanager
from dataclasses import dataclass, field
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from typing import TYPE_CHECKING, Any, NamedTuple
from urllib.request import urlopen

from moto.server import ThreadedMotoServer

from nornir_etcd.testing import cannot_run
from tests.ports import free_port

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator

    import pytest

RCLONE = Path(sys.executable).with_name("rclone")
LIFETIME = 300
"""Seconds after which timeout(1) ends a server that a killed test left behind."""
BUCKET = "backups"
KEY_ID = "KEY-ID"
KEY = "KEY-NOT-SHOWN"
AZURITE = Path(__file__).parents[2] / ".venv/.azurite/node_modules/.bin/azurite-blob"
GCS_EMULATOR = Path(sys.executable).with_name("gcp-storage-emulator")
ACCOUNT = "account"
ACCOUNT_KEY = b64encode(KEY.encode()).decode()
NOWHERE = "127.0.0.1:1"


def use_test_credentials(monkeypatch: pytest.MonkeyPatch) -> None:
    """Replace the user's credentials, and keep the clouds' libraries from asking a metadata server or a real cloud."""
    for name in list(os.environ):
        if name.startswith(("AWS_", "AZURE_", "GOOGLE_", "GCE_", "STORAGE_EMULATOR_", "IDENTITY_", "MSI_")):
            monkeypatch.delenv(name)
    variables = {
        "AWS_ACCESS_KEY_ID": KEY_ID,
        "AWS_SECRET_ACCESS_KEY": KEY,
        "AWS_EC2_METADATA_DISABLED": "true",
        "AZURE_STORAGE_ACCOUNT": ACCOUNT,
        "AZURE_STORAGE_KEY": ACCOUNT_KEY,
        "AZURE_TOKEN_CREDENTIALS": "EnvironmentCredential",
        "AZURE_AUTHORITY_HOST": f"https://{NOWHERE}",
        "AZURE_POD_IDENTITY_AUTHORITY_HOST": f"http://{NOWHERE}",
        "CLOUDSDK_CONFIG": os.devnull,
        "GCE_METADATA_HOST": NOWHERE,
        "GCE_METADATA_IP": NOWHERE,
        "GCSFS_NO_TELEMETRY": "true",
        "NO_GCE_CHECK": "true",
    }
    for name, value in variables.items():
        monkeypatch.setenv(name, value)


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


class Emulator(NamedTuple):
    url: str
    process: subprocess.Popen[bytes]

    def signal(self, number: int) -> None:
        """Send a signal to the server, which is the only child of timeout(1)."""
        for child in Path(f"/proc/{self.process.pid}/task/{self.process.pid}/children").read_text().split():
            os.kill(int(child), number)


@contextmanager
def azurite(folder: Path, *, has_versions: bool = False) -> Iterator[Emulator]:
    """Run Azurite with an empty container."""
    from azure.storage.blob import ContainerClient  # noqa: PLC0415 - the tests of S3 start without it

    if not AZURITE.exists():
        cannot_run("needs Azurite: make azurite")
    port = free_port()
    options = ["--blobHost", "127.0.0.1", "--blobPort", f"{port}", "--location", folder, "--disableTelemetry"]
    options += ["--skipApiVersionCheck", "--silent"]
    if has_versions:
        options += ["--accountConfigAsJson", f"{ACCOUNT}:{json.dumps({'isBlobVersioningEnabled': True})}"]
    with _running(["env", f"AZURITE_ACCOUNTS={ACCOUNT}:{ACCOUNT_KEY}", AZURITE, *options], folder, port) as process:
        url = f"http://127.0.0.1:{port}/{ACCOUNT}"
        with ContainerClient(url, BUCKET, credential={"account_name": ACCOUNT, "account_key": ACCOUNT_KEY}) as client:
            client.create_container()
        yield Emulator(url, process)


@contextmanager
def gcs_emulator(folder: Path) -> Iterator[Emulator]:
    """Run the emulator with an empty bucket, which has soft delete. It knows no credentials, conditions or versions."""
    port = free_port()
    options = ["--host", "127.0.0.1", "--port", f"{port}", "--default-bucket", BUCKET, "--in-memory", "--quiet"]
    with _running([GCS_EMULATOR, "start", *options], folder, port) as process:
        yield Emulator(f"http://127.0.0.1:{port}", process)


@contextmanager
def _running(argv: list[Any], folder: Path, port: int) -> Iterator[subprocess.Popen[bytes]]:
    folder.mkdir()
    with (folder / "log").open("wb") as log:
        argv = ["timeout", "-k", "2", f"{LIFETIME}", *argv]
        process = subprocess.Popen(argv, cwd=folder, stdout=log, stderr=log)  # noqa: S603 - the server
    try:
        await_port(port)
        yield process
    finally:
        process.terminate()
        process.wait(timeout=20)


@contextmanager
def scripted(answer: Callable[[str, str], tuple[int, dict[str, str], str]]) -> Iterator[str]:
    """Run a server for answers that no emulator gives. `answer` maps method and path to status, headers and body."""

    class Handler(BaseHTTPRequestHandler):
        def do_GET(self) -> None:
            self.rfile.read(int(self.headers.get("Content-Length", 0)))
            status, headers, body = answer(self.command, self.path)
            self.send_response(status)
            for name, value in {**headers, "Content-Length": str(len(body))}.items():
                self.send_header(name, value)
            self.end_headers()
            self.wfile.write(body.encode() if self.command != "HEAD" else b"")

        do_HEAD = do_POST = do_PUT = do_DELETE = do_GET  # noqa: N815 - the names of http.server

        def log_message(self, *_: Any) -> None:
            """Print nothing."""

    with ThreadingHTTPServer(("127.0.0.1", 0), Handler) as server:
        thread = threading.Thread(target=server.serve_forever, args=(0.02,))
        thread.start()
        try:
            yield f"http://127.0.0.1:{server.server_port}"
        finally:
            server.shutdown()
            thread.join()


def await_port(port: int) -> None:
    for _ in range(3000):
        with socket.socket() as probe:
            if probe.connect_ex(("127.0.0.1", port)) == 0:
                return
        time.sleep(0.02)
    raise AssertionError(f"nothing listens on port {port}")
