"""The key and the type that each flag has in etcd's --config-file.

Most keys are named after their flags (configYAML in server/embed/config.go). etcd ignores a key that it does not know,
and does not start if a value has the wrong type.
"""

import re
from fractions import Fraction

from nornir_etcd.etcd.flags import BOOLEAN, DURATION, TEXT, UNKNOWN, WHOLE_NUMBER, ValueSyntax, value_syntax
from nornir_etcd.util.quantities import parse_seconds

ConfigValue = str | int | bool | list[str]

_CLIENTS = "client-transport-security"
_PEERS = "peer-transport-security"
_TLS = (
    "cert-file",
    "key-file",
    "trusted-ca-file",
    "client-cert-auth",
    "client-cert-file",
    "client-key-file",
    "auto-tls",
)
_KEYS_OF_LATER_RELEASES = {
    "client-cert-allowed-hostname": (_CLIENTS, "allowed-hostname"),
    "peer-cert-allowed-cn": (_PEERS, "allowed-cn"),
    "peer-cert-allowed-hostname": (_PEERS, "allowed-hostname"),
}
"""The flags whose keys only later releases read. 3.4.23 and 3.5.1 know the flags but ignore the keys, and so would
accept any certificate of their CA.
"""
KEY_PATHS: dict[str, tuple[str, ...]] = {
    **{key: (_CLIENTS, key) for key in _TLS},
    **{f"peer-{key}": (_PEERS, key) for key in (*_TLS, "skip-client-san-verification")},
    **_KEYS_OF_LATER_RELEASES,
    "socket-reuse-port": ("socket-options", "reuse-port"),
    "socket-reuse-address": ("socket-options", "reuse-address"),
    "experimental-snapshot-catchup-entries": ("experimental-snapshot-catch-up-entries",),
}
"""The key path, (section, key) or (key,), of each flag that is not a top-level key with the flag's own name."""
_FLAGS_WITHOUT_KEY = r"(?:client|peer)-crl-file|raft-.*|discovery-(?!srv|proxy|fallback).*|config-file"

_LIST_FLAGS = ("cipher-suites", "log-outputs", *_KEYS_OF_LATER_RELEASES)
_VALUE_TYPES = {
    **dict.fromkeys(("client-cert-auth", "peer-client-cert-auth", "force-new-cluster", "unsafe-no-fsync"), BOOLEAN),
    **dict.fromkeys(("election-timeout", "heartbeat-interval", "quota-backend-bytes", "snapshot-count"), WHOLE_NUMBER),
    **dict.fromkeys(("discovery", "discovery-srv", "discovery-srv-name", "wal-dir"), TEXT),
    "watch-progress-notify-interval": DURATION,
}
"""The types of the flags that `etcd.flags` has no type for, because etcd_extra_args may not set them."""
_NANOSECONDS = {"s": 10**9, "ms": 10**6, "ns": 1}
"""The nanoseconds in each unit. A configuration file stores durations as Go does, as a number of nanoseconds."""
_TRUE = ("true", "yes", "on", "y")
_FALSE = ("false", "no", "off", "n")
"""The spellings of booleans in YAML 1.1, which is the version that etcd reads."""
_MAX_NUMBER_CHARS = 40


def config_key_path(flag: str) -> tuple[str, ...]:
    """Return where a configuration file stores a flag: (section, key), or (key,) at the top level."""
    return KEY_PATHS.get(flag, (flag,))


def has_key(flag: str) -> bool:
    """Whether any release of etcd reads this flag from a configuration file."""
    return not re.fullmatch(_FLAGS_WITHOUT_KEY, flag)


def is_read_by_all_releases(flag: str) -> bool:
    """Whether every release of etcd that knows this flag also reads it from a configuration file."""
    return (
        has_key(flag)
        and flag not in _KEYS_OF_LATER_RELEASES
        and flag != "experimental-peer-skip-client-san-verification"
    )


def flag_value(flag: str, value: str | list[str]) -> str:
    """Convert a scalar or a list from a configuration file to the flag's value on a command line."""
    if isinstance(value, list):
        return ",".join(value)
    flag_type = _value_type(flag)
    if flag_type is BOOLEAN and value.lower() in _TRUE + _FALSE:
        return "true" if value.lower() in _TRUE else "false"
    number = _whole_number(value) if flag_type in {WHOLE_NUMBER, DURATION} else None
    if number is None:
        return value
    if flag_type is DURATION and number:
        unit = next(unit for unit, nanoseconds in _NANOSECONDS.items() if number % nanoseconds == 0)
        return f"{number // _NANOSECONDS[unit]}{unit}"
    return str(number)


def typed_value(flag: str, value: str) -> ConfigValue:
    """Convert a flag's value to the type that a configuration file needs for it.

    Raises:
        ValueError: the value is not valid for that type; the message has one line.
    """
    flag_type = _value_type(flag)
    if flag in _LIST_FLAGS:
        return value.split(",")
    if flag_type is UNKNOWN:
        flag_type = _guess_type(value)
    if flag_type is TEXT:
        return value
    if len(value) > _MAX_NUMBER_CHARS or not re.fullmatch(flag_type.pattern, value):
        raise ValueError(f"expected {flag_type.expected} for {flag}, found {value[:_MAX_NUMBER_CHARS]!r}")
    if flag_type is BOOLEAN:
        return value[0] in "1tT"
    if flag_type is DURATION:
        return int((parse_seconds(value) or 0) * _NANOSECONDS["s"])
    return int(value, 0)


def round_trip_value(flag: str, value: str) -> str:
    """Return a flag's value after a round trip through a configuration file: `1m` comes back as `60s`.

    Raises:
        ValueError: see `typed_value`.
    """
    typed = typed_value(flag, value)
    return flag_value(flag, typed if isinstance(typed, str | list) else str(typed).lower())


def _value_type(flag: str) -> ValueSyntax:
    flag_type = _VALUE_TYPES.get(flag.removeprefix("experimental-"), value_syntax(flag))
    return (
        DURATION
        if flag_type is UNKNOWN and flag.endswith(("-interval", "-time", "-timeout", "-duration"))
        else flag_type
    )


def _guess_type(value: str) -> ValueSyntax:
    """Guess a flag's type from its value. This is for flags of etcd releases that are newer than nornir-etcd."""
    if value in {"true", "false"}:
        return BOOLEAN
    return WHOLE_NUMBER if re.fullmatch("0|[1-9][0-9]*", value) else TEXT


def _whole_number(text: str) -> int | None:
    """Parse a YAML 1.1 number that Go accepts as an integer, such as 8_000, 0x10 or 8e9; None for other text."""
    digits = text.replace("_", "")
    if len(digits) > _MAX_NUMBER_CHARS:
        return None
    if re.fullmatch("0[0-7]+", digits):
        return int(digits, 8)
    if re.fullmatch("0[xX][0-9a-fA-F]+", digits):
        return int(digits, 16)
    if not re.fullmatch(r"[+-]?[0-9]+(\.[0-9]*)?([eE]\+?[0-9]{1,2})?", digits):
        return None
    number = Fraction(digits)
    return int(number) if number.denominator == 1 else None
