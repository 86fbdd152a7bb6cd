"""The jobs that save data, or bring it back."""

from __future__ import annotations

from typing import TYPE_CHECKING

from tests.faults.faults import wait_for
from tests.kubernetes.shop import Shop
from tests.lab import apiserver, databases
from tests.lab.workspace import ETCDCTL
from tests.steps.jobs.job import Job, deployed, lose_data, program, succeed
from tests.steps.stage import THREE

if TYPE_CHECKING:
    from tests.steps.stage import Stage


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

    return Job(program("restore --confirm example"), is_done)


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
