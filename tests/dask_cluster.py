"""A Dask scheduler and its workers, each a process of its own, on loopback and with mutual TLS."""

from __future__ import annotations

import json
import os
import subprocess
import sys
import time
from contextlib import ExitStack, contextmanager
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import TYPE_CHECKING, NamedTuple

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator, Sequence

DASK = str(Path(sys.executable).with_name("dask"))
SECONDS = 120


class Dask(NamedTuple):
    address: str
    workers: list[subprocess.Popen[bytes]]
    env: dict[str, str]  # what a client needs


def certificate(folder: Path) -> tuple[str, str]:
    """Return the paths of a certificate that is its own CA, and of its key."""
    folder.mkdir()
    cert = str(folder / "dask.pem")
    key = str(folder / "dask-key.pem")
    kind = ("-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes", "-subj", "/CN=dask")
    subprocess.run(("openssl", "req", "-x509", *kind, "-out", cert, "-keyout", key), check=True, capture_output=True)  # noqa: S603, S607
    return cert, key


def client_environment(ca: str, cert: str, key: str) -> dict[str, str]:
    names = ("CA_FILE", "CLIENT__CERT", "CLIENT__KEY")
    return {f"DASK_DISTRIBUTED__COMM__TLS__{name}": path for name, path in zip(names, (ca, cert, key), strict=True)}


@contextmanager
def dask_cluster(folder: Path, workers: Sequence[tuple[Path, str]]) -> Iterator[Dask]:
    """Run them as docs/how-to/workers.md shows. Each worker has a workspace and a site."""
    cert, key = certificate(folder)
    common = ("--no-dashboard", "--host", "127.0.0.1", "--dashboard-address", "127.0.0.1:0", "--protocol", "tls")
    common += ("--tls-ca-file", cert, "--tls-cert", cert, "--tls-key", key)
    contact = folder / "scheduler.json"
    log = folder / "log"
    with ExitStack() as stack:
        # For what killed processes leave. The path of a test's own folder may be too long for the socket of a tunnel.
        scratch = stack.enter_context(TemporaryDirectory(prefix="dask-"))

        def start(*words: str, **variables: str) -> subprocess.Popen[bytes]:
            env = os.environ | variables | {"DASK_DISTRIBUTED__COMM__REQUIRE_ENCRYPTION": "true", "TMPDIR": scratch}
            output = stack.enter_context(log.open("ab"))
            process = subprocess.Popen((DASK, *words, *common), cwd=folder, env=env, stdout=output, stderr=output)  # noqa: S603
            stack.enter_context(process)
            stack.callback(process.kill)
            return process

        start("scheduler", "--port", "0", "--scheduler-file", str(contact))
        _until(lambda: contact.exists() and contact.read_text().endswith("}"), log)
        address = json.loads(contact.read_text())["address"]
        worker = ("worker", address, "--no-nanny", "--nthreads", "4", "--resources")
        started = [start(*worker, f"site-{site}=4", NORNIR_ETCD_WORKSPACE=str(path)) for path, site in workers]
        _until(lambda: log.read_text().count("Registered to") == len(workers), log)
        yield Dask(address, started, client_environment(cert, cert, key))


def _until(is_true: Callable[[], bool], log: Path) -> None:
    end = time.monotonic() + SECONDS
    while not is_true():
        assert time.monotonic() < end, log.read_text()
        time.sleep(0.1)
