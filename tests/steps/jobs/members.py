"""The jobs that change the members, or the API servers' endpoints."""

from __future__ import annotations

from typing import TYPE_CHECKING

from tests.faults.faults import wait_for
from tests.lab import apiserver
from tests.lab.membership import switch_off
from tests.lab.workspace import ETCDCTL, MANIFEST
from tests.steps.jobs.data import has_backup
from tests.steps.jobs.job import Job, deployed, follower, lose_data, must_pull, program, succeed, want
from tests.steps.reviews import HELD_TO_PLAN, review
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


def reviewed_replacement(stage: Stage) -> Job:
    """The API servers have all members as their endpoints, so they follow the change."""
    job = other_host(stage)
    hosts = job.staying
    for host in hosts:
        apiserver.place(stage.lab, host, servers=",".join(map(stage.url, THREE)))
    wait_for(lambda: all(apiserver.alive(stage.lab, host) for host in hosts), "the API servers write", 60)
    argv = (*job.argv, *HELD_TO_PLAN)
    review(stage.workspace, argv)

    def follows(host: str) -> bool:
        flag = "pgrep -af '[k]ube-apiserver.*--etcd-servers=' | grep -o -- '--etcd-servers=[^ ]*'"
        servers = stage.lab.run(host, flag, check=False).stdout.strip().partition("=")[2]
        return set(servers.split(",")) == set(map(stage.url, job.members)) and apiserver.alive(stage.lab, host)

    return job._replace(argv=argv, is_done=lambda: job.is_done() and all(map(follows, hosts)))


def retirement(stage: Stage) -> Job:
    deployed(stage)
    want(stage, absent=THREE)
    has_no_member = "! pgrep -x etcd && test ! -e /var/lib/etcd/member"
    has_only_ca = 'test "$(find /etc/kubernetes ! -type d)" = /etc/kubernetes/pki/ca.pem'

    def is_done() -> bool:
        return stage.holds_everywhere(f"{has_no_member} && {has_only_ca}") and has_backup(stage)

    def revive() -> None:
        for host in THREE:
            stage.lab.run(host, "mv -T /var/lib/etcd.removed-* /var/lib/etcd")  # This fails unless there is just one.
            stage.lab.run(host, "touch /etc/kubernetes/etcd.yaml.former")  # This hands the data over to `deploy`.
        want(stage)
        succeed(stage, "deploy")

    return Job(program("members apply --confirm example --accept-clients"), is_done, revive=revive)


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
