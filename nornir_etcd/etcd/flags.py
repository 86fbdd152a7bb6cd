"""etcd's flags as data: which releases accept which flag.

etcd does not start if it does not know a flag or its value.
"""

from collections.abc import Iterator, Mapping
from typing import Final, NamedTuple

from nornir_etcd.etcd.versions import (
    COMPACT_HASH_CHECK,
    FEATURE_GATES,
    PROGRESS_NOTIFY,
    TLS_MIN_VERSION,
    Version,
    has_feature,
)

REQUEST_BYTES: Final = 1536 * 1024
"""etcd's default for --max-request-bytes. etcd refuses a write that might exceed the quota."""


class FlagSupport(NamedTuple):
    """The range of etcd releases that accept a flag, and the flag's replacement."""

    since: tuple[Version, ...]  # The first release of each series that has the flag.
    until: Version | None = None  # The first release that no longer has the flag.
    replacement: str = ""  # The flag or feature gate that replaces this flag.


_3_4, _3_5, _3_6 = ((Version(3, minor, 0),) for minor in (4, 5, 6))
_NO_EXPERIMENTS: Final = Version(3, 7, 0)  # etcd#19959

_RENAMED: Final = {
    **dict.fromkeys(("compaction-batch-limit", "corrupt-check-time", "peer-skip-client-san-verification"), _3_4),
    **dict.fromkeys(("bootstrap-defrag-threshold-megabytes", "downgrade-check-time", "memory-mlock"), _3_5),
    **dict.fromkeys(("distributed-tracing-address", "distributed-tracing-instance-id"), _3_5),
    **dict.fromkeys(("distributed-tracing-service-name", "enable-distributed-tracing"), _3_5),
    "compact-hash-check-time": COMPACT_HASH_CHECK,
    "compaction-sleep-interval": (Version(3, 5, 16),),  # etcd#18514
    "distributed-tracing-sampling-rate": (Version(3, 5, 11),),  # etcd#16951
    "snapshot-catchup-entries": (Version(3, 5, 14),),  # etcd#17808
    "warning-apply-duration": (Version(3, 4, 16), Version(3, 5, 0)),  # etcd#12448
    "warning-unary-request-duration": _3_6,
    "watch-progress-notify-interval": PROGRESS_NOTIFY,
}
"""Flags that lost the prefix `experimental-` in 3.6, and the first releases that had them with the prefix."""

_GATED: Final = {
    "compact-hash-check-enabled": (COMPACT_HASH_CHECK, "CompactHashCheck"),
    "enable-lease-checkpoint": (_3_4, "LeaseCheckpoint"),
    "enable-lease-checkpoint-persist": ((Version(3, 4, 20), Version(3, 5, 2)), "LeaseCheckpointPersist"),  # etcd#13508
    "initial-corrupt-check": (_3_4, "InitialCorruptCheck"),
    "stop-grpc-service-on-defrag": ((Version(3, 5, 14),), "StopGRPCServiceOnDefrag"),  # etcd#17914
    "txn-mode-write-with-shared-buffer": (_3_5, "TxnModeWriteWithSharedBuffer"),
}
"""Flags, without `experimental-`, that became feature gates in 3.6, and the first releases that had them as flags."""

_IN_ALL_RELEASES: Final = (
    "auth-token",
    "bcrypt-cost",
    "cors",
    "enable-grpc-gateway",
    "enable-pprof",
    "host-whitelist",
    "auto-compaction-mode",
    "auto-compaction-retention",
    "backend-batch-interval",
    "backend-batch-limit",
    "auto-tls",
    "cipher-suites",
    "client-cert-allowed-hostname",
    "client-crl-file",
    "peer-auto-tls",
    "peer-cert-allowed-cn",
    "peer-cert-allowed-hostname",
    "peer-crl-file",
    "grpc-keepalive-interval",
    "grpc-keepalive-min-time",
    "grpc-keepalive-timeout",
    "initial-election-tick-advance",
    "pre-vote",
    "strict-reconfig-check",
    "log-level",
    "log-outputs",
    "logger",
    "metrics",
    "max-request-bytes",
    "max-snapshots",
    "max-txn-ops",
    "max-wals",
)


class ValueSyntax(NamedTuple):
    """The values that a flag accepts."""

    expected: str  # A description of the values, for messages.
    pattern: str


BOOLEAN: Final = ValueSyntax("true or false", "1|0|t|f|T|F|true|false|TRUE|FALSE|True|False")
"""The spellings of strconv.ParseBool in Go."""
WHOLE_NUMBER: Final = ValueSyntax("a whole number", "0|[1-9](_?[0-9])*|0[xX](_?[0-9a-fA-F])+")
"""A decimal or hexadecimal integer. A leading 0 is refused, because etcd would read the number as octal."""
DURATION: Final = ValueSyntax(
    "a duration with a unit, such as 30s", r"0|(([0-9]+(\.[0-9]*)?|\.[0-9]+)(ns|[u\xb5\u03bc]s|ms|s|m|h))+"
)
"""A duration as Go's time.ParseDuration reads it, but without a sign."""
TEXT: Final = ValueSyntax("text", r".*")
UNKNOWN: Final = ValueSyntax("text, a number, true or false", r".*")
"""The syntax assumed for flags that are not in `FLAG_SUPPORT`: any value is accepted."""

_BOOLEANS: Final = (
    "auto-tls",
    "debug",
    "enable-distributed-tracing",
    "enable-grpc-gateway",
    "enable-log-rotation",
    "enable-pprof",
    "enable-v2",
    "initial-election-tick-advance",
    "memory-mlock",
    "next-cluster-version-compatible",
    "peer-auto-tls",
    "peer-skip-client-san-verification",
    "pre-vote",
    "socket-reuse-address",
    "socket-reuse-port",
    "strict-reconfig-check",
    *_GATED,
)
_WHOLE_NUMBERS: Final = (
    "auth-token-ttl",
    "backend-batch-limit",
    "bcrypt-cost",
    "bootstrap-defrag-threshold-megabytes",
    "compaction-batch-limit",
    "distributed-tracing-sampling-rate",
    "max-concurrent-streams",
    "max-learners",
    "max-request-bytes",
    "max-snapshots",
    "max-txn-ops",
    "max-wals",
    "proxy-dial-timeout",
    "proxy-failure-wait",
    "proxy-read-timeout",
    "proxy-refresh-interval",
    "proxy-write-timeout",
    "self-signed-cert-validity",
    "snapshot-catchup-entries",
)
_DURATIONS: Final = (
    "backend-batch-interval",
    "compact-hash-check-time",
    "compaction-sleep-interval",
    "corrupt-check-time",
    "downgrade-check-time",
    "grpc-keepalive-interval",
    "grpc-keepalive-min-time",
    "grpc-keepalive-timeout",
    "raft-read-timeout",
    "raft-write-timeout",
    "warning-apply-duration",
    "warning-unary-request-duration",
)
_SYNTAX_BY_FLAG: Final = {
    **dict.fromkeys(_BOOLEANS, BOOLEAN),
    **dict.fromkeys(_WHOLE_NUMBERS, WHOLE_NUMBER),
    **dict.fromkeys(_DURATIONS, DURATION),
}
"""The syntax that etcd's binaries require of each flag that is not free text, by name without `experimental-`."""

WATCH_PROGRESS_NOTIFY_INTERVAL: Final = "5s"
"""kubeadm's interval for progress notifications, which API servers need for consistent cached reads (KEP-2340)."""

MANAGED_FLAGS: Final = frozenset(
    (
        "name",
        "data-dir",
        "quota-backend-bytes",
        "snapshot-count",
        "election-timeout",
        "heartbeat-interval",
        "listen-client-urls",
        "listen-metrics-urls",
        "listen-peer-urls",
        "advertise-client-urls",
        "initial-advertise-peer-urls",
        "initial-cluster",
        "initial-cluster-state",
        "initial-cluster-token",
        "cert-file",
        "key-file",
        "trusted-ca-file",
        "client-cert-auth",
        "tls-min-version",
        "peer-cert-file",
        "peer-key-file",
        "peer-trusted-ca-file",
        "peer-client-cert-auth",
        "experimental-compact-hash-check-enabled",
        "experimental-initial-corrupt-check",
        "feature-gates",
        "experimental-watch-progress-notify-interval",
        "watch-progress-notify-interval",
    )
)
"""Every flag that the manifest itself sets, for any release. etcd_extra_args must not contain them."""


REFUSED_FLAGS: Final = {
    "config-file": "etcd then ignores every other flag",
    "discovery": "the members come from the inventory",
    "discovery-srv": "the members come from the inventory",
    "force-new-cluster": "it removes all other members",
    "unsafe-no-fsync": "a power cut then loses acknowledged writes",
    "wal-dir": "the Pod mounts only the data directory",
}
"""Flags that etcd_extra_args must not contain, each with the reason."""

_NEW_IN_3_5: Final = (
    "backend-bbolt-freelist-type",
    "self-signed-cert-validity",
    "v2-deprecation",
    "client-cert-file",
    "client-key-file",
    "peer-client-cert-file",
    "peer-client-key-file",
    "enable-log-rotation",
    "log-rotation-config-json",
    "raft-read-timeout",
    "raft-write-timeout",
    "socket-reuse-address",
    "socket-reuse-port",
)
_REMOVED_IN_3_6: Final = (
    "enable-v2",
    "experimental-enable-v2v3",
    "proxy",
    "proxy-dial-timeout",
    "proxy-failure-wait",
    "proxy-read-timeout",
    "proxy-refresh-interval",
    "proxy-write-timeout",
)

FLAG_SUPPORT: Final = {
    **dict.fromkeys((*_IN_ALL_RELEASES, *MANAGED_FLAGS), FlagSupport(_3_4)),
    **dict.fromkeys(_NEW_IN_3_5, FlagSupport(_3_5)),
    **dict.fromkeys(_REMOVED_IN_3_6, FlagSupport(_3_4, Version(3, 6, 0))),
    **dict.fromkeys((*_RENAMED, "log-format", "max-learners"), FlagSupport(_3_6)),
    "auth-token-ttl": FlagSupport((Version(3, 4, 10), Version(3, 5, 0))),  # etcd#11980
    "debug": FlagSupport(_3_4, Version(3, 5, 0), "log-level"),
    "experimental-backend-bbolt-freelist-type": FlagSupport(_3_4, Version(3, 5, 0), "backend-bbolt-freelist-type"),
    "feature-gates": FlagSupport(FEATURE_GATES),
    "listen-client-http-urls": FlagSupport(TLS_MIN_VERSION),  # This flag came in the same releases (etcd#15589).
    "log-output": FlagSupport(_3_4, Version(3, 5, 0), "log-outputs"),
    "log-package-levels": FlagSupport(_3_4, Version(3, 5, 0), "log-level"),
    "max-concurrent-streams": FlagSupport((Version(3, 4, 20), Version(3, 5, 5))),  # etcd#14251, etcd#14219
    "next-cluster-version-compatible": FlagSupport((Version(3, 4, 31),), Version(3, 5, 0)),  # etcd#17330
    "tls-max-version": FlagSupport(TLS_MIN_VERSION),
    "tls-min-version": FlagSupport(TLS_MIN_VERSION),
    **{f"experimental-{name}": FlagSupport(since, _NO_EXPERIMENTS, name) for name, since in _RENAMED.items()},
    **{
        f"experimental-{name}": FlagSupport(since, _NO_EXPERIMENTS, f"feature-gates={gate}")
        for name, (since, gate) in _GATED.items()
    },
}
"""The releases that accept each flag, by the flag's name without dashes. etcd may have other flags too.

Sources: what the binaries of 3.4 to 3.7 accept (tests/contract/test_etcd_flags.py), the dates in CHANGELOG-3.x.md, and
"Flags added" and "Flags removed" in upgrade_3_6.md and upgrade_3_7.md. If an early patch release added a flag, this
table only knows so if these sources list it.
"""

REMOVED_VALUES: Final = {
    ("discovery-fallback", "proxy"): Version(3, 6, 0),
    ("logger", "capnslog"): Version(3, 5, 0),
    ("v2-deprecation", "not-yet"): Version(3, 6, 0),
}
"""Values that a flag no longer accepts, with the first release that rejects them (server/etcdmain/config.go)."""


_INCOMPATIBLE_REPLACEMENTS: Final = ("log-level",)
"""Flags that replace a removed flag but take different values, so that the old value cannot be carried over."""


def knows_flag(version: Version, name: str) -> bool | None:
    """Return whether a release starts with a flag; None if this module does not know.

    Args:
        version: the release.
        name: name of the flag, without dashes.
    """
    if name.startswith("experimental-") and version >= _NO_EXPERIMENTS:
        return False
    support = FLAG_SUPPORT.get(name)
    if support is None:
        return None
    return has_feature(version, support.since) and (support.until is None or version < support.until)


def value_syntax(name: str) -> ValueSyntax:
    """Return which values a flag accepts."""
    return _SYNTAX_BY_FLAG.get(name.removeprefix("experimental-"), TEXT if name in FLAG_SUPPORT else UNKNOWN)


class FlagFault(NamedTuple):
    """A reason why etcd does not start with a flag. `flag` is the name without leading dashes."""

    flag: str
    expected: str
    found: str = ""
    remedy: str = ""


def flag_faults(flags: Mapping[str, str], version: Version) -> Iterator[FlagFault]:
    """Yield a fault for each flag that a release does not have, and for each value that it no longer accepts.

    Args:
        flags: flags from etcd_extra_args or from a whole manifest, by name without dashes.
        version: the release that would start with them.
    """
    for name, value in flags.items():
        removed_in = REMOVED_VALUES.get((name, value))
        if knows_flag(version, name) is False:
            support = FLAG_SUPPORT.get(name, FlagSupport(_3_4, _NO_EXPERIMENTS))
            history, remedy = _describe_support(support, version)
            yield FlagFault(name, f"a flag that etcd {version} knows", f"one {history}", remedy)
        elif removed_in is not None and version >= removed_in:
            found = f"{value}, which was removed in {removed_in}"
            yield FlagFault(name, f"a value that etcd {version} takes", found, "remove the flag from etcd_extra_args")


def tls_min_conflicts(flags: Mapping[str, str]) -> list[str]:
    """Return the flags that conflict with --tls-min-version, so that etcd does not start.

    See Config.Validate in server/embed/config.go: "cipher suites cannot be configured when only TLS1.3 is enabled".
    """
    lowest = flags.get("tls-min-version", "")
    highest = flags.get("tls-max-version", "")
    refused = {"cipher-suites": lowest == "TLS1.3", "tls-max-version": "" < highest < lowest}
    return [name for name, is_refused in refused.items() if is_refused and name in flags]


def _describe_support(support: FlagSupport, version: Version) -> tuple[str, str]:
    """Return two phrases for a message: when a flag was added or removed, and the remedy."""
    if support.until is None or version < support.until:
        since = " and ".join(map(str, support.since))
        return f"that was added in {since}", f"remove it from etcd_extra_args while etcd is {version}"
    if support.replacement.startswith("feature-gates="):
        gate = support.replacement.partition("=")[2]
        return (
            f"that was removed in {support.until} (it became the feature gate {gate})",
            "remove it from etcd_extra_args",
        )
    remedy = f"write {support.replacement} in its place" if support.replacement else "remove it from etcd_extra_args"
    return f"that was removed in {support.until}", remedy


def translate_flags(flags: Mapping[str, str], version: Version) -> tuple[dict[str, str | None], list[str]]:
    """Return the edits that replace renamed and removed flags for a release, and the reason for each edit.

    Args:
        flags: the present flags, by name without dashes.
        version: the release that will start with them.

    Returns:
        New values by name, with None for flags to remove; empty if nothing has to change.
    """
    changes: dict[str, str | None] = {}
    reasons = []
    gates = flags.get("feature-gates", "")
    for name, value in flags.items():
        support = FLAG_SUPPORT.get(name, FlagSupport(_3_4))
        removed_in = REMOVED_VALUES.get((name, value), support.until)
        new_name, _, gate = support.replacement.partition("=")
        if not (removed_in and version >= removed_in) and not (new_name and knows_flag(version, new_name)):
            continue
        changes[name] = None
        if gate:
            if f"{gate}=" not in gates:
                gates = ",".join(filter(None, (gates, f"{gate}={(value or 'true').lower()}")))
            changes[new_name] = gates
            reasons.append(f"--{name} is the feature gate {gate} now")
        elif new_name and new_name not in _INCOMPATIBLE_REPLACEMENTS:
            changes |= {} if new_name in flags else {new_name: value}
            reasons.append(f"--{name} is --{new_name} now")
        else:
            reasons.append(f"--{name}={value} is removed: etcd does not know it since {removed_in}")
    return changes, reasons


def unrecognized_flags(flags: Mapping[str, str], version: Version) -> tuple[str, ...]:
    """Return the flags that this module does not know for a release: they may be misspelt or new.

    Args:
        flags: flags from etcd_extra_args or from a whole manifest, by name without dashes.
        version: the release that would start with them.
    """
    return tuple(name for name in flags if knows_flag(version, name) is None)


def server_flags(version: Version, tls_min_version: str) -> dict[str, str]:
    """Return the flags that depend on the release: corruption checks, progress notification, minimum TLS version.

    Args:
        version: the release that gets the flags.
        tls_min_version: "TLS1.2" or "TLS1.3"; omitted if the release has no such flag.

    Returns:
        Flag names without dashes, and their values, in a fixed order.
    """
    flags: dict[str, str] = {}
    if has_feature(version, FEATURE_GATES):
        flags["feature-gates"] = "InitialCorruptCheck=true,CompactHashCheck=true"
        flags["watch-progress-notify-interval"] = WATCH_PROGRESS_NOTIFY_INTERVAL
    else:
        flags["experimental-initial-corrupt-check"] = "true"
        if has_feature(version, COMPACT_HASH_CHECK):
            flags["experimental-compact-hash-check-enabled"] = "true"
        if has_feature(version, PROGRESS_NOTIFY):
            flags["experimental-watch-progress-notify-interval"] = WATCH_PROGRESS_NOTIFY_INTERVAL
    if has_feature(version, TLS_MIN_VERSION):
        flags["tls-min-version"] = tls_min_version
    return flags


def is_on(flags: Mapping[str, str], name: str) -> bool:
    """Return whether a boolean flag is true, in any of Go's spellings. A flag without a value is true."""
    return flags.get(name, "false").lower() in {"", "1", "t", "true"}
