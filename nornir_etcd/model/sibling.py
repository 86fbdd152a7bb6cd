"""Makes the files of a new member after those of another one, its sibling, in clusters that others built. Pure: no I/O.

Names, addresses and paths are exchanged. All else, such as tuning, stays the same on all members.
"""

from __future__ import annotations

import posixpath
import re
from collections.abc import Iterator, Mapping
from typing import TYPE_CHECKING
from urllib.parse import urlsplit

from nornir_etcd.model.host_paths import FILES
from nornir_etcd.model.manifest import command_flags
from nornir_etcd.settings.addresses import ip, is_loopback
from nornir_etcd.unknown import Unknown

if TYPE_CHECKING:
    from nornir_etcd.model.member_state import MemberState

URLS = ("advertise-client-urls", "initial-advertise-peer-urls", "listen-client-urls", "listen-peer-urls")
_ANY = {"0.0.0.0", "::"}  # noqa: S104 - not bound to, but compared


def exchange(text: str, words: Mapping[str, str]) -> str:
    """Return a text in which each of these words is replaced by another one.

    A dash ends a word, and a dot does not: `node1` is in `member-node1`, but not in `node11` or `node1.example.com`.
    """
    if not words:
        return text
    alternatives = "|".join(re.escape(word) for word in sorted(words, key=len, reverse=True))
    return re.sub(rf"(?<![\w.])(?:{alternatives})(?!\w|\.\w)", lambda match: words[match[0]], text)


def own_path(path: str, words: Mapping[str, str]) -> str:
    """Return a path with other words in the name of its file, except for its extension."""
    stem, extension = posixpath.splitext(path)
    folder, slash, name = stem.rpartition("/")
    return f"{folder}{slash}{exchange(name, words)}{extension}"


def sibling_names(sibling: MemberState, member: MemberState) -> dict[str, str]:
    """Return the names and the address of a sibling, each with that of the new member."""
    pairs = (
        (sibling.name, member.name),
        (sibling.name.partition(".")[0], member.name.partition(".")[0]),  # as in kubespray's common names
        (sibling.etcd_name, member.etcd_name),
        (sibling.address, member.address),
    )
    return {old: new for old, new in pairs if old != new}


def sibling_places(sibling: MemberState, member: MemberState) -> dict[str, str]:
    """Return the addresses and the paths of a sibling, each with that of the new member.

    A container may have a certificate under another path than the host. These words have only one meaning in a manifest
    or in a unit. A name may have others, such as `etcd`.
    """
    words = sibling_names(sibling, member)
    flags = command_flags(sibling.manifest or "")
    paths = {path for pair in sibling.paths.pairs.items() for path in pair} | {flags.get(name, "") for name in FILES}
    pairs = {path: own_path(path, words) for path in paths} | {sibling.paths.data: member.paths.data}
    pairs |= dict.fromkeys((sibling.address, *_addresses(sibling, *URLS)), member.address)
    return {old: new for old, new in pairs.items() if old != new}


def lost_addresses(member: MemberState) -> dict[str, str]:
    """Return the addresses at which etcd is to listen and that its host has lost, each with the one that it now has.

    Empty if the host does not have the address in the inventory either, or still has one for peers. An address that is
    only advertised to clients may belong to a load balancer or a router, and never to the host.
    """
    held = member.host.addresses
    if isinstance(held, Unknown) or member.address not in held:
        return {}
    peers = [*_addresses(member, "listen-peer-urls")] or [*_addresses(member, "initial-advertise-peer-urls")]
    if not all(map(ip, peers)) or any(str(ip(address)) in held for address in peers):
        return {}
    listens = (*peers, *_addresses(member, "listen-client-urls"))
    return {old: member.address for old in listens if (address := ip(old)) and str(address) not in held}


def _addresses(member: MemberState, *flags: str) -> Iterator[str]:
    """Yield the addresses in some URLs of a member. kubespray may have one for its peers and another one for itself."""
    for url in ",".join(map(member.written_flag, flags)).split(","):
        host = urlsplit(url).hostname
        if host and host not in _ANY and not is_loopback(host):
            yield host
