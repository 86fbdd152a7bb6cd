"""What a step writes is the text that the plan has shown; only what nobody could know then is put in."""

from __future__ import annotations

from types import SimpleNamespace
from typing import TYPE_CHECKING

import pytest

from nornir_etcd.apply.deployment import await_member, write
from nornir_etcd.model.definition import FirstStart, starts_alike
from nornir_etcd.model.member_state import MemberState
from nornir_etcd.model.observation import HostObservation
from nornir_etcd.workspace import templates
from tests.unit.builders import authority, deployed, make_cluster
from tests.unit.rendered import expected_text

if TYPE_CHECKING:
    from nornir_etcd.model.cluster import Cluster

START = FirstStart("master-1=https://192.0.2.11:2380,master-2=https://192.0.2.12:2380", joining=True)


def text_of(cluster: Cluster, trusted: bytes | None, start: FirstStart | None = None) -> str:
    member = MemberState.of(cluster.members[0], HostObservation("master-1"))
    return expected_text(member, cluster, templates=templates(), trusted=trusted, first_start=start)


@pytest.mark.parametrize("mode", ["manifest", "systemd"])
def test_a_planned_text_gets_the_new_ca_and_the_members_that_it_joins(
    mode: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    cluster = make_cluster(etcd_deploy_mode=mode)
    ca = authority().pem
    store = SimpleNamespace(read=lambda: SimpleNamespace(trusted=ca))
    monkeypatch.setattr(write, "store_of", lambda _cluster: store)
    member = MemberState.of(cluster.members[0], HostObservation("master-1"))
    planned = text_of(cluster, None)
    assert write.complete_definition(planned, member, cluster) == text_of(cluster, ca)
    joined = write.complete_definition(planned, member, cluster, START)
    assert starts_alike(joined, text_of(cluster, ca, START)), "the next deploy restarts nothing"


@pytest.mark.parametrize(("former_age", "restarts"), [(100.0, True), (86400.0, False)])
def test_a_restart_is_required_only_if_the_manifest_was_replaced(
    former_age: float, *, restarts: bool, monkeypatch: pytest.MonkeyPatch
) -> None:
    """A manifest that somebody has only touched starts no other container."""
    world = deployed()
    world[1].former = "another manifest"
    world[1].former_age = former_age
    world[1].manifest_age = 100.0
    world[1].late = -50.0
    required = []
    monkeypatch.setattr(await_member, "await_member", lambda *_, restarted: required.append(restarted))
    task = SimpleNamespace(host=SimpleNamespace(name="master-1"))
    await_member.await_restart(task, world.cluster, world.observe())  # type: ignore[arg-type]  # only its name is used
    assert required == [restarts]
