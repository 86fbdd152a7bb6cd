"""Decides when a run on many clusters may begin work on further clusters."""

from typing import NamedTuple


class RolloutProgress(NamedTuple):
    """The progress of a run on many clusters.

    Attributes:
        running: the number of clusters that are being worked on.
        changed: the number of clusters that were changed and are healthy.
        bad: the names of the clusters that failed, were refused, or have a critical or unknown finding.
    """

    running: int = 0
    changed: int = 0
    bad: tuple[str, ...] = ()


class Rollout(NamedTuple):
    """The policy for rolling a change out over many clusters.

    Attributes:
        canary: the number of clusters that must be changed and healthy before the remaining clusters begin. A cluster
            that needs no change does not test the change, and does not count.
        batch: the number of clusters that begin together; the next batch waits for all of them. With 0, a cluster
            begins as soon as another has finished.
        max_failures: the number of bad clusters that is tolerated. After one more, no cluster begins. None means no
            limit.
    """

    canary: int = 0
    batch: int = 0
    max_failures: int | None = None

    def is_stopped(self, tally: RolloutProgress) -> bool:
        """Whether so many clusters have failed that no further cluster may begin."""
        return self.max_failures is not None and len(tally.bad) > self.max_failures

    def startable(self, tally: RolloutProgress, at_once: int) -> int:
        """Return how many more clusters may begin now. Without batches, at most `at_once` clusters run in parallel."""
        canaries = max(0, self.canary - tally.changed)
        if self.is_stopped(tally) or (tally.running and (canaries or self.batch)):
            return 0
        free = self.batch or at_once - tally.running
        return min(canaries, free) if canaries else free
