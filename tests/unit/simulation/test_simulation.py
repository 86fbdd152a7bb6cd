"""A run that starts with a healthy cluster ends with a healthy cluster, whatever the controller can see of it."""

from __future__ import annotations

import math
from contextlib import ExitStack, contextmanager
from dataclasses import replace
from tempfile import TemporaryDirectory
from unittest.mock import patch

import pytest
from hypothesis import given
from hypothesis import strategies as st

from tests.effort import examples
from tests.unit.simulation.harness import SimulationFault
from tests.unit.simulation.truth import CALLS, Change, Command, Truth, View

pytestmark = pytest.mark.costly

MAX_LOOKS = 10
NUMBERS = st.frozensets(st.integers(1, 5), max_size=5)
SELDOM = st.one_of(st.just(frozenset[int]()), st.just(frozenset[int]()), NUMBERS)
VIEWS = st.one_of(st.just(View()), st.builds(View, NUMBERS, NUMBERS, NUMBERS, NUMBERS, SELDOM, SELDOM, st.booleans()))
NAMES = st.sampled_from(("deploy", "set", "set", "set", "certs", "force", "rotate", "upgrade", "members"))
ONE = st.one_of(st.just(0), st.integers(1, 5))
PARTS = st.one_of(st.just(math.inf), st.integers(0, 30))
CHANGES: tuple[Change, ...] = ("release", "member", "text", "touch")
OTHERS = st.one_of(st.just(frozenset[Change]()), st.just(frozenset[Change]()), st.frozensets(st.sampled_from(CHANGES)))
COMMANDS = st.builds(Command, NAMES, VIEWS, ONE, ONE, ONE, st.integers(0, MAX_LOOKS), PARTS, OTHERS)


@contextmanager
def healthy(kind, size):
    """Yield a new cluster. hypothesis only shrinks an example that fails with an `Exception`."""
    try:
        with TemporaryDirectory() as folder, Truth(folder, kind, size) as truth:
            yield truth
    except SimulationFault as fault:
        raise AssertionError(str(fault)) from fault


@pytest.mark.long
@pytest.mark.parametrize("kind", ["ours", "kubeadm", "process", "docker"])
@examples(500)
@given(size=st.sampled_from((1, 3, 3, 5)), commands=st.lists(COMMANDS, min_size=1, max_size=5))
def test_a_healthy_cluster_stays_healthy(kind: str, size: int, commands: list[Command]) -> None:
    with healthy(kind, size) as truth:
        for command in commands:
            truth.run(command)


@pytest.mark.parametrize("kind", ["kubeadm", "process", "docker"])
def test_an_etcd_of_others_is_refused_in_the_first_run(kind: str) -> None:
    with healthy(kind, 3) as truth:
        assert {name: truth.run(Command(name)) for name in CALLS} == dict.fromkeys(CALLS, "refused")


def test_a_cluster_of_ours_is_worked_on_in_every_run() -> None:
    """Else the rule above would be kept by doing nothing."""
    with healthy("ours", 3) as truth:
        ends = [truth.run(Command(name)) for name in ("deploy", "set", "force", "rotate", "deploy")]
    assert ends == ["unchanged", "changed", "changed", "changed", "unchanged"]


@pytest.mark.parametrize("what", CHANGES)
@pytest.mark.parametrize("name", ["deploy", "upgrade", "set", "members"])
def test_what_others_have_changed_well_is_kept(what: Change, name: str) -> None:
    """A manifest that is the same Pod stops no run. Another release, or another member, may be refused."""
    is_same_pod = what in {"text", "touch"}
    with healthy("ours", 3) as truth:
        end = truth.run(Command(name, others=frozenset({what})))
        assert end in {"unchanged", "changed"} or (end == "refused" and not is_same_pod)
        assert not is_same_pod or truth.run(Command("deploy")) == "unchanged"
        assert len(truth.voters) == 3 + (what == "member")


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
        ("apply.gate.ask_gate", lambda *_: (None, []), 3, Command("set", dying=3)),
        ("apply.gate.restart_refusals", lambda *_: [], 5, Command("set", dying=3)),
    ],
)
def test_without_one_of_its_rules_it_would_be_harmed(rule: str, otherwise: object, size: int, command: Command) -> None:
    """Else the simulation would pass whatever the program does."""

    def harm_of(command):
        try:
            with healthy("ours", size) as truth:
                truth.run(command)
        except AssertionError as error:
            return str(error)
        return ""

    # How often a run observes before a restart is up to the engine, so the member dies at each look in turn.
    commands = (replace(command, dies_at=look) for look in range(1, MAX_LOOKS))
    with ExitStack() as patches:
        for name in rule.split():
            patches.enter_context(patch(f"nornir_etcd.{name}", otherwise))
        harmful = next((command for command in commands if "together" in harm_of(command)), None)
    assert harmful
    assert harm_of(harmful) == ""
