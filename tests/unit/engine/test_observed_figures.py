"""What a report says about a member was observed. Neither the inventory nor a default stands in for it."""

from __future__ import annotations

from typing import Any

import pytest

import nornir_etcd
from nornir_etcd.engine import reading
from nornir_etcd.model.in_place import FLAGS
from nornir_etcd.plan.space import expected_quota
from nornir_etcd.report.members import member_reports
from nornir_etcd.runbooks.commands import other_tools
from nornir_etcd.settings import Settings
from nornir_etcd.unknown import NOT_READ, Unknown
from tests.unit.builders import NOW, World, deployed, make_cluster
from tests.unit.checks.seen import endpoint, findings
from tests.unit.engine.hosts import _hosts, whole  # noqa: F401 - a fixture

pytestmark = pytest.mark.costly

RUNNING: dict[str, Any] = {"etcd_quota_backend_bytes": 2**33}
NOT_ROLLED_OUT: dict[str, Any] = {
    "etcd_quota_backend_bytes": 2**36,
    "etcd_election_timeout": 5000,
    "etcd_heartbeat_interval": 500,
    "etcd_snapshot_count": 777,
    "etcd_tls_min_version": "TLS1.3",
    "etcd_version": "3.5.30-0",
    "registry": "other.example.com",
}
COMPARISONS = {"manifest.drift", "member.version", "container.image", "image.digest"}
"""The checks that compare the hosts with the inventory, or look for its image on them."""


def lose_ssh(world: World) -> None:
    for node in world.nodes.values():
        node.error = Unknown(f"{node.name}: no SSH session")


def figures(world: World) -> dict[object, object]:
    """Return the members' rows, and all findings but the comparisons with the inventory."""
    others = {key: finding for key, finding in findings(world).items() if finding.code not in COMPARISONS}
    rows = member_reports(world.cluster, world.seen, changed=(), now=NOW)
    return dict([*others.items(), *((row.name, row) for row in rows)])


@pytest.mark.parametrize("has_ssh", [True, False])
@pytest.mark.parametrize("has_metrics", [True, False])
def test_changing_the_inventory_changes_no_observed_figure(has_ssh: bool, has_metrics: bool) -> None:
    assert FLAGS.keys() <= NOT_ROLLED_OUT.keys()
    world = deployed(**RUNNING)
    if not has_ssh:
        lose_ssh(world)
    world.seen = world.observe()
    for name in () if has_metrics else world.names:
        endpoint(world, name, metrics=NOT_READ)
    before = figures(world)
    for inventory in ({}, NOT_ROLLED_OUT):
        world.want(**inventory)
        assert figures(world) == before


@pytest.mark.parametrize("release", ["3.4.23", "3.6.4"])
@pytest.mark.parametrize("running", [0, 1, 3])
def test_an_adopted_cluster_without_ssh_is_not_expected_to_run_the_default_release(
    release: str, running: int, monkeypatch: pytest.MonkeyPatch
) -> None:
    world = deployed()
    lose_ssh(world)
    for index, node in enumerate(world.nodes.values()):
        node.version = release
        node.up = index < running
    monkeypatch.setattr(reading, "observe", lambda *_, **__: world.observe())
    monkeypatch.setattr(other_tools, "observe_kubeadm_config", lambda *_: Unknown("no SSH session"))
    default = Settings.model_fields["etcd_version"].default
    assert default not in nornir_etcd.verify(whole(etcd_preset="kubeadm")).model_dump_json()
    for command in ("deploy", "upgrade", "certs_renew", *(() if world.has_quorum else ("recover",))):
        report = getattr(nornir_etcd, command)(whole(etcd_preset="kubeadm"), dry_run=True)
        assert default not in report.model_dump_json(), command
        assert "no SSH session" in report.clusters[0].refusals[0], command


def test_an_adopted_member_will_start_with_its_own_quota_unless_the_inventory_sets_one() -> None:
    world = deployed(**RUNNING)
    world[3].manifest = None  # A new host copies another member's definition.
    path = world.cluster.members[0].settings.etcd_manifest_path
    for variables, quota in (({}, 2**33), ({"etcd_quota_backend_bytes": 2**32}, 2**32)):
        world.cluster = make_cluster(etcd_preset="kubeadm", etcd_manifest_path=path, **variables)
        assert [expected_quota(member, world.state) for member in world.state.members] == [quota] * 3
