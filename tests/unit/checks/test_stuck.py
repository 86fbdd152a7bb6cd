"""What the output of a host about a silent etcd means."""

from __future__ import annotations

from dataclasses import replace

import pytest

from nornir_etcd.checks.members import stuck
from nornir_etcd.observe.stuck import parse_view
from tests.mentions import Mentions
from tests.unit.builders import deployed
from tests.unit.checks.seen import CRITICAL, OK, evidence

FULL = "limit 256\nfiles 227\nwaiting 5\n"


@pytest.mark.parametrize(
    ("output", "severity", "words"),
    [
        (
            FULL + 'client 213 210 "python3",pid=474\n',
            CRITICAL,
            ["227 of at most 256", "python3 (pid 474)", "210 of 213"],
        ),
        (FULL + "client 213 200 [fd00::7]\n", CRITICAL, ["restart the client fd00::7;"]),
        ("limit 256\nfiles 227\n", CRITICAL, ["accepts no new connection", "ss -tnp"]),
        ("limit 256\nfiles 227\nwaiting 0\n", OK, ["to spare"]),
        ("limit unlimited\nfiles 227\nwaiting 9\n", OK, ["to spare"]),
        (FULL + "thread 7 T 347 do_signal_stop \n", CRITICAL, ["stopped by a signal", "kill -CONT"]),
        ("thread 7 t 347 ptrace_stop \n", CRITICAL, ["debugger"]),
        ("thread 7 D 3 __refrigerator \n", CRITICAL, ["frozen"]),
        ("frozen\n", CRITICAL, ["frozen"]),
        (
            "thread 7 D 3 0 \nthread 8 D 4 jbd2_log_wait_commit /a/0.wal\n",
            CRITICAL,
            ["2 threads", "jbd2_log_wait_commit", "/a/0.wal"],
        ),
        ("thread 7 S 3 sock_alloc_send_pskb socket:[9]\n", CRITICAL, ["cannot write its log"]),
        ("thread 7 S 3 do_wait \n", OK, ["to spare"]),
    ],
)
def test_the_cause_is_named_and_nothing_else_is_one(output: str, severity: str, words: list[str]) -> None:
    facts = evidence(deployed())
    observation = replace(facts.state.observation, processes={"master-1": parse_view(output)})
    (finding,) = stuck.check(replace(facts, state=replace(facts.state, observation=observation)))
    assert (finding.severity, f"{finding.message} {finding.remedy}") == (severity, Mentions(*words))
