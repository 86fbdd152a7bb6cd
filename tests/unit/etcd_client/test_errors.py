"""What etcd's refusals mean to one who wants to know whether to ask again."""

from __future__ import annotations

import pytest

from nornir_etcd.etcd_client import errors
from nornir_etcd.etcd_client.errors import explain_rpc_error
from nornir_etcd.exceptions import EtcdError, EtcdRefused


def refused(text: str, code: str = "FAILED_PRECONDITION") -> EtcdError:
    return explain_rpc_error(code, text, endpoint="192.0.2.1:2379", timeout=1)


def test_a_text_that_is_a_prefix_of_another_is_distinguished_from_it() -> None:
    assert errors.LEARNER_NOT_READY.startswith(errors.NOT_A_LEARNER)
    assert errors.is_refusal(refused(errors.NOT_A_LEARNER), errors.NOT_A_LEARNER)
    assert not errors.is_refusal(refused(errors.LEARNER_NOT_READY), errors.NOT_A_LEARNER)
    assert not errors.is_refusal(refused(errors.NOT_A_LEARNER), errors.LEARNER_NOT_READY)


@pytest.mark.parametrize("text", errors.REMEDIES)
def test_every_refusal_has_its_remedy_in_one_line(text: str) -> None:
    error = refused(text)
    assert isinstance(error, EtcdRefused)
    assert str(error) == f"etcd at 192.0.2.1:2379: FAILED_PRECONDITION {text}; {errors.REMEDIES[text]}"


@pytest.mark.parametrize(
    ("code", "text", "ripens", "doubtful"),
    [
        ("FAILED_PRECONDITION", errors.LEARNER_NOT_READY, True, False),
        ("UNAVAILABLE", errors.UNHEALTHY, True, False),
        ("UNAVAILABLE", errors.NO_LEADER, True, False),
        ("UNAVAILABLE", errors.LEADER_CHANGED, True, False),
        ("FAILED_PRECONDITION", errors.TOO_MANY_LEARNERS, False, False),
        ("NOT_FOUND", errors.MEMBER_NOT_FOUND, False, False),
        ("PERMISSION_DENIED", "etcdserver: permission denied", False, False),
        ("UNIMPLEMENTED", "unknown method MemberPromote", False, False),
        ("UNAVAILABLE", errors.STOPPED, False, True),
        ("UNAVAILABLE", "etcdserver: request timed out, possibly due to previous leader failure", False, True),
        ("UNKNOWN", "raft proposal dropped", False, True),
        ("CANCELLED", "RST_STREAM", False, True),
        ("DEADLINE_EXCEEDED", "Deadline Exceeded", False, True),
        ("UNAVAILABLE", "Socket closed", False, True),
    ],
)
def test_transient_errors_and_uncertain_outcomes_are_distinguished(
    code: str, text: str, *, ripens: bool, doubtful: bool
) -> None:
    error = refused(text, code)
    assert (errors.is_temporary(error), errors.may_have_taken_effect(error)) == (ripens, doubtful)
