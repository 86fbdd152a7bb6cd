"""Finds the etcds on a host that are not in the inventory, and queries their clusters from that host.

The controller has no certificate for these clusters. So the requests use each etcd's own certificates, and run with the
permissions of its user. Nothing is written to the host.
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
from nornir_etcd.observe.curl import CurlRequest, get_on_host
from nornir_etcd.observe.scripts.processes import ObservedProcess, parse_processes, processes_script
from nornir_etcd.plan.ports import conflicts
from nornir_etcd.settings.addresses import is_loopback
from nornir_etcd.ssh.run import run_script
from nornir_etcd.ssh.timeout import add_timeout_remedy
from nornir_etcd.unknown import Maybe, Unknown

PURPOSE = "inspect the other etcds on the host"
HEALTH_PATH = "/health?exclude=NOSPACE"
"""The health endpoint. It ignores the NOSPACE alarm, because a member with a full database still votes."""
PEER_READ_PATH = "/downgrade/enabled"
"""A read-only path on the peer port that shows whether a member is healthy.

From 3.5 on, etcd answers it after a linearizable read, or with status 500 (downgradeEnabledHandler in
server/etcdserver/server.go).
"""
MAX_MEMBERS = 15
"""Maximum number of entries to take from a member list. No real cluster has that many."""


def observe_other_etcds(task: Task, members: Sequence[MemberState]) -> tuple[OtherEtcd, ...]:
    """Return the etcds on the task's host, except the given members of the inventory.

    Raises:
        RemoteError: the host could not be read.
    """
    timeout = members[0].settings.etcd_host_timeout
    with add_timeout_remedy():
        done = run_script(task.host, task.nornir.config, processes_script(), deadline=timeout, purpose=PURPOSE)
    processes = parse_processes(done.stdout.decode(errors="replace"))
    addresses = members[0].host.addresses
    remote = set() if isinstance(addresses, Unknown) else {address for address in addresses if not is_loopback(address)}
    return tuple(
        OtherEtcd(process.label, _query_members(task, process, remote), process.starter)
        for process in processes
        if process.peer_urls != [TEMPORARY_PEER_URL]
        and not any(_is_member_process(member, process) for member in members)
    )


def _is_member_process(member: MemberState, process: ObservedProcess) -> bool:
    """Return whether a process has the member's peer URL or, as its flags may be unreadable, holds its peer port."""
    listeners = () if isinstance(member.host.listeners, Unknown) else conflicts(member.host.listeners, member)
    holds_port = any((listener.port, listener.pid) == (PEER_PORT, process.pid) for listener in listeners)
    return holds_port or has_url(process.peer_urls, member.peer_url)


def _query_members(task: Task, process: ObservedProcess, addresses: set[str]) -> Maybe[tuple[OtherMember, ...]]:
    """Query the members of a process's cluster, and their health.

    The peer port serves the member list (server/etcdserver/api/etcdhttp/peer.go).
    """
    if process.problem:
        return Unknown(process.problem)
    request = CurlRequest(f"{process.peer_urls[0]}/members", process.credentials("peer-"))
    (answer,) = get_on_host(task, [request], PURPOSE, process)
    listed = _parse_member_list(answer)
    if isinstance(listed, Unknown):
        return listed
    http_urls = {info: url for info in listed if (url := _http_url(info, process))}
    credentials = process.credentials("", "peer-")
    urls = [f"{url}{path}" for url in http_urls.values() for path in (HEALTH_PATH, "/metrics")]
    answers = get_on_host(task, [CurlRequest(url, credentials) for url in urls], PURPOSE, process)
    probes = dict(zip(http_urls, answers[::2], strict=True))
    metrics = {info: _metrics_if_from(info, answer) for info, answer in zip(http_urls, answers[1::2], strict=True)}
    local_members = [info for info in listed if _is_on_this_host(info, process, addresses)]
    if not local_members:
        return Unknown(f"no member of its cluster has its peer URL {process.peer_urls[0]}")
    connected_here = connected_peers(metrics.get(local_members[0], b""))
    unanswered = [info for info in listed if info.client_urls and info not in local_members and not metrics.get(info)]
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
        members.append(OtherMember(info, info in local_members, healthy, connected_peers(metrics.get(info, b""))))
    return tuple(members)


def _http_url(info: MemberInfo, process: ObservedProcess) -> str:
    """Return the URL at which a member probably serves HTTP; empty if it never started, or cannot be reached.

    The member list does not show separate HTTP ports, so all members are assumed to use the ports of the local process.
    `_metrics_if_from` then checks which member has answered.
    """
    advertised = next((url for url in info.client_urls if url.startswith(("http://", "https://"))), "")
    if not advertised or not process.flags.get(HTTP_URLS):
        return advertised
    address = host_in(advertised)
    ports = separate_ports(process.flags, address)
    if not any(has_url(process.peer_urls, url) for url in info.peer_urls):
        ports = [port._replace(address=address) for port in ports if not is_loopback(port.address)]
    return ports[0].url if ports else ""


def _read_through_peers(task: Task, process: ObservedProcess, members: Sequence[MemberInfo]) -> dict[MemberInfo, bool]:
    """Ask the members' peer ports whether they are healthy, and omit the members without a clear answer.

    Unlike /health, `PEER_READ_PATH` cannot be moved or restricted by a flag.
    """
    urls = {info: f"{info.peer_urls[0]}{PEER_READ_PATH}" for info in members if info.peer_urls}
    if not urls:
        return {}
    answers = get_on_host(
        task, [CurlRequest(url, process.credentials("peer-")) for url in urls.values()], PURPOSE, process
    )
    health = {}
    for info, answer in zip(urls, answers, strict=True):
        if answer in {HttpAnswer(HTTPStatus.OK, b"false"), HttpAnswer(HTTPStatus.OK, b"true")}:
            health[info] = True
        elif isinstance(answer, HttpAnswer) and answer.status == HTTPStatus.INTERNAL_SERVER_ERROR:
            health[info] = False
    return health


def _is_on_this_host(info: MemberInfo, process: ObservedProcess, addresses: set[str]) -> bool:
    return any(has_url(process.peer_urls, url) or host_in(url) in addresses for url in info.peer_urls)


def _metrics_if_from(info: MemberInfo, answer: Maybe[HttpAnswer]) -> bytes:
    """Return the body of /metrics; empty if another member has answered, as through a load balancer or localhost."""
    return b"" if isinstance(answer, Unknown) or server_id(answer.body) != info.id else answer.body


def _parse_member_list(answer: Maybe[HttpAnswer]) -> Maybe[list[MemberInfo]]:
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
            for entry in json.loads(answer.body)[:MAX_MEMBERS]
        ]
    except ValueError, TypeError, KeyError, AttributeError, RecursionError:
        return Unknown(f"/members: expected a member list, found HTTP {answer.status}")
