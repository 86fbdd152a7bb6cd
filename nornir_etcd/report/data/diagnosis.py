"""The part of a report that has what `diagnose` has measured. The causes are findings, the gravest first."""

from typing import Annotated, Literal

from pydantic import Field

from nornir_etcd.report.part import Part, Time

CAUSE_PREFIX = "slow."
"""The start of the codes of the findings of `diagnose`."""

Unit = Literal["seconds", "share", "bytes_per_second", "per_second", "count"]


class Point(Part):
    """One value of a timeline."""

    at: Annotated[Time, Field(description="The end of the interval that it covers")]
    value: Annotated[float | None, Field(description="The value; null if nothing was measured in the interval")]


class Track(Part):
    """One figure over time, for all members."""

    title: Annotated[str, Field(description="What it measures")]
    unit: Annotated[Unit, Field(description="The unit of its values; a share is between 0 and 1")]
    limit: Annotated[float | None, Field(description="From which value it counts as slow; null if there is none")] = (
        None
    )
    points: Annotated[dict[str, list[Point]], Field(description="The values, by member", repr=False)]


class Election(Part):
    """A change of the leader."""

    at: Annotated[Time, Field(description="When it was seen")]
    leader: Annotated[str, Field(description="The new leader; empty if it is not known")] = ""


class Timeline(Part):
    """Latency, elections and the figure of the first cause, on one time axis."""

    started_at: Annotated[Time, Field(description="The start of the axis")]
    ended_at: Annotated[Time, Field(description="The end of the axis")]
    tracks: Annotated[list[Track], Field(description="The latency, then the figure that shows the first cause")]
    elections: Annotated[list[Election], Field(description="The changes of the leader")] = []


class MemberFigures(Part):
    """How fast a member was while it was watched. A figure that was not measured is null."""

    name: Annotated[str, Field(description="The member")]
    read_seconds: Annotated[
        float | None, Field(description="90th percentile of a linearizable read, without the way from the controller")
    ] = None
    write_seconds: Annotated[float | None, Field(description="The same for the writes of --write")] = None
    fsync_seconds: Annotated[float | None, Field(description="Mean time of an fsync of the WAL")] = None
    commit_seconds: Annotated[float | None, Field(description="Mean time of a commit to the database")] = None
    cores: Annotated[float | None, Field(description="CPU that etcd has used")] = None
    writes_per_second: Annotated[float | None, Field(description="Keys that were put or deleted")] = None
    sent_bytes_per_second: Annotated[float | None, Field(description="What it has sent to clients")] = None


class DiagnosisReport(Part):
    """What `diagnose` has measured, what it has ruled out, and what it could not read."""

    verdict: Annotated[
        Literal["not_slow", "explained", "unexplained", "unknown"],
        Field(description="Whether etcd is slow and a cause shows; unknown if too little could be measured"),
    ]
    summary: Annotated[str, Field(description="The first cause with its place and figure, or that there is none")]
    watched_seconds: Annotated[float, Field(description="How long members and hosts were watched")]
    logs_since: Annotated[Time, Field(description="From when the logs were requested")]
    wrote: Annotated[bool, Field(description="Whether the run has put a load of its own on the cluster")] = False
    ruled_out: Annotated[list[str], Field(description="The causes that were measured and not found")] = []
    unread: Annotated[list[str], Field(description="What could not be read or measured, and why")] = []
    members: Annotated[list[MemberFigures], Field(description="The figures of each member")] = []
    timeline: Annotated[Timeline, Field(description="The watch, or the period of the logs if the first cause is there")]
