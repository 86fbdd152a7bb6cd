"""A runbook that changes nothing, on a cluster in memory."""

from __future__ import annotations

from typing import TYPE_CHECKING

from nornir_etcd import WholeInventory, members_status
from nornir_etcd.engine import reading
from tests.unit.builders import deployed
from tests.unit.engine.hosts import nornir

if TYPE_CHECKING:
    import pytest


def test_it_shows_the_members_and_changes_nothing(monkeypatch: pytest.MonkeyPatch) -> None:
    world = deployed()
    monkeypatch.setattr(reading, "observe", lambda *_, **__: world.observe())
    monkeypatch.setattr(reading, "observe_unlisted", lambda *_: {})
    nr = nornir()
    nr.inventory = WholeInventory(nr.inventory.hosts, nr.inventory.groups, nr.inventory.defaults)
    (cluster,) = members_status(nr).clusters
    assert (cluster.outcome, cluster.plan) == ("checked", [])
    assert all(any(name in note for note in cluster.notes) for name in world.names)
