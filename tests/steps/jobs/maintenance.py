"""The jobs of `maintain`, `move-leader`, `nightly` and `diagnose`."""

from __future__ import annotations

from typing import TYPE_CHECKING

from nornir_etcd.model.own_keys import DIAGNOSE_KEY
from tests.lab import databases
from tests.lab.databases import MIB, SMALL, safe
from tests.steps.jobs.certificates import serves_other
from tests.steps.jobs.data import has_backup
from tests.steps.jobs.job import Job, deployed, follower, program, want

if TYPE_CHECKING:
    from tests.steps.stage import Stage


def is_small(stage: Stage) -> bool:
    return all(status["dbSize"] < 8 * MIB for status in stage.statuses().values())


def free_space(stage: Stage) -> Job:
    deployed(stage, **safe(), **SMALL)
    databases.fragment(stage.lab)
    return Job(program("maintain"), lambda: is_small(stage))


def free_space_when_stopped(stage: Stage) -> Job:
    deployed(stage, **SMALL)
    databases.fragment(stage.lab)
    return Job(program("maintain --accept-restart"), lambda: is_small(stage))


def full_database(stage: Stage) -> Job:
    deployed(stage, **safe(), **SMALL, etcd_quota_backend_bytes=16 * MIB)
    databases.fill(stage.lab)
    return Job(program("maintain"), lambda: databases.is_repaired(stage.lab))


def other_leader(stage: Stage) -> Job:
    deployed(stage)
    host = follower(stage)
    return Job(program(f"move-leader --to {host}"), lambda: stage.leader() == host)


def night(stage: Stage) -> Job:
    deployed(stage, **safe(), **SMALL)
    databases.fragment(stage.lab)
    want(stage, **safe(), **SMALL, etcd_cert_days=800, etcd_renew_days=400)
    is_renewed = serves_other(stage, "-serial")
    return Job(program("nightly"), lambda: is_renewed() and is_small(stage) and has_backup(stage))


def measured_writes(stage: Stage) -> Job:
    deployed(stage)
    return Job(program("diagnose --write --duration 15s"), lambda: not stage.has("node-1", DIAGNOSE_KEY.decode()))
