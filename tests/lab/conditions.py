"""What else went on while writes paused: elections, and how long the machine kept its processes waiting."""

from __future__ import annotations

import re
import time
from contextlib import suppress
from itertools import pairwise
from pathlib import Path
from typing import TYPE_CHECKING, NamedTuple

if TYPE_CHECKING:
    from collections.abc import Sequence


class Conditions(NamedTuple):
    """At a time since the epoch: the highest term of raft, and the seconds that any process has waited so far."""

    time: float
    term: int
    disk: float
    processor: float


def conditions(term: int) -> Conditions:
    return Conditions(time.time(), term, _waited("io"), _waited("cpu"))


def _waited(resource: str) -> float:
    """Read the kernel's pressure stall information; 0 without it."""
    with suppress(OSError):
        return int(re.findall(r"total=(\d+)", Path("/proc/pressure", resource).read_text(encoding="ascii"))[0]) / 1e6
    return 0


def described(samples: Sequence[Conditions], start: float, end: float) -> str:
    """Return what has changed between two times."""
    first = max((sample for sample in samples if sample.time <= start), default=samples[0])
    last = min((sample for sample in samples if sample.time >= end), default=samples[-1])
    times = [sample.time for sample in samples if first <= sample <= last]
    standstill = max((later - earlier for earlier, later in pairwise(times)), default=0)
    return (
        f"{last.term - first.term} new terms; processes waited {last.disk - first.disk:.1f} s for the disk and "
        f"{last.processor - first.processor:.1f} s for a core; the writer's longest standstill was {standstill:.1f} s"
    )
