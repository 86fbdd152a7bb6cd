"""Runs the parts of the nightly job on one cluster, each like its own command, and decides which ones may change it."""

import sys
import threading
import time
from collections.abc import Sequence
from datetime import datetime, timezone
from functools import partial
from typing import Any, Literal, NamedTuple, get_args

from nornir.core import Nornir
from nornir.core.inventory import Inventory

from nornir_etcd.apply.temporary_etcd.restore import proof_line, rehearse
from nornir_etcd.backups.catalogue import backup_manifest_of, backups
from nornir_etcd.backups.store import backup_store
from nornir_etcd.checks import SUBJECTS
from nornir_etcd.checks.nightly import maintenance, reason_not_to_change, renewal
from nornir_etcd.engine.command import Command, Locks
from nornir_etcd.engine.context import RunContext
from nornir_etcd.engine.isolation import isolated
from nornir_etcd.engine.one_cluster import run_command
from nornir_etcd.exceptions import BackupError, BackupNotTested, InventoryError, NornirEtcdError, argument
from nornir_etcd.model.backup_manifest import BackupManifest
from nornir_etcd.model.cluster import Cluster
from nornir_etcd.report.model import ClusterReport, Outcome, StepStatus
from nornir_etcd.report.parts import PROOF, combined
from nornir_etcd.runbooks.commands.backup import backup_command
from nornir_etcd.runbooks.commands.certs_renew import certs_renew_command
from nornir_etcd.runbooks.commands.maintain import maintain_command
from nornir_etcd.settings import Settings

Part = Literal["backup", "prove", "maintain", "renew", "verify"]
"""The parts of the nightly job, in their order."""
_PROVING = threading.Lock()
"""One temporary etcd at a time: each needs the memory of a member, and twice its disk."""


def nightly_command(*, without: str | Sequence[str] | None, accept_restart: bool) -> Command:
    """Return the `Command` that describes `nightly` with these arguments."""
    parts = parts_without(without or ())
    night = Night(
        parts,
        backup=backup_command(accept_new_line=False),
        maintain=maintain_command(accept_restart=accept_restart)._replace(checks=()),
        renew=certs_renew_command(within=None, force=False)._replace(name="nightly", checks=()),
    )
    return Command(
        "nightly",
        implies={"max_failures": sys.maxsize},
        surveys=night.maintain.surveys if "maintain" in parts else None,
        locks=Locks() if "maintain" in parts or "renew" in parts else None,
        checks=SUBJECTS,
        sequence=partial(run_night, night),
    )


def parts_without(left_out: str | Sequence[str]) -> tuple[Part, ...]:
    """Return the other parts, in their order.

    Raises:
        InventoryError: a name is not that of a part, or no part is left.
    """
    parts = get_args(Part)
    names = [left_out] if isinstance(left_out, str) else left_out
    if wrong := [name for name in names if name not in parts]:
        raise InventoryError(f"{argument('without')}: expected one of {', '.join(parts)}, found {wrong[0]!r}")
    if set(parts) <= set(names):
        raise InventoryError(f"{argument('without')}: this leaves out every part, so nothing would run")
    return tuple(part for part in parts if part not in names)


class Night(NamedTuple):
    """The parts to run, and the command of each, without its checks."""

    parts: tuple[Part, ...]
    backup: Command
    maintain: Command
    renew: Command


class _Run(NamedTuple):
    """The night on one cluster."""

    night: Night
    nr: Nornir
    inventory: Inventory
    cluster: Cluster
    run: RunContext

    def do(self, command: Command, **changed: Any) -> ClusterReport:
        """Run a command, with other values for some fields of the run, and return its report."""
        return run_command(command, self.nr, self.inventory, self.cluster, self.run._replace(**changed))

    def has(self, part: Part) -> bool:
        """Whether a part is to run."""
        return part in self.night.parts and not self.run.interrupted()


def run_night(
    parts: Night, command: Command, nr: Nornir, inventory: Inventory, cluster: Cluster, run: RunContext
) -> ClusterReport:
    """Run the parts on one cluster, and return one report. A part that fails does not end the others.

    The cluster is verified before it is changed, even if the report is to have no findings.
    """
    night = _Run(parts, nr, inventory, cluster, run)
    verify = Command(command.name, checks=command.checks)
    saved = [night.do(parts.backup)] if night.has("backup") else []
    if night.has("prove") and not any(report.stopped for report in saved):
        saved.append(_proven(night))
    state = night.do(verify)
    changes, notes = _changes(night, state, saved)
    if any(step.started_at for report in changes for step in report.plan) and not run.interrupted():
        state = night.do(verify)
    if "verify" not in parts.parts:
        state = state.model_copy(update={"findings": []})
    return combined([*saved, *changes], state, notes)


def _changes(night: _Run, state: ClusterReport, saved: list[ClusterReport]) -> tuple[list[ClusterReport], list[str]]:
    """Maintain and renew, as far as the cluster's state allows. Return the reports, and what was left."""
    reports = []
    notes = []
    problem = reason_not_to_change(state, saved)
    if night.has("maintain"):
        decision = maintenance(state, problem)
        notes.append(decision.note)
        if decision.runs:
            leaders = {} if decision.only_repairs else night.run.surveyed
            reports.append(night.do(night.night.maintain, surveyed=leaders))
    # Without mutual TLS, certificates are not renewed; `verify` reports those that expire.
    if night.has("renew") and night.cluster.has_mutual_tls:
        settings = night.cluster.members[0].settings
        decision = renewal(
            state, problem or reason_not_to_change(state, reports), settings, datetime.now(tz=timezone.utc)
        )
        notes.append(decision.note)
        if decision.runs:
            readable = {member.name for member in state.members if member.ssh == "ok"}  # a lost host stops no other
            reports.append(night.do(night.night.renew, scope=night.run.scope & readable))
    return reports, list(filter(None, notes))


def _proven(night: _Run) -> ClusterReport:
    """Restore the newest backup into a temporary etcd. The report has only this step, or why it is left out."""
    cluster = night.cluster
    announce = night.run.announcer(night.cluster)
    report = ClusterReport(name=cluster.name, outcome=Outcome.PLANNED, members=[], plan=[PROOF])
    if night.run.dry_run:
        return report
    started_at = datetime.now(tz=timezone.utc)
    start = time.monotonic()
    error = ""
    notes = []
    try:
        manifest = _newest(cluster)
        if reason := _unprovable(manifest, cluster.members[0].settings):
            return report.model_copy(update={"outcome": Outcome.UNCHANGED, "plan": [], "notes": [reason]})
        names = {cluster.members[0].settings.etcd_rehearsal_host, *(member.name for member in cluster.members)}
        hosts = [night.inventory.hosts[name] for name in names if name and name in night.inventory.hosts]
        with _PROVING, isolated(night.nr, hosts) as nr:
            announce("step-started", step=PROOF.id)
            notes = [f"{cluster.name}: {manifest.backup.id} is {proof_line(manifest, rehearse(nr, cluster, manifest))}"]
    except BackupNotTested as obstacle:  # nothing is wrong with the cluster, so the other parts run
        announce("step-finished", step=PROOF.id, status=StepStatus.SKIPPED.value)
        step = PROOF.model_copy(update={"status": StepStatus.SKIPPED})
        return report.model_copy(update={"outcome": Outcome.UNCHANGED, "plan": [step], "notes": [str(obstacle)]})
    except NornirEtcdError as failure:
        error = str(failure)
    status = StepStatus.FAILED if error else StepStatus.DONE
    seconds = time.monotonic() - start
    announce("step-finished", step=PROOF.id, status=status.value)
    step = PROOF.model_copy(update={"status": status, "started_at": started_at, "seconds": seconds, "error": error})
    outcome = Outcome.FAILED if error else Outcome.UNCHANGED
    return report.model_copy(update={"outcome": outcome, "plan": [step], "notes": notes})


def _newest(cluster: Cluster) -> BackupManifest:
    store = backup_store(cluster.members[0].settings)
    if not (saved := backups(store, cluster.name)):
        raise BackupError(f"{store.place} has no backup", host=cluster.name, remedy="save one first")
    return backup_manifest_of(store, saved[-1])


def _unprovable(manifest: BackupManifest, settings: Settings) -> str:
    """Return why a backup is not proven, although nothing is wrong with it; empty if it is."""
    subject = f"{manifest.cluster}: {manifest.backup.id} is not proven"
    if manifest.recipients and not settings.etcd_backup_identity:
        remedy = "run `nornir-etcd backup check --rehearse` on a machine that has that key"
        return f"{subject} without etcd_backup_identity; {remedy}"
    return f"{subject}: its database is full, and the repair comes first" if "NOSPACE" in manifest.alarms else ""
