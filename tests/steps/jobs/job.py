"""What a scenario prepares, and the parts that all preparations share."""

from __future__ import annotations

from typing import TYPE_CHECKING, NamedTuple

from nornir_etcd.lab.clusters import DEFAULT_VERSION
from tests.contract.releases import programs
from tests.faults.faults import wait_for
from tests.faults.images import forget_image
from tests.lab import apiserver
from tests.lab.in_place import adopted, vary_group
from tests.lab.runs import WAIVED
from tests.lab.workspace import PROGRAM, QUICK_KUBELET
from tests.steps.stage import THREE

if TYPE_CHECKING:
    from collections.abc import Callable, Sequence

    from tests.steps.stage import Stage

SETTINGS = WAIVED | {"etcd_start_timeout": 30, "etcd_health_timeout": 25}
"""A run waits this long for a member that a fault keeps down. One that is in order takes a few seconds."""


class Job(NamedTuple):
    """What a scenario has prepared.

    Args:
        argv: the command.
        is_done: whether the hosts show that it has done its work.
        members: the hosts of the members afterwards.
        staying: those of them that are members all the time.
        is_intact: whether each thing that it changes is as before or as afterwards.
        begin: gives the command its reason when clients have written, if that reason stops their writes.
        revive: starts the members again on their data if the command ends the cluster, so that it can be judged.
        has_expired_ca: whether the hosts' CA is expired until the command replaces it.
        kept: patterns of the files that it leaves on purpose, unlike other jobs.
    """

    argv: tuple[str, ...]
    is_done: Callable[[], bool]
    members: Sequence[str] = THREE
    staying: Sequence[str] = THREE
    is_intact: Callable[[], bool] = lambda: True
    begin: Callable[[], None] | None = None
    revive: Callable[[], None] | None = None
    has_expired_ca: bool = False
    kept: tuple[str, ...] = ()


def program(words: str) -> tuple[str, ...]:
    return (str(PROGRAM), *words.split())


def want(stage: Stage, hosts: Sequence[str] = THREE, absent: Sequence[str] = (), **data: object) -> None:
    """Write the inventory."""
    stage.hosts = hosts
    others = {node.name: None for node in stage.lab.nodes if node.name not in hosts}
    former = {host: {"etcd_member": "absent"} for host in absent}
    stage.workspace.inventory(data=SETTINGS | data, hosts=others | former)


def deployed(stage: Stage, hosts: Sequence[str] = THREE, **data: object) -> None:
    want(stage, hosts, **data)
    if data.get("etcd_deploy_mode") == "systemd":  # only static Pods are saved
        stage.workspace.deploy()
    else:
        stage.workspace.deployed()


def adopt_kubeadm(stage: Stage) -> None:
    """Build a cluster as kubeadm does, and continue in the workspace that `adopt` writes."""
    stage.workspace.directory.mkdir()
    stage.workspace = adopted(stage.lab, "kubeadm", stage.workspace.directory, size=3)
    stage.cluster = "etcd"
    vary_group(stage.workspace, **SETTINGS, **QUICK_KUBELET)


def place_kubeadm_apiserver(stage: Stage, host: str, more_flags: dict[str, str] | None = None) -> None:
    client = f"{apiserver.PKI}/apiserver-etcd-client"
    files = {"cafile": f"{apiserver.PKI}/etcd/ca.crt", "certfile": f"{client}.crt", "keyfile": f"{client}.key"}
    apiserver.place(stage.lab, host, **files, more_flags=more_flags)
    wait_for(lambda: apiserver.alive(stage.lab, host), "the API server writes", 60)


def as_services(stage: Stage, version: str = DEFAULT_VERSION) -> dict[str, object]:
    source = programs(version, stage.workspace.directory.with_name("programs"))
    return {"etcd_deploy_mode": "systemd", "etcd_programs": str(source), "etcd_version": version}


def succeed(stage: Stage, words: str) -> None:
    run = stage.workspace.run(*words.split())
    assert run.code == 0, run.out + run.err


def follower(stage: Stage, name: str = "node-3") -> str:
    """Let that host's member be a follower, so that the steps are the same each time."""
    if stage.leader() == name:
        other = next(status for host, status in stage.statuses().items() if host != name)
        assert stage.ask(name, "move-leader", f"{other['header']['member_id']:x}") is not None
    return name


def must_pull(stage: Stage, hosts: Sequence[str] = THREE, tag: str = DEFAULT_VERSION) -> None:
    """Remove an image that an earlier case has left on these hosts, so that the steps are the same each time."""
    for host in hosts:
        forget_image(stage.lab, tag, host)


def lose_data(stage: Stage, host: str) -> None:
    stage.lab.run(host, "pkill -STOP -x etcd; find /var/lib/etcd -mindepth 1 -delete; pkill -KILL -x etcd || true")
    stage.workspace.await_stop(host)
