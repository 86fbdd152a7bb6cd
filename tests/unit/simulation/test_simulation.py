"""A run that starts with a healthy cluster ends with a healthy cluster, whatever the controller can see of it."""

from __future__ import annotations

import math
from contextlib import ExitStack
from typing import Literal
from unittest.mock import patch

import pytest
from hypothesis import given
from hypothesis import strategies as st

from tests.effort import examples
from tests.unit.simulation.truth import Change, Command, Truth, View

NUMBERS = st.frozensets(st.integers(1, 5), max_size=5)
SELDOM = st.one_of(st.just(frozenset[int]()), st.just(frozenset[int]()), NUMBERS)
VIEWS = st.one_of(st.just(View()), st.builds(View, NUMBERS, NUMBERS, NUMBERS, NUMBERS, SELDOM, SELDOM, st.booleans()))
NAMES = st.sampled_from(("deploy", "set", "set", "set", "certs", "force", "rotate", "upgrade", "members"))
ONE = st.one_of(st.just(0), st.integers(1, 5))
PARTS = st.one_of(st.just(math.inf), st.integers(0, 30))
CHANGES: tuple[Change, ...] = ("release", "member", "text", "touch")
OTHERS = st.one_of(st.just(frozenset[Change]()), st.just(frozenset[Change]()), st.frozensets(st.sampled_from(CHANGES)))
COMMANDS = st.builds(Command, NAMES, VIEWS, ONE, ONE, ONE, st.integers(0, 8), PARTS, OTHERS)


@pytest.mark.costly
@pytest.mark.parametrize("kind", ["ours", "kubeadm", "process", "docker"])
@examples(500)
@given(size=st.sampled_from((1, 3, 3, 5)), commands=st.lists(COMMANDS, min_size=1, max_size=5))
def test_a_healthy_cluster_stays_healthy(kind: str, size: int, commands: list[Command]) -> None:
    truth = Truth(kind, size)  # type: ignore[arg-type]  # one of its values
    for command in commands:
        truth.run(command)
        truth.assert_kept()


@pytest.mark.parametrize("kind", ["kubeadm", "process", "docker"])
def test_an_etcd_of_others_is_refused_in_the_first_run(kind: str) -> None:
    truth = Truth(kind, 3)  # type: ignore[arg-type]  # one of its values
    for name in ("deploy", "set", "certs", "force", "rotate", "upgrade", "members"):
        assert truth.run(Command(name)) == "refused"  # type: ignore[arg-type]  # one of its values


@pytest.mark.costly
def test_a_cluster_of_ours_is_worked_on_in_every_run() -> None:
    """Else the rule above would be kept by doing nothing."""
    truth = Truth("ours", 3)
    assert [truth.run(Command(name)) for name in ("deploy", "set", "force", "rotate", "deploy")] == [  # type: ignore[arg-type]
        "unchanged",
        "changed",
        "changed",
        "changed",
        "unchanged",
    ]


@pytest.mark.parametrize("what", CHANGES)
@pytest.mark.parametrize("name", ["deploy", "upgrade", "set", "members"])
def test_what_others_have_changed_well_is_kept(what: Change, name: Literal["deploy", "upgrade"]) -> None:
    """A manifest that is the same Pod stops no run. Another release, or another member, may be refused."""
    truth = Truth("ours", 3)
    works = {"unchanged", "changed"}
    assert truth.run(Command(name, others=frozenset({what}))) in (
        works if what in {"text", "touch"} else {"refused"} | works
    )
    assert what not in {"text", "touch"} or truth.run(Command("deploy")) == "unchanged"
    assert len(truth.live_list()) == 3 + (what == "member")


ALL = frozenset({1, 2, 3})
REFUSED = Command("set", View(refused=ALL, direct=True))


@pytest.mark.parametrize(
    ("rule", "otherwise", "size", "command"),
    [
        (
            "model.member_state.MemberState.is_surely_down",
            property(lambda member: member.endpoint.client_port is False),
            3,
            REFUSED,
        ),
        ("plan.deployment.rolling_restart.why_may_serve plan.gate.voters.why_may_serve", lambda *_: "", 3, REFUSED),
        ("apply.gate.ask_gate", lambda *_: (None, []), 3, Command("set", dying=3, dies_at=1)),
        ("apply.gate.restart_refusals", lambda *_: [], 5, Command("set", dying=3, dies_at=3)),
    ],
)
def test_without_one_of_its_rules_it_would_be_harmed(rule: str, otherwise: object, size: int, command: Command) -> None:
    """Else the simulation would pass whatever the program does."""
    Truth("ours", size).run(command)
    with ExitStack() as patches:
        for name in rule.split():
            patches.enter_context(patch(f"nornir_etcd.{name}", otherwise))
        with pytest.raises(AssertionError, match="together"):
            Truth("ours", size).run(command)
