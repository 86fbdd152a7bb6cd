"""Read /proc while processes come and go.

A process can end between any two system calls. Its files then give ENOENT or ESRCH. `Path.glob("*/cmdline")` ignores
only the first of them, so no pattern may reach into the folder of a process.
"""

from __future__ import annotations

from contextlib import suppress
from pathlib import Path
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from collections.abc import Callable, Iterable

PROC = Path("/proc")


def folders(parent: Path = PROC) -> list[Path]:
    """The folders of all processes, or those of the threads in a folder `task`."""
    return [path for path in parent.iterdir() if path.name.isdigit()]


def read_each[Value](read: Callable[[Path], Value], paths: Iterable[Path]) -> list[Value]:
    """Read each path, and leave out those whose process has ended or belongs to another user."""
    values = []
    for path in paths:
        with suppress(FileNotFoundError, ProcessLookupError, PermissionError):
            values.append(read(path))
    return values


def command_lines() -> list[str]:
    """The arguments of every process of this machine, lab hosts included, with spaces between them."""
    lines = read_each(Path.read_bytes, (folder / "cmdline" for folder in folders()))
    return [line.replace(b"\0", b" ").decode(errors="replace") for line in lines]


def state(folder: Path) -> str:
    """The letter for the state of a process or thread, as in proc(5): `X` if it is gone."""
    for text in read_each(Path.read_bytes, [folder / "stat"]):
        return text.rpartition(b")")[2].split()[0].decode()
    return "X"


def runs(pid: int) -> bool:
    """Whether a process exists and is no zombie."""
    return state(PROC / str(pid)) not in {"X", "Z"}
