"""Derives the files of a new member in an adopted cluster from those of an existing member, its sibling.

Names, addresses and paths are replaced. Everything else, such as tuning, stays the same on all members.
"""

from __future__ import annotations

import posixpath
import re
from collections.abc import Iterable, Mapping
from typing import TYPE_CHECKING

from nornir_etcd.deployment.files.process import FILE_FLAGS
from nornir_etcd.etcd.urls import HOST, host_in, normal_host, replace_url_hosts, urls_in
from nornir_etcd.model.definition import command_flags
from nornir_etcd.model.own_urls import (
    CLIENT_URLS,
    LISTEN_CLIENT_URLS,
    LISTEN_PEER_URLS,
    PEER_URLS,
    URL_FLAGS,
    WILDCARD_HOSTS,
    absent_addresses,
    addresses_in,
    has_only_listed_urls,
    listed_url_flags,
    own_url_flags,
    starting_flags,
)
from nornir_etcd.settings.addresses import is_loopback, parse_ip

if TYPE_CHECKING:
    from nornir_etcd.model.member_state import MemberState


def replace_words(text: str, words: Mapping[str, str]) -> str:
    """Replace each key of `words` in a text by its value, but only where the key is a whole word.

    A dash ends a word, and a dot does not: `node1` matches in `member-node1`, but not in `node11` or
    `node1.example.com`. An IPv6 address does not match inside a longer address.
    """
    if not words:
        return text
    patterns = {word: rf"(?<!:){re.escape(word)}(?!:)" if ":" in word else re.escape(word) for word in words}
    alternatives = "|".join(patterns[word] for word in sorted(words, key=len, reverse=True))
    return re.sub(rf"(?<![\w.])(?:{alternatives})(?!\w|\.\w)", lambda match: words[match[0]], text)


def replace_in_file_name(path: str, words: Mapping[str, str]) -> str:
    """Return a path with `words` replaced in its file name. The folder and the extension stay the same."""
    stem, extension = posixpath.splitext(path)
    folder, slash, name = stem.rpartition("/")
    return f"{folder}{slash}{replace_words(name, words)}{extension}"


def sibling_names(sibling: MemberState, member: MemberState) -> dict[str, str]:
    """Map the names and the address of an existing member to those of the new member, wherever they differ."""
    pairs = (
        (sibling.name, member.name),
        (sibling.name.partition(".")[0], member.name.partition(".")[0]),  # kubespray's common names are short.
        (sibling.etcd_name, member.etcd_name),
        (sibling.address, member.address),
    )
    return {old: new for old, new in pairs if old != new}


def sibling_addresses(sibling: MemberState, members: Iterable[MemberState]) -> tuple[str, ...]:
    """Return the addresses that only `sibling` has. Shared addresses, such as a load balancer's, are skipped."""
    other_members = [member for member in members if member.name != sibling.name]
    shared = {address for member in other_members for address in addresses_in(starting_flags(member))}
    return tuple(address for address in addresses_in(starting_flags(sibling)) if address not in shared)


def definition_from_sibling(sibling: MemberState, member: MemberState) -> str:
    """Return an existing member's definition with all its addresses and its paths replaced by the new member's.

    A container may have a certificate under another path than the host. Paths and IP addresses have only one meaning in
    a manifest or in a unit. A name may have others, such as `etcd`, so further names are only replaced in URLs.
    """
    text = sibling.definition or ""
    words = sibling_names(sibling, member)
    flags = command_flags(text)
    paths = {path for pair in sibling.paths.pairs.items() for path in pair}
    paths |= {flags.get(name, "") for name in FILE_FLAGS}
    pairs = {path: replace_in_file_name(path, words) for path in paths} | {sibling.paths.data: member.paths.data}
    addresses = dict.fromkeys((sibling.address, *addresses_in(flags)), member.address)
    spelled = [host.strip("[]") for name in URL_FLAGS for host in re.findall(HOST, flags.get(name, ""))]
    pairs |= {
        host: member.address for host in (*addresses, *spelled) if parse_ip(host) and normal_host(host) in addresses
    }
    pairs[sibling.address] = member.address
    return replace_words(replace_url_hosts(text, addresses), {old: new for old, new in pairs.items() if old != new})


def joining_urls(model: Mapping[str, str], member: MemberState) -> dict[str, str]:
    """Return the URL flags for a joining member whose definition is copied from an existing member.

    A host that is or was a member keeps its URLs. A new host only gets its address from the inventory.

    Args:
        model: the existing member's URL flags.
        member: the member that joins.
    """
    addresses = dict.fromkeys(addresses_in(model), member.address)
    flags = {name: replace_url_hosts(urls, addresses) for name, urls in model.items()}
    if has_only_listed_urls(member):
        listed = listed_url_flags(member)
        flags |= listed
        for listen, advertised in ((LISTEN_PEER_URLS, PEER_URLS), (LISTEN_CLIENT_URLS, CLIENT_URLS)):
            flags[listen] = _with_advertised_urls(flags.get(listen, ""), listed.get(advertised, ""), member)
    flags |= own_url_flags(member)
    flags = {name: _bindable_urls(urls) if name.startswith("listen-") else urls for name, urls in flags.items()}
    return {name: ",".join(urls_in(urls)) for name, urls in flags.items() if urls}


def _with_advertised_urls(listening: str, advertised: str, member: MemberState) -> str:
    """Return the listen URLs plus each advertised URL whose IP address the host has."""
    if any(host_in(url) in WILDCARD_HOSTS for url in urls_in(listening)):
        return listening
    local_urls = [
        url for url in urls_in(advertised) if parse_ip(host_in(url)) and not absent_addresses([host_in(url)], member)
    ]
    return ",".join([listening, *local_urls])


def _bindable_urls(listening: str) -> str:
    """Return the listen URLs with each DNS name replaced by 0.0.0.0, because etcd binds only to IP addresses.

    A port that is bound on all addresses cannot be bound on one of them again.
    """
    urls = urls_in(listening)
    names = {
        host: WILDCARD_HOSTS[0]
        for url in urls
        if (host := host_in(url)) and not parse_ip(host) and not is_loopback(host)
    }
    by_port = {url.rpartition(":")[2]: replace_url_hosts(url, names) for url in urls if host_in(url) in names}
    return ",".join(by_port.get(url.rpartition(":")[2], url) for url in urls)
