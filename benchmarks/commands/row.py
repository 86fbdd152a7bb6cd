"""What a row of the table declares."""

from __future__ import annotations

import shlex
from dataclasses import KW_ONLY, dataclass, field
from itertools import takewhile
from typing import TYPE_CHECKING, Any

from benchmarks.commands.preparations import nothing
from benchmarks.commands.programs import command_line

if TYPE_CHECKING:
    from collections.abc import Callable, Mapping, Sequence

    from benchmarks.commands.site import Site


@dataclass(frozen=True)
class Row:
    """A command, and how to give it work. Names in braces are those of `Site.values`.

    Attributes:
        name: the words that the table shows. What follows a comma is a remark.
        cases: the cases whose size or kind can change the command's work.
        words: the rest of the command line.
        long_in: those of `cases` that only a thorough run measures.
        function: the public function of nornir_etcd; empty if there is none.
        arguments: its arguments besides the Nornir object.
        by_hand: the same job with other tools.
        by_hand_in: the cases in which that job is timed; by default, all.
        step: an action that the run must have carried out in every cluster.
        before: prepares each run, on every side.
        after: checks each run, or notes what it has changed.
        program: runs the words.
        needs_clusters: whether the clusters must run before the row begins.
    """

    name: str
    cases: Sequence[str]
    words: str = ""
    _: KW_ONLY
    long_in: Sequence[str] = ()
    function: str = ""
    arguments: Mapping[str, Any] = field(default_factory=dict)
    by_hand: Callable[[Site], float] | None = None
    by_hand_in: Sequence[str] | None = None
    step: str = ""
    before: Callable[[Site], object] = nothing
    after: Callable[[Site], object] = nothing
    program: Callable[[Site, Sequence[str]], float] = command_line
    needs_clusters: bool = True

    @property
    def command(self) -> str:
        """The command without its options, such as `backup check`."""
        words = self.name.partition(",")[0].split()
        return " ".join(takewhile(lambda word: not word.startswith("-"), words))

    def command_words(self, values: Mapping[str, str]) -> list[str]:
        """Return the whole command line after the program's name."""
        words = shlex.split(f"{self.name.partition(',')[0]} {self.words}")
        return [word.format_map(values) for word in words]

    def by_hand_for(self, case: str) -> Callable[[Site], float] | None:
        """Return the job by hand, if there is one in this case."""
        if self.by_hand_in is None or case in self.by_hand_in:
            return self.by_hand
        return None
