"""Is a history of reads, puts and compare-and-swaps linearizable? Pure.

A general checker searches for an order of the operations, which can take any time. etcd names the order: each answer
has the revision at which it took effect. So a history is linearizable in that order if
- the revisions agree with real time, and no two writes have the same one;
- the states of each key form one chain, in which each was written by a client that expected the state before it;
- each answer shows the state that its key had at the answer's revision.

A write without an answer may take effect at any time after it began, or never. Each write has a value of its own, so a
later read shows which it was. Puts use new keys, and all other keys only change by compare-and-swap: no state of a
chain can be passed over unseen.
"""

from __future__ import annotations

from bisect import bisect_left, bisect_right
from collections import defaultdict
from dataclasses import dataclass, replace
from itertools import accumulate, pairwise
from typing import TYPE_CHECKING, Literal

if TYPE_CHECKING:
    from collections.abc import Iterator, Sequence


@dataclass(frozen=True)
class Found:
    """A state of a key: its value, the revision that wrote it, and the number of its writes."""

    value: str
    revision: int
    version: int


ABSENT = Found("", 0, 0)


@dataclass(frozen=True)
class Operation:
    """One call of a client.

    Args:
        kind: what it asks for.
        key: its key.
        endpoint: the member that it was sent to.
        began: by a monotonic clock, before it was sent.
        ended: by the same clock, after its answer or its failure.
        value: what it writes; empty for a read.
        expected: the revision of the state that it replaces; 0 if the key must be new.
        revision: in the header of its answer; 0 if there was no answer.
        seen: the state of the key when it had taken effect.
    """

    kind: Literal["put", "read", "swap"]
    key: str
    endpoint: str
    began: float
    ended: float
    value: str = ""
    expected: int = 0
    revision: int = 0
    seen: Found = ABSENT

    @property
    def wrote(self) -> bool:
        return bool(self.value) and self.seen.value == self.value

    def __str__(self) -> str:
        return f"the {self.kind} of {self.key} through {self.endpoint} at revision {self.revision}"


def violations(history: Sequence[Operation]) -> list[str]:
    """Return why a history is not linearizable, one sentence for each reason."""
    answered = [operation for operation in history if operation.revision]
    effective = [*answered, *_unanswered_but_seen(history)]
    writes = [operation for operation in effective if operation.wrote]
    found = [*_against_time(answered, effective), *_at_one_revision(writes)]
    by_key = defaultdict(list)
    for operation in effective:
        by_key[operation.key].append(operation)
    for operations in by_key.values():
        found += _against_key(operations)
    return found


def _unanswered_but_seen(history: Sequence[Operation]) -> Iterator[Operation]:
    """Yield the writes without an answer that have taken effect, with the answer that was lost."""
    states = {(operation.key, operation.seen.value): operation.seen for operation in history if operation.revision}
    for operation in history:
        if operation.value and not operation.revision and (state := states.get((operation.key, operation.value))):
            yield replace(operation, revision=state.revision, seen=state)


def _against_time(answered: Sequence[Operation], effective: Sequence[Operation]) -> Iterator[str]:
    in_order = sorted(answered, key=lambda operation: operation.ended)
    ends = [operation.ended for operation in in_order]
    highest = list(accumulate(in_order, lambda one, other: max(one, other, key=lambda it: it.revision)))
    for operation in effective:
        if earlier := bisect_left(ends, operation.began):
            before = highest[earlier - 1]
            if operation.revision < before.revision + operation.wrote:
                yield f"{operation} began after {before} was answered"


def _at_one_revision(writes: Sequence[Operation]) -> Iterator[str]:
    for one, other in pairwise(sorted(writes, key=lambda operation: operation.revision)):
        if one.revision == other.revision:
            yield f"{one} and {other} have both written"


def _against_key(operations: Sequence[Operation]) -> Iterator[str]:
    states = [ABSENT]
    for write in sorted((operation for operation in operations if operation.wrote), key=lambda it: it.revision):
        before = states[-1]
        if write.expected != before.revision:
            yield f"{write} expected revision {write.expected}, and has replaced revision {before.revision}"
        states.append(Found(write.value, write.revision, before.version + 1))
    revisions = [state.revision for state in states]
    for operation in operations:
        state = states[bisect_right(revisions, operation.revision) - 1]
        if operation.seen != state:
            yield f"{operation} saw {operation.seen} instead of {state}"
        elif operation.value and not operation.wrote and operation.expected == state.revision:
            yield f"{operation} has not written, though the key was as it expected"
