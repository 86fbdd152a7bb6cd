"""Decides when the clusters of a fleet start."""

from typing import NamedTuple


class Tally(NamedTuple):
    """How far a run on many clusters is.

    Attributes:
        running: clusters that have started and not ended.
        changed: clusters that were changed, and are well.
        bad: names of the clusters that failed, were refused, or have a critical or unknown finding.
    """

    running: int = 0
    changed: int = 0
    bad: tuple[str, ...] = ()


class Rollout(NamedTuple):
    """How a change spreads over the clusters.

    Attributes:
        canary: this many clusters must be changed and well before the others start. One that needs no change proves
            nothing, and does not count.
        batch: this many clusters start together, and the next ones when all of them have ended. 0: one starts as soon
            as another has ended.
        max_failures: this many clusters may be bad; after one more, none starts. None: all start.
    """

    canary: int = 0
    batch: int = 0
    max_failures: int | None = None

    def is_stopped(self, tally: Tally) -> bool:
        """Whether no further cluster starts."""
        return self.max_failures is not None and len(tally.bad) > self.max_failures

    def startable(self, tally: Tally, at_once: int) -> int:
        """Return how many clusters start now. Without batches, at most `at_once` run."""
        canaries = max(0, self.canary - tally.changed)
        if self.is_stopped(tally) or (tally.running and (canaries or self.batch)):
            return 0
        free = self.batch or at_once - tally.running
        return min(canaries, free) if canaries else free
