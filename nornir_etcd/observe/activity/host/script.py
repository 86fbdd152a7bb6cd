"""Builds the script that watches a member's host."""

from collections.abc import Iterable
from typing import NamedTuple

from nornir_etcd.deployment.runtimes.identity import IDENTITY
from nornir_etcd.etcd.urls import PEER_PORT, host_in, port_in, urls_in
from nornir_etcd.model.ids import hexadecimal
from nornir_etcd.model.member_state import MemberState
from nornir_etcd.model.state import ClusterState
from nornir_etcd.observe.activity.host.connections import Peer
from nornir_etcd.observe.activity.host.records import TICKS_PER_SECOND
from nornir_etcd.settings.addresses import is_dns_name, parse_ip
from nornir_etcd.unknown import Unknown
from nornir_etcd.util.shell_scripts import load_scripts, shell_call

SAMPLERS = ("member", "neighbours")
_FOLDER = "observe/activity/host"


class WatchedMember(NamedTuple):
    """What the script must know about a member. Paths are the host's, and a socket is a host and a port."""

    pid: int  # 0: the script asks identity.sh, as for our own static Pods, whose process is not observed
    database: str
    wal: str
    peer_sockets: frozenset[tuple[str, int]]
    client_sockets: frozenset[tuple[str, int]]
    peers: tuple[Peer, ...]


def watched_member(state: ClusterState, name: str) -> WatchedMember:
    """Describe the member on a host."""
    member = state.member(name)
    peers = [_peer(other) for other in state.hosts if other.name != name]
    known = {target for other in state.hosts for target in _peer(other).targets}
    listed = (Peer(info.name or hexadecimal(info.id), _sockets(info.peer_urls)) for info in state.listed)
    return WatchedMember(
        pid=member.host.process.pid if member.host.process else 0,
        database=member.paths.database,
        wal=member.flag("wal-dir") or f"{member.paths.guard}/wal",
        peer_sockets=_listening(member, "listen-peer-urls", member.peer_port or PEER_PORT),
        client_sockets=_listening(member, "listen-client-urls", member.client_port),
        peers=(*peers, *(peer for peer in listed if not peer.targets & known)),
    )


def watch_script(member: WatchedMember, seconds: float, interval: float, root: str = "/") -> str:
    """Return the script. `root` is the folder that contains proc and sys."""
    targets = {target for peer in member.peers for target in peer.targets}
    return load_scripts(
        f"{_FOLDER}/watch.sh",
        root=root,
        duration=round(seconds * TICKS_PER_SECOND),
        interval=round(interval * TICKS_PER_SECOND),
        member_pid=member.pid,
        find_member=f"{load_scripts(*IDENTITY)}\n{shell_call('member_etcd', member.database)}",
        children_functions=load_scripts(f"{_FOLDER}/children.sh"),
        database=member.database,
        wal=member.wal,
        peer_sockets=_socket_list(member.peer_sockets),
        client_sockets=_socket_list(member.client_sockets),
        peer_targets=_socket_list(targets),
        peer_names=" ".join(sorted({host for host, _ in targets if is_dns_name(host) and not parse_ip(host)})),
        member_program=_program("member"),
        neighbours_program=_program("processes", "files", "neighbours"),
    )


def _program(*names: str) -> str:
    return load_scripts(*(f"{_FOLDER}/{name}.awk" for name in ("common", "sockets", *names)))


def _peer(member: MemberState) -> Peer:
    urls = member.entry.peer_urls if member.entry else (member.peer_url,)
    sources = () if isinstance(member.host.sources, Unknown) else member.host.sources
    return Peer(member.name, _sockets(urls), frozenset(sources))


def _sockets(urls: Iterable[str]) -> frozenset[tuple[str, int]]:
    return frozenset((host_in(url), port_in(url)) for url in urls if port_in(url))


def _listening(member: MemberState, flag: str, port: int) -> frozenset[tuple[str, int]]:
    flags = member.running_flags
    urls = () if isinstance(flags, Unknown) else urls_in(flags.get(flag, ""))
    return _sockets(urls) or frozenset({(member.address, port)})


def _socket_list(sockets: Iterable[tuple[str, int]]) -> str:
    """Return sockets as sockets.awk takes them. A DNS name may stand for any address."""
    words = []
    for host, port in sorted(sockets):
        address = parse_ip(host)
        if host == "localhost":
            words += [f"127.0.0.1:{port}", f"::1:{port}"]
        elif address is None or address.is_unspecified:
            words.append(f"*:{port}")
        else:
            words.append(f"{host.partition('%')[0]}:{port}")
    return " ".join(words)
