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
"""The largest request (default of --max-request-bytes). etcd refuses a write that might exceed the quota."""


class FlagLife(NamedTuple):
    """The releases that know a flag."""

    since: tuple[Version, ...]  # the first release of each minor version that has it
    until: Version | None = None  # the first release that no longer knows it
    instead: str = ""  # its replacement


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

_ALWAYS: Final = (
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


class ValueForm(NamedTuple):
    """The values that a flag accepts."""

    expected: str  # for messages
    pattern: str


BOOLEAN: Final = ValueForm("true or false", "1|0|t|f|T|F|true|false|TRUE|FALSE|True|False")
"""The spellings of strconv.ParseBool in Go."""
WHOLE_NUMBER: Final = ValueForm("a whole number", "0|[1-9](_?[0-9])*|0[xX](_?[0-9a-fA-F])+")
"""etcd reads a leading 0 as the sign of an octal number, so it is left out."""
DURATION: Final = ValueForm(
    "a duration with a unit, such as 30s", r"0|(([0-9]+(\.[0-9]*)?|\.[0-9]+)(ns|[u\xb5\u03bc]s|ms|s|m|h))+"
)
"""What time.ParseDuration reads in Go, without a sign."""
TEXT: Final = ValueForm("text", r".*")
UNKNOWN: Final = ValueForm("text, a number, true or false", r".*")
"""Of flags that are not in `FLAG_LIVES`."""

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
_FORMS: Final = {
    **dict.fromkeys(_BOOLEANS, BOOLEAN),
    **dict.fromkeys(_WHOLE_NUMBERS, WHOLE_NUMBER),
    **dict.fromkeys(_DURATIONS, DURATION),
}
"""The forms of flags that do not take any text, without `experimental-`: what the binaries accept."""

WATCH_PROGRESS_NOTIFY_INTERVAL: Final = "5s"
"""The same value as kubeadm's. The API server needs it for consistent reads from its cache (KEP-2340)."""

OWN_FLAGS: Final = frozenset(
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
_GONE_IN_3_6: Final = (
    "enable-v2",
    "experimental-enable-v2v3",
    "proxy",
    "proxy-dial-timeout",
    "proxy-failure-wait",
    "proxy-read-timeout",
    "proxy-refresh-interval",
    "proxy-write-timeout",
)

FLAG_LIVES: Final = {
    **dict.fromkeys((*_ALWAYS, *OWN_FLAGS), FlagLife(_3_4)),
    **dict.fromkeys(_NEW_IN_3_5, FlagLife(_3_5)),
    **dict.fromkeys(_GONE_IN_3_6, FlagLife(_3_4, Version(3, 6, 0))),
    **dict.fromkeys((*_RENAMED, "log-format", "max-learners"), FlagLife(_3_6)),
    "auth-token-ttl": FlagLife((Version(3, 4, 10), Version(3, 5, 0))),  # etcd#11980
    "debug": FlagLife(_3_4, Version(3, 5, 0), "log-level"),
    "experimental-backend-bbolt-freelist-type": FlagLife(_3_4, Version(3, 5, 0), "backend-bbolt-freelist-type"),
    "feature-gates": FlagLife(FEATURE_GATES),
    "listen-client-http-urls": FlagLife(TLS_MIN_VERSION),  # the same releases: etcd#15589
    "log-output": FlagLife(_3_4, Version(3, 5, 0), "log-outputs"),
    "log-package-levels": FlagLife(_3_4, Version(3, 5, 0), "log-level"),
    "max-concurrent-streams": FlagLife((Version(3, 4, 20), Version(3, 5, 5))),  # etcd#14251, etcd#14219
    "next-cluster-version-compatible": FlagLife((Version(3, 4, 31),), Version(3, 5, 0)),  # etcd#17330
    "tls-max-version": FlagLife(TLS_MIN_VERSION),
    "tls-min-version": FlagLife(TLS_MIN_VERSION),
    **{f"experimental-{name}": FlagLife(since, _NO_EXPERIMENTS, name) for name, since in _RENAMED.items()},
    **{
        f"experimental-{name}": FlagLife(since, _NO_EXPERIMENTS, f"feature-gates={gate}")
        for name, (since, gate) in _GATED.items()
    },
}
"""Flags with known releases, by name without dashes. etcd may have other flags too.

Sources: what the binaries of 3.4 to 3.7 accept (tests/contract/test_etcd_flags.py), the dates in CHANGELOG-3.x.md, and
"Flags added" and "Flags removed" in upgrade_3_6.md and upgrade_3_7.md. The early patch release that added a flag is
only known if it is listed."""

GONE_VALUES: Final = {
    ("discovery-fallback", "proxy"): Version(3, 6, 0),
    ("logger", "capnslog"): Version(3, 5, 0),
    ("v2-deprecation", "not-yet"): Version(3, 6, 0),
}
"""Values that a flag no longer accepts, with the first release that rejects them (server/etcdmain/config.go)."""


_OTHER_VALUES: Final = ("log-level",)
"""Replacements that do not take the value of the former flag."""


def knows_flag(version: Version, name: str) -> bool | None:
    """Return whether a release starts with a flag; None if this module does not know.

    Args:
        version: the release.
        name: name of the flag, without dashes.
    """
    if name.startswith("experimental-") and version >= _NO_EXPERIMENTS:
        return False
    life = FLAG_LIVES.get(name)
    if life is None:
        return None
    return has_feature(version, life.since) and (life.until is None or version < life.until)


def value_form(name: str) -> ValueForm:
    """Return which values a flag accepts."""
    return _FORMS.get(name.removeprefix("experimental-"), TEXT if name in FLAG_LIVES else UNKNOWN)


class FlagFault(NamedTuple):
    """Why etcd does not start with a flag. The flag has no dashes."""

    flag: str
    expected: str
    found: str = ""
    remedy: str = ""


def flag_faults(flags: Mapping[str, str], version: Version) -> Iterator[FlagFault]:
    """Yield why a release would not start with these flags.

    Args:
        flags: flags from etcd_extra_args or from a whole manifest, by name without dashes.
        version: the release that would start with them.
    """
    for name, value in flags.items():
        removed_in = GONE_VALUES.get((name, value))
        if knows_flag(version, name) is False:
            life = FLAG_LIVES.get(name, FlagLife(_3_4, _NO_EXPERIMENTS))
            history, remedy = _describe_support(life, version)
            yield FlagFault(name, f"a flag that etcd {version} knows", f"one {history}", remedy)
        elif removed_in is not None and version >= removed_in:
            found = f"{value}, which was removed in {removed_in}"
            yield FlagFault(name, f"a value that etcd {version} takes", found, "remove the flag from etcd_extra_args")


def refused_with_tls_min(flags: Mapping[str, str]) -> list[str]:
    """Return the flags with which etcd does not start because of its --tls-min-version.

    See Config.Validate in server/embed/config.go: "cipher suites cannot be configured when only TLS1.3 is enabled".
    """
    lowest = flags.get("tls-min-version", "")
    highest = flags.get("tls-max-version", "")
    refused = {"cipher-suites": lowest == "TLS1.3", "tls-max-version": "" < highest < lowest}
    return [name for name, is_refused in refused.items() if is_refused and name in flags]


def _describe_support(life: FlagLife, version: Version) -> tuple[str, str]:
    """Return which releases know the flag, and what to do."""
    if life.until is None or version < life.until:
        since = " and ".join(map(str, life.since))
        return f"that was added in {since}", f"remove it from etcd_extra_args while etcd is {version}"
    if life.instead.startswith("feature-gates="):
        gate = life.instead.partition("=")[2]
        return f"that was removed in {life.until} (it became the feature gate {gate})", "remove it from etcd_extra_args"
    put = f"write {life.instead} in its place" if life.instead else "remove it from etcd_extra_args"
    return f"that was removed in {life.until}", put


def translate_flags(flags: Mapping[str, str], version: Version) -> tuple[dict[str, str | None], list[str]]:
    """Return how flags have to change for a release, and the reason for each.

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
        life = FLAG_LIVES.get(name, FlagLife(_3_4))
        removed_in = GONE_VALUES.get((name, value), life.until)
        new, _, gate = life.instead.partition("=")
        if not (removed_in and version >= removed_in) and not (new and knows_flag(version, new)):
            continue
        changes[name] = None
        if gate:
            if f"{gate}=" not in gates:
                gates = ",".join(filter(None, (gates, f"{gate}={(value or 'true').lower()}")))
            changes[new] = gates
            reasons.append(f"--{name} is the feature gate {gate} now")
        elif new and new not in _OTHER_VALUES:
            changes |= {} if new in flags else {new: value}
            reasons.append(f"--{name} is --{new} now")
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
    """Whether a switch is set, in any spelling of Go. Without a value, it is."""
    return flags.get(name, "false").lower() in {"", "1", "t", "true"}
