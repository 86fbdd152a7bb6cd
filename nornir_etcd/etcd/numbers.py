"""Reads the numbers that etcd's flags set, with etcd's own defaults for flags that are not set."""

import re
from collections.abc import Mapping
from contextlib import suppress
from typing import Final

from nornir_etcd.etcd.flags import REQUEST_BYTES
from nornir_etcd.unknown import Maybe, Unknown

QUOTA: Final = "quota-backend-bytes"
NO_QUOTA: Final = -1
"""Any negative value disables the quota: see NewBackendQuota in server/storage/quota.go."""
MAX_INT64: Final = 2**63 - 1

_DEFAULTS: Final = {QUOTA: 2**31, "heartbeat-interval": 100, "election-timeout": 1000}
"""The numbers that etcd uses for a flag that is not set, or is 0."""
_LIMITS: Final = {"max-request-bytes": REQUEST_BYTES, "max-txn-ops": 128}
"""The numbers that etcd uses for a flag that is not set. It takes 0 literally."""


def number_in(flags: Maybe[Mapping[str, str]], name: str) -> Maybe[int]:
    """Return the number that etcd uses for a flag; unknown if the flags are unknown, or the value is no number."""
    if isinstance(flags, Unknown):
        return flags
    text = flags.get(name) or str(_LIMITS.get(name, 0))
    base = 8 if re.match("[+-]?0[0-9_]", text) else 0  # Go reads a leading zero as octal.
    with suppress(ValueError):
        if abs(number := int(text, base)) <= MAX_INT64:
            return number or _DEFAULTS.get(name, 0)
    return Unknown(f"--{name}: expected a whole number of 64 bits, found {text[:40]!r}")


def quota_in(flags: Maybe[Mapping[str, str]]) -> Maybe[int]:
    """Return the bytes at which an etcd with these flags rejects writes; negative if it has no quota."""
    return number_in(flags, QUOTA)
