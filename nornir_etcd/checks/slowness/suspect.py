"""A possible cause of slowness, with the figure that shows it."""

from collections.abc import Callable, Iterator, Mapping
from typing import Literal, NamedTuple

from nornir_etcd.model.activity.cluster import ClusterActivity
from nornir_etcd.model.activity.host import ProcessActivity
from nornir_etcd.model.activity.member import MemberActivity
from nornir_etcd.model.activity.series import Series, mean
from nornir_etcd.report.data.diagnosis import Unit
from nornir_etcd.report.figures import duration, size

GUIDE = "docs/incidents/slow.md"
STANDS_OUT_FACTOR = 3
"""A member stands out if its figure is this many times that of another member."""

Mechanism = Literal[
    "stopped",
    "memory",
    "blocking_work",
    "reads",
    "cpu_limit",
    "restart",
    "background_work",
    "busy_disk",
    "slow_disk",
    "cut",
    "loss",
    "delay",
    "silence",
    "watchers",
    "writes",
    "many_reads",
    "cpu_neighbour",
    "steal",
    "busy_cpu",
    "marginal_disk",
]
"""The ways in which etcd becomes slow. Of two causes that do not explain each other, the earlier one is named first."""


class Figure(NamedTuple):
    """A quantity that is measured over time for each member, and the limit from which it makes a suspect."""

    title: str
    unit: Unit
    limit: float
    series: Callable[[MemberActivity], Series]

    def excesses(self, activity: ClusterActivity) -> Iterator[tuple[MemberActivity, float]]:
        """Yield the members on which the figure stayed at its limit or above, each with its mean for that time."""
        for member in activity.members:
            if value := activity.excess(self.series(member), self.limit):
                yield member, value

    def means(self, activity: ClusterActivity) -> dict[str, float]:
        """Return the mean of the whole watch for each member on which the figure was measured."""
        values = {member.name: mean(self.series(member)) for member in activity.members}
        return {name: value for name, value in values.items() if value is not None}

    def stands_out(self, activity: ClusterActivity, member: MemberActivity) -> bool:
        """Return whether the figure is much higher on this member than on another."""
        values = self.means(activity)
        return member.name in values and values[member.name] > STANDS_OUT_FACTOR * min(values.values())

    def comparison(self, activity: ClusterActivity) -> dict[str, str]:
        """Return the means of all members as evidence."""
        values = self.means(activity).items()
        return {f"{self.title}, mean": ", ".join(f"{name} {quantity(value, self.unit)}" for name, value in values)}


class Suspect(NamedTuple):
    """Something that was measured and can make etcd slow. It may still be the effect of another suspect.

    Attributes:
        mechanism: how it makes etcd slow.
        members: where it is: one member, the two ends of links, or all members.
        message: the cause, its place and its figure.
        remedy: what the operator can do.
        figure: the figure for the timeline.
        weight: orders the suspects of one mechanism; the highest is the gravest.
        evidence: further figures, by their labels.
        stands_out: whether another member is free of it. Something that all members share cannot explain it then.
        needs_symptom: whether it is normal work, and so only a cause if the cluster is slow.
        not_caused_by: the mechanisms that could explain it in general, but not with these figures.
    """

    mechanism: Mechanism
    members: tuple[str, ...]
    message: str
    remedy: str
    figure: Figure
    weight: float
    evidence: Mapping[str, str] = {}
    stands_out: bool = True
    needs_symptom: bool = False
    not_caused_by: tuple[Mechanism, ...] = ()


def quantity(value: float, unit: Unit) -> str:
    """Return a value with its unit."""
    return {
        "seconds": duration(value),
        "share": f"{value * 100:.0f} %",
        "bytes_per_second": f"{size(value)}/s",
        "per_second": f"{value:,.0f}/s",
        "count": f"{value:,.1f}".removesuffix(".0"),
    }[unit]


def process_label(process: ProcessActivity) -> str:
    """Return a process as an operator can find it: dd (PID 4711, Pod shop/importer-0)."""
    details = ", ".join(filter(None, (f"PID {process.pid}", process.owner)))
    return f"{process.name} ({details})"
