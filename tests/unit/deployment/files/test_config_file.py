"""etcd's configuration file is read as etcd reads it, and an edit changes what was asked for and nothing else."""

from __future__ import annotations

import json
from typing import Any

import pytest
import yaml
from hypothesis import given
from hypothesis import strategies as st

from nornir_etcd.deployment.files.config_edit import edited_config
from nornir_etcd.deployment.files.config_file import config_flags
from nornir_etcd.deployment.files.config_keys import config_key_path, round_trip_value, typed_value
from tests.effort import examples
from tests.unit.deployment.files.config_samples import BLOCK, SHAPES

FLAGS = {
    "name": "m1",
    "quota-backend-bytes": "100",
    "proxy": "off",
    "proxy-refresh-interval": "30000",
    "cert-file": "/tls/server.crt",
    "client-cert-auth": "true",
    "peer-cert-file": "/tls/peer.crt",
    "log-outputs": "stderr",
    "cipher-suites": "A,B",
    "grpc-keepalive-interval": "60s",
    "auto-compaction-retention": "1",
}

_texts = st.text(st.characters(codec="utf-8"), min_size=1, max_size=8) | st.sampled_from(["true", "1", "~", "a: #b"])
_VALUES = {
    **dict.fromkeys(("name", "wal-dir", "metrics", "auto-compaction-retention"), _texts),
    **dict.fromkeys(("cert-file", "key-file", "peer-cert-file", "peer-key-file"), _texts),
    **dict.fromkeys(("quota-backend-bytes", "max-wals"), st.integers(0, 2**63 - 1).map(str)),
    **dict.fromkeys(("client-cert-auth", "pre-vote", "socket-reuse-port"), st.sampled_from(["true", "False", "1"])),
    **dict.fromkeys(("grpc-keepalive-interval", "corrupt-check-time"), st.sampled_from(["0", ".5h", "1m30s", "5us"])),
    **dict.fromkeys(("cipher-suites", "log-outputs"), st.sampled_from(["A", "A,B,C", "/log/a b"])),
}
CHANGES = st.fixed_dictionaries({}, optional={flag: st.none() | values for flag, values in _VALUES.items()})


def loaded(content: str) -> dict[str, Any]:
    """Return a file as a whole parser builds it, which knows nothing of flags."""
    document = next(yaml.safe_load_all(content.replace("\t", " ")))
    return {key.lower(): value for key, value in document.items()}


@pytest.mark.parametrize("shape", SHAPES)
def test_every_shape_has_the_same_flags(shape: str) -> None:
    assert config_flags(SHAPES[shape]) == FLAGS


@pytest.mark.parametrize(
    ("content", "flags"),
    [
        ("quota-backend-bytes: 8_000", {"quota-backend-bytes": "8000"}),
        ('{"quota-backend-bytes": 8e9}', {"quota-backend-bytes": "8000000000"}),
        ("max-wals: 0x10\nmax-snapshots: 010", {"max-wals": "16", "max-snapshots": "8"}),
        ("heartbeat-interval: 100\nproxy-dial-timeout: 1", {"heartbeat-interval": "100", "proxy-dial-timeout": "1"}),
        ("backend-batch-interval: 1500000000", {"backend-batch-interval": "1500ms"}),
        ("enable-v2: On\npre-vote: n\nname: no", {"enable-v2": "true", "pre-vote": "false", "name": "no"}),
        ("experimental-snapshot-catch-up-entries: 5", {"experimental-snapshot-catchup-entries": "5"}),
        ("peer-transport-security: {allowed-cn: [a, b]}", {"peer-cert-allowed-cn": "a,b"}),
        ("cert-file: /a\npeer-cert-file: /b\nclient-crl-file: /c\nconfig-file: /d", {}),  # etcd ignores these
        ("x: &x {cert-file: /a}\npeer-transport-security: {<<: [*x]}", {"peer-cert-file": "/a"}),
        ("&x {<<: *x, name: a}", {"name": "a"}),
    ],
)
def test_values_mean_what_they_mean_to_etcd(content: str, flags: dict[str, str]) -> None:
    assert config_flags(content) == flags


@pytest.mark.costly
@examples(500)
@given(st.sampled_from(sorted(SHAPES)), CHANGES)
def test_an_edit_reads_back_as_asked_and_keeps_all_else(shape: str, changes: dict[str, str | None]) -> None:
    before = SHAPES[shape]
    after = edited_config(before, changes)
    asked = {flag: value and round_trip_value(flag, value) for flag, value in changes.items()}
    assert config_flags(after) == {flag: value for flag, value in (FLAGS | asked).items() if value}
    assert edited_config(after, changes) == after

    expected = loaded(before)
    for flag, value in changes.items():
        *section, key = config_key_path(flag)
        if asked[flag] == FLAGS.get(flag):
            continue
        entries = expected.setdefault(section[0], {}) if section else expected
        if value is None:
            del entries[key]
        else:
            entries[key] = typed_value(flag, value)
    assert loaded(after) == expected
    comments = [line for line in before.splitlines() if line.strip().startswith("#")]
    assert set(comments) <= set(after.splitlines())
    if shape.startswith("json"):
        assert json.loads(after) == expected
    if shape == "windows":
        assert after.startswith("\ufeff")
        assert after.count("\n") == after.count("\r\n")


def test_only_the_lines_of_the_changed_flags_differ() -> None:
    changes = {"name": "m2", "key-file": "/k", "peer-key-file": "/p", "proxy": None, "corrupt-check-time": "1m"}
    assert edited_config(BLOCK, changes) == (
        BLOCK.replace("'m1'", '"m2"')
        .replace("  key-file:\n", '  key-file: "/k"\n')
        .replace('peer.crt"\n', 'peer.crt"\n  key-file: "/p"\n')
        .replace("proxy: off\n", "")
        .replace("# the end", "corrupt-check-time: 60000000000\n# the end")
    )


@pytest.mark.parametrize(
    ("before", "changes", "after"),
    [
        ("peer-transport-security:\n", {"peer-key-file": "/k"}, 'peer-transport-security: {"key-file": "/k"}\n'),
        ("peer-transport-security: {}", {"peer-key-file": "/k"}, 'peer-transport-security: {"key-file": "/k"}'),
        (
            "peer-transport-security: # a\n  key-file: /k\n",
            {"peer-key-file": None},
            "peer-transport-security: {} # a\n",
        ),
        ("name: a\n", {"name": None, "max-wals": "1"}, '{"max-wals": 1}'),
        ('{\n\t"name": "a",\n\t"max-wals": 1\n}', {"name": None}, '{\n\t"max-wals": 1\n}'),
        ("name: a\n", {"later-flag": "5", "later-switch": "true"}, "name: a\nlater-flag: 5\nlater-switch: true\n"),
    ],
)
def test_sections_are_filled_and_emptied(before: str, changes: dict[str, str | None], after: str) -> None:
    assert edited_config(before, changes) == after


SHARED = "name: a\nclient-transport-security: &tls\n  cert-file: /a\npeer-transport-security: *tls\n"


def test_a_file_with_an_alias_is_edited_beside_it() -> None:
    assert edited_config(SHARED, {"max-wals": "1"}) == f"{SHARED}max-wals: 1\n"


@pytest.mark.parametrize(
    ("changes", "cause"),
    [
        ({"cert-file": "/b"}, " cert-file.*alias shares"),
        ({"peer-cert-file": "/b"}, "alias.*line 4"),
        ({"peer-cert-file": None}, "an alias shares it"),
        ({"peer-crl-file": "/b"}, "peer-crl-file.*etcd ignores"),
        ({"peer-cert-allowed-cn": "a"}, "older releases"),
        ({"max-wals": "many"}, "expected a whole number for max-wals"),
        ({"corrupt-check-time": "5"}, "expected a duration with a unit"),
    ],
)
def test_what_etcd_would_not_read_as_asked_is_refused(changes: dict[str, str | None], cause: str) -> None:
    with pytest.raises(ValueError, match=cause):
        edited_config(SHARED, changes)


@pytest.mark.parametrize(
    ("content", "cause"),
    [
        ("", "no settings"),
        ("ETCD_NAME=a", "no settings"),
        ("a: 1\npassword: 'secret", "line 2"),
        ("- " * 2000, "too deeply"),
    ],
    ids=["empty", "variables", "open quote", "deep"],
)
def test_a_broken_file_is_reported_without_its_content(content: str, cause: str) -> None:
    with pytest.raises(ValueError, match=cause) as raised:
        config_flags(content)
    assert "secret" not in str(raised.value)


_PIECES = (
    *("name", "peer-transport-security", "key-file", ":", ": ", "\n", "\n  ", "- ", "? ", ",", "a", "1", " #"),
    *("{", "}", "[", "]", "&x ", "*x", "<<: ", "!!int ", "|", ">", '"', "'", "\r", "\t", "---\n", "\x85", "\0"),
)


@pytest.mark.costly
@examples(1000)
@given(
    st.lists(st.sampled_from(_PIECES), max_size=12).map("".join), st.sampled_from(["", "name: ", "name: a\n"]), CHANGES
)
def test_any_text_is_edited_or_refused_in_one_line(text: str, start: str, changes: dict[str, str | None]) -> None:
    try:
        flags = config_flags(edited_config(start + text, changes))
    except ValueError as error:
        assert len(str(error).splitlines()) == 1  # noqa: PT017 - either way is right
        return
    assert {flag: flags.get(flag) for flag in changes} == {
        flag: value and round_trip_value(flag, value) for flag, value in changes.items()
    }
