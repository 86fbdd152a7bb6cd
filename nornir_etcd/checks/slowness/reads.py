"""Finds clients that read too much. The metrics show how much it is, and the log shows what and by whom."""

from collections import Counter
from collections.abc import Iterator, Sequence
from itertools import islice
from operator import attrgetter

from nornir_etcd.checks.slowness.keys import describe_keys, with_audit_hint
from nornir_etcd.checks.slowness.maintenance import SNAPSHOT
from nornir_etcd.checks.slowness.suspect import Figure, Suspect
from nornir_etcd.checks.slowness.symptoms import MIN_SLOW_REQUESTS
from nornir_etcd.model.activity.cluster import ClusterActivity
from nornir_etcd.model.activity.log import LARGE_READ_BYTES, LARGE_READ_KEYS, LogEvents
from nornir_etcd.model.activity.member import MemberActivity
from nornir_etcd.model.activity.series import integral, mean
from nornir_etcd.model.state import ClusterState
from nornir_etcd.report.figures import duration, plural, size

MIB = 1024 * 1024
SENT = Figure(
    "sent to clients", "bytes_per_second", 20 * MIB, lambda member: member.rate(lambda growth: growth.sent_bytes)
)
RANGES = Figure("reads", "per_second", 1000, lambda member: member.rate(lambda growth: growth.ranges - growth.puts))
"""The reads beyond one for each write: a transaction's comparison counts as a read."""
CORES = Figure("CPUs that etcd uses", "count", 0.4, lambda member: member.rate(lambda growth: growth.cpu_seconds))
MIN_LISTED_BYTES = 50 * MIB
MIN_LISTED_KEYS = 200_000
"""Logged reads must add up to one of these. etcd also logs a harmless list if something else has delayed it."""
MIN_REPEATS = 3
"""Every controller lists its objects once when it starts."""
UNLOGGED = "not known: etcd does not log streamed lists (RangeStream)"
REMEDY = "make this client watch the keys instead, or list fewer at a time"


def read_suspects(activity: ClusterActivity, state: ClusterState) -> Iterator[Suspect]:
    """Yield the clearest sign of too much reading for each member that has one."""
    for member in activity.members:
        yield from islice(_signs(activity, member, state), 1)


def _signs(activity: ClusterActivity, member: MemberActivity, state: ClusterState) -> Iterator[Suspect]:
    during = f"in {duration(activity.options.seconds)}"
    lists = heaviest_lists(member.logged("large_read"))
    if (sent := activity.excess(SENT.series(member), SENT.limit)) and not _has_other_traffic(member):
        suspect = _traffic_suspect(member, sent, lists or _last_lists(member), state)
        evidence = {**suspect.evidence, **SENT.comparison(activity)}
        if not lists:
            evidence.setdefault("keys", "from the last logged read, just before the watch")
        yield suspect._replace(weight=member.growth.sent_bytes, evidence=evidence)
    if is_expensive(lists):
        # If the responses are small, the client that receives the most is another one.
        has_large_responses = sum(events.size_bytes for events in lists) >= member.growth.sent_bytes / 2
        receiver = _top_receiver(member) if has_large_responses else ""
        suspect = list_suspect(member.name, lists, f"{logged_repeats(lists)} {during}", state, receiver)
        yield suspect._replace(needs_symptom=sum(events.occurrences for events in lists) < MIN_REPEATS)
    if (scans := _scans(member)) and activity.excess(CORES.series(member), CORES.limit):
        suspect = list_suspect(member.name, scans, f"{logged_repeats(scans)} {during}", state)
        yield suspect._replace(figure=CORES, evidence=CORES.comparison(activity))
    streamed = round(member.growth.streamed_reads)
    if streamed >= MIN_REPEATS and activity.excess(CORES.series(member), CORES.limit) and not _writes_much(member):
        client = _client_label(_top_receiver(member), state)
        message = f"expensive reads on {member.name}: {client} streamed {streamed:,} lists {during}"
        evidence = {"keys": UNLOGGED, **CORES.comparison(activity)}
        yield Suspect("reads", (member.name,), message, REMEDY, CORES, streamed, evidence, needs_symptom=True)
    if count := activity.excess(RANGES.series(member), RANGES.limit):
        client = _client_label(_top_receiver(member), state)
        message = f"many reads on {member.name}: it serves {count:,.0f} a second to {client}"
        evidence = RANGES.comparison(activity)
        yield Suspect("many_reads", (member.name,), message, REMEDY, RANGES, count, evidence, needs_symptom=True)


def _traffic_suspect(member: MemberActivity, sent: float, lists: Sequence[LogEvents], state: ClusterState) -> Suspect:
    """Return the suspect for a member that sends much. Its traffic shows how often a logged list is repeated."""
    receiver = _top_receiver(member)
    each_bytes = sum(events.size_bytes for events in lists) / max(1, sum(events.occurrences for events in lists))
    if each_bytes >= LARGE_READ_BYTES:
        per_minute = max(1, round(60 * (mean(SENT.series(member)) or 0) / each_bytes))
        return list_suspect(member.name, lists, f"about {plural(per_minute, 'time')} a minute", state, receiver)
    message = f"expensive reads on {member.name}: it sends {size(sent)}/s to {_client_label(receiver, state)}"
    evidence = {"keys": "not known: only the log names them, for reads over 100 ms"}
    evidence |= {"keys": UNLOGGED} if member.growth.streamed_reads else {}
    return Suspect("reads", (member.name,), message, REMEDY, SENT, sent, evidence)


def _last_lists(member: MemberActivity) -> list[LogEvents]:
    """Return the last large reads before the watch, unless they came from another client than the present one."""
    lists = sorted((events for events in member.lead_in if events.kind == "large_read"), key=attrgetter("last_at"))
    receiver = _top_receiver(member)
    return [events for events in lists[-1:] if not receiver or events.client in {"", receiver}]


def logged_repeats(lists: Sequence[LogEvents]) -> str:
    """Return how often reads were logged. The quicker ones are not in the log."""
    return f"at least {plural(sum(events.occurrences for events in lists), 'time')}"


def _scans(member: MemberActivity) -> list[LogEvents]:
    """Return slow reads of one prefix that go through many keys and return few, as those with a limit do.

    The log has no count of keys for reads under 300 ms. So they must be nearly the only slow requests, and the member
    must have computed for much of their time. Reads that only waited for a disk or a peer have neither property.
    """
    slow = member.logged("slow_request")
    written = {events.key for events in member.logged("slow_write")}
    scans = heaviest_lists([events for events in slow if events.key and events.key not in written])
    seconds = sum(events.seconds for events in scans)
    is_repeated = sum(events.occurrences for events in scans) >= MIN_SLOW_REQUESTS
    is_dominant = seconds >= 0.75 * sum(events.seconds for events in slow)
    is_computed = member.growth.cpu_seconds >= seconds / 4 and not _writes_much(member)
    return scans if is_repeated and is_dominant and is_computed else []


def _writes_much(member: MemberActivity) -> bool:
    return any(interval.has_many_writes for interval in member.intervals)


def heaviest_lists(large_reads: Sequence[LogEvents]) -> list[LogEvents]:
    """Return the reads of the prefix on which a member has spent the most time."""
    milliseconds = Counter[str]()
    for events in large_reads:
        milliseconds[events.key] += round(events.seconds * 1000)
    return [events for key, _ in milliseconds.most_common(1) for events in large_reads if events.key == key]


def is_expensive(lists: Sequence[LogEvents]) -> bool:
    """Return whether reads are large enough together to be a cause."""
    has_many_keys = sum(events.key_count for events in lists) >= MIN_LISTED_KEYS
    return has_many_keys or sum(events.size_bytes for events in lists) >= MIN_LISTED_BYTES


def list_suspect(
    name: str, lists: Sequence[LogEvents], repeats: str, state: ClusterState, receiver: str = ""
) -> Suspect:
    """Return the suspect for the logged reads of one prefix. `receiver` stands in if the log names no client."""
    count = sum(events.occurrences for events in lists)
    each_bytes = sum(events.size_bytes for events in lists) / count
    each_keys = sum(events.key_count for events in lists) / count
    seconds = sum(events.seconds for events in lists)
    clients = Counter[str]()
    for events in lists:
        if events.client:
            clients[events.client] += events.occurrences
    addresses = [address for address, _ in clients.most_common(5)] or [receiver]
    prefix = lists[0].key.encode(errors="backslashreplace")
    if each_bytes >= LARGE_READ_BYTES:
        amount = size(each_bytes)
    elif each_keys >= LARGE_READ_KEYS:
        amount = f"{each_keys:,.0f} keys"
    else:
        amount = f"for {duration(seconds / count)} each"
    listing = f"{_client_label(addresses[0], state)} listed {describe_keys(prefix)}, {amount}, {repeats}"
    longest = max(events.longest_seconds for events in lists)
    keys = "1 key" if round(each_keys) == 1 else f"{each_keys:,.0f} keys"
    evidence = {"each logged read": f"{keys} in {duration(seconds / count)}, at worst {duration(longest)}"}
    if addresses[1:]:
        evidence["other clients"] = ", ".join(_client_label(address, state) for address in addresses[1:])
    message = f"expensive reads on {name}: {listing}"
    return Suspect("reads", (name,), message, with_audit_hint(REMEDY, prefix), SENT, each_bytes * count, evidence)


def _has_other_traffic(member: MemberActivity) -> bool:
    """Return whether snapshots or watch events may account for half of what a member has sent."""
    growth = member.growth
    # An event for an API server has the previous value too.
    event_bytes = 2 * growth.watch_events * growth.put_bytes / max(1, growth.puts)
    return integral(SNAPSHOT.series(member)) > 0 or event_bytes > growth.sent_bytes / 2


def _top_receiver(member: MemberActivity) -> str:
    """Return the client that was seen to receive by far the most; empty if there is none."""
    clients = member.known_host.clients
    # Short connections are missed, so the ones that were seen must account for a part of what etcd has counted.
    least = max(sum(client.sent_bytes for client in clients) / 2, member.growth.sent_bytes / 50)
    return next((client.address for client in clients if client.sent_bytes > least), "")


def _client_label(address: str, state: ClusterState) -> str:
    hosts = [member.name for member in state.members if member.address == address and state.cluster.declared]
    return f"{address} ({hosts[0]})" if hosts else address or "clients"
