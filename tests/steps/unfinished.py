"""The kinds of work that a killed command leaves unfinished: how each begins, and where it is half done."""

from __future__ import annotations

from typing import TYPE_CHECKING, NamedTuple

from nornir_etcd.lab.clusters import DEFAULT_VERSION
from nornir_etcd.testing import cannot_run
from tests.faults.faults import wait_for
from tests.lab import databases
from tests.lab.certificates import start_apiserver
from tests.lab.releases import NO_UPGRADE
from tests.steps.boundaries import Boundary
from tests.steps.inside import DEFRAGMENTATION, MOVE
from tests.steps.jobs.data import RESTORE
from tests.steps.jobs.deployment import UPGRADE
from tests.steps.jobs.job import as_services, deployed, follower, lose_data, want
from tests.steps.jobs.members import NARROW
from tests.steps.stage import FIVE, THREE

if TYPE_CHECKING:
    from collections.abc import Callable, Sequence

    from tests.lab.writer import Writer
    from tests.steps.stage import Stage

MODES = ("manifest", "systemd")
RECOVER = "recover --confirm example"
CLIENTS_READY = "--clients-trust-new --clients-use-new"
HEALTH_TIMEOUT = 60
"""If five members start at the same moment, etcd's initial corruption check waits 7 s for each of the four peers."""


class Cluster(NamedTuple):
    """The cluster of a walk.

    Args:
        stage: its hosts and its workspace.
        mode: how its members are started at first.
        size: the most members that its inventory has, before or after the work.
        apiservers: how many of the first hosts have an API server.
    """

    stage: Stage
    mode: str
    size: int
    apiservers: int

    @property
    def hosts(self) -> Sequence[str]:
        return FIVE[: self.size]

    def settings(self, version: str = DEFAULT_VERSION) -> dict[str, object]:
        mode = as_services(self.stage, version) if self.mode == "systemd" else {"etcd_deploy_mode": "manifest"}
        return mode | {"etcd_version": version, "etcd_health_timeout": HEALTH_TIMEOUT}

    def deploy(self, hosts: Sequence[str] = (), version: str = DEFAULT_VERSION, **data: object) -> None:
        deployed(self.stage, hosts or self.hosts, **self.settings(version), **data)
        for host in FIVE[: self.apiservers]:
            start_apiserver(self.stage.workspace, host)


class Work(NamedTuple):
    """A command that is about to be typed, and the hosts of the members when its work is done."""

    words: str
    members: Sequence[str]


class Unfinished(NamedTuple):
    """A kind of unfinished work.

    Args:
        begin: gives the command its reason, while clients write.
        boundaries: those at which the work is half done, for a size.
        sizes: of the clusters in which it can be half done.
        deploy: builds the cluster.
        apiservers: the numbers of API servers that are tried.
    """

    begin: Callable[[Cluster, Writer], Work]
    boundaries: Callable[[int], list[Boundary]]
    sizes: Sequence[int] = (1, 3, 5)
    deploy: Callable[[Cluster], None] = Cluster.deploy
    apiservers: Sequence[int] = (0,)


def lose_quorum(stage: Stage, writer: Writer, candidates: Sequence[str]) -> bool:
    """Destroy the data of all members but one of the candidates, whose disk has every acknowledged write.

    Returns:
        Whether the quorum is lost. It is not if that member was the only voter.
    """
    with writer.paused():
        statuses = stage.statuses()
        revisions = {
            host: statuses[host]["header"]["revision"] if host in statuses else stage.revision_on_disk(host)
            for host in candidates
            if not statuses.get(host, {}).get("isLearner")
        }
        survivor = max(revisions, key=revisions.__getitem__)
        listed = stage.ask(survivor, "member", "list") if "leader" in statuses.get(survivor, {}) else None
        for host in stage.hosts:
            if host != survivor and stage.holds(host, "test -d /var/lib/etcd"):
                lose_data(stage, host)
    if listed and sum(not member.get("isLearner") for member in listed["members"]) == 1:
        return False
    wait_for(lambda: not any("leader" in status for status in stage.statuses().values()), "no member leads")
    return True


def _after(*actions: str, up_to: int = 1) -> list[Boundary]:
    return [Boundary("after", action, number) for action in actions for number in range(1, up_to + 1)]


def _inside(action: str, size: int) -> list[Boundary]:
    return [Boundary("inside", action, number) for number in range(1, size + 1)]


def _restore(cluster: Cluster, _: Writer) -> Work:
    return Work(RESTORE, cluster.hosts)


def _before_the_start(size: int) -> list[Boundary]:
    return _after("stop-member", "replace-data", up_to=size)


def _after_the_start(size: int) -> list[Boundary]:
    started = Boundary("after", "start-restored-member", size)
    return [started, Boundary("after", "compare-data", size), Boundary("before", "keep-former-data", 1)]


def _recovery(cluster: Cluster, writer: Writer) -> Work:
    lose_quorum(cluster.stage, writer, cluster.hosts)
    return Work(RECOVER, cluster.hosts)


def _in_a_recovery(_: int) -> list[Boundary]:
    rebuilding = _after("stop-member", "rebuild-data", "replace-data", "start-restored-member")
    return rebuilding + _after("add-learner", "start-learner", "promote-member")


def _move(cluster: Cluster, _: Writer) -> Work:
    (other,) = set(MODES) - {cluster.mode}
    want(cluster.stage, cluster.hosts, **cluster._replace(mode=other).settings())
    return Work("deploy --accept-downtime", cluster.hosts)


def _in_a_move(size: int) -> list[Boundary]:
    return _inside(MOVE, size) + _after(MOVE, up_to=size - 1)


def _rotation(cluster: Cluster, _: Writer) -> Work:
    want(cluster.stage, cluster.hosts, **cluster.settings(), etcd_ca="dedicated")
    return Work(f"certs rotate-ca --accept-downtime {CLIENTS_READY}", cluster.hosts)


def _in_a_rotation(size: int) -> list[Boundary]:
    """Each member gets new files in all three phases, and restarts in the first and the last."""
    on_members = _after("place-files", up_to=3 * size) + _after("replace-manifest", up_to=2 * size - 1)
    return _after("add-ca", "switch-signer", "retire-ca") + on_members


def _deploy_former_release(cluster: Cluster) -> None:
    if len(UPGRADE) < 2:
        cannot_run(NO_UPGRADE)
    cluster.deploy(version=UPGRADE[0])


def _upgrade(cluster: Cluster, _: Writer) -> Work:
    want(cluster.stage, cluster.hosts, **cluster.settings(UPGRADE[1]))
    return Work("upgrade", cluster.hosts)


def _in_an_upgrade(size: int) -> list[Boundary]:
    return _after("upgrade-member", up_to=size - 1)


def _deploy_two_fewer(cluster: Cluster) -> None:
    cluster.deploy(cluster.hosts[:-2])


def _join(cluster: Cluster, _: Writer) -> Work:
    want(cluster.stage, cluster.hosts, **cluster.settings())
    return Work(NARROW, cluster.hosts)


def _in_a_join(_: int) -> list[Boundary]:
    return _after("add-learner", "start-learner", up_to=2) + _after("promote-member")


def _removal(cluster: Cluster, _: Writer) -> Work:
    """Of three members, one is replaced. Of five, two leave."""
    if cluster.size == 3:
        want(cluster.stage, FIVE[:4], absent=[follower(cluster.stage)], **cluster.settings())
        return Work(NARROW, ("node-1", "node-2", "node-4"))
    want(cluster.stage, FIVE, absent=FIVE[3:], **cluster.settings())
    return Work(NARROW, THREE)


def _in_a_removal(size: int) -> list[Boundary]:
    if size == 3:
        return [Boundary("before", "remove-member", 1), *_after("remove-member")]
    return _after("remove-member", up_to=2) + _after("clear-member")


def _deploy_with_free_space(cluster: Cluster) -> None:
    cluster.deploy(**databases.SMALL)
    databases.fragment(cluster.stage.lab)


def _defragmentation(cluster: Cluster, _: Writer) -> Work:
    return Work("maintain --accept-restart --accept-downtime", cluster.hosts)


def _in_a_defragmentation(size: int) -> list[Boundary]:
    return _inside(DEFRAGMENTATION, size)


def _all_endpoints(cluster: Cluster, _: Writer) -> Work:
    return Work("apiservers", cluster.hosts)


def _between_apiservers(_: int) -> list[Boundary]:
    return _after("replace-etcd-servers")


STOPPED_RESTORE = "restore before the start"
STARTED_RESTORE = "restore after the start"
RECOVERY = "recovery"
UNFINISHED = {
    STOPPED_RESTORE: Unfinished(_restore, _before_the_start, apiservers=(0, 1)),
    STARTED_RESTORE: Unfinished(_restore, _after_the_start, apiservers=(0, 1)),
    RECOVERY: Unfinished(_recovery, _in_a_recovery, (3, 5), apiservers=(0, 1)),
    "move": Unfinished(_move, _in_a_move),
    "CA rotation": Unfinished(_rotation, _in_a_rotation, apiservers=(1,)),
    "upgrade": Unfinished(_upgrade, _in_an_upgrade, (3, 5), _deploy_former_release),
    "join": Unfinished(_join, _in_a_join, (3, 5), _deploy_two_fewer),
    "removal": Unfinished(_removal, _in_a_removal, (3, 5)),
    "defragmentation": Unfinished(_defragmentation, _in_a_defragmentation, deploy=_deploy_with_free_space),
    "change of API servers": Unfinished(_all_endpoints, _between_apiservers, (3, 5), apiservers=(2,)),
}
