"""The life of etcd's flags, as data."""

from __future__ import annotations

import pytest
from hypothesis import given
from hypothesis import strategies as st

from nornir_etcd.etcd.flags import (
    FLAG_SUPPORT,
    MANAGED_FLAGS,
    flag_faults,
    knows_flag,
    server_flags,
    unrecognized_flags,
)
from nornir_etcd.etcd.versions import Version, parse_version

releases = st.builds(Version, st.just(3), st.integers(4, 7), st.integers(0, 60))


@pytest.mark.parametrize(
    ("flag", "value", "version", "fault"),
    [
        ("enable-v2", "true", "3.5.33", ""),
        ("enable-v2", "false", "3.6.0", "removed in 3.6.0"),
        ("experimental-enable-v2v3", "/v2", "3.6.0", "removed in 3.6.0"),
        ("experimental-anything-at-all", "", "3.7.0", "removed in 3.7.0"),
        ("experimental-enable-lease-checkpoint", "true", "3.7.1", "the feature gate LeaseCheckpoint"),
        ("corrupt-check-time", "1h", "3.5.33", "added in 3.6.0"),
        ("corrupt-check-time", "1h", "3.6.0", ""),
        ("max-concurrent-streams", "1", "3.4.19", "added in 3.4.20 and 3.5.5"),
        ("max-concurrent-streams", "1", "3.4.20", ""),
        ("max-concurrent-streams", "1", "3.5.4", "added in"),
        ("max-concurrent-streams", "1", "3.7.1", ""),
        ("debug", "", "3.5.0", "write log-level in its place"),
        ("logger", "capnslog", "3.4.35", ""),
        ("logger", "capnslog", "3.5.0", "removed in 3.5.0"),
        ("logger", "capnslog", "3.5.33", "a value that etcd 3.5.33 takes"),
        ("v2-deprecation", "not-yet", "3.6.14", "removed in 3.6.0"),
        ("v2-deprecation", "write-only", "3.6.14", ""),
        ("no-such-flag", "", "3.6.14", ""),
    ],
)
def test_a_flag_is_held_against_the_release(flag: str, value: str, version: str, fault: str) -> None:
    found = tuple(flag_faults({flag: value, "pre-vote": "true"}, parse_version(version)))
    assert len(found) == bool(fault)
    assert all(any(fault in part for part in flag_fault) for flag_fault in found)


@given(releases)
def test_a_release_knows_the_flags_that_the_manifest_gives_it(version: Version) -> None:
    flags = dict.fromkeys(MANAGED_FLAGS & set(server_flags(version, "TLS1.2")), "true")
    common = {name: "" for name in MANAGED_FLAGS if not name.startswith(("experimental-", "feature-", "tls-", "wat"))}
    assert not list(flag_faults(flags | common, version))
    assert unrecognized_flags(flags | common, version) == ()


@given(st.sampled_from(sorted(FLAG_SUPPORT)), releases, releases)
def test_a_flag_that_is_gone_stays_gone(name: str, one: Version, other: Version) -> None:
    until = FLAG_SUPPORT[name].until
    low, high = sorted((one, other))
    if until and low >= until:
        assert knows_flag(high, name) is False
