"""Chooses the sockets of a member on which a read without a client certificate is tried."""

from collections.abc import Iterable, Iterator, Mapping, Sequence

from nornir_etcd.etcd.transport import Port, https_tls_mode, is_plain, listen_urls
from nornir_etcd.etcd.urls import host_in, normal_host, port_in
from nornir_etcd.model.exposure import SCHEMES, TLS_FIRST, Answer, ExposureTarget, is_wildcard
from nornir_etcd.model.member_state import MemberState
from nornir_etcd.model.observation import Listener
from nornir_etcd.settings.addresses import is_loopback, parse_ip
from nornir_etcd.unknown import Maybe

PORTS: tuple[Port, ...] = ("client", "peer")


def listening_targets(listeners: Iterable[Listener], flags: Mapping[str, str] | None) -> list[ExposureTarget]:
    """Return a target for a read without a certificate for each socket on which an etcd process listens.

    Args:
        listeners: the sockets.
        flags: the flags of the process; None if they are unknown. Flags from a configuration file are not relied on,
            because the file may have changed since etcd started.
    """
    sockets = dict.fromkeys((_without_ipv4_mapping(listener.address), listener.port) for listener in listeners)
    return [_target(address, number, flags) for address, number in sockets]


def _target(address: str, number: int, flags: Mapping[str, str] | None) -> ExposureTarget:
    if flags is None:
        return ExposureTarget(address, number, None, SCHEMES)
    is_reliable = not flags.get("config-file")
    for port in PORTS:
        if urls := [url for url in _urls(flags, port) if _is_bound(url, address, number)]:
            # etcd serves both schemes on one socket if two URLs differ only in that (configureClientListeners).
            expected = "none" if any(map(is_plain, urls)) else https_tls_mode(flags, port)
            schemes = {"none": SCHEMES[:1], "mutual": TLS_FIRST}.get(expected, SCHEMES[1:])
            return ExposureTarget(address, number, port, schemes if is_reliable else SCHEMES, expected)
    if any(_is_bound(url, address, number) for url in flags.get("listen-metrics-urls", "").split(",")):
        return ExposureTarget(address, number, None, () if is_reliable else SCHEMES, "mutual")
    return ExposureTarget(address, number, None, SCHEMES)


def _urls(flags: Mapping[str, str], port: Port) -> list[str]:
    only_http = flags.get("listen-client-http-urls", "").split(",") if port == "client" else []
    return [*listen_urls(flags, port), *only_http]


def _is_bound(url: str, address: str, number: int) -> bool:
    """Whether a listen URL may have created the socket at this address and port. etcd only binds IPs and localhost."""
    if port_in(url) != number:
        return False
    host = _without_ipv4_mapping(host_in(url))
    if host == "localhost":
        return is_loopback(address)
    return host == address or ((not host or is_wildcard(host)) and is_wildcard(address))


def with_answers(
    targets: Sequence[ExposureTarget], address: str, answers: Mapping[int, Maybe[Answer] | None]
) -> tuple[ExposureTarget, ...]:
    """Return the targets with the results of the attempts that were made before the sockets were known.

    etcd has one TLS configuration for all https:// URLs of clients, and one for those of peers (ClientTLSInfo and
    PeerTLSInfo in server/embed/config.go). So the result for one socket also holds for the other sockets of its kind,
    but only if the flags say that they require a certificate.

    Args:
        targets: all sockets of a member.
        address: the address at which the attempts were made.
        answers: the results by TCP port; None if an attempt was inconclusive.
    """
    protected = [target for target in targets if target.schemes == TLS_FIRST]
    tried = [target for target in protected if target.number in answers and _serves(target, address)]
    by_port = {target.port: answers[target.number] for target in tried}
    answered = {target: target._replace(answer=by_port.get(target.port)) for target in protected}
    return tuple(answered.get(target, target) for target in targets)


def _serves(target: ExposureTarget, address: str) -> bool:
    """Whether a socket accepts connections to `address`. A DNS name is assumed to match: only the host resolves it."""
    return target.is_everywhere or parse_ip(address) in {None, parse_ip(target.address)}


def known_targets(member: MemberState) -> Iterator[ExposureTarget]:
    """Yield the sockets that are known without reading the host, from the inventory and from etcd's member list.

    A listed URL with another address is skipped, because from the controller it may lead to any machine. Without an
    inventory, only a peer port without TLS is worth the wait, because firewalls often drop packets to peer ports.
    """
    entry = member.entry
    urls: dict[Port, list[str]] = {"client": [member.client_url], "peer": []}
    if member.peer_port is not None and member.endpoint.peer_port is True:
        urls["peer"].append(member.peer_url)
    if entry is not None:
        urls["client"] += filter(is_plain, entry.client_urls)
        urls["peer"] += filter(is_plain, entry.peer_urls)
    for port in PORTS:
        member_urls = [url for url in urls[port] if host_in(url) == normal_host(member.address) and port_in(url)]
        for number, has_no_tls in dict.fromkeys((port_in(url), is_plain(url)) for url in member_urls):
            if has_no_tls:
                yield ExposureTarget(member.address, number, port, SCHEMES[:1], "none")
            else:
                yield ExposureTarget(member.address, number, port, SCHEMES[1:], member.tls(port))


def _without_ipv4_mapping(address: str) -> str:
    return str(getattr(parse_ip(address), "ipv4_mapped", None) or address)
