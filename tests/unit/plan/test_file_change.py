"""What `put_file` changes, and what its diff shows."""

from __future__ import annotations

import base64
from typing import Any

import pytest
from hypothesis import given
from hypothesis import strategies as st

from nornir_etcd import InventoryError
from nornir_etcd.apply.hosts.file import content_of
from nornir_etcd.pki.keys import dump_key, make_key
from nornir_etcd.plan.file_change import Account, ExpectedFile, PresentFile, parse_mode, plan_file
from tests.effort import examples

ROOT = Account("root", 0)
KEY = dump_key(make_key("ecdsa-p256"))
HIDDEN = {
    "pem": KEY,
    "kubeconfig": b"client-key-data: " + base64.b64encode(KEY),
    "age": b"AGE-SECRET-KEY-1QQQ",
    "binary": b"\0",
    "latin-1": b"\xe9",
    "many lines": b"\n" * 2001,
    "large": b"a" * 300_000,
}


def planned(old: bytes | None, new: bytes, old_mode: int = 0o644, **options: Any) -> Any:
    present = None if old is None else PresentFile(content_of(old), old_mode, ROOT, ROOT)
    return plan_file(present, ExpectedFile("/etc/a", content_of(new), **options))


@pytest.mark.parametrize("mode", ["644", "0644", "0o644", 0o644])
def test_a_mode_is_octal(mode: object) -> None:
    assert parse_mode(mode) == 0o644


@pytest.mark.parametrize("mode", [644, 755, 600, 400, 440, 444, 500, -1, True, 6.4, "", "u=rw", "0648", "17777"])
def test_an_unclear_mode_is_refused(mode: object) -> None:
    with pytest.raises(InventoryError, match="0644"):
        parse_mode(mode)


def test_a_new_secret_is_private_and_a_new_owner_ends_setuid() -> None:
    changes = [planned(None, b"a"), planned(None, KEY), planned(None, b"a", secret=True)]
    assert [change.mode for change in changes] == [0o644, 0o600, 0o600]
    assert planned(b"a", b"b", 0o4755).mode == 0o4755
    assert planned(b"a", b"b", 0o4755, owner=Account("etcd", 998)).mode == 0o755


def test_a_new_secret_in_an_existing_file_is_hidden_from_other_users() -> None:
    changes = [planned(b"a", KEY, 0o644), planned(b"a", b"b", 0o644, secret=True), planned(b"a", KEY, mode=0o644)]
    assert [change.mode for change in changes] == [0o640, 0o640, 0o644]
    assert planned(KEY, KEY, 0o644) is None, "a runbook would restart its service for this change"


@pytest.mark.parametrize("kind", HIDDEN)
def test_either_side_can_keep_the_content_out_of_the_diff(kind: str) -> None:
    for old, new in ((HIDDEN[kind], b"a"), (b"a", HIDDEN[kind]), (None, HIDDEN[kind])):
        assert len(planned(old, new, mode=0o644, secret=False).diff.splitlines()) == 3


@pytest.mark.parametrize(("old_mode", "mode"), [(0o600, None), (0o640, 0o644), (0o644, 0o600)])
def test_a_private_file_has_a_diff_only_on_request(old_mode: int, mode: int | None) -> None:
    assert "token" not in planned(b"token 1", b"token 2", old_mode, mode=mode).diff
    assert "-token 1" in planned(b"token 1", b"token 2", old_mode, mode=mode, secret=False).diff


def test_a_changed_password_is_masked() -> None:
    assert planned(b"DB_PASSWORD=a\n", b"DB_PASSWORD=b\n").diff.endswith("-DB_PASSWORD=***\n+DB_PASSWORD=***\n")


@pytest.mark.costly
@examples(200)
@given(st.text("a \r\n\f\ufeff", max_size=4), st.text("a \r\n\f\ufeff", max_size=4))
def test_any_difference_has_a_hunk(old: str, new: str) -> None:
    change = planned(old.encode(), new.encode())
    assert change is None if old == new else "\n@@ " in change.diff
