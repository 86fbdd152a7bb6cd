"""Decides where a member is read without a certificate."""

from collections.abc import Iterable, Iterator, Mapping, Sequence

from nornir_etcd.etcd.transport import Port, https_in, is_plain, listen_urls
from nornir_etcd.etcd.urls import host_in, normal_host, port_in
from nornir_etcd.model.exposure import SCHEMES, TLS_FIRST, Answer, Target, is_wildcard
from nornir_etcd.model.member_state import MemberState
from nornir_etcd.model.observation import Listener
from nornir_etcd.settings.addresses import ip, is_loopback
from nornir_etcd.unknown import Maybe

PORTS: tuple[Port, ...] = ("client", "peer")


def listening_targets(listeners: Iterable[Listener], flags: Mapping[str, str] | None) -> list[Target]:
    """Return a target for each socket of an etcd process.

    Args:
        listeners: the sockets.
        flags: of the process; None if they are unknown. Arguments and environment are those of its start. A
            configuration file may have changed since then, so it proves nothing.
    """
    sockets = dict.fromkeys((_unmapped(listener.address), listener.port) for listener in listeners)
    return [_target(address, number, flags) for address, number in sockets]


def _target(address: str, number: int, flags: Mapping[str, str] | None) -> Target:
    if flags is None:
        return Target(address, number, None, SCHEMES)
    is_proof = not flags.get("config-file")
    for port in PORTS:
        if urls := [url for url in _urls(flags, port) if _is_bound(url, address, number)]:
            # etcd serves both schemes on one socket if two URLs differ only in that (configureClientListeners).
            expected = "none" if any(map(is_plain, urls)) else https_in(flags, port)
            schemes = {"none": SCHEMES[:1], "mutual": TLS_FIRST}.get(expected, SCHEMES[1:])
            return Target(address, number, port, schemes if is_proof else SCHEMES, expected)
    if any(_is_bound(url, address, number) for url in flags.get("listen-metrics-urls", "").split(",")):
        return Target(address, number, None, () if is_proof else SCHEMES, "mutual")
    return Target(address, number, None, SCHEMES)


def _urls(flags: Mapping[str, str], port: Port) -> list[str]:
    only_http = flags.get("listen-client-http-urls", "").split(",") if port == "client" else []
    return [*listen_urls(flags, port), *only_http]


def _is_bound(url: str, address: str, number: int) -> bool:
    """Whether a listen URL may be that of a socket. etcd accepts only IP addresses and localhost in it."""
    if port_in(url) != number:
        return False
    host = _unmapped(host_in(url))
    if host == "localhost":
        return is_loopback(address)
    return host == address or ((not host or is_wildcard(host)) and is_wildcard(address))


def with_answers(
    targets: Sequence[Target], address: str, answers: Mapping[int, Maybe[Answer] | None]
) -> tuple[Target, ...]:
    """Return the targets with the answers that were given before the sockets were known.

    etcd has one TLS configuration for all https:// URLs of clients, and one for those of peers (ClientTLSInfo and
    PeerTLSInfo in server/embed/config.go). So one socket answers for the others, but only if the flags agree with it.

    Args:
        targets: all sockets of a member.
        address: where it was tried.
        answers: by TCP port; None if the attempt has shown nothing.
    """
    protected = [target for target in targets if target.schemes == TLS_FIRST]
    tried = [target for target in protected if target.number in answers and _serves(target, address)]
    by_port = {target.port: answers[target.number] for target in tried}
    answered = {target: target._replace(answer=by_port.get(target.port)) for target in protected}
    return tuple(answered.get(target, target) for target in targets)


def _serves(target: Target, address: str) -> bool:
    """Whether a socket accepts the connections to a member's address. Only the host knows what a name stands for."""
    return target.is_everywhere or ip(address) in {None, ip(target.address)}


def known_targets(member: MemberState) -> Iterator[Target]:
    """Yield the ports that are known without a look at the host: those of the inventory and of the member list.

    A listed URL with another address may lead to any machine from here. Without an inventory, a firewall often drops
    what goes to a peer port, so only one without TLS is worth the wait.
    """
    entry = member.entry
    urls: dict[Port, list[str]] = {"client": [member.client_url], "peer": []}
    if member.peer_port is not None and member.endpoint.peer_port is True:
        urls["peer"].append(member.peer_url)
    if entry is not None:
        urls["client"] += filter(is_plain, entry.client_urls)
        urls["peer"] += filter(is_plain, entry.peer_urls)
    for port in PORTS:
        own = [url for url in urls[port] if host_in(url) == normal_host(member.address) and port_in(url)]
        for number, has_no_tls in dict.fromkeys((port_in(url), is_plain(url)) for url in own):
            if has_no_tls:
                yield Target(member.address, number, port, SCHEMES[:1], "none")
            else:
                yield Target(member.address, number, port, SCHEMES[1:], member.tls(port))


def _unmapped(address: str) -> str:
    return str(getattr(ip(address), "ipv4_mapped", None) or address)
