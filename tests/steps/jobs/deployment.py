"""The jobs of `deploy` and `upgrade`."""

from __future__ import annotations

from typing import TYPE_CHECKING

from nornir_etcd.lab.clusters import DEFAULT_VERSION
from nornir_etcd.testing import cannot_run
from tests.contract.releases import TAGS
from tests.lab.releases import NO_UPGRADE, upgrade_paths
from tests.lab.workspace import MANIFEST
from tests.steps.jobs.job import Job, as_services, deployed, must_pull, program, want
from tests.steps.stage import THREE

if TYPE_CHECKING:
    from collections.abc import Callable, Sequence

    from tests.steps.stage import Stage

UPGRADE = max(upgrade_paths(TAGS), key=len)[-2:]
"""The newest two releases of the lab, of which one can follow the other."""


def has_flag(stage: Stage, flag: str) -> Callable[[], bool]:
    return lambda: stage.holds_everywhere(f"tr '\\0' '\\n' </proc/$(pgrep -x etcd)/cmdline | grep -qx -- {flag}")


def first_deploy(stage: Stage) -> Job:
    want(stage)
    must_pull(stage)
    return Job(program("deploy"), lambda: len(stage.statuses()) == 3)


def new_flag(stage: Stage) -> Job:
    deployed(stage)
    want(stage, etcd_snapshot_count=20000)
    return Job(program("deploy"), has_flag(stage, "--snapshot-count=20000"))


def new_flag_of_services(stage: Stage) -> Job:
    services = as_services(stage)
    deployed(stage, **services)
    want(stage, **services, etcd_snapshot_count=20000)
    return Job(program("deploy"), has_flag(stage, "--snapshot-count=20000"))


def services_to_pods(stage: Stage) -> Job:
    deployed(stage, **as_services(stage))
    want(stage, etcd_deploy_mode="manifest", etcd_version=DEFAULT_VERSION)
    must_pull(stage)
    moved = f"test -e {MANIFEST} && ! systemctl is-active etcd && ! systemctl is-enabled etcd"
    return Job(program("deploy"), lambda: stage.holds_everywhere(moved))


def new_release(stage: Stage, hosts: Sequence[str] = THREE) -> Job:
    if len(UPGRADE) < 2:
        cannot_run(NO_UPGRADE)
    former, later = UPGRADE
    deployed(stage, hosts, etcd_version=former)
    want(stage, hosts, etcd_version=later)
    must_pull(stage, hosts, later)

    def is_done() -> bool:
        return {f"{status['version']}-0" for status in stage.statuses().values()} == {later}

    return Job(program("upgrade"), is_done, hosts, hosts)
