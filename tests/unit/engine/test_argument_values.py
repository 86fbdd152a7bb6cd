"""A program can pass to a runbook what a user can type."""

from __future__ import annotations

from datetime import timedelta
from inspect import signature

import pytest

from nornir_etcd import InventoryError
from nornir_etcd.runbooks.arguments import read_arguments
from nornir_etcd.runbooks.catalogue import commands
from tests.unit.engine.hosts import nornir

ANNOTATIONS = {name: kind for command in commands().values() for name, kind in command.__annotations__.items()}


@pytest.mark.parametrize(
    ("name", "value", "read"),
    [
        ("hosts", "a, b", ["a", "b"]),
        ("lost", ("a,b", "c"), ["a", "b", "c"]),
        ("hosts", "", ""),  # the run refuses it: it does not mean all
        ("check", "cert,member.*", ["cert", "member.*"]),
        ("without", ["backup prove", "renew"], ["backup", "prove", "renew"]),
        ("remove_joining", "0x0E9E05c52164694d,ab", ["e9e05c52164694d", "ab"]),
        *(("within", value, 28) for value in (28, "28", "4w", timedelta(days=28))),
        ("canary", "2", 2),
        ("min_severity", "WARNING", "warning"),
        ("purge", "False", False),
        ("purge", "yes", True),
        ("purge", None, None),
    ],
)
def test_text_is_read(name: str, value: object, read: object) -> None:
    assert read_arguments({name: value}, ANNOTATIONS) == {name: read}


def test_every_argument_that_cannot_be_read_has_its_line() -> None:
    wrong = {"within": "12h", "remove_joining": ["node-1"], "check": 5, "overrides": ["password=hunter2"]}
    with pytest.raises(InventoryError) as caught:
        read_arguments(wrong, ANNOTATIONS)
    assert len(caught.value.problems) == len(wrong)
    assert "hunter2" not in str(caught.value)


@pytest.mark.parametrize("name", commands())
def test_no_switch_of_a_runbook_takes_any_text_for_true(name: str) -> None:
    runbook = commands()[name]
    for parameter in signature(runbook).parameters.values():
        if isinstance(parameter.default, bool) or parameter.name == "dry_run":
            with pytest.raises(InventoryError, match="expected True or False, found 'never'"):
                runbook(nornir(), hosts="nobody", **{parameter.name: "never"})
