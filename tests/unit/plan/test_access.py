"""What is planned and reported while members refuse the controller."""

from __future__ import annotations

from typing import TYPE_CHECKING

import pytest

from nornir_etcd.engine.preflight import Preflight
from nornir_etcd.etcd_client.access import denial_from_error
from nornir_etcd.etcd_client.errors import explain_rpc_error
from nornir_etcd.model.denial import Denial
from nornir_etcd.model.state import ClusterState, cluster_state
from nornir_etcd.plan.gate.question import Question
from nornir_etcd.plan.safe_to_stop import evaluate_stop
from nornir_etcd.plan.step import Plan
from nornir_etcd.unknown import Unknown
from tests.refusal_lines import as_line
from tests.unit.builders import ABSENT, deployed
from tests.unit.checks.seen import CRITICAL, endpoint, findings
from tests.unit.commands import (
    APISERVERS,
    BACKUP,
    CERTS,
    DEPLOY,
    MAINTAIN,
    MEMBERS,
    MOVE_LEADER,
    RECOVER,
    RESTORE,
    ROTATE,
    UPGRADE,
    command_of,
)

if TYPE_CHECKING:
    from nornir_etcd.engine.command import Command
    from tests.unit.builders import World

NO_USER = Denial("no user", "nornir-etcd")
BUSY = Denial("busy")
TLS = Denial("tls", error="it has expired")
REFUSALS = [NO_USER, Denial("no role", "reader"), Denial("no name", ""), BUSY]


def refusing(refusal: Denial, stopped: int = 0) -> World:
    """Return a cluster whose running members refuse their status. Only users are checked after a quorum's answer."""
    world = deployed()
    reason = Unknown(str(refusal.fault))
    for number in range(4 - stopped, 4):
        world[number].up = False
    for name in world.running:
        endpoint(world, name, status=reason, hash=reason, blind=reason, refusal=refusal)
        if not refusal.is_about_user:
            endpoint(world, name, read_seconds=reason, members=reason, alarms=reason)
    return world


def access_refusal(state: ClusterState, command: Command, planned: Plan) -> str:
    """Return why the preflight of a command refuses a plan while etcd refuses the controller."""
    access = (command.preflight or Preflight()).access
    return access(state, planned) if access else ""


def state_of(world: World) -> ClusterState:
    """Return the state as the controller sees it."""
    return cluster_state(world.cluster, world.seen)


@pytest.mark.parametrize("stopped", [0, 1])
@pytest.mark.parametrize("refusal", REFUSALS)
def test_every_change_but_of_certificates_is_refused_with_the_cause(refusal: Denial, stopped: int) -> None:
    state = state_of(refusing(refusal, stopped))
    for command in (DEPLOY, ROTATE, UPGRADE, MEMBERS, RESTORE, BACKUP, RECOVER, APISERVERS, MAINTAIN, MOVE_LEADER):
        assert as_line(access_refusal(state, command, Plan())) == f"example: {refusal.fault}"
    for command in (CERTS, command_of("certs")):
        assert as_line(access_refusal(state, command, Plan())) == ""
    judgement = evaluate_stop(Question("machine", state, "master-1"), accept_unknown=True)
    assert not judgement.safe
    assert str(refusal.fault) in judgement.reason


@pytest.mark.parametrize("stopped", [0, 1])
@pytest.mark.parametrize("refusal", [*REFUSALS, TLS])
def test_members_that_refuse_have_not_lost_their_quorum(refusal: Denial, stopped: int) -> None:
    found = findings(refusing(refusal, stopped))
    assert found["cluster.quorum", "example"].severity is not CRITICAL
    assert not [one for one in found.values() if "recover" in one.remedy]


def test_refused_handshakes_keep_the_data_and_let_deploy_renew_the_certificates() -> None:
    state = state_of(refusing(TLS))
    assert "it has expired" in as_line(access_refusal(state, RESTORE, Plan()))
    assert "it has expired" in as_line(access_refusal(state, RECOVER, Plan()))
    assert not access_refusal(state, DEPLOY, Plan())


@pytest.mark.parametrize("refusal", [NO_USER, BUSY, TLS])
def test_a_cluster_that_is_really_down_can_still_be_started(refusal: Denial) -> None:
    """No user can be created without a quorum."""
    world = refusing(refusal, stopped=2)
    assert not access_refusal(state_of(world), DEPLOY, Plan())
    assert findings(world)["cluster.quorum", "example"].severity is CRITICAL


def test_no_repair_begins_that_only_root_could_finish() -> None:
    """Older releases give their status to anyone."""
    world = deployed()
    world[3].up = False
    world[3].data = ABSENT
    endpoint(world, "master-1", refusal=NO_USER)
    repair = world.plan(command=MEMBERS)
    assert repair.steps
    assert as_line(access_refusal(state_of(world), MEMBERS, repair)) == f"example: {NO_USER.fault}"
    assert not access_refusal(state_of(world), MEMBERS, Plan())


@pytest.mark.parametrize(
    ("code", "text", "refusal"),
    [
        ("RESOURCE_EXHAUSTED", "etcdserver: too many requests", BUSY),
        ("INVALID_ARGUMENT", "etcdserver: user name is empty", Denial("no name")),
        ("UNAVAILABLE", "etcdserver: no leader", None),
        ("UNAVAILABLE", "missing selected ALPN property", None),
        ("DEADLINE_EXCEEDED", "Deadline Exceeded", None),
    ],
)
def test_only_errors_about_the_client_or_the_load_are_refusals(code: str, text: str, refusal: Denial | None) -> None:
    assert denial_from_error(explain_rpc_error(code, text, endpoint="192.0.2.11:2379", timeout=1), None) == refusal
