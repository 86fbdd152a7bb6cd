"""The list of checks: it has exactly those that exist."""

from __future__ import annotations

from collections import Counter

import pytest

from nornir_etcd.checks import KINDS, VERIFY_KINDS
from nornir_etcd.checks.kinds import BOTH, Check, Kind
from nornir_etcd.settings.defaults import Settings
from nornir_etcd.unknown import Unknown
from tests.unit.builders import deployed
from tests.unit.checks.seen import findings

EVERY = pytest.mark.parametrize("kind", KINDS, ids=lambda kind: kind.code)


def test_a_code_is_declared_once() -> None:
    assert [code for code, count in Counter(kind.code for kind in KINDS).items() if count > 1] == []


def test_verify_makes_all_but_preflight_slowness_and_those_of_nightly() -> None:
    assert set(KINDS) - set(VERIFY_KINDS) == {
        kind for kind in KINDS if kind.code.startswith(("preflight.", "slow.", "runbook."))
    }


@EVERY
def test_a_kind_states_its_question_in_one_line(kind: Kind) -> None:
    assert kind.asks.endswith("?")
    assert kind.asks == " ".join(kind.asks.split())
    assert kind.code == kind.code.lower()
    assert "." in kind.code
    assert kind.reads <= BOTH
    assert kind.worst in ("advice", "warning", "critical")


@EVERY
def test_the_settings_of_a_kind_are_variables_and_its_rule_is_a_source(kind: Kind) -> None:
    assert set(kind.settings) <= set(Settings.model_fields)
    assert not kind.rule or kind.rule == kind.rule.strip()


def test_what_a_healthy_cluster_has_is_declared() -> None:
    assert {code for code, _ in findings(deployed())} <= {kind.code for kind in VERIFY_KINDS}


def test_a_value_with_a_limit_names_its_measure_and_a_doubt_has_none() -> None:
    check = Check("member.slow", "master-1", None)  # type: ignore[arg-type]  # no fact is read
    assert check.at_most("5 ms", "took 7 ms", "wait", exceeded=True).measure == "member.slow"
    assert check.measuring("round trip").ok("took 1 ms").measure == "round trip"
    check.maybe(Unknown("no answer"))
    assert check.measuring("round trip").ok("took 1 ms").measure == ""
