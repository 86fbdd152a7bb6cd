"""What verify finds while the CA is rotated: that it is, and nothing critical, after whichever step."""

from __future__ import annotations

from dataclasses import replace

import pytest

from nornir_etcd.plan.certificates.ca_rotation import RotationOptions
from tests.mentions import Mentions
from tests.unit.builders import World, deployed, empty_store
from tests.unit.checks.seen import CRITICAL, OK, SHARED_CA, UNKNOWN, WARNING, findings
from tests.unit.plan.ca_rotation import next_plan

MAX_ROUNDS = 20


def amiss(world: World) -> set[str]:
    """Return the codes of what is found to be wrong, as the controller sees it that has the folder."""
    world.cluster = replace(world.cluster, ca=world.store.trusted)
    found = findings(world)
    assert [one for one in found.values() if one.severity in {CRITICAL, UNKNOWN}] == []
    return {code for (code, _), one in found.items() if one.severity is WARNING and (code, WARNING) != SHARED_CA}


@pytest.mark.costly
def test_nothing_is_critical_after_any_step_of_a_rotation_and_it_is_reported_as_in_progress() -> None:
    world = deployed(etcd_ca="dedicated")
    assert amiss(world) == set()
    phases: list[str] = []
    for _ in range(MAX_ROUNDS):
        planned = next_plan(world)
        if not planned.steps:
            break
        for step in planned.steps:
            world.carry_out_step(step)
            found = amiss(world)
            # What deploy would write is another manifest, or another certificate, until the step that does it.
            assert found <= {"ca.rotation", "ca.unequal", "manifest.drift", "cert.placed"}, step.id
            told = findings(world)["ca.rotation", "example"]
            by_then = {node.trusts == world.store.trusted for node in world.nodes.values()}
            assert (told.severity is OK) == (by_then == {True} and told.evidence["phase"] == "settled"), step.id
            phases += [told.evidence["phase"]] if told.evidence["phase"] not in phases else []
    assert phases == ["trust-both", "new-leaves", "drop-old", "settled"]
    assert amiss(world) == set()


def test_a_rotation_that_waits_is_one_warning_that_shows_how_to_continue() -> None:
    world = deployed(etcd_ca="dedicated")
    for _ in range(MAX_ROUNDS):
        planned = next_plan(world, RotationOptions())
        world.carry_out(planned)
        if not planned.steps:
            break
    assert amiss(world) == {"ca.rotation"}
    told = findings(world)["ca.rotation", "example"]
    assert told.message == Mentions("phase 1 of 3", "both CAs", "old CA")
    assert told.remedy.startswith("run `nornir-etcd certs rotate-ca`")
    assert told.evidence["trusted"] == "example CA, etcd CA 0"


def test_a_missing_folder_is_unknown_and_that_of_another_tool_is_not_checked() -> None:
    world = deployed()
    assert findings(world)["ca.rotation", "example"].severity is OK
    world.store = empty_store()
    assert findings(world)["ca.rotation", "example"].severity is UNKNOWN
    assert ("ca.rotation", "example") not in findings(World(etcd_preset="kubeadm"))
