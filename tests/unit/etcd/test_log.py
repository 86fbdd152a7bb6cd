"""What etcd's crash log shows about its data. Real crash logs are in tests/contract/test_damage.py."""

from __future__ import annotations

import pytest

from nornir_etcd.etcd.log import (
    failed_initial_check,
    fatal_messages,
    find_damage,
    quoted_message,
    rejected_peer_addresses,
)
from tests.mentions import Mentions
from tests.unit.etcd.log_samples import DAMAGED, END, NEW, OLD, capnslog, differs, zap

ELSE = (
    zap("panic", "failed to open database", "open /var/lib/etcd/member/snap/db: permission denied"),
    zap("panic", "failed to open database", "version mismatch"),
    zap("panic", "failed to open database", "timeout"),
    zap("panic", "failed to commit tx", "write /var/lib/etcd/member/snap/db: no space left on device"),
    zap("fatal", "failed to open WAL", "read 0.wal: input/output error (walpb: crc mismatch)"),
    zap("fatal", "discovery failed", "member 31852a25f5c87f17 has already been bootstrapped"),
    zap("fatal", "discovery failed", "listen tcp 192.0.2.11:2380: bind: address already in use"),
    capnslog("C", "wal: max entry size limit exceeded"),
    "unexpected fault address 0x7f2e2c030000",
    "fatal error: fault",
    "flag provided but not defined: -no-such-flag",
    # Not the word with which it ended, but what somebody has put somewhere.
    zap("warn", "apply request took too long", request='key:"walpb: crc mismatch"'),
    zap("panic", "failed to update", "not ours", request="walpb: crc mismatch"),
    capnslog("W", "walpb: crc mismatch"),
    "walpb: crc mismatch",
    "the panic: cannot use none as id",
    '{"level":"fatal","error":"walpb: crc mismatch"',
    '["walpb: crc mismatch"]',
    "{" * 100_000,
    "",
)


@pytest.mark.parametrize("line", DAMAGED)
def test_the_crash_messages_of_an_etcd_with_damaged_data_are_recognized(line: str) -> None:
    lines = [zap("info", "starting an etcd server"), line, "goroutine 1 [running]:", "\tmain.main"]
    assert find_damage(lines)
    assert "\n" not in find_damage(lines).text


@pytest.mark.parametrize("line", ELSE)
def test_what_may_mean_something_else_is_no_damage(line: str) -> None:
    assert find_damage([zap("info", "starting an etcd server"), line]) is None


@pytest.mark.parametrize("line", DAMAGED)
def test_a_member_that_had_started_has_not_refused_to(line: str) -> None:
    assert find_damage([zap("info", "ready to serve client requests"), line]) is None


def test_the_evidence_quotes_etcd() -> None:
    assert find_damage([zap("fatal", "discovery failed", "walpb: crc mismatch")]).text == Mentions(
        "WAL", "checksum", "discovery failed: walpb: crc mismatch", lines=1
    )


def test_a_log_without_a_crash_message_gives_no_verdict() -> None:
    lines = [zap("info", "received signal; shutting down"), zap("error", "it goes on"), "text"]
    assert (fatal_messages(lines), find_damage(lines), failed_initial_check(lines), find_damage([])) == (
        [],
        None,
        None,
        None,
    )


def test_what_is_quoted_is_one_line_of_bearable_length() -> None:
    assert quoted_message(" a\n\tb ") == "a b"
    assert quoted_message("x" * 1000) == "x" * 200 + "..."


def test_the_initial_check_gives_the_hashes_of_the_peers() -> None:
    lines = [differs(1, ["https://a"]), differs(1, ["https://b"]), differs(2, ["https://c"]), END]
    silent = zap("warn", "failed hash kv request", **{"remote-peer-endpoint": "https://d"})
    asked = (zap("info", "recovered", **{"recovered-remote-peer-urls": [f"https://{name}"]}) for name in "abcde")
    check = failed_initial_check([*asked, silent, *lines])
    assert check.differing == ({"https://a", "https://b"}, {"https://c"})
    assert check.agreeing == {"https://e"}


def test_a_bad_address_is_damage_only_inside_the_database() -> None:
    fault = ["fatal error: fault", "goroutine 1 [running]:", "runtime.throw({0x1237620?, 0x0?})", "runtime.sigpanic()"]
    reading = "go.etcd.io/bbolt/internal/common.(*Page).FastCheck(0x7f6c02833000, 0x1e)"
    assert find_damage([*fault, reading]).is_in_database
    assert find_damage([*fault, "go.etcd.io/raft/v3.(*raft).Step(0xc0)", reading]) is None


@pytest.mark.parametrize(
    "lines",
    [
        [differs(1, ["https://a"])],  # it did not end for that
        [END],
        [capnslog("C", "ab7aabbd3294e45c found data inconsistency with peers")],
        [differs("1", ["https://a"]), END],
        [differs(1, "https://a"), END],
    ],
)
def test_a_log_without_a_peers_hash_has_no_initial_check(lines: list[str]) -> None:
    assert failed_initial_check(lines) is None


def test_addresses_that_a_peers_certificate_does_not_name_are_found_in_the_log() -> None:
    """As 3.5.16 and 3.4.23 write them; the names of the hosts and their addresses are others."""
    other = '{"level":"warn","msg":"rejected connection","remote-addr":"10.77.0.1:1","error":"EOF"}'
    assert rejected_peer_addresses((NEW, OLD, other)) == {"node-2": {"10.77.0.121"}, "node-3": {"10.77.0.122"}}


def test_a_crash_of_3_7_is_damage_only_after_a_wal_without_a_member_id() -> None:
    crash = "panic: runtime error: invalid memory address or nil pointer dereference"
    empty = zap("info", "restarting local member", **{"cluster-id": "0", "local-member-id": "0"})
    whole = zap("info", "restarting local member", **{"cluster-id": "c1", "local-member-id": "a1"})
    other = zap("info", "recovered/added member from store", **{"cluster-id": "0", "local-member-id": "0"})
    assert find_damage([empty, crash]).text == Mentions("WAL", "member ID 0", "runtime error")
    assert [find_damage(lines) for lines in ([crash], [empty], [whole, crash], [other, crash])] == [None] * 4
