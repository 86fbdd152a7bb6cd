"""These helpers plan the restore of a sample backup on a cluster in memory."""

from __future__ import annotations

from datetime import timedelta
from typing import TYPE_CHECKING

from nornir_etcd.model import apiserver
from nornir_etcd.model.backup_manifest import BackupManifest
from nornir_etcd.model.observation import ApiServerState
from nornir_etcd.plan.data.restoration import Restoration
from nornir_etcd.plan.data.restore import restore_token
from tests.unit.builders import NOW, World, deployed
from tests.unit.commands import RESTORE, desired_by, plan_of

if TYPE_CHECKING:
    from nornir_etcd.plan.step import Plan

API = ApiServerState(
    apiserver.parse_apiserver("kind: Pod\nspec: {containers: [{name: kube-apiserver, command: [kube-apiserver]}]}"), ()
)
CREATED = NOW - timedelta(hours=5)
MANIFEST = BackupManifest(
    cluster="example",
    cluster_id="1",
    created_at=CREATED,
    member="master-1",
    etcd_version="3.5.16",
    image="",
    revision=100,
    last_revision=100,
    compact_revision=1,
    keys=50,
    hash_kv=1,
    quota=2**31,
    members=(),
)
BACKUP = Restoration(f"backup {MANIFEST.backup.id}", "", 10_000_000, "ab", MANIFEST)


def running() -> World:
    world = deployed()
    for node in world.nodes.values():
        node.apiserver = API
    world.carry_out(world.plan())  # its certificates
    return world


def planned(world: World, restoration: Restoration = BACKUP, chosen: str = "1") -> tuple[Restoration, Plan]:
    restoration = restoration._replace(token=restore_token(world.state, restoration, chosen))
    desired = desired_by(RESTORE, world.cluster, world.expected, frozenset(), NOW).with_inputs(restoration)
    return restoration, plan_of(RESTORE, desired, world.observe(), world.store)
