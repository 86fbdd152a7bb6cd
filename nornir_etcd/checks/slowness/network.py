"""Finds links between members that delay or lose packets.

etcd's own round trips are of little use here: it takes one every 30 s, and a busy peer makes it longer. The kernel
acknowledges packets even if etcd stands still, so its figures show the network alone.
"""

from collections.abc import Iterator, Mapping
from itertools import combinations
from statistics import median

from nornir_etcd.checks.slowness.suspect import Figure, Mechanism, Suspect, quantity
from nornir_etcd.model.activity.cluster import ClusterActivity
from nornir_etcd.model.activity.host import HostInterval, LinkActivity
from nornir_etcd.model.activity.member import MemberActivity
from nornir_etcd.model.activity.series import mean
from nornir_etcd.model.state import ClusterState

MIN_DELAY_SECONDS = 0.02
"""A request through a follower needs two round trips. Within a region, each takes a few milliseconds."""
MIN_LOSS_SHARE = 0.01
MIN_LOST_SEGMENTS = 5
MIN_CUT_SHARE = 0.5
MAX_KERNEL_LAG = 8
"""Each acknowledgement moves the kernel's average by an eighth of the change (RFC 6298)."""
MIN_READS = 10
"""With fewer reads, even the quickest may have waited for something other than the network."""

MemberPair = tuple[str, str]


def _longest_round_trip(interval: HostInterval) -> float | None:
    return max((link.round_trip_seconds for link in interval.links if link.round_trip_seconds), default=None)


def _resent_share(interval: HostInterval) -> float | None:
    sent = sum(link.sent_segments for link in interval.links)
    return min(1, sum(link.resent_segments for link in interval.links) / sent) if sent else None


DELAY = Figure(
    "round trip to the farthest peer",
    "seconds",
    MIN_DELAY_SECONDS,
    lambda member: member.host_series(_longest_round_trip),
)
LEADERLESS = Figure(
    "time without a leader",
    "share",
    MIN_CUT_SHARE,
    lambda member: member.series(lambda part: not part.end.gauges.has_leader),
)
LOSS = Figure("packets sent again", "share", MIN_LOSS_SHARE, lambda member: member.host_series(_resent_share))


def network_suspects(activity: ClusterActivity, _state: ClusterState) -> Iterator[Suspect]:
    """Yield one suspect each for the links that are cut, that lose packets, and that delay them."""
    pairs = {(one.name, other.name): (one, other) for one, other in combinations(activity.members, 2)}
    losses = {names: loss for names, pair in pairs.items() if (loss := _loss(*pair)) is not None}
    delays = {names: delay for names, pair in pairs.items() if (delay := _round_trip(*pair)) is not None}
    yield from _link_suspect(
        "cut",
        LEADERLESS,
        {names: max(_cut_share(one, other), _cut_share(other, one)) for names, (one, other) in pairs.items()},
        "network cut between {place}: the leader's heartbeats did not arrive for {value} of the time",
        "run `nornir-etcd verify`, which tries the peer ports and their certificates",
    )
    yield from _link_suspect(
        "loss",
        LOSS,
        losses,
        "network loss between {place}: {value} of the packets are lost",
        "check the path between these hosts: errors and drops in `ip -s link`, firewalls, and the MTU",
    )
    delayed = _link_suspect(
        "delay",
        DELAY,
        delays,
        "network delay between {place}: a round trip takes {value}",
        "check the path between these hosts for congestion or a detour, or place the members closer together",
    )
    is_confirmed = any((_round_trip_of_kernel(*pair) or 0) >= MIN_DELAY_SECONDS for pair in pairs.values())
    for suspect in delayed:
        yield suspect._replace(not_caused_by=("slow_disk", "busy_disk") if is_confirmed else ())


def _link_suspect(
    mechanism: Mechanism, figure: Figure, values: Mapping[MemberPair, float], message: str, remedy: str
) -> Iterator[Suspect]:
    """Yield the suspect for the links that reach the limit. If they all end at one member, it is named first."""
    faulty = [pair for pair, value in values.items() if value >= figure.limit]
    if not faulty:
        return
    ends = list(dict.fromkeys(name for pair in faulty for name in pair))
    common = [name for name in ends if all(name in pair for pair in faulty)]
    others = ", ".join(name for name in ends if name not in common[:1])
    place = " and ".join([*common[:1], others])
    worst = max(values.values())
    evidence = {" to ".join(pair): quantity(value, figure.unit) for pair, value in values.items() if value}
    text = message.format(place=place, value=quantity(worst, figure.unit))
    yield Suspect(mechanism, tuple(common or ends), text, remedy, figure, worst, evidence)


def _links(member: MemberActivity, peer: MemberActivity) -> list[LinkActivity]:
    return [link for interval in member.known_host.intervals for link in interval.links if link.peer == peer.name]


def _has_led(member: MemberActivity) -> bool:
    return bool(member.intervals) and all(interval.end.gauges.is_leader for interval in member.intervals)


def _cut_share(follower: MemberActivity, leader: MemberActivity) -> float:
    """Return the share of the time in which a member knew no leader, although the other one led.

    etcd's gauge of active peers does not show this: it stays up for minutes if packets are dropped.
    """
    has_quorum = any(read.outcome == "answered" for read in leader.reads)
    return (mean(LEADERLESS.series(follower)) or 0) if _has_led(leader) and has_quorum else 0


def _loss(one: MemberActivity, other: MemberActivity) -> float | None:
    """Return the share of lost packets in the worse direction. Packets to a host that is off do not count."""
    shares = []
    for links in (_links(one, other), _links(other, one)):
        resent = sum(link.resent_segments for link in links)
        if sent := sum(link.sent_segments for link in links):
            shares.append(min(1, resent / sent) if resent >= MIN_LOST_SEGMENTS else 0)
    return max(shares, default=None) if one.has_answered and other.has_answered else None


def _round_trip(one: MemberActivity, other: MemberActivity) -> float | None:
    """Return the round trip between two members.

    The kernel's average needs half a minute to follow a change on a quiet connection. So it decides whether the
    network has a delay at all, and the reads give the figure if one of the two members leads.
    """
    of_reads = _round_trip_of_reads(one, other) or _round_trip_of_reads(other, one)
    of_kernel = _round_trip_of_kernel(one, other)
    if of_reads is None or (of_kernel is not None and of_kernel < of_reads / MAX_KERNEL_LAG):
        return of_kernel
    return of_reads


def _round_trip_of_kernel(one: MemberActivity, other: MemberActivity) -> float | None:
    """Return the lower figure of both ends. A member that reads late makes its kernel acknowledge late."""
    ends = [
        [link.round_trip_seconds for link in links if link.round_trip_seconds]
        for links in (_links(one, other), _links(other, one))
    ]
    return min(map(median, filter(None, ends)), default=None)


def _round_trip_of_reads(follower: MemberActivity, leader: MemberActivity) -> float | None:
    """Estimate the round trip. A follower asks the leader, so its reads take that much longer."""
    quickest = []
    for member in (follower, leader):
        reads = member.latency([read for read in member.reads if read.outcome == "answered"])
        if not _has_led(leader) or len(reads) < MIN_READS:
            return None
        quickest.append(min(read.value or 0 for read in reads))
    return max(0, quickest[0] - quickest[1])
