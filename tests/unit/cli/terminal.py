"""This helper runs the program on a terminal, so that a test can answer its prompts."""

from __future__ import annotations

import os
import pty
import select
import termios
import threading
import time
from typing import TYPE_CHECKING

from tests.unit.program import PROGRAM, start

if TYPE_CHECKING:
    from pathlib import Path


class Terminal:
    """The program with a terminal of its own."""

    def __init__(self, folder: Path, *words: str, **environment: str) -> None:
        self.controller, self.end = pty.openpty()
        streams = {"stdin": self.end, "stdout": self.end, "stderr": self.end}
        self.process = start(PROGRAM, *words, cwd=folder, env=environment, start_new_session=True, **streams)
        self.shown = b""

    def read_until(self, text: bytes) -> None:
        deadline = time.monotonic() + 30
        while text not in self.shown:
            assert time.monotonic() < deadline, self.shown
            assert self.process.poll() is None, self.shown
            if select.select([self.controller], [], [], 0.1)[0]:
                self.shown += os.read(self.controller, 4096)

    def ended(self) -> int:
        reader = threading.Thread(target=self._drain)
        reader.start()
        code = self.process.wait(90)
        os.write(self.end, b"\0end\0")
        reader.join(30)
        return code

    def _drain(self) -> None:
        while not self.shown.endswith(b"\0end\0"):
            self.shown += os.read(self.controller, 4096)

    def close(self) -> None:
        self.process.kill()
        self.process.wait()
        os.close(self.controller)
        os.close(self.end)

    @property
    def echoes(self) -> bool:
        return bool(termios.tcgetattr(self.end)[3] & termios.ECHO)
