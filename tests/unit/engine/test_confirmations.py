"""What an operator has agreed to."""

from __future__ import annotations

import pytest

from nornir_etcd.engine.options import Confirmations
from nornir_etcd.plan.step import Consent
from tests.unit.refused import Refused

NO_MARGIN = Consent("no-margin", "example", "one more failure would stop the cluster at m2: add-learner")
REPAIR = Consent("repair", "master-3", "the data of member 3 are lost: it is removed and joins again as a learner")


def test_what_was_not_confirmed_is_refused_with_the_option_that_confirms_it() -> None:
    assert Confirmations().refusal(NO_MARGIN) == Refused(
        "confirm.no_margin", "example", NO_MARGIN.text, "accept_no_margin=True"
    )
    assert Confirmations().refusal(REPAIR) == Refused("confirm.repair", "master-3", REPAIR.text, "repair=True")


def test_each_consent_is_for_its_own_kind_alone() -> None:
    assert Confirmations(accept_no_margin=True).refusal(NO_MARGIN) is None
    assert Confirmations(accept_no_margin=True).refusal(REPAIR)
    assert Confirmations(repair=True).refusal(REPAIR) is None
    assert Confirmations(repair=True).refusal(NO_MARGIN)


@pytest.mark.parametrize("answer", [True, False])
def test_a_repair_is_asked_for_and_a_lack_of_margin_is_not(*, answer: bool) -> None:
    """That one is said beforehand: nobody sees what hangs on it from a question in the midst of a run."""
    asked: list[str] = []

    def ask(question: str) -> bool:
        asked.append(question)
        return answer

    expected = Confirmations(ask=ask)
    assert (expected.refusal(REPAIR) is None) is answer
    assert expected.refusal(NO_MARGIN)
    assert asked == [f"master-3: {REPAIR.text}"]


def test_what_was_confirmed_beforehand_is_not_asked_for() -> None:
    def ask(question: str) -> bool:
        raise AssertionError(question)

    assert Confirmations(accept_no_margin=True, repair=True, ask=ask).refusal(REPAIR) is None
