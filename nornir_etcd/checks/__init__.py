"""Turns an observation of a cluster into findings: what is wrong, how severe it is, and what to do about it.

Checks often run on a cluster that could only be read in part, and missing information must not look like health. So a
check that lacks a value that it needs reports `unknown`, not `ok`.

For example, `member.db.size` compares a member's database with its quota. At 10 % the finding is ok, and at 96 % it is
critical and has a remedy. If the member's host is down, the finding is unknown, and its cause is the finding about the
host.

Begin with `kinds`, which shows how a check is declared and run. The checks are in the subpackages, one module for each
topic. `unchecked`, `causes`, `absence`, `restarting`, `unfinished`, `waivers`, `onset` and `advice` add to their
findings, and `selection` filters them.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

from nornir_etcd.checks import plugins, preflight, restarting, runbook_files, unfinished, waivers
from nornir_etcd.checks.certificates import authorities, exposure, flaws, served, transport
from nornir_etcd.checks.data import backups, database, encryption
from nornir_etcd.checks.deployment import apiserver, benchmark, drift, process, start, versions
from nornir_etcd.checks.hosts import boot, clock_and_space
from nornir_etcd.checks.members import consensus, data, membership, reachability, stuck
from nornir_etcd.checks.slowness import codes as slowness

if TYPE_CHECKING:
    from nornir_etcd.checks.kinds import Kind

HOST_CHECKS = (unfinished.check, restarting.check, reachability.check, clock_and_space.check, boot.check)
DEPLOYMENT_CHECKS = (process.check, stuck.check, drift.check, start.check, benchmark.check, apiserver.check)
MEMBER_CHECKS = (data.check, database.check, membership.check, consensus.clusters, consensus.check, versions.check)
CERTIFICATE_CHECKS = (transport.check, exposure.check, served.check, flaws.check, authorities.check)
DATA_CHECKS = (backups.check, encryption.check)
SUBJECTS = (*HOST_CHECKS, *DEPLOYMENT_CHECKS, *MEMBER_CHECKS, *CERTIFICATE_CHECKS, *DATA_CHECKS, plugins.check)
VERIFY_KINDS: tuple[Kind, ...] = (*(kind for subject in SUBJECTS for kind in subject.kinds), waivers.KIND)
"""All kinds of findings that `verify` reports, except those of other packages (`plugins.check.kinds`)."""
KINDS: tuple[Kind, ...] = (*VERIFY_KINDS, *preflight.KINDS, *slowness.KINDS, runbook_files.KIND)
"""All kinds of findings of `verify`, preflight, `diagnose` and `nightly`, except those of other packages."""
