"""The program that others have installed for a service counts as the expected image if it has this release."""

from __future__ import annotations

from dataclasses import replace

import pytest

from nornir_etcd.deployment.runtimes.container import Container
from nornir_etcd.model.cluster import Member
from nornir_etcd.model.observation import HostObservation
from nornir_etcd.observe.host import with_binary_as_image
from nornir_etcd.settings import HostVariables, load_settings

UNIT = "/etc/systemd/system/etcd.service"
TEXT = f"### {UNIT}\n[Service]\nExecStart=/usr/bin/etcd\n### /usr/bin/etcd\netcd Version: 3.5.16\n"
SERVICE = {"etcd_deploy_mode": "systemd", "etcd_preset": "found"}


@pytest.mark.parametrize(
    ("variables", "found"),
    [
        ({}, {"registry.ikubeops.local/ikubeops/etcd:3.5.16": "ab"}),
        ({"etcd_version": "v3.5.16"}, {"registry.ikubeops.local/ikubeops/etcd:v3.5.16": "ab"}),
        ({"etcd_version": "3.5.30-0"}, {}),
        ({"etcd_version": "v3.5.16", "etcd_preset": "cfssl"}, {}),
    ],
)
def test_the_program_of_others_is_the_image_of_its_release(variables: dict[str, str], found: dict[str, str]) -> None:
    settings = load_settings([HostVariables("a", "10.0.0.1", (("host a", SERVICE | variables),))])[0]["a"]
    run = Container("run", "CONTAINER_RUNNING", "", 0, "ab", 0)
    seen = HostObservation("a", texts={UNIT: TEXT}, containers=(run,), images={})
    member = Member("a", "10.0.0.1", settings, set_variables=frozenset(variables))
    assert with_binary_as_image(seen, member).images == found
    assert with_binary_as_image(replace(seen, containers=()), member).images == {}
