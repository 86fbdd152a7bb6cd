"""A step's reason is true for the member that it is about."""

import pytest

from nornir_etcd.plan.deployment.rolling_restart import plan_starts
from tests.mentions import Mentions
from tests.unit.builders import authority, deployed, empty_store
from tests.unit.plan.restores import BACKUP, planned, running


def test_a_restore_that_brings_the_old_ca_back_announces_no_new_one() -> None:
    world = running()
    world.store = empty_store()
    _, plan = planned(world, BACKUP._replace(cas=(authority().pem,)))
    assert {step.reason for step in plan.steps if step.action == "issue-certificate"} == {"its certificate: missing"}


@pytest.mark.parametrize(("mode", "noun"), [("manifest", "manifest"), ("systemd", "service configuration")])
def test_only_a_static_pod_has_a_manifest(mode: str, noun: str) -> None:
    world = deployed(etcd_deploy_mode=mode)
    world[1].up = False
    waves, _ = plan_starts(world.state, {"master-1": "a diff"})
    assert [step.reason for wave in waves for step in wave] == [Mentions("down", noun, "differs")]
