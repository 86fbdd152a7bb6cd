"""The jobs that save data, or bring it back."""

from __future__ import annotations

import re
from contextlib import closing
from typing import TYPE_CHECKING

import yaml

from nornir_etcd.lab.clusters import build, kubeadm
from nornir_etcd.lab.reset import wipe_hosts
from tests.faults.faults import wait_for
from tests.kubernetes.shop import Shop
from tests.lab import apiserver, databases
from tests.lab.workspace import ETCDCTL
from tests.steps.boundaries import Boundary, HeldRun
from tests.steps.jobs.job import Job, adopt_kubeadm, deployed, lose_data, place_kubeadm_apiserver, program, succeed
from tests.steps.leftovers import AFTER_ADOPTION
from tests.steps.stage import THREE

if TYPE_CHECKING:
    from tests.steps.stage import Stage


RESTORE = "restore --confirm example"
RESTORE_TIMEOUT = 240
KEY_FILE = f"{apiserver.PKI}/encryption.yaml"
KEYS = {"former": "A" * 32, "new": "B" * 32}
"""The API server's encryption keys by name, before and after its control plane is built again."""


def has_backup(stage: Stage) -> bool:
    return stage.workspace.finish(stage.workspace.start("backup", "check", "--all")).code == 0


def backup(stage: Stage) -> Job:
    deployed(stage)
    return Job(program("backup create"), lambda: has_backup(stage))


def restore(stage: Stage) -> Job:
    deployed(stage)
    apiserver.place(stage.lab, "node-1")
    databases.put_hex_dumps(stage.lab, 6)
    stage.lab.run("node-1", f"{ETCDCTL} put earlier value")
    succeed(stage, "backup create")
    stage.lab.run("node-1", f"{ETCDCTL} put later value")

    def is_done() -> bool:
        has_data = all(stage.has(host, "earlier") and not stage.has(host, "later") for host in THREE)
        return has_data and apiserver.alive(stage.lab, "node-1")

    return Job(program(RESTORE), is_done)


def kill_restore(stage: Stage, boundary: Boundary) -> None:
    with closing(HeldRun(stage.workspace, program(RESTORE), boundary)) as held:
        assert held.host_at_boundary(RESTORE_TIMEOUT), f"no {boundary} in {held.actions()}"
        held.process.kill()
        held.process.wait()


def unfinished_restore(stage: Stage) -> Job:
    """The backup is older than all writes of the clients, and every member has its data in place."""
    deployed(stage)
    apiserver.place(stage.lab, "node-1")
    succeed(stage, "backup create")
    stage.lab.run("node-1", f"{ETCDCTL} put later value")

    def is_done() -> bool:
        return all(stage.has(host, "later") for host in THREE) and apiserver.alive(stage.lab, "node-1")

    last_chance = Boundary("after", "replace-data", 3)
    return Job(program("restore --abort"), is_done, begin=lambda: kill_restore(stage, last_chance))


def _encrypt_with(stage: Stage, name: str) -> None:
    provider = {"aescbc": {"keys": [{"name": name, "secret": KEYS[name]}]}}
    config = {"resources": [{"resources": ["secrets"], "providers": [provider]}]}
    stage.lab.node("node-1").write(KEY_FILE, yaml.safe_dump(config), 0o600)
    place_kubeadm_apiserver(stage, "node-1", {"encryption-provider-config": KEY_FILE})


def rebuilt_control_plane(stage: Stage) -> Job:
    """The hosts have a CA that the controller lacks, and the backup has a Secret that the API server cannot read."""
    secret = "/registry/secrets/default/token"  # noqa: S105 - its key in etcd
    adopt_kubeadm(stage)
    _encrypt_with(stage, "former")
    stage.lab.run("node-1", f"{kubeadm.CLIENT.etcdctl} put {secret} k8s:enc:aescbc:v1:former:{'x' * 32}")
    succeed(stage, "backup create")
    build(wipe_hosts(stage.lab), "kubeadm", size=3)
    _encrypt_with(stage, "new")

    def keys() -> list[str]:
        return re.findall("|".join(KEYS.values()), stage.lab.run("node-1", f"cat {KEY_FILE}").stdout)

    before = [KEYS["new"]]
    afterwards = [KEYS["new"], KEYS["former"]]

    def is_done() -> bool:
        has_data = all(stage.has(host, secret) for host in THREE)
        return has_data and keys() == afterwards and apiserver.alive(stage.lab, "node-1")

    argv = program("restore --confirm etcd")
    return Job(argv, is_done, is_intact=lambda: keys() in (before, afterwards), kept=AFTER_ADOPTION)


def lost_quorum(stage: Stage) -> Job:
    deployed(stage)
    stage.lab.run("node-1", f"{ETCDCTL} put earlier value && {ETCDCTL} get earlier")
    for host in THREE[1:]:
        lose_data(stage, host)
    wait_for(lambda: "leader" not in stage.statuses().get("node-1", {"leader": 0}), "no member leads")
    return Job(program("recover --confirm example"), lambda: all(stage.has(host, "earlier") for host in THREE))


def deleted_namespace(stage: Stage) -> Job:
    name = f"shop-{stage.statuses()['node-1']['header']['revision']}"
    shop = Shop(stage.lab, stage.workspace.directory.parent, name)
    shop.await_server()
    shop.begin()
    for number in range(10):
        shop.create("ConfigMap", f"app-{number}", data={"number": str(number)})
    succeed(stage, "backup create")  # the history may be compacted at any moment
    before = shop.content()
    shop.delete()

    def is_back() -> bool:
        shop.await_server()
        return shop.content() == before

    return Job(program(f"undelete {name} --confirm etcd"), is_back)
