"""Provides a private scratch directory on the controller, and runs programs in it.

A separate shell, the guard, kills the running program and removes the directory at the end. It does so even after an
error or Ctrl-C, and if this process is killed.
"""

from __future__ import annotations

import os
import shutil
import subprocess
import tempfile
from collections.abc import Sequence
from contextlib import suppress
from pathlib import Path
from typing import Self

from nornir_etcd.exceptions import BackupError
from nornir_etcd.report.figures import size
from nornir_etcd.util.shell_scripts import load_scripts

NO_SPACE_REMEDY = "free space there, or set TMPDIR to a folder on another disk"
_MAX_PATH_BYTES = 90
"""Maximum length of the directory's path. The path of a Unix socket in it is limited to 107 bytes (unix(7))."""


class ScratchDirectory:
    """A folder that only this user can access. It is created in TMPDIR, and removed at the end of the block.

    Args:
        room: bytes that must be free.

    Raises:
        BackupError: there is not enough space.
    """

    def __init__(self, room: int) -> None:
        self._room = room

    def __enter__(self) -> Self:
        self.folder = Path(tempfile.mkdtemp(prefix="nornir-etcd-"))
        script = load_scripts("apply/temporary_etcd/scratch.sh", folder=self.folder)
        self._guard = subprocess.Popen(  # noqa: S603 - our own script
            ["/bin/sh", "-c", script],
            stdin=subprocess.PIPE,
            stdout=subprocess.DEVNULL,
            stderr=subprocess.DEVNULL,
            start_new_session=True,  # Ctrl-C must not end the guard.
        )
        try:
            self._check_space_and_path()
        except BaseException:  # The directory must be removed after Ctrl-C too.
            self.__exit__()
            raise
        return self

    def __exit__(self, *_: object) -> None:
        self._guard.communicate()
        shutil.rmtree(self.folder, ignore_errors=True)  # This is only needed if the guard was killed.

    def _check_space_and_path(self) -> None:
        free = shutil.disk_usage(self.folder).free
        if free < self._room:
            expected = f"{size(self._room)} free to restore the backup"
            raise BackupError(f"{self.folder.parent}", expected=expected, found=size(free), remedy=NO_SPACE_REMEDY)
        if len(os.fsencode(self.folder)) > _MAX_PATH_BYTES:
            expected = f"a path of at most {_MAX_PATH_BYTES} characters, for sockets"
            problem = "folder for temporary files"
            path = str(self.folder)
            raise BackupError(problem, expected=expected, found=path, remedy="set TMPDIR")

    def start(self, command: Sequence[str], log: str) -> subprocess.Popen[bytes]:
        """Start a program in the folder. It must be ended by `end` before the next one is started.

        Args:
            command: the program and its arguments.
            log: name of the file in the folder for its output.

        Raises:
            BackupError: this machine cannot run it.
        """
        # Only PATH is passed on, because etcd's programs also read their flags from the environment.
        environment = {"PATH": os.environ.get("PATH", os.defpath), "ETCDCTL_API": "3"}
        try:
            with (self.folder / log).open("wb") as output:
                process = subprocess.Popen(  # noqa: S603 - etcd's programs with our own arguments
                    command,
                    cwd=self.folder,
                    env=environment,
                    stdin=subprocess.DEVNULL,
                    stdout=output,
                    stderr=output,
                    start_new_session=True,
                )
        except OSError as error:
            raise BackupError(f"{command[0]} cannot be run", found=error.strerror or str(error)) from error
        self._guard_process(process.pid)
        return process

    def end(self, process: subprocess.Popen[bytes]) -> None:
        """Kill a program, if it still runs."""
        process.kill()
        process.wait()
        self._guard_process("")  # The PID may now belong to another process.

    def run(self, command: Sequence[str], log: str, *, timeout: float) -> int:
        """Run a program in the folder and return its exit code. Arguments and errors are those of `start`.

        Raises:
            BackupError: the program does not end within `timeout` seconds.
        """
        process = self.start(command, log)
        try:
            return process.wait(timeout)
        except subprocess.TimeoutExpired as error:
            remedy = "raise etcd_snapshot_timeout, or find out why this machine's disk is slow"
            raise BackupError(f"{command[0]} did not finish within {timeout:g} s", remedy=remedy) from error
        finally:
            self.end(process)

    def lines(self, log: str) -> list[str]:
        """Return the lines of a program's log file in the directory."""
        return (self.folder / log).read_text(errors="replace").splitlines()

    def _guard_process(self, pid: int | str) -> None:
        """Tell the guard shell which PID to kill if the controller dies. An empty string means no process."""
        if self._guard.stdin is not None:
            with suppress(BrokenPipeError):  # Somebody has killed the guard.
                self._guard.stdin.write(f"{pid}\n".encode())
                self._guard.stdin.flush()
