"""The key and the type that each flag has in etcd's --config-file.

Most keys are named after their flags (configYAML in server/embed/config.go). etcd ignores a key that it does not know,
and does not start if a value has the wrong type.
"""

import re
from fractions import Fraction

from nornir_etcd.etcd.flags import BOOLEAN, DURATION, TEXT, UNKNOWN, WHOLE_NUMBER, ValueForm, value_form
from nornir_etcd.util.quantities import seconds_in

Stored = str | int | bool | list[str]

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
_OF_LATER_RELEASES = {
    "client-cert-allowed-hostname": (_CLIENTS, "allowed-hostname"),
    "peer-cert-allowed-cn": (_PEERS, "allowed-cn"),
    "peer-cert-allowed-hostname": (_PEERS, "allowed-hostname"),
}
"""3.4.23 and 3.5.1 know these flags but not their keys, and so would accept any certificate of their CA."""
PLACES: dict[str, tuple[str, ...]] = {
    **{key: (_CLIENTS, key) for key in _TLS},
    **{f"peer-{key}": (_PEERS, key) for key in (*_TLS, "skip-client-san-verification")},
    **_OF_LATER_RELEASES,
    "socket-reuse-port": ("socket-options", "reuse-port"),
    "socket-reuse-address": ("socket-options", "reuse-address"),
    "experimental-snapshot-catchup-entries": ("experimental-snapshot-catch-up-entries",),
}
"""The section, if any, and the key of the flags that are not at the top of the file under their own names."""
_WITHOUT_KEY = r"(?:client|peer)-crl-file|raft-.*|discovery-(?!srv|proxy|fallback).*|config-file"

_LISTS = ("cipher-suites", "log-outputs", *_OF_LATER_RELEASES)
_FORMS = {
    **dict.fromkeys(("client-cert-auth", "peer-client-cert-auth", "force-new-cluster", "unsafe-no-fsync"), BOOLEAN),
    **dict.fromkeys(("election-timeout", "heartbeat-interval", "quota-backend-bytes", "snapshot-count"), WHOLE_NUMBER),
    **dict.fromkeys(("discovery", "discovery-srv", "discovery-srv-name", "wal-dir"), TEXT),
    "watch-progress-notify-interval": DURATION,
}
"""The types that `value_form` lacks, because etcd_extra_args cannot have these flags."""
_NANOSECONDS = {"s": 10**9, "ms": 10**6, "ns": 1}
"""The file has durations as Go stores them: as a number of nanoseconds."""
_TRUE = ("true", "yes", "on", "y")
_FALSE = ("false", "no", "off", "n")
"""etcd reads YAML 1.1."""
_LONGEST_NUMBER = 40


def place(flag: str) -> tuple[str, ...]:
    """Return the section of a flag, if it has one, and its key."""
    return PLACES.get(flag, (flag,))


def has_key(flag: str) -> bool:
    """Whether any release reads a flag from the file."""
    return not re.fullmatch(_WITHOUT_KEY, flag)


def is_read_by_all(flag: str) -> bool:
    """Whether every release that knows a flag also reads it from the file."""
    return has_key(flag) and flag not in _OF_LATER_RELEASES and flag != "experimental-peer-skip-client-san-verification"


def flag_value(flag: str, value: str | list[str]) -> str:
    """Return the text or the list in a file as the value of a flag."""
    if isinstance(value, list):
        return ",".join(value)
    form = _form(flag)
    if form is BOOLEAN and value.lower() in _TRUE + _FALSE:
        return "true" if value.lower() in _TRUE else "false"
    number = _whole_number(value) if form in {WHOLE_NUMBER, DURATION} else None
    if number is None:
        return value
    if form is DURATION and number:
        unit = next(unit for unit, nanoseconds in _NANOSECONDS.items() if number % nanoseconds == 0)
        return f"{number // _NANOSECONDS[unit]}{unit}"
    return str(number)


def stored(flag: str, value: str) -> Stored:
    """Return the value of a flag with the type that it has in the file.

    Raises:
        ValueError: it does not have this type; the message has one line.
    """
    form = _form(flag)
    if flag in _LISTS:
        return value.split(",")
    if form is UNKNOWN:
        form = _guessed_form(value)
    if form is TEXT:
        return value
    if len(value) > _LONGEST_NUMBER or not re.fullmatch(form.pattern, value):
        raise ValueError(f"expected {form.expected} for {flag}, found {value[:_LONGEST_NUMBER]!r}")
    if form is BOOLEAN:
        return value[0] in "1tT"
    if form is DURATION:
        return int((seconds_in(value) or 0) * _NANOSECONDS["s"])
    return int(value, 0)


def as_read(flag: str, value: str) -> str:
    """Return the value of a flag as it is read once the file has it: `1m` is read as `60s`.

    Raises:
        ValueError: see `stored`.
    """
    typed = stored(flag, value)
    return flag_value(flag, typed if isinstance(typed, str | list) else str(typed).lower())


def _form(flag: str) -> ValueForm:
    form = _FORMS.get(flag.removeprefix("experimental-"), value_form(flag))
    return DURATION if form is UNKNOWN and flag.endswith(("-interval", "-time", "-timeout", "-duration")) else form


def _guessed_form(value: str) -> ValueForm:
    """Return the type of a flag of a release that is newer than this program."""
    if value in {"true", "false"}:
        return BOOLEAN
    return WHOLE_NUMBER if re.fullmatch("0|[1-9][0-9]*", value) else TEXT


def _whole_number(text: str) -> int | None:
    """Return a number in any spelling of YAML 1.1 that Go turns into a whole one, such as 8_000, 0x10 or 8e9."""
    digits = text.replace("_", "")
    if len(digits) > _LONGEST_NUMBER:
        return None
    if re.fullmatch("0[0-7]+", digits):
        return int(digits, 8)
    if re.fullmatch("0[xX][0-9a-fA-F]+", digits):
        return int(digits, 16)
    if not re.fullmatch(r"[+-]?[0-9]+(\.[0-9]*)?([eE]\+?[0-9]{1,2})?", digits):
        return None
    number = Fraction(digits)
    return int(number) if number.denominator == 1 else None
