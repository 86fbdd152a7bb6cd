"""Deploy, verify and operate etcd with Nornir.

from nornir_etcd import deploy, load_workspace

report = deploy(load_workspace("~/etcd"))
"""

from __future__ import annotations

import ast
from functools import cache
from importlib import import_module
from pathlib import Path
from typing import TYPE_CHECKING

from nornir_etcd import earlier_names
from nornir_etcd.exceptions import InventoryError, NornirEtcdError

if TYPE_CHECKING:
    from nornir_etcd.adoption.adopt import adopt
    from nornir_etcd.checks.kinds import Check, MemberState
    from nornir_etcd.checks.plugins import check
    from nornir_etcd.engine.interruption import RunInterrupted, interrupt
    from nornir_etcd.engine.inventory import WholeInventory, clusters_in
    from nornir_etcd.engine.nornir_config import load_workspace
    from nornir_etcd.report.model import (
        BackupReport,
        CertificateReport,
        ClusterReport,
        Finding,
        MemberReport,
        Outcome,
        Report,
        Severity,
        StepReport,
        StepStatus,
    )
    from nornir_etcd.report.news import news
    from nornir_etcd.report.outputs import output
    from nornir_etcd.report.table import Table
    from nornir_etcd.report.usage.model import UsageReport
    from nornir_etcd.runbooks.apiservers import apiservers
    from nornir_etcd.runbooks.backup import backup
    from nornir_etcd.runbooks.certs import certs
    from nornir_etcd.runbooks.certs_renew import certs_renew
    from nornir_etcd.runbooks.certs_rotate_ca import certs_rotate_ca
    from nornir_etcd.runbooks.certs_status import certs_status
    from nornir_etcd.runbooks.commands.member_log import MemberLog, member_log
    from nornir_etcd.runbooks.commands.safe_to_stop import StopAnswer, release_hold, safe_to_stop
    from nornir_etcd.runbooks.custom.decorator import runbook
    from nornir_etcd.runbooks.custom.run import Member, Plan, PlannedMember, Run
    from nornir_etcd.runbooks.deploy import deploy
    from nornir_etcd.runbooks.diagnose import diagnose
    from nornir_etcd.runbooks.maintain import maintain
    from nornir_etcd.runbooks.members_apply import members_apply
    from nornir_etcd.runbooks.members_plan import members_plan
    from nornir_etcd.runbooks.members_status import members_status
    from nornir_etcd.runbooks.move_leader import move_leader
    from nornir_etcd.runbooks.nightly import nightly
    from nornir_etcd.runbooks.recover import recover
    from nornir_etcd.runbooks.restore import restore
    from nornir_etcd.runbooks.undelete import undelete
    from nornir_etcd.runbooks.upgrade import upgrade
    from nornir_etcd.runbooks.usage import usage
    from nornir_etcd.runbooks.verify import verify

__all__ = [
    "BackupReport",
    "CertificateReport",
    "Check",
    "ClusterReport",
    "Finding",
    "InventoryError",
    "Member",
    "MemberLog",
    "MemberReport",
    "MemberState",
    "NornirEtcdError",
    "Outcome",
    "Plan",
    "PlannedMember",
    "Report",
    "Run",
    "RunInterrupted",
    "Severity",
    "StepReport",
    "StepStatus",
    "StopAnswer",
    "Table",
    "UsageReport",
    "WholeInventory",
    "adopt",
    "apiservers",
    "backup",
    "certs",
    "certs_renew",
    "certs_rotate_ca",
    "certs_status",
    "check",
    "clusters_in",
    "deploy",
    "diagnose",
    "interrupt",
    "load_workspace",
    "maintain",
    "member_log",
    "members_apply",
    "members_plan",
    "members_status",
    "move_leader",
    "news",
    "nightly",
    "output",
    "recover",
    "release_hold",
    "restore",
    "runbook",
    "safe_to_stop",
    "undelete",
    "upgrade",
    "usage",
    "verify",
]


@cache
def _modules_by_name() -> dict[str, str]:
    """Return the module of each name that this file imports. Reading the imports above saves a second list of them."""
    nodes = ast.walk(ast.parse(Path(__file__).read_bytes()))
    return {alias.name: str(node.module) for node in nodes if isinstance(node, ast.ImportFrom) for alias in node.names}


if not TYPE_CHECKING:  # A type checker must not see `__getattr__`, or it would accept any name.

    def __getattr__(name: str) -> object:
        """Import a public name on first use, so that importing pure modules does not load Nornir and SSH."""
        if name in __all__:
            return getattr(import_module(_modules_by_name()[name]), name)
        if (earlier := f"{__name__}.{name}") in earlier_names.MODULES or name in earlier_names.TYPES:
            return import_module(earlier)
        raise AttributeError(f"module {__name__!r} has no attribute {name!r}")


earlier_names.add_modules()


def __dir__() -> list[str]:
    return sorted({*globals(), *__all__})
