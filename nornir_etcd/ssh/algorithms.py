"""The algorithms that each side of an SSH connection offers, and the error if they have none in common."""

from collections.abc import Sequence
from typing import NamedTuple

from nornir_etcd.exceptions import HostUnreachable
from nornir_etcd.util.escape import harmless

_EXTENSIONS = ("ext-info-", "kex-strict-")
"""These names stand among the key exchanges, but only announce a feature (RFC 8308, 2.1)."""
_WEAK = ("-cbc", "-md5", "-sha1")
"""paramiko has such algorithms, but no remedy should suggest one."""
_MAX_CHARACTERS = 400


class Algorithms(NamedTuple):
    """The names that one side offers, in the order of its preference (RFC 4253, 7.1)."""

    key_exchanges: Sequence[str]
    host_keys: Sequence[str]
    ciphers: Sequence[str]
    macs: Sequence[str]


_KINDS = {
    "key exchange": "KexAlgorithms",
    "host key algorithm": "HostKey and HostKeyAlgorithms",
    "cipher": "Ciphers",
    "MAC": "MACs",
}
"""What messages call each field of `Algorithms`, and its keywords in sshd_config(5)."""


def mismatch_error(problem: str, own: Algorithms, offered: Algorithms, *, has_disabled: bool) -> HostUnreachable | None:
    """Return the error that names each kind of algorithm on which the sides cannot agree; None if there is none.

    Args:
        problem: the start of the message.
        own: what the controller offers.
        offered: what the host offers.
        has_disabled: whether the inventory turns some algorithms off.
    """
    causes = {}
    for (kind, keyword), own_names, offered_names in zip(_KINDS.items(), own, offered, strict=True):
        if set(own_names).isdisjoint(offered_names):
            strong = [name for name in own_names if not any(mark in name for mark in _WEAK)]
            causes[keyword] = (
                f"no common {kind} (the host has {_listed(offered_names)}; nornir-etcd has {_listed(strong)})"
            )
    if not causes:
        return None
    remedy = f"allow one of nornir-etcd's with {' and '.join(causes)} in the host's sshd_config"
    if has_disabled:
        remedy += ", or check disabled_algorithms in the inventory"
    return HostUnreachable(problem, found=", ".join(causes.values()), remedy=remedy)


def _listed(names: Sequence[str]) -> str:
    text = ", ".join(name for name in names if not name.startswith(_EXTENSIONS))
    return harmless(text[:_MAX_CHARACTERS]) or "none"
