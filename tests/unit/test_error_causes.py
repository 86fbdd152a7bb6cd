"""An error names a cause without the word "found", which is for a value beside an expected one."""

import pytest

from nornir_etcd.exceptions import StepFailed
from nornir_etcd.model.refusal import Refusal


@pytest.mark.parametrize(
    ("expected", "found", "line"),
    [
        ("", "Permission denied", "node-1: ca.pem: Permission denied; correct it"),
        ("mode 0600", "mode 0644", "node-1: ca.pem: expected mode 0600, found mode 0644; correct it"),
        ("", "", "node-1: ca.pem; correct it"),
    ],
)
def test_an_error_and_its_refusal_have_the_same_line(expected: str, found: str, line: str) -> None:
    error = StepFailed("ca.pem", host="node-1", expected=expected, found=found, remedy="correct it")
    assert str(error) == line
    assert str(Refusal.of("host.unreadable", error)) == line
