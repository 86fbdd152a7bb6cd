"""Runs a program and measures it: time and memory on this machine, CPU time, logins and commands on the hosts."""

from __future__ import annotations

import os
import re
import resource
import subprocess
import tempfile
import threading
import time
from contextlib import contextmanager, suppress
from pathlib import Path
from typing import TYPE_CHECKING, NamedTuple

from benchmarks.figures import Cost
from nornir_etcd.lab import LabError

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator, Sequence

    from nornir_etcd.lab import Lab

# Messages of sshd at LogLevel VERBOSE: one line per login, one line per command.
LOGIN = b"Accepted publickey for "
COMMAND = b"Starting session: command for "
SECONDS = 1200
"""The time limit for one run of a program."""
PATIENCE = 60
"""Seconds that every program waits for a login or an answer: all hosts share this machine's cores."""
ATTEMPTS = 3


class RunFailed(RuntimeError):
    """A run did not do its work, so its cost means nothing."""


class Process(NamedTuple):
    """A process of this machine. CPU times are seconds."""

    pid: int
    name: str
    parent: int
    cpu: float
    children_cpu: float  # The CPU time of the children that the process has waited for.


def environment() -> dict[str, str]:
    """Return the environment without variables that would distort a measurement, such as PYTHONDONTWRITEBYTECODE."""
    kept = {name: value for name, value in os.environ.items() if not name.startswith(("PYTHON", "ANSIBLE", "PYINFRA"))}
    return kept | {"LC_ALL": "C.UTF-8"}  # Ansible needs UTF-8.


def run(
    argv: Sequence[str | Path],
    directory: Path,
    seconds: float = SECONDS,
    *,
    log: Path | None = None,
    own_memory: bool = False,
) -> Cost:
    """Run a program and return its cost on this machine.

    Its output is kept in `log`. With `own_memory`, the peak RSS leaves out its child processes, such as a temporary
    etcd, and the RSS of this process, which the kernel counts for a child too.

    Raises:
        RunFailed: the exit code was not 0.
    """
    with log.open("w+b") if log else tempfile.TemporaryFile() as output:
        started = time.monotonic()
        process = subprocess.Popen(  # noqa: S603 - the programs under test
            argv, cwd=directory, env=environment(), stdin=subprocess.DEVNULL, stdout=output, stderr=output
        )
        limit = threading.Timer(seconds, process.kill)
        limit.daemon = True
        limit.start()
        peak_kib = _watch_memory(process.pid) if own_memory else 0
        _, status, usage = os.wait4(process.pid, 0)
        wall = time.monotonic() - started
        limit.cancel()
        process.returncode = os.waitstatus_to_exitcode(status)
        if process.returncode:
            output.seek(0)
            last_lines = output.read()[-6000:].decode(errors="replace")
            raise RunFailed(f"{' '.join(map(str, argv))[:300]}: exit code {process.returncode}\n{last_lines}")
    return Cost(wall, usage.ru_utime + usage.ru_stime, memory=(peak_kib or usage.ru_maxrss) / 1024)


def _watch_memory(pid: int) -> int:
    """Wait until a child process exits, and return the last peak RSS that it has shown, in KiB."""
    peak = 0
    while match := re.search(rb"VmHWM:\s*(\d+)", Path(f"/proc/{pid}/status").read_bytes()):
        peak = int(match[1])
        time.sleep(0.05)
    return peak


def retried[Result](who: str, attempt: Callable[[], Result], failures: list[str]) -> Result:
    """Call `attempt` with retries, because an overloaded lab can fail a run. Add `who` to `failures` for each retry."""
    for _ in range(ATTEMPTS - 1):
        try:
            return attempt()
        except (RunFailed, LabError, subprocess.TimeoutExpired) as error:
            failures.append(who)
            print(f"{who}: discarded at load {os.getloadavg()[0]:.0f}: {error}", flush=True)
    return attempt()


@contextmanager
def measured(lab: Lab) -> Iterator[Cost]:
    """Yield a `Cost`, and add the block's CPU times, logins and commands to it.

    The block must set the wall time itself, and wait for its child processes so that their CPU time is counted.
    """
    logs = [node.root() / "var/log/sshd.log" for node in lab.nodes]
    servers = sshd_pids(lab)
    host_cpu = _sessions_cpu(servers)
    sizes = [log.stat().st_size for log in logs]
    cost = Cost()
    cpu = children_cpu()
    yield cost
    cost.cpu += children_cpu() - cpu
    cost.host_cpu = _sessions_cpu(servers) - host_cpu
    for log, size in zip(logs, sizes, strict=True):
        with log.open("rb") as file:
            file.seek(size)
            written = file.read()
        cost.handshakes = max(cost.handshakes, written.count(LOGIN))
        cost.commands = max(cost.commands, written.count(COMMAND))


def processes() -> Iterator[Process]:
    """Yield the processes of this machine, from /proc/PID/stat (proc(5))."""
    tick = os.sysconf("SC_CLK_TCK")
    for pid in filter(str.isdigit, (path.name for path in Path("/proc").iterdir())):
        with suppress(OSError):  # The process has exited.
            name, _, rest = Path(f"/proc/{pid}/stat").read_text(errors="replace").partition("(")[2].rpartition(")")
            fields = rest.split()
            user, system, children_user, children_system = (int(ticks) / tick for ticks in fields[11:15])
            yield Process(int(pid), name, int(fields[1]), user + system, children_user + children_system)


def sshd_pids(lab: Lab) -> set[int]:
    """Return the process IDs of the hosts' listening sshd."""
    inits = {node.init() for node in lab.nodes}
    return {process.pid for process in processes() if process.name == "sshd" and process.parent in inits}


def _sessions_cpu(servers: set[int]) -> float:
    """Return the CPU time of all sessions so far. A session counts once it has ended, so wait for that."""
    deadline = time.monotonic() + PATIENCE
    while any(process.parent in servers for process in processes()):
        if time.monotonic() > deadline:
            raise RunFailed(f"SSH sessions are still open after {PATIENCE} s")
        time.sleep(0.05)
    return sum(process.children_cpu for process in processes() if process.pid in servers)


def children_cpu() -> float:
    """Return the CPU seconds of all child processes that this process has waited for."""
    usage = resource.getrusage(resource.RUSAGE_CHILDREN)
    return usage.ru_utime + usage.ru_stime
