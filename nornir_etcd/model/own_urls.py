"""Finds all the URLs that a member listens on and advertises.

The inventory has one address for each member, which identifies it. A member may have more: IPv4 and IPv6, two networks,
or a DNS name. These addresses are only in the member's own files, and every change has to keep them.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from typing import TYPE_CHECKING

from nornir_etcd.etcd.urls import has_url, host_in, replace_url_hosts, urls_in
from nornir_etcd.model.definition import command_flags
from nornir_etcd.settings.addresses import is_dns_name, is_loopback, parse_ip
from nornir_etcd.unknown import Unknown

if TYPE_CHECKING:
    from nornir_etcd.model.cluster import Member
    from nornir_etcd.model.member_state import MemberState

PEER_URLS = "initial-advertise-peer-urls"
CLIENT_URLS = "advertise-client-urls"
LISTEN_PEER_URLS = "listen-peer-urls"
LISTEN_CLIENT_URLS = "listen-client-urls"
URL_FLAGS = (
    CLIENT_URLS,
    PEER_URLS,
    LISTEN_CLIENT_URLS,
    LISTEN_PEER_URLS,
    "listen-client-http-urls",
    "listen-metrics-urls",
)
"""The flags that have a list of the member's own URLs."""
WILDCARD_HOSTS = ("0.0.0.0", "::")  # noqa: S104 - not bound to, but compared


def url_flags(text: str | None) -> dict[str, str]:
    """Return the flags in a definition that list the member's own URLs; empty if the definition cannot be parsed."""
    try:
        flags = command_flags(text) if text else {}
    except ValueError:
        return {}
    return {name: flags[name] for name in URL_FLAGS if flags.get(name)}


def addresses_in(flags: Mapping[str, str], names: Iterable[str] = URL_FLAGS) -> tuple[str, ...]:
    """Return the addresses in the URLs of the flags `names`, except for loopback and wildcard addresses."""
    hosts = (host_in(url) for name in names for url in urls_in(flags.get(name, "")))
    return tuple(dict.fromkeys(host for host in hosts if host and host not in WILDCARD_HOSTS and not is_loopback(host)))


def starting_flags(member: MemberState) -> Mapping[str, str]:
    """Return the flags in a member's files or, if the files hide them, of its process; empty if both are unknown."""
    return next((flags for flags in (member.written_flags, member.flags) if not isinstance(flags, Unknown)), {})


def advertises_expected_url(member: MemberState) -> bool:
    """Whether a member is configured to advertise the peer URL that the inventory expects."""
    return has_url(urls_in(member.written_flag(PEER_URLS)), member.peer_url)


def advertises_other_urls(member: MemberState) -> bool:
    """Whether a member is configured to advertise only other peer URLs than the one that the inventory expects."""
    return bool(member.written_flag(PEER_URLS)) and not advertises_expected_url(member)


def own_url_flags(member: MemberState) -> dict[str, str]:
    """Return the URL flags in a member's own files; empty unless they include the inventory's peer URL.

    While a repair or a restore has removed the files, the previous definition is used: see `apply.members.keep_urls`.
    """
    flags = url_flags(member.active_definition or member.previous_definition)
    if PEER_URLS not in flags:
        flags = {name: member.written_flag(name) for name in URL_FLAGS if member.written_flag(name)}
    lost = lost_addresses(member)
    flags = {name: replace_url_hosts(urls, lost) for name, urls in flags.items()}
    return flags if has_url(urls_in(flags.get(PEER_URLS, "")), member.peer_url) else {}


def peer_urls(member: MemberState) -> tuple[str, ...]:
    """Return all peer URLs that a member is expected to have, as its files spell them."""
    return urls_in(own_url_flags(member).get(PEER_URLS, member.peer_url))


def peer_urls_in(text: str | None, member: Member) -> tuple[str, ...]:
    """Return the peer URLs in a definition if they include the inventory's peer URL; otherwise only that URL."""
    urls = urls_in(url_flags(text).get(PEER_URLS, ""))
    return urls if has_url(urls, member.peer_url) else (member.peer_url,)


def listed_url_flags(member: MemberState) -> dict[str, str]:
    """Return a member's URLs from etcd's member list, as flags. They are all that is left if its host was wiped."""
    entry = member.entry
    if entry is None:
        return {}
    flags = {PEER_URLS: ",".join(entry.spelled_peer_urls), CLIENT_URLS: ",".join(entry.client_urls)}
    return {name: urls for name, urls in flags.items() if urls}


def further_peer_addresses(member: MemberState) -> list[str]:
    """Return the addresses of a member's additional peer URLs in etcd's member list, if they have the usual port."""
    urls = member.entry.peer_urls if member.entry and member.peer_port else ()
    addresses = [host_in(url) for url in urls if url != member.peer_url and url.endswith(f":{member.peer_port}")]
    # These addresses are inserted into a script for the hosts, so only valid IP addresses and DNS names pass.
    return [
        address for address in addresses if (parse_ip(address) or is_dns_name(address)) and not is_loopback(address)
    ]


def has_only_listed_urls(member: MemberState) -> bool:
    """Whether an adopted member has lost its files, and has additional addresses that only the member list shows."""
    further = set(addresses_in(listed_url_flags(member))) - {member.address}
    return member.paths.foreign and member.lacks_definition and bool(further) and not own_url_flags(member)


def lost_addresses(member: MemberState) -> dict[str, str]:
    """Map each listen address that a member's host no longer has to the host's new address from the inventory.

    The result is empty if the host lacks the inventory's address too, or if etcd already uses that address for peers.
    An address that is only advertised to clients does not count, because it may belong to a load balancer or a router.
    """
    host_addresses = member.host.addresses
    if isinstance(host_addresses, Unknown) or member.address not in host_addresses:
        return {}
    peers = _peer_addresses(member)
    if member.address in peers or not absent_addresses(peers, member):
        return {}
    listen_addresses = (*peers, *addresses_in(starting_flags(member), [LISTEN_CLIENT_URLS]))
    return dict.fromkeys(absent_addresses(listen_addresses, member), member.address)


def is_cut_off(member: MemberState) -> bool:
    """Whether a member's host has lost all the addresses at which its peers reach it."""
    lost = lost_addresses(member)
    return bool(lost) and lost.keys() >= set(_peer_addresses(member))


def absent_addresses(addresses: Iterable[str], member: MemberState) -> list[str]:
    """Return the IP addresses among `addresses` that a member's host is known not to have."""
    host_addresses = member.host.addresses
    if isinstance(host_addresses, Unknown):
        return []
    return [address for address in addresses if parse_ip(address) and address not in host_addresses]


def _peer_addresses(member: MemberState) -> tuple[str, ...]:
    flags = starting_flags(member)
    return addresses_in(flags, [LISTEN_PEER_URLS]) or addresses_in(flags, [PEER_URLS])
