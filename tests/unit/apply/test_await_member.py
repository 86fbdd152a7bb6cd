"""Which lines of a container's log are shown if a step failed."""

from __future__ import annotations

from dataclasses import replace
from types import SimpleNamespace

import pytest

from nornir_etcd.apply.deployment import await_member
from nornir_etcd.apply.deployment.await_member import LOG_LINES, _explaining_lines
from nornir_etcd.model.state import cluster_state
from tests.unit.builders import deployed

REASON = '{"level":"panic","msg":"failed to create WAL","error":"no space left on device"}'


def test_a_short_log_is_shown_whole() -> None:
    lines = [f"line {number}" for number in range(20)]
    assert _explaining_lines(lines) == lines


def test_a_long_log_is_shown_by_its_beginning_and_its_end() -> None:
    lines = [f"line {number}" for number in range(100)]
    assert _explaining_lines(lines) == [*lines[:3], "...", *lines[-17:]]


def test_a_log_whose_beginning_was_not_read_is_shown_by_its_end() -> None:
    lines = [f"line {number}" for number in range(LOG_LINES)]
    assert _explaining_lines(lines) == lines[-17:]


def test_the_reason_of_a_panic_is_shown_though_its_stack_comes_after_it() -> None:
    lines = [*(f'{{"level":"info","msg":"{number}"}}' for number in range(30)), REASON, *["\tgoroutine"] * 40]
    assert _explaining_lines(lines) == [*lines[:3], "...", REASON, "...", *["\tgoroutine"] * 17]


@pytest.mark.parametrize(("restarts", "expected"), [(2, ["no such flag"]), (0, [])])
def test_the_empty_log_of_a_member_that_has_just_restarted_is_read_again(monkeypatch, restarts, expected):
    world = deployed()
    member = cluster_state(world.cluster, world.observe()).members[0]
    member = replace(member, host=replace(member.host, containers=(replace(member.host.container, attempt=restarts),)))
    logs = iter([[], ["no such flag"]])
    monkeypatch.setattr(await_member, "_read_newest_log", lambda *_: (member, next(logs)))
    monkeypatch.setattr(await_member, "LOG_REPEAT_SECONDS", 0)
    assert await_member.container_log(SimpleNamespace(host=None), world.cluster).result == expected
