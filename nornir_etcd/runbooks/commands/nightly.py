"""Describes `nightly` to the engine, and runs its parts on a cluster as far as the cluster's health allows."""

import sys
import threading
import time
from collections.abc import Sequence
from datetime import datetime, timezone
from functools import partial
from typing import Any, Literal, NamedTuple, get_args

from nornir.core import Nornir
from nornir.core.inventory import Inventory

from nornir_etcd.apply.temporary_etcd.restore import describe_test_restore, run_test_restore
from nornir_etcd.backups.catalogue import list_complete_backups, read_backup_manifest
from nornir_etcd.backups.store import backup_store
from nornir_etcd.checks import SUBJECTS
from nornir_etcd.checks.nightly import decide_maintenance, decide_renewal, reason_not_to_change
from nornir_etcd.engine.command import Command, Locks
from nornir_etcd.engine.context import RunContext, never_interrupted
from nornir_etcd.engine.isolation import isolated_nornir
from nornir_etcd.engine.one_cluster import run_command
from nornir_etcd.exceptions import BackupError, BackupNotTested, InventoryError, NornirEtcdError, argument
from nornir_etcd.model.backup_manifest import BackupManifest
from nornir_etcd.model.cluster import Cluster
from nornir_etcd.plan.data.backup import BackupOptions
from nornir_etcd.plan.data.maintenance import Maintenance
from nornir_etcd.plan.desired import Renewal
from nornir_etcd.report.model import ClusterReport, Outcome, StepStatus
from nornir_etcd.report.parts import TEST_RESTORE_STEP, merge_reports
from nornir_etcd.runbooks.commands.backup import backup_command
from nornir_etcd.runbooks.commands.certs_renew import certs_renew_command
from nornir_etcd.runbooks.commands.maintain import maintain_command
from nornir_etcd.settings import Settings

Part = Literal["backup", "prove", "maintain", "renew", "verify"]
"""The parts of the nightly job, in their order."""
_TEST_RESTORE_LOCK = threading.Lock()
"""The lock that allows one test restore at a time. Each needs a member's memory and twice its disk space."""


def nightly_command(without: Sequence[str] | None, maintenance: Maintenance) -> Command:
    """Return the `Command` that describes `nightly` with these arguments."""
    parts = parts_without(without or ())
    night = NightlyJob(
        parts,
        backup=backup_command(BackupOptions()),
        maintain=maintain_command(maintenance)._replace(checks=()),
        renew=certs_renew_command(Renewal())._replace(name="nightly", checks=()),
    )
    return Command(
        implies={"max_failures": sys.maxsize},
        surveys=night.maintain.surveys if "maintain" in parts else None,
        locks=Locks() if "maintain" in parts or "renew" in parts else None,
        checks=SUBJECTS,
        sequence=partial(run_nightly_job, night),
    )


def parts_without(skipped: Sequence[str]) -> tuple[Part, ...]:
    """Return the parts of the nightly job that are not skipped, in their order.

    Raises:
        InventoryError: a name is unknown, or all parts are skipped.
    """
    parts = get_args(Part)
    if wrong := [name for name in skipped if name not in parts]:
        raise InventoryError(f"{argument('without')}: expected one of {', '.join(parts)}, found {wrong[0]!r}")
    if set(parts) <= set(skipped):
        raise InventoryError(f"{argument('without')}: this leaves out every part, so nothing would run")
    return tuple(part for part in parts if part not in skipped)


class NightlyJob(NamedTuple):
    """The parts of the nightly job that were selected, and the commands that carry them out, without final checks."""

    parts: tuple[Part, ...]
    backup: Command
    maintain: Command
    renew: Command


class _NightlyRun(NamedTuple):
    """One nightly run on one cluster."""

    night: NightlyJob
    nr: Nornir
    inventory: Inventory
    cluster: Cluster
    run: RunContext

    def run_part(self, command: Command, **changed: Any) -> ClusterReport:
        """Run a command on the cluster, and return its report. `changed` replaces fields of the `RunContext`."""
        return run_command(command, self.nr, self.inventory, self.cluster, self.run._replace(**changed))

    def should_run(self, part: Part) -> bool:
        """Whether a part was selected, and the run is not interrupted."""
        return part in self.night.parts and not self.run.interrupted()


def run_nightly_job(
    parts: NightlyJob, command: Command, nr: Nornir, inventory: Inventory, cluster: Cluster, run: RunContext
) -> ClusterReport:
    """Run the nightly job on one cluster, and return one report. A failed part does not end the job.

    The cluster is verified before it is changed, even if the part `verify` is skipped.
    """
    night = _NightlyRun(parts, nr, inventory, cluster, run)
    saved = [night.run_part(parts.backup)] if night.should_run("backup") else []
    if night.should_run("prove") and not any(report.stopped for report in saved):
        saved.append(_run_test_restore(night))
    is_tested = any(
        (step.id, step.status) == (TEST_RESTORE_STEP.id, StepStatus.DONE) for part in saved for step in part.plan
    )
    verify = Command(command.name, hosts="with running former", checks=command.checks, describes_backups=not is_tested)
    state = night.run_part(verify)
    changes, notes = _maintain_and_renew(night, state, saved)
    if any(step.started_at for report in changes for step in report.plan):
        state = night.run_part(
            verify, interrupted=never_interrupted
        )  # The report must show what the changes have left.
    if "verify" not in parts.parts:
        state = state.model_copy(update={"findings": []})
    return merge_reports([*saved, *changes], state, notes)


def _maintain_and_renew(
    night: _NightlyRun, state: ClusterReport, saved: list[ClusterReport]
) -> tuple[list[ClusterReport], list[str]]:
    """Maintain and renew as far as the cluster's health allows. Return the reports, and notes on skipped work."""
    reports = []
    notes = []
    problem = reason_not_to_change(state, saved)
    if night.should_run("maintain"):
        decision = decide_maintenance(state, problem)
        notes.append(decision.note)
        if decision.runs:
            leaders = {} if decision.only_repairs else night.run.surveyed
            reports.append(night.run_part(night.night.maintain, surveyed=leaders))
    # Without mutual TLS, certificates are not renewed; `verify` reports those that expire.
    if night.should_run("renew") and night.cluster.has_mutual_tls:
        settings = night.cluster.members[0].settings
        decision = decide_renewal(
            state, problem or reason_not_to_change(state, reports), settings, datetime.now(tz=timezone.utc)
        )
        notes.append(decision.note)
        if decision.runs:
            # An unreachable host must not prevent the renewal on the other hosts.
            readable = {member.name for member in state.members if member.ssh == "ok"}
            reports.append(night.run_part(night.night.renew, scope=night.run.scope & readable))
    return reports, list(filter(None, notes))


def _run_test_restore(night: _NightlyRun) -> ClusterReport:
    """Restore the newest backup into a temporary etcd. Return a report with this step, or with why it is skipped."""
    cluster = night.cluster
    announce = night.run.announcer(night.cluster)
    report = ClusterReport(name=cluster.name, outcome=Outcome.PLANNED, members=[], plan=[TEST_RESTORE_STEP])
    if night.run.dry_run:
        return report
    started_at = datetime.now(tz=timezone.utc)
    start = time.monotonic()
    error = ""
    notes = []
    try:
        manifest = _newest_manifest(cluster)
        if reason := _skip_reason(manifest, cluster.members[0].settings):
            return report.model_copy(update={"outcome": Outcome.UNCHANGED, "plan": [], "notes": [reason]})
        names = {cluster.members[0].settings.etcd_rehearsal_host, *(member.name for member in cluster.members)}
        hosts = [night.inventory.hosts[name] for name in names if name and name in night.inventory.hosts]
        with _TEST_RESTORE_LOCK, isolated_nornir(night.nr, hosts) as nr:
            announce("step-started", step=TEST_RESTORE_STEP.id)
            test_result = run_test_restore(nr, cluster, manifest)
            notes = [f"{cluster.name}: {manifest.backup.id}: {describe_test_restore(manifest, test_result)}"]
    except BackupNotTested as obstacle:  # Nothing is wrong with the cluster, so the other parts still run.
        announce("step-finished", step=TEST_RESTORE_STEP.id, status=StepStatus.SKIPPED.value)
        step = TEST_RESTORE_STEP.model_copy(update={"status": StepStatus.SKIPPED})
        return report.model_copy(update={"outcome": Outcome.UNCHANGED, "plan": [step], "notes": [str(obstacle)]})
    except NornirEtcdError as failure:
        error = str(failure)
    status = StepStatus.FAILED if error else StepStatus.DONE
    seconds = time.monotonic() - start
    announce("step-finished", step=TEST_RESTORE_STEP.id, status=status.value)
    step = TEST_RESTORE_STEP.model_copy(
        update={"status": status, "started_at": started_at, "seconds": seconds, "error": error}
    )
    outcome = Outcome.FAILED if error else Outcome.UNCHANGED
    return report.model_copy(update={"outcome": outcome, "plan": [step], "notes": notes})


def _newest_manifest(cluster: Cluster) -> BackupManifest:
    store = backup_store(cluster.members[0].settings)
    if not (saved := list_complete_backups(store, cluster.name)):
        raise BackupError(f"{store.place} has no backup", host=cluster.name, remedy="save one first")
    return read_backup_manifest(store, saved[-1])


def _skip_reason(manifest: BackupManifest, settings: Settings) -> str:
    """Return why the test restore of a backup is skipped, or an empty string if it can run."""
    subject = f"{manifest.cluster}: no test restore of {manifest.backup.id}"
    if manifest.recipients and not settings.etcd_backup_identity:
        remedy = "run `nornir-etcd backup check --rehearse` on a machine that has that key"
        return f"{subject} without etcd_backup_identity; {remedy}"
    return f"{subject}: its database is full, and the repair comes first" if "NOSPACE" in manifest.alarms else ""
