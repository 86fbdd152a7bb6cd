"""The jobs of users' runbooks."""

from __future__ import annotations

import hashlib
from typing import TYPE_CHECKING

from nornir_etcd.model.node import CORDON_ANNOTATION
from nornir_etcd.testing import require_own_pid_namespaces
from tests.faults.faults import wait_for
from tests.kubernetes.plane import Plane
from tests.steps import drain, secret_file
from tests.steps.jobs.job import Job, deployed, follower
from tests.steps.stage import THREE
from tests.unit.program import ROOT

if TYPE_CHECKING:
    from collections.abc import Callable

    from tests.steps.stage import Stage


def patches(stage: Stage) -> Job:
    deployed(stage)
    require_own_pid_namespaces(stage.workspace.nornir())
    for host in THREE:
        stage.lab.run(host, "rm -f /etc/patched /run/nornir-etcd-patch")
    commands = ("--refresh", "true", "--pending", "test -e /etc/patched || exit 100", "--install", "touch /etc/patched")
    is_patched = "test -e /etc/patched && test ! -e /run/nornir-etcd-patch"
    return Job((str(ROOT / "runbooks/patch.py"), *commands), lambda: stage.holds_everywhere(is_patched))


def drained_node(stage: Stage) -> Job:
    plane = Plane(stage.lab, stage.workspace.directory.parent)
    host = follower(stage, "node-2")
    name = f"tenant-{stage.statuses()[host]['header']['revision']}"

    def await_server() -> None:
        wait_for(lambda: stage.holds("node-1", "kubectl get --raw /readyz"), "the API server is ready", 300)

    await_server()
    plane.kubectl("delete deployments --all")
    plane.kubectl("cordon node-1 node-3")
    assert plane.deploy_pod(name) == host
    plane.kubectl("uncordon node-1 node-3")
    stage.lab.run(host, f"rm -f {drain.SERVICED}")

    def is_done() -> bool:
        await_server()
        nodes = plane.kubectl("get nodes --output json")
        is_uncordoned = CORDON_ANNOTATION not in nodes and '"unschedulable": true' not in nodes
        return is_uncordoned and plane.host_of(name) != host and stage.holds(host, f"test -e {drain.SERVICED}")

    return Job((drain.__file__,), is_done)


def new_file(stage: Stage) -> Job:
    deployed(stage)
    for host in THREE:
        stage.lab.node(host).write(secret_file.PATH, "former", 0o600)

    def has_one_of(*texts: str) -> Callable[[], bool]:
        digests = "|".join(hashlib.sha256(text.encode()).hexdigest() for text in texts)
        return lambda: stage.holds_everywhere(f"sha256sum {secret_file.PATH} | grep -E '{digests}'")

    return Job((secret_file.__file__,), has_one_of(secret_file.TEXT), is_intact=has_one_of("former", secret_file.TEXT))
