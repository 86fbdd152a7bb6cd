"""The walks that a seed draws: each kind of unfinished work with each command that may follow it. Pure."""

from __future__ import annotations

from collections import Counter
from itertools import cycle, islice
from random import Random
from typing import TYPE_CHECKING, NamedTuple

from tests.steps.jobs.data import RESTORE
from tests.steps.unfinished import MODES, RECOVER, UNFINISHED

if TYPE_CHECKING:
    from tests.steps.boundaries import Boundary

COMMANDS = {
    "restore": RESTORE,
    "recover": RECOVER,
    "deploy": "deploy",
    "members apply": "members apply --yes",
    "nightly": "nightly",
}
"""The second command of a walk, as it is typed."""


class Pair(NamedTuple):
    """Unfinished work, and the command that is typed next.

    Args:
        work: a key of UNFINISHED.
        command: a key of COMMANDS.
        mode: how the members are started at first.
        size: of the cluster.
        apiservers: how many hosts have one.
        boundary: where the first command is killed.
        goes_back: whether the way back is taken, if the advice offers one.
        loses_quorum: whether all disks but one are lost before the second command.
    """

    work: str
    command: str
    mode: str
    size: int
    apiservers: int
    boundary: Boundary
    goes_back: bool
    loses_quorum: bool = False

    def __str__(self) -> str:
        words = [self.work, "then", self.command, self.mode, str(self.size), str(self.boundary)]
        if self.loses_quorum:
            words.append("no quorum")
        return "-".join(words).replace(" ", "_")


def drawn_pairs(seed: str) -> list[Pair]:
    """Return every pair once. Each kind of work and each command gets both modes, and all its sizes."""
    random = Random(seed)  # noqa: S311 - no secret
    commands = random.sample(list(COMMANDS), len(COMMANDS))
    rows: Counter[object] = Counter()
    pairs = []
    for name in random.sample(list(UNFINISHED), len(UNFINISHED)):
        work = UNFINISHED[name]
        rows[work.sizes] += 1
        row = rows[work.sizes]
        apiservers = list(islice(cycle(work.apiservers), len(commands)))
        random.shuffle(apiservers)
        # `restore` and `recover` mostly end the work themselves, and then no way back is offered.
        going_back = random.sample([command for command in commands if command not in {"restore", "recover"}], 2)
        for column, command in enumerate(commands):
            mode = MODES[(row + column) % len(MODES)]
            size = work.sizes[(row + column // len(MODES)) % len(work.sizes)]
            boundary = random.choice(work.boundaries(size))
            pairs.append(Pair(name, command, mode, size, apiservers[column], boundary, command in going_back))
    recoveries = [pair for pair in pairs if pair.command == "recover"]
    # The only member cannot lose its quorum and keep its disk.
    without_quorum = random.sample([pair for pair in recoveries if pair.size > 1], len(recoveries) // 2)
    pairs = [pair._replace(loses_quorum=pair in without_quorum) for pair in pairs]
    return sorted(pairs, key=lambda pair: (list(UNFINISHED).index(pair.work), list(COMMANDS).index(pair.command)))
