"""Finds the etcds on a host that are not in the inventory, and asks their clusters from that host.

The controller has no certificate for them, so the host uses those of the etcd itself, with the rights of that etcd's
user. Nothing is written there.
"""

import json
from collections.abc import Sequence
from http import HTTPStatus

from nornir.core.task import Task

from nornir_etcd.etcd.answers import MemberInfo
from nornir_etcd.etcd.http_ports import HTTP_URLS, separate_ports
from nornir_etcd.etcd.metrics import connected_peers, server_id
from nornir_etcd.etcd.urls import PEER_PORT, TEMPORARY_PEER_URL, has_url, host_in
from nornir_etcd.etcd_client.https import HttpAnswer
from nornir_etcd.model.machine import OtherEtcd, OtherMember
from nornir_etcd.model.member_state import MemberState
from nornir_etcd.observe.curl import Request, get_on_host
from nornir_etcd.observe.scripts.processes import EtcdProcess, parse_processes, processes_script
from nornir_etcd.plan.ports import conflicts
from nornir_etcd.settings.addresses import is_loopback
from nornir_etcd.ssh.run import run_script
from nornir_etcd.ssh.timeout import naming_timeout
from nornir_etcd.unknown import Maybe, Unknown

PURPOSE = "inspect the other etcds on the host"
HEALTH_PATH = "/health?exclude=NOSPACE"
"""A member with a full database still votes."""
PEER_READ_PATH = "/downgrade/enabled"
"""From 3.5 on, a peer port answers this after a linearizable read, or with status 500 (downgradeEnabledHandler in
server/etcdserver/server.go). It changes nothing."""
MOST = 15
"""More members than any cluster has."""


def observe_other_etcds(task: Task, members: Sequence[MemberState]) -> tuple[OtherEtcd, ...]:
    """Return the etcds on the task's host that are none of these members of the inventory.

    Raises:
        RemoteError: the host could not be read.
    """
    timeout = members[0].settings.etcd_host_timeout
    with naming_timeout():
        done = run_script(task.host, task.nornir.config, processes_script(), deadline=timeout, purpose=PURPOSE)
    processes = parse_processes(done.stdout.decode(errors="replace"))
    addresses = members[0].host.addresses
    remote = set() if isinstance(addresses, Unknown) else {each for each in addresses if not is_loopback(each)}
    return tuple(
        OtherEtcd(process.label, _members(task, process, remote), process.starter)
        for process in processes
        if process.peer_urls != [TEMPORARY_PEER_URL] and not any(_is_of(member, process) for member in members)
    )


def _is_of(member: MemberState, process: EtcdProcess) -> bool:
    """Whether a process is a member's: it has its peer URL or, if its settings cannot be read, its peer port."""
    listeners = () if isinstance(member.host.listeners, Unknown) else conflicts(member.host.listeners, member)
    holds_port = any((listener.port, listener.pid) == (PEER_PORT, process.pid) for listener in listeners)
    return holds_port or has_url(process.peer_urls, member.peer_url)


def _members(task: Task, process: EtcdProcess, addresses: set[str]) -> Maybe[tuple[OtherMember, ...]]:
    """Return the members of a process's cluster. Its peer port lists them (server/etcdserver/api/etcdhttp/peer.go)."""
    if process.problem:
        return Unknown(process.problem)
    request = Request(f"{process.peer_urls[0]}/members", process.credentials("peer-"))
    (answer,) = get_on_host(task, [request], PURPOSE, process)
    listed = _listed(answer)
    if isinstance(listed, Unknown):
        return listed
    started = {info: url for info in listed if (url := _http_url(info, process))}
    credentials = process.credentials("", "peer-")
    urls = [f"{url}{path}" for url in started.values() for path in (HEALTH_PATH, "/metrics")]
    answers = get_on_host(task, [Request(url, credentials) for url in urls], PURPOSE, process)
    probes = dict(zip(started, answers[::2], strict=True))
    metrics = {info: _metrics_of(info, answer) for info, answer in zip(started, answers[1::2], strict=True)}
    here = [info for info in listed if _is_here(info, process, addresses)]
    if not here:
        return Unknown(f"no member of its cluster has its peer URL {process.peer_urls[0]}")
    connected_here = connected_peers(metrics.get(here[0], b""))
    unanswered = [info for info in listed if info.client_urls and info not in here and not metrics.get(info)]
    if not isinstance(connected_here, Unknown):
        unanswered = [info for info in unanswered if info.id in connected_here]
    reads = _read_through_peers(task, process, unanswered)
    members = []
    for info in listed:
        probe = probes.get(info)
        healthy = reads.get(info)
        if isinstance(probe, HttpAnswer) and metrics[info]:
            healthy = probe.status == HTTPStatus.OK
        elif not isinstance(connected_here, Unknown) and info.id not in connected_here:
            healthy = False
        members.append(OtherMember(info, info in here, healthy, connected_peers(metrics.get(info, b""))))
    return tuple(members)


def _http_url(info: MemberInfo, process: EtcdProcess) -> str:
    """Return where a member may serve HTTP; empty if it has never started, or only its own host can ask it.

    No member list has a separate HTTP port, so the others are tried like the process. `_metrics_of` shows who answers.
    """
    advertised = next((url for url in info.client_urls if url.startswith(("http://", "https://"))), "")
    if not advertised or not process.flags.get(HTTP_URLS):
        return advertised
    address = host_in(advertised)
    ports = separate_ports(process.flags, address)
    if not any(has_url(process.peer_urls, url) for url in info.peer_urls):
        ports = [port._replace(address=address) for port in ports if not is_loopback(port.address)]
    return ports[0].url if ports else ""


def _read_through_peers(task: Task, process: EtcdProcess, members: Sequence[MemberInfo]) -> dict[MemberInfo, bool]:
    """Return whether members are healthy, for those whose peer port shows it. No flag moves or restricts that path."""
    urls = {info: f"{info.peer_urls[0]}{PEER_READ_PATH}" for info in members if info.peer_urls}
    if not urls:
        return {}
    answers = get_on_host(task, [Request(url, process.credentials("peer-")) for url in urls.values()], PURPOSE, process)
    health = {}
    for info, answer in zip(urls, answers, strict=True):
        if answer in {HttpAnswer(HTTPStatus.OK, b"false"), HttpAnswer(HTTPStatus.OK, b"true")}:
            health[info] = True
        elif isinstance(answer, HttpAnswer) and answer.status == HTTPStatus.INTERNAL_SERVER_ERROR:
            health[info] = False
    return health


def _is_here(info: MemberInfo, process: EtcdProcess, addresses: set[str]) -> bool:
    return any(has_url(process.peer_urls, url) or host_in(url) in addresses for url in info.peer_urls)


def _metrics_of(info: MemberInfo, answer: Maybe[HttpAnswer]) -> bytes:
    """Return a member's metrics; nothing if another one has answered, as at a load balancer's URL or at localhost."""
    return b"" if isinstance(answer, Unknown) or server_id(answer.body) != info.id else answer.body


def _listed(answer: Maybe[HttpAnswer]) -> Maybe[list[MemberInfo]]:
    if isinstance(answer, Unknown):
        return answer
    try:
        return [
            MemberInfo(
                int(entry["id"]),
                str(entry.get("name", "")),
                tuple(map(str, entry["peerURLs"])),
                tuple(map(str, entry.get("clientURLs", ()))),
                bool(entry.get("isLearner")),
            )
            for entry in json.loads(answer.body)[:MOST]
        ]
    except (ValueError, TypeError, KeyError, AttributeError, RecursionError):
        return Unknown(f"/members: expected a member list, found HTTP {answer.status}")
