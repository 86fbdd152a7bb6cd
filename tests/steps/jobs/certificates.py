"""The jobs of `certs` and its subcommands."""

from __future__ import annotations

from typing import TYPE_CHECKING

from tests.lab.certificates import start_apiserver
from tests.steps.jobs.job import Job, deployed, program, want
from tests.steps.stage import THREE

if TYPE_CHECKING:
    from collections.abc import Callable

    from tests.steps.stage import Stage

SERIAL = "openssl s_client -connect 127.0.0.1:2379 </dev/null 2>/dev/null | openssl x509 -noout"


def serves_other(stage: Stage, option: str) -> Callable[[], bool]:
    """Return whether each member then serves a certificate in which that option of openssl shows something else."""

    def shown() -> list[str]:
        return [stage.lab.run(host, f"{SERIAL} {option}").stdout for host in THREE]

    before = shown()
    return lambda: all(now != former for now, former in zip(shown(), before, strict=True))


def new_name(stage: Stage) -> Job:
    deployed(stage)
    want(stage, etcd_extra_sans=["etcd.example.com"])
    return Job(program("certs"), serves_other(stage, "-ext subjectAltName"))


def renewal(stage: Stage) -> Job:
    deployed(stage)
    return Job(program("certs renew --force"), serves_other(stage, "-serial"))


def new_ca(stage: Stage) -> Job:
    deployed(stage)
    start_apiserver(stage.workspace, "node-1")
    want(stage, etcd_ca="dedicated")
    rotate = program("certs rotate-ca --accept-downtime --clients-trust-new --clients-use-new")
    return Job(rotate, serves_other(stage, "-ext authorityKeyIdentifier"))
