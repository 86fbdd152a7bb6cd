"""The jobs that change the members, or the API servers' endpoints."""

from __future__ import annotations

from typing import TYPE_CHECKING

from tests.faults.faults import wait_for
from tests.lab import apiserver
from tests.lab.membership import switch_off
from tests.lab.workspace import ETCDCTL, MANIFEST
from tests.steps.jobs.job import Job, deployed, follower, lose_data, must_pull, program, want
from tests.steps.stage import THREE

if TYPE_CHECKING:
    from tests.steps.stage import Stage

NARROW = "members apply --yes --accept-no-margin"


def other_host(stage: Stage) -> Job:
    deployed(stage)
    leaving = follower(stage)
    want(stage, (*THREE, "node-4"), absent=[leaving])
    must_pull(stage, ["node-4"])
    is_gone = f"test ! -e {MANIFEST} && ! pgrep -x etcd"
    members = ("node-1", "node-2", "node-4")
    return Job(program("members apply --yes"), lambda: stage.holds(leaving, is_gone), members, members[:2])


def dead_host(stage: Stage) -> Job:
    deployed(stage)
    dead = follower(stage)
    switch_off(stage.lab, dead)
    members = ("node-1", "node-2", "node-4")
    want(stage, (*THREE, "node-4"), absent=[dead])
    must_pull(stage, ["node-4"])
    return Job(program(NARROW), lambda: len(stage.statuses()) == 3, members, members[:2])


def lost_data(stage: Stage) -> Job:
    deployed(stage)
    stage.lab.run("node-1", f"{ETCDCTL} put earlier value")
    host = follower(stage)
    lose_data(stage, host)
    return Job(program(NARROW), lambda: stage.has(host, "earlier"), staying=THREE[:2])


def all_endpoints(stage: Stage) -> Job:
    deployed(stage)
    hosts = THREE[:2]
    for host in hosts:
        apiserver.place(stage.lab, host)
    wait_for(lambda: all(apiserver.alive(stage.lab, host) for host in hosts), "the API servers write", 60)
    uses_all = f"pgrep -f '[k]ube-apiserver.*--etcd-servers=[^ ]*{stage.url('node-3')}'"
    return Job(program("apiservers"), lambda: all(stage.holds(host, uses_all) for host in hosts))
