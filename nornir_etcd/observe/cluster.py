"""Observes a whole cluster: its hosts over SSH, and its members over gRPC and HTTPS.

To save round trips, all hosts and members are read at the same time. But their answers come from slightly different
moments, and a firewall may hide a member from the controller. Neither must make a healthy member look broken. So
whatever the first answers leave in doubt is read again:

1. A member that the controller cannot reach is queried through its host's SSH session.
2. A host is read again if a member may have started just after the first reading. If only a few facts were asked for,
   and something is amiss, the caller may have all hosts read again, with the facts that could explain it.
3. A host that cannot reach a healthy peer also probes the addresses of that peer's other URLs.
4. The whole observation is repeated if a member that has just started may be too busy to answer, or about to crash.

For example, the script on master-3 finds an empty data directory. A moment later, etcd starts there and answers the
status query. Together, this looks like a running member that has lost its data. Step 2 reads the host again, and now
finds the data. A healthy cluster that the controller can reach needs none of these steps.
"""

import time
from collections.abc import Collection, Mapping
from contextlib import ExitStack, closing
from functools import partial
from typing import Any

from nornir.core import Nornir
from nornir.core.task import Task

from nornir_etcd.etcd.answers import Scrape
from nornir_etcd.etcd.http_ports import NoHttp
from nornir_etcd.etcd.metrics import read_metrics
from nornir_etcd.etcd_client.http_route import forget_flags, remember_flags
from nornir_etcd.etcd_client.route import KeptSession, borrow_if_needed, lacks_files, switch_to_tunnel
from nornir_etcd.exceptions import argument
from nornir_etcd.model.cluster import Cluster, Member
from nornir_etcd.model.definition import advertised_address
from nornir_etcd.model.facts import Fact
from nornir_etcd.model.member_state import MemberState, known_status
from nornir_etcd.model.observation import ClusterObservation, EndpointObservation, HostObservation
from nornir_etcd.model.own_urls import further_peer_addresses
from nornir_etcd.model.paths import layout
from nornir_etcd.model.state import cluster_state, discard_replaced_answers, is_healthy
from nornir_etcd.observe.crash_loop import CRASH_SECONDS, may_be_between_crashes
from nornir_etcd.observe.credentials import borrow_from_hosts
from nornir_etcd.observe.examination import observe_deeper, unexamined_endpoint
from nornir_etcd.observe.hashes import with_hashes
from nornir_etcd.observe.host import observe_host
from nornir_etcd.observe.member import observe_endpoint, silent_endpoint, wants_tunnel
from nornir_etcd.observe.metrics import observe_metrics
from nornir_etcd.observe.new_writes import read_new_writes
from nornir_etcd.observe.overload import overloaded_hosts
from nornir_etcd.observe.parallel import run_on_hosts
from nornir_etcd.unknown import NOT_ASKED, NOT_READ, Unknown
from nornir_etcd.util.threads import ThreadPool

Hosts = dict[str, HostObservation]
Endpoints = dict[str, EndpointObservation]
"""The observations of the members' endpoints, by host name."""
KeptSessions = Mapping[str, KeptSession]
BLOCKED = Unknown("the port refuses the controller, but etcd listens on it; open the firewall, or set etcd_via: auto")
MAX_REPEATS = 2
"""Maximum repeats of an observation for a member that has just started. Each can take about `etcd_timeout`."""


def observe(  # noqa: PLR0913 - the cluster, and what to read
    nr: Nornir,
    cluster: Cluster,
    facts: Fact = Fact.INSTALLED,
    *,
    if_degraded: Fact = Fact.NONE,
    ssh: bool = True,
    earlier: Mapping[str, Scrape] | None = None,
) -> ClusterObservation:
    """Observe a whole cluster: hosts and endpoints in parallel.

    If a member that has just started does not answer, the whole cluster is observed again, so that no answer is stale.

    Args:
        nr: Nornir with exactly the hosts of the cluster.
        cluster: the cluster.
        facts: what to read besides that which every observation has.
        if_degraded: the facts of the hosts to read in addition, if a host or a member shows a problem.
        ssh: whether to read the hosts. If not, their state is unknown, and members are only queried directly.
        earlier: the scrapes of an earlier run, by host name. The measurement of the disks starts from them.
    """
    observe_once = partial(_observe_once, nr, cluster, facts, if_degraded=if_degraded, ssh=ssh, earlier=earlier)
    observation = observe_once()
    for _ in range(MAX_REPEATS):
        if any(map(may_be_between_crashes, cluster_state(cluster, observation).members)):
            time.sleep(CRASH_SECONDS)
        elif not overloaded_hosts(observation):
            break
        observation = observe_once()
    return observation


def observe_from_one_host(task: Task, cluster: Cluster) -> ClusterObservation:
    """Observe only the task's host and its member, for a task that a user calls without an observation.

    That shows the member list, and the record of members with other data, which every host has.
    """
    hosts = {member.name: HostObservation(member.name, error=NOT_READ) for member in cluster.members}
    hosts[task.host.name] = observe_host(task, cluster, Fact.NONE).result
    borrow_if_needed(task.host, task.nornir.config, cluster.member(task.host.name))
    return ClusterObservation(time.time(), hosts, {task.host.name: observe_endpoint(task, cluster).result})


def _observe_once(  # noqa: PLR0913 - as `observe`
    nr: Nornir, cluster: Cluster, facts: Fact, *, if_degraded: Fact, ssh: bool, earlier: Mapping[str, Scrape] | None
) -> ClusterObservation:
    began_at = time.time()
    deep = bool(facts & (Fact.AUTH | Fact.METRICS))
    read_hosts = partial(_observe_hosts, nr, cluster, ssh=ssh, facts=facts)
    add_hashes = partial(with_hashes, nr, cluster) if Fact.HASHES in facts else dict
    scrapes = dict(earlier or {})
    _forget_last_observation(nr)
    with ExitStack() as stack:
        kept = {name: stack.enter_context(closing(KeptSession())) for name in nr.inventory.hosts if deep}
        query_deeper = partial(_query_deeper, nr, cluster, facts=facts, earlier=scrapes, kept=kept)
        with ThreadPool(max_workers=1) as pool:
            reading = pool.submit(read_hosts, nr.inventory.hosts)
            if ssh and any(lacks_files(host, cluster.member(name)) for name, host in nr.inventory.hosts.items()):
                borrow_from_hosts(nr, cluster, reading.result())
            endpoints = run_on_hosts(
                nr, observe_endpoint, _unqueried_endpoint, cluster=cluster, tunnel=False, kept=kept
            )
            direct = dict(endpoints)
            examined = None
            hashed: Endpoints = {}
            is_settled = deep and all(map(_is_clearly_healthy, direct.values()))
            if Fact.LATENCY in facts and ssh and (first := _take_first_scrapes(nr, cluster, endpoints, scrapes, kept)):
                scrapes |= first  # The second scrapes follow after the hosts are read, so that some time passes.
                hashed = add_hashes(_with_metrics(direct, first)) if is_settled else {}
            elif is_settled:
                examined = add_hashes(query_deeper(direct))
        hosts = reading.result()
        if ssh:
            endpoints |= _query_through_ssh(nr, cluster, hosts, endpoints, kept)
        if if_degraded not in facts and is_degraded(hosts, endpoints):
            facts |= if_degraded
            read_hosts = partial(read_hosts, facts=facts)
            hosts |= read_hosts([name for name, host in hosts.items() if host.error is None])
        hosts |= read_hosts(hosts_to_reread(cluster, hosts, endpoints))
        endpoints = discard_replaced_answers(hosts, endpoints)
        names, further = _extra_peer_probes(cluster, ClusterObservation(0.0, hosts, endpoints))
        hosts |= read_hosts(names, further=further)
        for name, observed in hosts.items():
            remember_flags(nr.inventory.hosts[name], MemberState.of(cluster.member(name), observed))
        if examined is not None and endpoints == direct:  # Reading the hosts has not changed any member's answers.
            unanswered = {name: endpoint for name, endpoint in examined.items() if isinstance(endpoint.probes, NoHttp)}
            endpoints = examined | query_deeper(unanswered)
        elif hashed and endpoints == direct:
            endpoints = query_deeper(hashed)
        elif deep:
            endpoints = add_hashes(query_deeper(endpoints))
    replacing = [name for name, host in hosts.items() if not isinstance(host.data, Unknown) and host.data.is_replacing]
    new_writes = run_on_hosts(nr, read_new_writes, hosts=replacing, cluster=cluster)
    return ClusterObservation(time.time(), hosts, endpoints, began_at=began_at, facts=facts, new_writes=new_writes)


def _forget_last_observation(nr: Nornir) -> None:
    nr.data.reset_failed_hosts()
    for host in nr.inventory.hosts.values():
        forget_flags(host)


def _with_metrics(endpoints: Endpoints, scrapes: Mapping[str, Scrape]) -> Endpoints:
    return endpoints | {
        name: endpoints[name]._replace(metrics=read_metrics(scrape)) for name, scrape in scrapes.items()
    }


def _is_clearly_healthy(endpoint: EndpointObservation) -> bool:
    """Return whether a member is healthy and its peer port is open, so that the deep queries can start early.

    Any other member may be queried again after its host is read, and the deep queries would then run twice.
    """
    return is_healthy(endpoint) and endpoint.peer_port is True


def is_degraded(hosts: Hosts, endpoints: Endpoints) -> bool:
    """Return whether anything is amiss whose cause or remedy may depend on further facts about the hosts."""
    statuses = filter(None, map(known_status, endpoints.values()))
    return (
        not all(_is_clearly_healthy(endpoint) and endpoint.alarms == () for endpoint in endpoints.values())
        or any(host.error is not None or host.is_idle for host in hosts.values())
        or len({status.version for status in statuses}) > 1
    )


def hosts_to_reread(cluster: Cluster, hosts: Hosts, endpoints: Endpoints) -> set[str]:
    """Return the hosts that must be read again, because a member may have started since they were read.

    Hosts and members are read at the same time. Just before a member starts, its data directory may be empty, and its
    port refuses its peers. If the member then answers, it seems to have lost its data, or to be behind a firewall.
    """
    statuses = {member.address: endpoints[member.name].status for member in cluster.members}
    answering = {address for address, status in statuses.items() if not isinstance(status, Unknown)}
    return {
        name
        for name, host in hosts.items()
        if answering and (_is_without_data(host, cluster.member(name)) or _refusing_peers(host) & answering)
    }


def _extra_peer_probes(cluster: Cluster, observation: ClusterObservation) -> tuple[set[str], list[str]]:
    """Return the hosts that cannot reach a healthy peer, and the other addresses of those peers.

    etcd tries all peer URLs of a member, so one blocked address does not show that the link is down.
    """
    state = cluster_state(cluster, observation)
    peers = [peer for peer in state.on(state.healthy) if further_peer_addresses(peer)]
    blocked_links = [(member, peer) for member in state.members for peer in peers if _cannot_reach(member, peer)]
    further = list(dict.fromkeys(address for _, peer in blocked_links for address in further_peer_addresses(peer)))
    return {member.name for member, _ in blocked_links}, further


def _cannot_reach(member: MemberState, peer: MemberState) -> bool:
    return member.host_details.peers.get(peer.address) in {"refused", "silent"}


def _is_without_data(host: HostObservation, member: Member) -> bool:
    """Return whether a host has the member's definition, but no data."""
    is_empty = not isinstance(host.data, Unknown) and host.data.state in {"absent", "empty", "guard"}
    return is_empty and layout(member.settings).definition in host.texts


def _refusing_peers(host: HostObservation) -> set[str]:
    """Return the addresses of the peers that refused this host's connection to their peer port."""
    ports = {} if isinstance(host.host_details, Unknown) else host.host_details.peers
    return {peer for peer, port in ports.items() if port == "refused"}


def _observe_hosts(nr: Nornir, cluster: Cluster, names: Collection[str], *, ssh: bool, **parts: Any) -> Hosts:
    if not ssh:
        reason = Unknown(f"{NOT_ASKED} ({argument('ssh', '=False')})")
        return {name: HostObservation(host=name, error=reason) for name in names}
    return run_on_hosts(nr, observe_host, HostObservation, names, cluster=cluster, **parts)


def _unqueried_endpoint(_: str, reason: Unknown) -> EndpointObservation:
    return EndpointObservation(client_port=reason, peer_port=reason, blind=reason)


def _query_through_ssh(
    nr: Nornir, cluster: Cluster, hosts: Hosts, endpoints: Endpoints, kept: KeptSessions
) -> Endpoints:
    """Query those members again through SSH that may be reachable from their hosts, but not from the controller.

    A host that could not be read is skipped, so that its timeout is not waited for twice.
    """
    corrected: Endpoints = {}
    names = set()
    for member in cluster.members:
        name = member.name
        via = member.settings.etcd_via
        host = hosts[name]
        endpoint = endpoints[name]
        if not _host_may_see_more(member, host, endpoint):
            continue
        if via == "ssh" and (error := host.error):
            corrected[name] = silent_endpoint(error)._replace(
                client_port=error, peer_port=error, blind=error, via="ssh"
            )
        elif via == "direct":
            if endpoint.client_port is False:
                corrected[name] = endpoint._replace(blind=BLOCKED)
        elif host.error is None:
            names.add(name)
            switch_to_tunnel(nr.inventory.hosts[name], nr.config).set_address(_listening_address(member, host))
    return corrected | run_on_hosts(nr, observe_endpoint, _unqueried_endpoint, names, cluster=cluster, kept=kept)


def _host_may_see_more(member: Member, host: HostObservation, endpoint: EndpointObservation) -> bool:
    """Return whether a query from the member's host may give a better answer than the controller got.

    This is possible if a port does not answer, or refuses the controller although a process listens on it. It is also
    possible if the member's address differs from the inventory: another server may answer at the inventory's address.
    """
    if wants_tunnel(member, endpoint) or _listening_address(member, host) != member.address:
        return True
    ports = ((member.client_port, endpoint.client_port), (member.peer_port, endpoint.peer_port))
    return any(is_open is False and host.listens_on(port) for port, is_open in ports if port is not None)


def _listening_address(member: Member, host: HostObservation) -> str:
    """Return the member's address from its definition on the host, or else from the inventory."""
    return advertised_address(host.texts.get(layout(member.settings).definition, ""), member.address) or member.address


def _take_first_scrapes(
    nr: Nornir, cluster: Cluster, endpoints: Endpoints, already_scraped: Collection[str], kept: KeptSessions
) -> dict[str, Scrape]:
    """Scrape the metrics of the members that have answered and have no earlier scrape.

    Call this after all queries for alarms. etcd writes each such query to every member's WAL, and these writes would
    distort the measured disk latency.
    """
    measured = [member.name for member in cluster.members if member.settings.etcd_metrics_window != 0]
    names = [
        name for name in measured if name not in already_scraped and not isinstance(endpoints[name].status, Unknown)
    ]
    scrapes = run_on_hosts(nr, observe_metrics, hosts=names, cluster=cluster, kept=kept)
    return {name: scrape for name, scrape in scrapes.items() if not isinstance(scrape, Unknown)}


def _query_deeper(nr: Nornir, cluster: Cluster, endpoints: Endpoints, **arguments: Any) -> Endpoints:
    """Run the deep queries on these members in parallel. The arguments are those of `observe_deeper`."""
    return run_on_hosts(
        nr,
        observe_deeper,
        lambda name, reason: unexamined_endpoint(endpoints[name], reason),
        endpoints,
        cluster=cluster,
        endpoints=endpoints,
        **arguments,
    )
