"""Finds the values of flags with which etcd refuses to start.

`flags.value_syntax` has the types of the flags. This module adds the rules of Config.Validate, setupLogging and
parseCompactionRetention in server/embed, and tests/contract/test_flag_values.py tries each rule on real releases. A
flag for which etcd accepts any word, such as --metrics, has no rule.
"""

import re
from collections.abc import Iterator, Mapping
from typing import Final

from nornir_etcd.etcd.flags import BOOLEAN, DURATION, WHOLE_NUMBER, FlagFault, ValueSyntax, value_syntax
from nornir_etcd.etcd.http_ports import HTTP_URLS, METRICS_URLS
from nornir_etcd.etcd.numbers import MAX_INT64
from nornir_etcd.etcd.urls import WILDCARDS, host_in, port_in, urls_in
from nornir_etcd.etcd.versions import Version, has_feature
from nornir_etcd.util.quantities import HOUR, MILLISECOND, MINUTE, SECOND, parse_seconds

MODE: Final = "auto-compaction-mode"
RETENTION: Final = "auto-compaction-retention"

_MAX_VALUES: Final = {
    **dict.fromkeys(("backend-batch-limit", "compaction-batch-limit", "max-learners"), MAX_INT64),
    "distributed-tracing-sampling-rate": MAX_INT64,
    "max-concurrent-streams": 2**32 - 1,
}
"""The maximum value of each integer flag whose type in Go is not uint64."""
_COUNT: Final = r"\+?[0-9]{1,18}"
_URL: Final = r"(?i:https?)://(\[[^]]+\]|[^:/,]*):[0-9]*|unixs?:[^,]+"
_URLS: Final = rf" *({_URL}) *(, *({_URL}) *)*"
_CIPHER: Final = (
    "TLS_(AES_128_GCM_SHA256|AES_256_GCM_SHA384|CHACHA20_POLY1305_SHA256"
    "|(RSA|ECDHE_RSA|ECDHE_ECDSA)_WITH_(RC4_128_SHA|AES_128_(CBC_SHA|CBC_SHA256|GCM_SHA256)|AES_256_(CBC_SHA|GCM_SHA384))"
    "|(RSA|ECDHE_RSA)_WITH_3DES_EDE_CBC_SHA|ECDHE_(RSA|ECDSA)_WITH_CHACHA20_POLY1305(_SHA256)?)"
)
"""A pattern for the names of the cipher suites in Go's crypto/tls."""
_LEVELS: Final = "debug|info|warn|error|dpanic|panic|fatal"
_STREAMS: Final = ("default", "stderr", "stdout")
_OTHER_LISTENERS: Final = ("listen-client-urls", "listen-peer-urls", METRICS_URLS)
_V2_DEPRECATION_PHASES: Final = "not-yet|write-only|write-only-drop-data|gone"

_SYNTAX_BY_FLAG: Final = {
    "auth-token": ValueSyntax("simple or jwt, with options such as ,ttl=5m", r"((simple|jwt)(,[^,=]*=[^,=]*)*)?"),
    MODE: ValueSyntax("periodic or revision", "(periodic|revision)?"),
    RETENTION: ValueSyntax("a number, or a duration in h, m or s", f"({_COUNT}|{DURATION.pattern})?"),
    "cipher-suites": ValueSyntax("Go's names of cipher suites, with commas and no spaces", f"{_CIPHER}(,{_CIPHER})*"),
    "cors": ValueSyntax("*, or URLs with a port and no path", rf"(\*|{_URLS})(,(\*|{_URLS}))*"),
    "discovery-fallback": ValueSyntax("exit or proxy", "exit|proxy"),
    HTTP_URLS: ValueSyntax("URLs with a port and no path", f"({_URLS})?"),
    "log-format": ValueSyntax("json or console", "(json|console)?"),
    "log-level": ValueSyntax("debug, info, warn, error, panic or fatal", f"(?i)({_LEVELS}|warning)?"),
    "log-outputs": ValueSyntax("default alone, or stderr, stdout and files", "default|(?!(.*,)?default(,|$)).+"),
    "logger": ValueSyntax("zap", "zap|capnslog"),
    "proxy": ValueSyntax("off, readonly or on", "off|readonly|on"),
    "tls-max-version": ValueSyntax("TLS1.2 or TLS1.3", r"(TLS1\.[23])?"),
    "v2-deprecation": ValueSyntax(
        "not-yet, write-only, write-only-drop-data or gone", f"{_V2_DEPRECATION_PHASES}|write-only-skip-check"
    ),
}
"""The values that at least one release accepts, for flags with stricter rules than their type."""
_NEWER_VALUES: Final = (
    ("auth-token", "jwt(,.*)?,sign-method=EdDSA(,.*)?", (Version(3, 6, 0),)),
    ("cipher-suites", ".*(TLS_AES_|POLY1305_SHA256).*", (Version(3, 4, 22),)),
    ("client-cert-allowed-hostname", ".*,.*", (Version(3, 5, 15),)),
    ("log-level", f"(?!({_LEVELS})$).*", (Version(3, 5, 0),)),
    ("log-level", "(?i)warning", (Version(3, 7, 0),)),
    ("peer-cert-allowed-cn", ".*,[^ ].*", (Version(3, 5, 15),)),
    ("peer-cert-allowed-hostname", ".*,.*", (Version(3, 5, 15),)),
    ("v2-deprecation", "write-only-skip-check", (Version(3, 5, 32), Version(3, 6, 13))),  # etcd#21897, etcd#21850
)
"""Values that only newer releases accept: the flag, a pattern, and the first such release of each series.

The source is the code at etcd's tags. Earlier releases do start with a list of allowed names, but take it for one name,
and so reject every certificate.
"""


def expected_if_invalid(flag: str, value: str) -> str:
    """Return a description of a flag's valid values if no release accepts `value`.

    The result is empty if the value is valid, or if the flag's rules are unknown.
    """
    name = flag.removeprefix("experimental-")
    syntax = _SYNTAX_BY_FLAG.get(flag, value_syntax(flag))
    if not re.fullmatch(syntax.pattern, value):
        return syntax.expected
    maximum = _MAX_VALUES.get(name, 2**64 - 1)
    if syntax is WHOLE_NUMBER and (len(value) > len(f"{2**64:_}") or int(value, 0) > maximum):
        return f"a whole number up to {maximum}"
    if (syntax is DURATION or flag == RETENTION) and value.endswith(("s", "m", "h")):
        seconds = parse_seconds(value)
        if seconds is None or seconds * 10**9 > MAX_INT64:
            return "a duration of at most 292 years"
    if name == "compact-hash-check-time" and not parse_seconds(value, SECOND):
        return "a duration above 0"
    return ""


def duration_spelling(flag: str, value: str) -> str:
    """Return a flag's duration in a spelling that etcd accepts, such as 24h for 1d; empty for other values."""
    seconds = parse_seconds(value, HOUR if flag == RETENTION else None)
    if not seconds or seconds < 0 or not (flag == RETENTION or value_syntax(flag) is DURATION):
        return ""
    units = {"h": HOUR, "m": MINUTE, "s": SECOND, "ms": MILLISECOND}
    spellings = (f"{seconds / unit}{name}" for name, unit in units.items() if seconds % unit == 0)
    return next((text for text in spellings if not expected_if_invalid(flag, text)), "")


def never_compacts(flags: Mapping[str, str]) -> bool:
    """Return whether auto-compaction has the mode `revision`, but a duration as its retention.

    etcd then starts, and keeps one revision for each nanosecond of the duration.
    """
    return flags.get(MODE) == "revision" and bool(parse_seconds(flags.get(RETENTION)))


def too_new_value_faults(flags: Mapping[str, str], version: Version) -> Iterator[FlagFault]:
    """Yield a fault for each value that a release does not know yet, even if an older series has a backport."""
    for name, pattern, since in _NEWER_VALUES:
        if name in flags and not has_feature(version, since) and re.fullmatch(pattern, flags[name]):
            first = min(release for release in since if release > version)
            found = f"{flags[name]!r}, which needs {first} or later"
            yield FlagFault(name, f"a value that etcd {version} takes", found, "choose another value or release")


def _http_url_faults(flags: Mapping[str, str]) -> Iterator[FlagFault]:
    """Yield a fault for each URL in --listen-client-http-urls that etcd cannot bind.

    The rules are those of checkBindURLs and configureClientListeners in server/embed.
    """
    listeners = [(name, url) for name in _OTHER_LISTENERS for url in urls_in(flags.get(name, ""))]
    for url in filter(port_in, urls_in(flags.get(HTTP_URLS, ""))):
        host = host_in(url)
        if not re.fullmatch(r"localhost|[0-9.]+|.*:.*", host):
            yield FlagFault(HTTP_URLS, "an IP address or localhost", url, "write 0.0.0.0 for all addresses")
        elif owner := next((name for name, other in listeners if _is_same_socket(url, other)), ""):
            yield FlagFault(HTTP_URLS, "a port of its own", f"that of --{owner}", "choose a free port, such as 2382")


def _is_same_socket(first: str, second: str) -> bool:
    hosts = {host_in(url).replace("localhost", "127.0.0.1") for url in (first, second)}
    return port_in(first) == port_in(second) and (len(hosts) == 1 or not hosts.isdisjoint(WILDCARDS))


def value_faults(flags: Mapping[str, str], version: Version) -> Iterator[FlagFault]:
    """Yield a fault for each value that is too new for a release, or that conflicts with another flag.

    Args:
        flags: all flags of a member, by name without dashes.
        version: the release that would start with them.
    """
    yield from too_new_value_faults(flags, version)
    yield from _http_url_faults(flags)
    if flags.get(MODE) == "" and (version.series >= (3, 6) or parse_seconds(flags.get(RETENTION))):
        yield FlagFault(MODE, _SYNTAX_BY_FLAG[MODE].expected, "no value")
    rotates = flags.get("enable-log-rotation", "")
    files = set(flags.get("log-outputs", "default").split(",")) - set(_STREAMS)
    is_capnslog = version.series == (3, 4) and flags.get("logger") != "zap"
    if is_capnslog and flags.get("log-outputs", "default") not in _STREAMS:
        expected = f"one of {', '.join(_STREAMS)} for etcd {version}"
        yield FlagFault("log-outputs", expected, remedy="to log anywhere else, set logger to zap")
    if re.fullmatch(BOOLEAN.pattern, rotates) and rotates[0] in "1tT" and len(files) != 1:
        yield FlagFault("enable-log-rotation", "one file in --log-outputs", str(len(files)), "list one file there")
