"""The note with which a run tells other commands which members it is restarting, so that they raise no alarm.

It is the value of `RESTARTING_KEY`, and has the lease of the run's lock. If the run is killed, the note stays
for up to a minute. No plan depends on it.
"""

from __future__ import annotations

from collections.abc import Iterable
from datetime import datetime, timedelta

from pydantic import AwareDatetime, BaseModel, Field

from nornir_etcd.model.cluster import Member

LOCK_FOLDER = "/run/nornir-etcd"
"""The folder of the lock file on each host.

Only root can write there, so no other user can create a link or a file. A reboot empties the folder and ends the
processes that hold a lock.
"""
GRACE = timedelta(seconds=30)
"""The time for which a member stays in the note after the run has gone on: an observation may have begun earlier."""


class RunningChange(BaseModel):
    """A run that holds the cluster's lock, and the members that it restarts."""

    holder: str = Field(max_length=1000)
    deadlines: dict[str, AwareDatetime] = {}  # until when each member may be down, by its address and client port

    def restarting(self, members: Iterable[Member], seconds: float, now: datetime) -> RunningChange:
        """Return the note for the next members, which may be down for this long."""
        earlier = {key: min(until, now + GRACE) for key, until in self.deadlines.items() if until > now}
        deadlines = earlier | dict.fromkeys(map(_key, members), now + timedelta(seconds=seconds))
        return RunningChange(holder=self.holder, deadlines=deadlines)

    def deadline_of(self, member: Member) -> datetime | None:
        """Return until when a member may be down; None if the run does not restart it."""
        return self.deadlines.get(_key(member))


def _key(member: Member) -> str:
    return f"{member.address} {member.client_port}"
