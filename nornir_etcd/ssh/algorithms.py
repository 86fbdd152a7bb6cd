"""The algorithms that each side of an SSH connection offers, and the error if they have none in common."""

from collections.abc import Sequence
from typing import NamedTuple

from nornir_etcd.exceptions import HostUnreachable
from nornir_etcd.util.escape import escape_controls

_EXTENSION_PREFIXES = ("ext-info-", "kex-strict-")
"""The prefixes of names that are listed as key exchanges, but only announce a feature (RFC 8308, 2.1)."""
_WEAK_MARKERS = ("-cbc", "-md5", "-sha1")
"""The substrings that mark weak algorithms. paramiko supports them, but a remedy must not suggest them."""
_MAX_CHARACTERS = 400


class Algorithms(NamedTuple):
    """The algorithms that one side of an SSH connection offers, in order of preference (RFC 4253, 7.1)."""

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
"""For each field of `Algorithms`, its name in messages and its keywords in sshd_config(5)."""


def mismatch_error(
    problem: str, supported: Algorithms, offered: Algorithms, *, has_disabled: bool
) -> HostUnreachable | None:
    """Return an error that names each kind of algorithm without a match; None if controller and host agree.

    Args:
        problem: the start of the message.
        supported: the algorithms that the controller offers.
        offered: the algorithms that the host offers.
        has_disabled: whether the inventory disables some algorithms.
    """
    causes = {}
    for (kind, keyword), supported_names, offered_names in zip(_KINDS.items(), supported, offered, strict=True):
        if set(supported_names).isdisjoint(offered_names):
            strong = [name for name in supported_names if not any(mark in name for mark in _WEAK_MARKERS)]
            causes[keyword] = (
                f"no common {kind} (the host has {_join_names(offered_names)}; nornir-etcd has {_join_names(strong)})"
            )
    if not causes:
        return None
    remedy = f"allow one of nornir-etcd's with {' and '.join(causes)} in the host's sshd_config"
    if has_disabled:
        remedy += ", or check disabled_algorithms in the inventory"
    return HostUnreachable(problem, found=", ".join(causes.values()), remedy=remedy)


def _join_names(names: Sequence[str]) -> str:
    text = ", ".join(name for name in names if not name.startswith(_EXTENSION_PREFIXES))
    return escape_controls(text[:_MAX_CHARACTERS]) or "none"
