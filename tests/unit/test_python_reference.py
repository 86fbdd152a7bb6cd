"""docs/python-reference.md names every field of a report, and nothing that does not exist."""

from __future__ import annotations

import re
from operator import attrgetter

import pytest
from pydantic import BaseModel

import nornir_etcd
from nornir_etcd import Check, MemberLog
from nornir_etcd.model.state import cluster_state
from tests.signatures import attributes
from tests.unit.builders import deployed
from tests.unit.program import ROOT

PAGE = (ROOT / "docs" / "python-reference.md").read_text(encoding="utf-8")
NAMES = {
    kind: re.findall(r"`([\w.]+)", " ".join(row.split(" | ")[0] for row in rows.splitlines()))
    for kind, rows in re.findall(r"^\| `(\w+)` \| meaning \|\n.*\n((?:\|.*\n)+)", PAGE, re.MULTILINE)
}
MODELS = [name for name in nornir_etcd.__all__ if isinstance(getattr(nornir_etcd, name), type(BaseModel))]


@pytest.mark.parametrize("name", MODELS)
def test_it_has_exactly_what_a_part_of_a_report_offers(name: str) -> None:
    model = getattr(nornir_etcd, name)
    assert set(NAMES[name]) == set(attributes(model))


def test_what_it_promises_to_checks_and_of_logs_exists() -> None:
    world = deployed()
    member = cluster_state(world.cluster, world.observe()).members[0]
    for name, value in {"MemberState": member, "Check": Check, "MemberLog": MemberLog("m", [], 1)}.items():
        assert attrgetter(*NAMES[name])(value)
    for label, value in {
        "status": member.status,
        "entry": member.entry,
        "host.container": member.host.container,
    }.items():
        (row,) = re.findall(rf"^\| `{label}` \| (.*`None`.*)", PAGE, re.MULTILINE)
        assert attrgetter(*set(re.findall(r"`(\w+)`", row)) - {"None"})(value)
