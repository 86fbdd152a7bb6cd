"""kubeadm gets no version with which its next join or upgrade would fail."""

from __future__ import annotations

import pytest

from nornir_etcd.model.cluster import load_clusters
from nornir_etcd.model.observation import ClusterObservation, HostObservation
from nornir_etcd.model.state import cluster_state
from nornir_etcd.plan.actions import Action
from nornir_etcd.plan.apiserver.planner import KubeadmConfig
from nornir_etcd.plan.deployment.other_tools import with_kubeadm_config
from nornir_etcd.plan.step import Plan, Step
from nornir_etcd.settings import HostVariables
from tests.unit.builders import NOW, deployed, make_cluster
from tests.unit.commands import command_of, desired_by
from tests.unit.refused import Refused

CONFIGURATION = """\
etcd:
  local:
    dataDir: /var/lib/etcd
    imageTag: 3.6.13-0
imageRepository: registry.k8s.io
kubernetesVersion: {}
"""


def planned(kubernetes: str, version: str) -> Plan:
    image = f"registry.k8s.io/etcd:{version}"
    data = {"etcd_preset": "kubeadm", "etcd_version": version, "etcd_image": image}
    (cluster,), _ = load_clusters([HostVariables("cp1", "192.0.2.1", (("data", data),))])
    state = cluster_state(cluster, ClusterObservation(0.0, {"cp1": HostObservation("cp1")}, {}))
    config = CONFIGURATION.format(kubernetes)
    desired = desired_by(command_of("upgrade", update_kubeadm_config=True), cluster, {}, frozenset(), NOW)
    return with_kubeadm_config(Plan(), desired.with_inputs(desired.get(KubeadmConfig)._replace(text=config)), state)


def test_a_version_that_kubeadm_cannot_start_is_refused_before_anything_changes() -> None:
    (refused,) = planned("v1.36.2", "3.5.36-0").refusals
    assert refused == Refused(
        "kubeadm.config",
        "example",
        "update_kubeadm_config",
        "v1.36.2",
        "--watch-progress-notify-interval",
        "3.5.36-0",
    )


@pytest.mark.parametrize(("version", "warned"), [("3.5.36-0", True), ("3.6.17-0", False)])
def test_a_version_that_the_next_kubeadm_cannot_start_is_named(version: str, *, warned: bool) -> None:
    plan = planned("v1.35.1", version)
    assert [step.id for step in plan.steps] == ["cp1/update-kubeadm-config"]
    assert ("kubeadm 1.36 does not start it" in plan.notes[-1]) == warned


def by_default(pinned: str, running: str, *, names_version: bool = False, scope: tuple[str, ...] = ()) -> Plan:
    """What a plain `upgrade` to 3.6.14 adds, after it has upgraded the members in `scope`."""
    world = deployed(etcd_version=running)
    data = {"etcd_preset": "kubeadm", "etcd_version": "3.6.14-0", "etcd_image": "registry.k8s.io/etcd:3.6.14-0"}
    state = cluster_state(make_cluster(3, **data), world.observe())
    config = CONFIGURATION.format("v1.35.1").replace("imageTag: 3.6.13-0", pinned and f"imageTag: {pinned}")
    desired = desired_by(command_of("upgrade"), state.cluster, {}, world.names, NOW)._replace(
        names_version=names_version
    )
    upgrades = Plan(tuple((Step(host, Action.UPGRADE_MEMBER, ""),) for host in scope))
    return with_kubeadm_config(upgrades, desired.with_inputs(KubeadmConfig(text=config)), state)


EVERY_MEMBER = ("master-1", "master-2", "master-3")


@pytest.mark.parametrize(
    ("pinned", "running", "scope", "is_updated"),
    [
        ("3.6.13-0", "3.6.13-0", EVERY_MEMBER, True),
        ("3.6.13-0", "3.6.14-0", (), True),
        ("3.6.17-0", "3.6.17-0", EVERY_MEMBER, True),
        ("", "3.6.13-0", EVERY_MEMBER, False),
        ("3.6.13-0", "3.6.13-0", ("master-1",), False),
        ("3.6.17-0", "3.6.13-0", EVERY_MEMBER, False),
    ],
    ids=["upgrade", "interrupted", "downgrade", "no tag", "some members", "a later tag"],
)
def test_a_tag_that_kubeadm_has_follows_the_members_without_the_option(
    pinned: str, running: str, scope: tuple[str, ...], *, is_updated: bool
) -> None:
    actions = [step.action for step in by_default(pinned, running, names_version=True, scope=scope).steps]
    assert (actions[-1:] == ["update-kubeadm-config"]) == is_updated


def test_an_upgrade_with_nothing_to_do_does_not_lower_the_tag() -> None:
    assert by_default("3.6.17-0", "3.6.14-0") == Plan()
