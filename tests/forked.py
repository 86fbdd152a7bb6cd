"""The program in a process of its own, without the second that Python takes to import it.

A server process has imported all of nornir_etcd and forks for each start. What a start costs by itself, what is seen of
its arguments from outside, and terminals are tested with the real command.
"""

from __future__ import annotations

import atexit
import multiprocessing
import os
import runpy
import signal
import subprocess
import sys
from contextlib import suppress
from pathlib import Path
from typing import TYPE_CHECKING

import nornir_etcd

if TYPE_CHECKING:
    from collections.abc import Callable, Mapping

_PACKAGE = Path(nornir_etcd.__file__).parent
_NOT_LOADED = (
    "lab",
    "ansible_inventory",
)  # the programs of lab hosts; a module that reads an inventory as it is loaded


def _modules() -> list[str]:
    """Return all modules of the package, those that no run needs left out."""
    parts = (path.relative_to(_PACKAGE).with_suffix("").parts for path in sorted(_PACKAGE.rglob("*.py")))
    wanted = [part for part in parts if part[0] not in _NOT_LOADED and part[-1] != "__init__"]
    return [".".join(("nornir_etcd", *part)) for part in wanted]


_CONTEXT = multiprocessing.get_context("forkserver")
_CONTEXT.set_forkserver_preload(["__main__", *_modules()])


def _be(  # noqa: PLR0913, PLR0917 - those of Forked
    argv: tuple[str, ...], cwd: str, env: dict[str, str], out: str, err: str, prepare: Callable[[], None] | None
) -> None:
    """Be the program, or a script: with its own session, folder, environment and streams, as if it had been started."""
    os.setsid()
    for path, stream in ((out, 1), (err, 2)):
        os.dup2(os.open(path, os.O_WRONLY | os.O_APPEND), stream)
    sys.stdout = os.fdopen(1, "w", encoding="utf-8", closefd=False)
    sys.stderr = os.fdopen(2, "w", buffering=1, encoding="utf-8", errors="backslashreplace", closefd=False)
    os.chdir(cwd)
    os.environ.clear()
    os.environ.update(env)
    sys.argv = list(argv)
    from nornir_etcd.cli.main import main  # noqa: PLC0415 - the tests' process need not have it

    if prepare:
        prepare()
    try:
        if argv[0].endswith(".py"):
            runpy.run_path(argv[0], run_name="__main__")
        else:
            main()
    finally:
        atexit._run_exitfuncs()  # a forked process would leave them out


class Forked:
    """A started program, with those methods of a Popen that tests use. `prepare` is called in its process."""

    def __init__(  # noqa: PLR0913, PLR0917 - as Popen
        self,
        argv: tuple[str, ...],
        cwd: Path,
        env: Mapping[str, str],
        out: Path,
        err: Path,
        prepare: Callable[[], None] | None = None,
    ) -> None:
        arguments = (argv, str(cwd.absolute()), dict(env), str(out.absolute()), str(err.absolute()), prepare)
        for path in (out, err):
            path.write_bytes(b"")
        self._process = _CONTEXT.Process(target=_be, args=arguments, daemon=True)
        self._process.start()
        self.args = argv
        self.pid: int = self._process.pid or 0

    @property
    def returncode(self) -> int | None:
        """How it ended, or None."""
        return self._process.exitcode

    def poll(self) -> int | None:
        """Return how it ended, or None."""
        return self.returncode

    def wait(self, timeout: float | None = None) -> int:
        """Wait until it ends and return how.

        Raises:
            subprocess.TimeoutExpired: it still runs.
        """
        self._process.join(timeout)
        if self.returncode is None:
            raise subprocess.TimeoutExpired(self.args, timeout or 0)
        return self.returncode

    def send_signal(self, number: int) -> None:
        """Send it a signal, if it runs."""
        if self.returncode is None:
            with suppress(ProcessLookupError):  # it has just ended
                os.kill(self.pid, number)

    def kill(self) -> None:
        """End it."""
        self.send_signal(signal.SIGKILL)
