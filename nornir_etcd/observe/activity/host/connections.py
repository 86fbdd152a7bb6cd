"""Sums up a member's TCP connections by peer and by client."""

from collections import Counter, defaultdict
from collections.abc import Collection, Sequence
from heapq import nlargest
from operator import attrgetter
from statistics import median_low
from typing import NamedTuple

from nornir_etcd.etcd.urls import normal_host
from nornir_etcd.model.activity.host import ClientActivity, LinkActivity
from nornir_etcd.observe.activity.host.records import Records

MAX_CLIENTS = 20
"""How many are kept for each of sent, received and queued bytes."""


class Peer(NamedTuple):
    """Another member of the cluster."""

    name: str
    targets: frozenset[tuple[str, int]]  # the hosts and ports of its peer URLs
    sources: frozenset[str] = frozenset()  # further addresses from which it may connect


def links_by_reading(
    ticks: Sequence[Records], records: Records, peers: Sequence[Peer]
) -> list[tuple[LinkActivity, ...]]:
    """Return the links in each reading."""
    names = _peer_names(records, peers)
    # The peer may report a duplicate in the interval after the one that sent it, so the last reading comes first.
    duplicates: dict[str, int] = {}
    links = []
    for tick in reversed(ticks):
        rows = defaultdict[str, list[list[int]]](list)
        for address, port, *figures in tick["link"]:
            if name := names.get((normal_host(address), port)):
                rows[name].append(figures)
        current = []
        for name in sorted(rows):
            sent, resent, microseconds = zip(*rows[name], strict=True)
            lost = sum(resent) - duplicates.get(name, 0)
            duplicates[name] = max(0, -lost)
            round_trip = min((value / 1e6 for value in microseconds if value > 0), default=None)
            current.append(LinkActivity(name, round_trip, sum(sent), max(0, min(lost, sum(sent)))))
        links.append(tuple(current))
    return links[::-1]


def _peer_names(records: Records, peers: Sequence[Peer]) -> dict[tuple[str, int], str]:
    """Return the peer at each address and port, which is 0 for its own connections. Shared ones are left out."""
    resolved = defaultdict[str, set[str]](set)
    for host, line in records["address"]:
        resolved[host].add(normal_host(line.partition(" ")[0]))
    names = defaultdict[tuple[str, int], set[str]](set)
    for peer in peers:
        for host, port in (*peer.targets, *((source, 0) for source in peer.sources)):
            for address in resolved.get(host, {host}):
                names[address, port].add(peer.name)
                names[address, 0].add(peer.name)
    return {socket: candidates.pop() for socket, candidates in names.items() if len(candidates) == 1}


def busiest_clients(scans: Collection[Records]) -> tuple[ClientActivity, ...]:
    """Return the clients with the most bytes, in the order of what the member has sent."""
    sent = Counter[str]()
    received = Counter[str]()
    queues = defaultdict[str, list[int]](list)
    for scan in scans:
        for address, sent_bytes, received_bytes, queued_bytes in scan["client"]:
            sent[address] += sent_bytes
            received[address] += received_bytes
            queues[address].append(queued_bytes)
    clients = [
        ClientActivity(address, sent[address], received[address], median_low(queue + [0] * (len(scans) - len(queue))))
        for address, queue in queues.items()
    ]
    figures = map(attrgetter, ("sent_bytes", "received_bytes", "queued_bytes"))
    top = (client for figure in figures for client in nlargest(MAX_CLIENTS, filter(figure, clients), key=figure))
    return tuple(sorted(dict.fromkeys(top), key=attrgetter("sent_bytes"), reverse=True))
