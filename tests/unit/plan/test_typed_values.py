"""What the hosts decide about a typed version, and about extra flags."""

from __future__ import annotations

import json
from dataclasses import replace

import pytest

from nornir_etcd.engine.preflight import run_preflight
from nornir_etcd.plan.deployment.extra_flags import flag_refusals
from nornir_etcd.plan.upgrade.tags import with_running_tags
from tests.mentions import Mentions
from tests.unit.builders import NOW, deployed
from tests.unit.commands import DEPLOY, desired_by

IMAGE = "registry.ikubeops.local/ikubeops/etcd"


@pytest.mark.parametrize(
    ("running", "typed", "tag"),
    [
        ("3.5.16-0", "3.5.30", "3.5.30-0"),
        ("3.5.16-2", "v3.5.30", "3.5.30-0"),
        ("v3.5.16", "3.5.30", "v3.5.30"),
        ("3.5.16", "v3.5.30", "3.5.30"),
        ("3.5.16-0", "3.5.30-1", "3.5.30-1"),
        ("v3.5.16-k3s1", "v3.5.30", "v3.5.30"),
        ("3.5.16-2", "3.5.16", "3.5.16-2"),
    ],
)
def test_a_version_gets_the_form_of_the_running_tag(running: str, typed: str, tag: str) -> None:
    world = deployed(etcd_version=running)
    observation = world.observe()
    world.want(etcd_version=typed)
    members = with_running_tags(world.cluster, observation).members
    assert {(member.settings.etcd_version, member.settings.etcd_image) for member in members} == {
        (tag, f"{IMAGE}:{tag}")
    }


def test_a_version_stays_if_a_host_has_that_very_image() -> None:
    world = deployed()
    observation = world.observe()
    loaded = replace(observation.hosts["master-3"], images={f"{IMAGE}:3.5.30": "sha256:1"})
    world.want(etcd_version="3.5.30")
    observation = replace(observation, hosts={**observation.hosts, "master-3": loaded})
    assert with_running_tags(world.cluster, observation) == world.cluster


@pytest.mark.parametrize(
    ("flags", "fault"),
    [
        ({"log-format": "json"}, Mentions("--log-format", "a flag", "3.5.16")),
        ({"log-level": "warning"}, Mentions("--log-level", "a value", "3.5.16", "'warning'")),
        ({"enable-log-rotation": True}, Mentions("--enable-log-rotation: expected one file in --log-outputs")),
    ],
)
def test_no_member_is_restarted_with_a_flag_that_its_release_rejects(flags: dict[str, object], fault: Mentions) -> None:
    world = deployed()
    world.want(etcd_extra_args=json.dumps(flags))
    desired = desired_by(DEPLOY, world.cluster, world.expected, world.names, NOW)
    plan, _ = run_preflight(DEPLOY.preflight, desired, world.observe(), world.plan())
    assert not plan.steps
    (refusal,) = plan.refusals
    assert (refusal.code, refusal.host, refusal.reason) == ("flag.rejected", "master-1, master-2, master-3", fault)


def test_a_flag_that_is_not_known_here_is_left_to_etcd() -> None:
    world = deployed()
    world.want(etcd_extra_args="{a-later-flag: 1d, log-level: debug}")
    plan = world.plan()
    assert plan.steps
    assert flag_refusals(desired_by(DEPLOY, world.cluster, world.expected, world.names, NOW), plan) == []
