"""Makes sure that no write to stdout or stderr raises an error, which could end a change halfway.

Output for a pipe whose reader has ended, as with `| head -1`, or for a terminal that has closed, is discarded: nobody
wants it any longer. The usual solution, dying of SIGPIPE, would also stop a deployment when a connection to a host
breaks. Any other error, such as a full disk, is kept for `stdout_error`, because somebody will miss that output.
"""

import errno
import io
import os
import select
import sys
from contextlib import suppress
from typing import Any


class _Output(io.FileIO):
    def __init__(self, descriptor: int) -> None:
        super().__init__(descriptor, "w", closefd=False)
        self.error = ""
        self._is_terminal = self.isatty()  # A terminal that has closed no longer says that it is one.

    def write(self, data: Any) -> int:
        try:
            written: int | None = super().write(data)
        except OSError as error:
            if error.errno != errno.EPIPE and not self._is_terminal:
                self.error = self.error or error.strerror or str(error)
            return len(data)
        if written is None:  # Another program has made the pipe non-blocking, and it is full.
            select.select([], [self], [])
        return written or 0


def guard_streams() -> None:
    """Replace stdout and stderr with streams that never raise an error. Open any standard stream that is closed."""
    for descriptor, name in enumerate(("stdin", "stdout", "stderr")):
        if getattr(sys, name) is None:
            # Otherwise the next file or socket would get this number. It is read-only, so that writes still fail.
            os.dup2(os.open(os.devnull, os.O_RDONLY), descriptor)
            setattr(sys, name, os.fdopen(descriptor, "w" if descriptor else "r", encoding="utf-8", closefd=False))
    for name in ("stdout", "stderr"):
        stream = getattr(sys, name)
        if isinstance(stream, io.TextIOWrapper):
            with suppress(OSError):
                stream.flush()
            buffer = io.BufferedWriter(_Output(stream.fileno()))
            settings = {key: getattr(stream, key) for key in ("encoding", "errors", "line_buffering", "write_through")}
            setattr(sys, name, io.TextIOWrapper(buffer, **settings))


def stdout_error() -> str:
    """Return why output that somebody expects was not written to stdout; empty if all was."""
    sys.stdout.flush()
    output = getattr(getattr(sys.stdout, "buffer", None), "raw", None)
    return output.error if isinstance(output, _Output) else ""
