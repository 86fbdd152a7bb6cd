"""Looks at the user's code that has called this package: where it stands, and whether it is cleaning up."""

import dis
import sys
from inspect import currentframe
from itertools import dropwhile, takewhile
from pathlib import Path
from traceback import walk_stack
from types import FrameType

_CALLER_OF_RUNBOOKS = f"{__package__}.sequence"


def _users_frames() -> list[FrameType]:
    """Return the frames from the caller of this package up to the runbook's function."""
    frames = (frame for frame, _ in walk_stack(currentframe()))
    inner = takewhile(lambda frame: frame.f_globals.get("__name__") != _CALLER_OF_RUNBOOKS, frames)
    return [frame for frame in inner if frame.f_globals.get("__package__") != __package__]


def callers_place() -> str:
    """Return the file and the line of the user's code that has called this package; empty if there is none."""
    return next((f"{Path(frame.f_code.co_filename).name} line {frame.f_lineno}" for frame in _users_frames()), "")


def is_clean_up(ending: type[BaseException]) -> bool:
    """Return whether the caller handles the exception `ending`, leaves a `with` block, or is in a `finally` block.

    The exception alone is not enough. Ctrl-C may come while the runbook sleeps at the end of a `try` block, and the
    first call that learns of it is then the clean-up.
    """
    if isinstance(sys.exception(), ending):
        return True
    return any(frame.f_code.co_name == "__exit__" or _is_in_finally(frame) for frame in _users_frames())


def _is_in_finally(frame: FrameType) -> bool:
    """Return whether a frame's present instruction is in a `finally` block.

    Python compiles such a block twice: for the normal path, and among the exception handlers at the function's end.
    """
    instructions = list(dis.get_instructions(frame.f_code))
    *_, running = takewhile(lambda instruction: instruction.offset <= frame.f_lasti, instructions)
    handlers = dropwhile(lambda instruction: instruction.opname != "PUSH_EXC_INFO", instructions)

    def is_same(instruction: dis.Instruction) -> bool:
        return (instruction.opname, instruction.positions) == (running.opname, running.positions)

    return sum(map(is_same, instructions)) > 1 and any(map(is_same, handlers))
