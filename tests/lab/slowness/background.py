"""Runs programs and threads during a block."""

from __future__ import annotations

import select
import shlex
import subprocess
import sys
import threading
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from pathlib import Path
from typing import TYPE_CHECKING

from nornir_etcd.lab.processes import marked_environment

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator

    from nornir_etcd.lab.node import Node

MAX_SECONDS = 600
START_SECONDS = 60


@contextmanager
def program(name: str, *arguments: str, network: Node | None = None) -> Iterator[None]:
    """Run a module of programs/, and wait for its first line. It can use a host's network, but no host sees it."""
    enter = ["nsenter", f"--target={network.init()}", "--net"] if network else []
    python = [sys.executable, "-m", f"{__package__}.programs.{name}", *arguments]
    argv = [*enter, "setpriv", "--pdeathsig", "KILL", *python]
    root = Path(__file__).parents[3]
    with subprocess.Popen(argv, cwd=root, stdout=subprocess.PIPE, start_new_session=True) as process:  # noqa: S603 - our own
        try:
            _first_line(process)
            yield
            assert process.poll() is None, f"{name} has ended too early"
        finally:
            process.kill()


@contextmanager
def neighbour(node: Node, script: str, cgroup: Path) -> Iterator[None]:
    """Run a shell script on a host, in a cgroup."""
    join = ["sh", "-c", 'echo 0 >"$0" && exec "$@"', str(cgroup / "cgroup.procs")]
    enter = ["nsenter", f"--target={node.init()}", "--mount", "--uts", "--ipc", "--net", "--pid", "setsid"]
    bounded = f"echo $$; exec timeout --signal=KILL {MAX_SECONDS} sh -c {shlex.quote(script)}"
    argv = [*join, *enter, "sh", "-c", bounded]
    with subprocess.Popen(argv, env=marked_environment(node.lab, node.name), stdout=subprocess.PIPE) as process:  # noqa: S603 - our own
        group = int(_first_line(process))
        try:
            yield
        finally:
            node.run(f"kill -KILL -{group}", check=False)


@contextmanager
def installed(node: Node, source: str, name: str) -> Iterator[str]:
    """Give a program another name on a host, and yield its path."""
    path = f"/usr/local/bin/{name}"
    node.run(shlex.join(["ln", "-s", source, path]))
    try:
        yield path
    finally:
        node.run(f"rm {path}")


@contextmanager
def repeated(action: Callable[[threading.Event], object]) -> Iterator[None]:
    """Call a function again and again. It waits on the event, which is set at the end. Its error is raised then."""
    ended = threading.Event()

    def repeat() -> None:
        while not ended.is_set():
            action(ended)

    with ThreadPoolExecutor(1) as pool:
        future = pool.submit(repeat)
        try:
            yield
        finally:
            ended.set()
        future.result()


def _first_line(process: subprocess.Popen[bytes]) -> bytes:
    assert process.stdout is not None
    readable, _, _ = select.select([process.stdout], [], [], START_SECONDS)
    line = process.stdout.readline() if readable else b""
    assert line, f"did not start: {process.args!r}"
    return line
