"""Pure checks: they turn an observation into findings. One module per subject."""

from __future__ import annotations

from typing import TYPE_CHECKING

from nornir_etcd.checks import plugins, preflight, waivers
from nornir_etcd.checks.certificates import authorities, exposure, served, transport
from nornir_etcd.checks.data import backups, database, encryption
from nornir_etcd.checks.deployment import apiserver, benchmark, drift, process, start, versions
from nornir_etcd.checks.hosts import boot, clock_and_space
from nornir_etcd.checks.members import consensus, data, membership, reachability

if TYPE_CHECKING:
    from nornir_etcd.checks.kinds import Kind

SUBJECTS = (
    reachability.check,
    clock_and_space.check,
    boot.check,
    process.check,
    drift.check,
    start.check,
    benchmark.check,
    apiserver.check,
    data.check,
    database.check,
    membership.check,
    consensus.clusters,
    consensus.check,
    versions.check,
    transport.check,
    exposure.check,
    served.check,
    authorities.check,
    backups.check,
    encryption.check,
    plugins.check,
)
VERIFY_KINDS: tuple[Kind, ...] = (*(kind for subject in SUBJECTS for kind in subject.kinds), waivers.KIND)
"""All kinds of findings of verify, without those of other packages (`own.check.kinds`)."""
KINDS: tuple[Kind, ...] = (*VERIFY_KINDS, *preflight.KINDS)
"""All kinds of findings, without those of other packages."""
