"""etcd's log as entries, in each of its formats."""

from __future__ import annotations

import json
import subprocess
from datetime import UTC, datetime

import pytest
from hypothesis import given
from hypothesis import strategies as st

from nornir_etcd import MemberLog
from nornir_etcd.etcd.log_entries import PROBE_FAILED, LogEntry, alarm_raised_at, fold_repeats, parse_log, peer_lost_at
from nornir_etcd.util.shell_scripts import load_scripts
from tests.effort import examples
from tests.unit.etcd.log_samples import line

AT = datetime(2026, 12, 25, 18, 22, 37, tzinfo=UTC)
LOST = "peer became inactive (message send to peer failed)"
REACHED = "peer became active"


@pytest.mark.parametrize(
    "text",
    [
        line("slow", error="EOF"),
        '{"level":"warn","ts":"2026-12-25T19:22:37.525+0100","logger":"raft","msg":"slow","error":"EOF"}',
        '2026-12-25T18:22:37.525802Z\twarn\trafthttp/peer.go:53\tslow\t{"error": "EOF"}',
        '2026-12-25T18:22:37.525802Z\twarn\traft\tetcdserver/zap_raft.go:77\tslow\t{"error": "EOF"}',
    ],
)
def test_zap_has_time_level_message_and_fields(text: str) -> None:
    assert list(parse_log([text])) == [LogEntry("slow", AT, "warn", {"error": "EOF"})]


def test_formats_without_fields() -> None:
    lines = [
        "2026-12-25 18:22:37.525802 W | rafthttp: lost",
        "2026-12-25T18:22:37.5Z\tinfo\ta.go:1\tready",
        "",
        "other",
    ]
    assert list(parse_log(lines)) == [
        LogEntry("rafthttp: lost", AT, "warn"),
        LogEntry("ready", AT, "info"),
        LogEntry("other"),
    ]


def test_the_stacks_of_a_panic_do_not_hide_it() -> None:
    stacks = [f"go.etcd.io/etcd/server.f{number}()" for number in range(200)]
    log = MemberLog("m", [line("starting"), "panic: invalid database", "", "goroutine 1 [running]:", *stacks], last=2)
    assert [(row["level"], row["message"]) for row in log] == [
        ("warn", "starting"),
        ("fatal", "panic: invalid database"),
    ]
    assert log.lines[-1] == stacks[-1]


def test_a_repeated_message_is_counted_but_hides_no_other_error() -> None:
    errors = ["dial 10.0.0.1:40001: EOF", "bad certificate", "dial 10.0.0.1:40002: EOF"]
    rows = fold_repeats(parse_log(line("rejected", second, error=error) for second, error in enumerate(errors)))
    assert [(entry.time.second, entry.error, count) for entry, count in rows] == [(1, errors[1], 1), (2, errors[2], 2)]


@pytest.mark.parametrize(
    ("events", "second"),
    [
        ([(LOST, 1), (REACHED, 2), (LOST, 30)], 30),
        ([(PROBE_FAILED, 20), (PROBE_FAILED, 25), (PROBE_FAILED, 30), (LOST, 33), (PROBE_FAILED, 35)], 20),
        ([(PROBE_FAILED, 5), (LOST, 33), (PROBE_FAILED, 35)], 33),  # an earlier failure
        ([(LOST, 20), (PROBE_FAILED, 25), (REACHED, 28), (LOST, 33)], 33),
        (
            [(REACHED, 2), (PROBE_FAILED, 45), (PROBE_FAILED, 50), (PROBE_FAILED, 55)],
            45,
        ),  # no power, and no timeout yet
        ([(REACHED, 2), (PROBE_FAILED, 10)], None),
        ([(PROBE_FAILED, 50), (PROBE_FAILED, 55)], None),  # it may have begun before the log
        ([], None),
    ],
)
def test_a_peer_is_gone_since_the_first_sign_of_its_last_failure(
    events: list[tuple[str, int]], second: int | None
) -> None:
    failure = {"remote_peer_id": "a", "error": "i/o timeout"}
    lines = [line(*event, **(failure if event[0] == PROBE_FAILED else {"peer_id": "a"})) for event in events]
    log = list(parse_log([*lines, line(LOST, 1, peer_id="b")]))
    assert peer_lost_at(log, "a", AT.replace(second=59).timestamp()) == (second and AT.replace(second=second))


def test_a_peer_that_has_not_been_probed_yet_has_not_failed() -> None:
    unprobed = [line(PROBE_FAILED, second, remote_peer_id="a", rtt="0s") for second in (23, 28, 33)]
    log = list(parse_log([line(REACHED, 18, peer_id="a"), *unprobed, line(LOST, 37, peer_id="a")]))
    assert peer_lost_at(log, "a", AT.replace(second=59).timestamp()) == AT


def test_an_alarm_is_raised_since_the_last_time() -> None:
    times = ((1, "NOSPACE"), (37, "NOSPACE"), (50, "CORRUPT"))
    log = list(parse_log(line("alarm raised", second, alarm=kind) for second, kind in times))
    assert (alarm_raised_at(log, "NOSPACE"), alarm_raised_at(log[:2], "CORRUPT")) == (AT, None)


def test_a_flood_of_probes_does_not_displace_what_came_before() -> None:
    before = [line("alarm raised", alarm="NOSPACE"), line(LOST, peer_id="a"), line("other")]
    flood = [line(PROBE_FAILED, remote_peer_id="a")] * 5000
    script = load_scripts(
        "observe/milestones.sh", lost=LOST, reached=REACHED, probed=PROBE_FAILED, raised="alarm raised"
    )
    log = "\n".join([*before, *flood, line(REACHED, peer_id="a"), *flood])
    done = subprocess.run(  # noqa: S603 - the script under test
        ["/bin/sh", "-c", f"{script}\nmilestones"], input=log, capture_output=True, text=True, check=True
    )
    assert done.stdout.splitlines() == [*before[:2], *flood[:200], line(REACHED, peer_id="a"), *flood[:200]]


def test_a_key_that_quotes_such_a_message_dates_nothing() -> None:
    log = list(parse_log([line("apply request took too long", request=line(LOST, peer_id="a"), peer_id="a")]))
    assert peer_lost_at(log, "a", 0) is None


VALUES = st.recursive(st.none() | st.floats() | st.text() | st.just("9999-99-99T00:00:00Z"), st.lists, max_leaves=3)
FIELDS = st.dictionaries(st.sampled_from(["level", "ts", "msg", "error", "x"]), VALUES).map(json.dumps)


@pytest.mark.costly
@examples(100)
@given(st.lists(st.text() | FIELDS, max_size=4))
def test_any_log_is_shown_as_text(lines: list[str]) -> None:
    log = MemberLog("m", lines, last=10)
    assert len(log) <= len(lines)
    assert "\x1b" not in str(log) + log._repr_html_()
    assert log._repr_html_().count("<script") == 1
