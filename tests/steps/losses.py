"""Which missing writes a confirmed restore has discarded, and which are lost. Pure."""

from __future__ import annotations

from typing import TYPE_CHECKING, NamedTuple

if TYPE_CHECKING:
    from collections.abc import Iterable

    from tests.lab.verdict import Attempt


class Restore(NamedTuple):
    """A confirmed restore that has begun to replace data, however many runs it takes.

    Args:
        cluster: the ID of the cluster that its backup is of.
        revision: of its backup.
        replaced_at: when it began to replace data, in seconds since the epoch. All old members must have stopped by
            then, and no restored member has started. So it may not discard a write that was sent later.
    """

    cluster: int
    revision: int
    replaced_at: float

    def discards(self, write: Attempt) -> bool:
        is_in_backup = write.cluster == self.cluster and write.revision <= self.revision
        return not is_in_backup and write.time < self.replaced_at


def lost_writes(missing: Iterable[Attempt], restore: Restore | None, cluster: int) -> list[Attempt]:
    """Return the missing writes that nobody has agreed to lose.

    Args:
        missing: the acknowledged writes that a member lacks.
        restore: None if there was none, or if it was called off.
        cluster: the ID of the cluster at the end. It was not replaced, so it must have all that it has acknowledged.
    """
    return [write for write in missing if write.cluster == cluster or not (restore and restore.discards(write))]
