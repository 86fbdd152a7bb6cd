"""Describes `nightly` to the engine, and runs its parts on a cluster as far as the cluster's health allows."""

import sys
from collections.abc import Callable, Mapping, Sequence
from datetime import UTC, datetime
from functools import partial
from typing import Any, Final, Literal, NamedTuple, get_args

from nornir.core import Nornir
from nornir.core.inventory import Inventory

from nornir_etcd.checks import SUBJECTS, plugins
from nornir_etcd.checks.data import backups
from nornir_etcd.checks.nightly import (
    comparison_in,
    decide_maintenance,
    decide_renewal,
    reason_not_to_change,
    why_uncompared,
    with_comparison_of,
)
from nornir_etcd.checks.runbook_files import unusable_file
from nornir_etcd.engine.command import Command, Locks
from nornir_etcd.engine.comparison import compare_snapshots
from nornir_etcd.engine.context import RunContext, never_interrupted
from nornir_etcd.engine.nights import read_night, save_night
from nornir_etcd.engine.one_cluster import nornir_of, run_command
from nornir_etcd.engine.recording import run_as_job
from nornir_etcd.engine.shared_reading import SharedReading
from nornir_etcd.exceptions import InventoryError, argument
from nornir_etcd.model.backup_manifest import NEWEST
from nornir_etcd.model.cluster import Cluster
from nornir_etcd.model.fault import Fault
from nornir_etcd.model.night import NightRecord
from nornir_etcd.observe.snapshots import Digests
from nornir_etcd.plan.actions import Action
from nornir_etcd.plan.data.backup import BackupOptions
from nornir_etcd.plan.data.maintenance import Maintenance
from nornir_etcd.plan.desired import Attended
from nornir_etcd.report.model import ClusterReport, Finding, Report, StepStatus
from nornir_etcd.report.parts import TEST_RESTORE_STEP, merge_reports
from nornir_etcd.runbooks.certs_renew import certs_renew
from nornir_etcd.runbooks.commands.backup import backup_command
from nornir_etcd.runbooks.commands.move_leader import choose_leaders
from nornir_etcd.runbooks.commands.nightly_test_restore import run_nightly_test_restore
from nornir_etcd.runbooks.custom.files.workspace_file import (
    RunbookFile,
    find_runbook_file,
    load_runbook,
    packaged_file,
    workspace_of,
)
from nornir_etcd.runbooks.custom.sequence import RunbookCall, run_steps
from nornir_etcd.runbooks.maintain import maintain
from nornir_etcd.workspace import workspace_folder

Part = Literal["backup", "prove", "maintain", "renew", "verify"]
"""The parts of the nightly job, in their order."""
_COMMANDS: Mapping[Part, Callable[..., Report]] = {"maintain": maintain, "renew": certs_renew}
"""The parts that change the cluster. Each runs the file of a command."""
_VERIFIED_HOSTS: Final = "with running former"


def nightly_command(
    nr: Nornir, without: Sequence[str] | None, maintenance: Maintenance, *, builtin: bool, executor: object
) -> Command:
    """Return the `Command` that describes `nightly` with these arguments."""
    parts = parts_without(without or ())
    workspace = None if builtin else workspace_of(nr)
    # The files are only imported after the backup and the first checks, so that a broken one cannot prevent these.
    files = {}
    for part, command in _COMMANDS.items():
        if part in parts and (file := (workspace and find_runbook_file(workspace, command)) or packaged_file(command)):
            files[part] = file.for_workers(workspace) if workspace and executor else file
    night = NightlyJob(parts, backup_command(BackupOptions()), maintenance.accept_restart, files)
    return Command(
        implies={"max_failures": sys.maxsize},
        surveys=choose_leaders if "maintain" in parts else None,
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
    """What a nightly job is to do.

    Attributes:
        parts: the parts that were selected.
        backup: the command that saves the backup.
        accept_restart: the argument of `maintain`.
        files: the file of each selected part that changes the cluster.
    """

    parts: tuple[Part, ...]
    backup: Command
    accept_restart: bool
    files: Mapping[Part, RunbookFile]


def _unattended(command: Command) -> Command:
    """Return a command as a part of the job, which surveys and checks by itself, and cannot ask for a confirmation."""
    inputs = tuple(value for value in command.inputs if not isinstance(value, Attended))
    return command._replace(inputs=inputs, surveys=None, checks=())


class _NightlyRun(NamedTuple):
    """One nightly run on one cluster. `digests` has the members' snapshots, once they are read."""

    night: NightlyJob
    nr: Nornir
    inventory: Inventory
    cluster: Cluster
    run: RunContext
    digests: Digests

    def run_part(self, command: Command, **changed: Any) -> ClusterReport:
        """Run a command on the cluster, and return its report. `changed` replaces fields of the `RunContext`."""
        return run_command(command, self.nr, self.inventory, self.cluster, self.run._replace(**changed))

    def run_change(self, part: Part, arguments: Mapping[str, Any], **changed: Any) -> ClusterReport:
        """Like `run_part`, for a part that runs the file of a command."""
        file = self.night.files[part]
        call = RunbookCall(file, {}, arguments, reads_only=False, options_of=_COMMANDS[part], adjust=_unattended)
        report = self.run_part(Command(self.run.name, sequence=partial(run_steps, call)), **changed)
        if self.run.shared and any(step.started_at for step in report.plan):
            self.run.shared.observation = None
        return report

    def should_run(self, part: Part) -> bool:
        """Whether a part was selected, and the run is not interrupted."""
        return part in self.night.parts and not self.run.interrupted()


def run_nightly_job(
    parts: NightlyJob, command: Command, nr: Nornir, inventory: Inventory, cluster: Cluster, run: RunContext
) -> ClusterReport:
    """Run the nightly job on one cluster, and return one report. A failed part does not end the job.

    The cluster is verified before it is changed, even if the part `verify` is skipped.
    """
    with nornir_of(Command(hosts=_VERIFIED_HOSTS), nr, inventory, cluster, run) as limited:
        night = partial(_NightlyRun, parts, nr, inventory, cluster)
        shared = run._replace(shared=SharedReading(limited))
        return run_as_job(limited, shared, lambda job: _run_parts(night(job, Digests()), command))


def _run_parts(night: _NightlyRun, command: Command) -> ClusterReport:
    run = night.run
    reports, skipped = _save_and_test(night)
    state = _verify(night, command, _record_of(night, skipped), reports, compares=not run.dry_run)
    compared = state
    unusable = _unusable_files(night)
    usable = tuple(part for part in night.night.parts if part not in unusable)
    changes, notes = _maintain_and_renew(night._replace(night=night.night._replace(parts=usable)), state, reports)
    if skipped and _has_done(changes, Action.DISARM_NOSPACE) and night.should_run("prove"):
        reports.pop()  # The backup of a full database could not be tested, so a new one takes its place.
        again, skipped = _save_and_test(night._replace(digests=Digests()))
        changes += again
    reports += changes
    record = _record_of(night, skipped, compared)
    if any(step.started_at for report in changes for step in report.plan):
        # The report must show what the changes have left.
        night = night._replace(run=run._replace(interrupted=never_interrupted))
        state = with_comparison_of(compared, _verify(night, command, record, reports, compares=False))
    if not run.dry_run:
        notes += save_night(night.nr, night.cluster, record)
    if "verify" not in night.night.parts:
        untested = [finding for finding in state.findings if skipped and finding.code == backups.TEST_CODE]
        state = state.model_copy(update={"findings": untested})
    state = state.model_copy(update={"findings": [*state.findings, *unusable.values()]})
    return merge_reports(reports, state, notes)


def _unusable_files(night: _NightlyRun) -> dict[Part, Finding]:
    """Import the parts' files, and return a finding for each that is broken.

    That is done even if nothing is due. Otherwise, a broken certs.py would only show when the certificates expire.
    """
    findings = {}
    for part, file in night.night.files.items():
        try:
            with plugins.declarations_ignored():
                load_runbook(file, workspace_folder(night.inventory.defaults.data))
        except InventoryError as error:
            findings[part] = unusable_file(night.cluster.name, part, str(error))
    return findings


def _save_and_test(night: _NightlyRun) -> tuple[list[ClusterReport], Fault | None]:
    """Save a backup and test it. Return the reports, and why the test restore was skipped if it was."""
    saved = [_save(night)] if night.should_run("backup") else []
    if not night.should_run("prove") or any(report.stopped for report in saved):
        return saved, None
    backup_name = next((report.backup.id for report in saved if report.backup), NEWEST)
    tested, skipped = run_nightly_test_restore(night.nr, night.inventory, night.cluster, night.run, backup_name)
    return [*saved, tested], skipped


def _save(night: _NightlyRun) -> ClusterReport:
    """Compare the members' snapshots, and save the last one. If that is not the majority's, save another member's."""
    command = night.night.backup._replace(inputs=(*night.night.backup.inputs, night.digests))
    report = night.run_part(command)
    return night.run_part(command) if night.digests.rejected and night.should_run("backup") else report


def _record_of(night: _NightlyRun, skipped: Fault | None, compared: ClusterReport | None = None) -> NightRecord:
    """Return the record of this run. It keeps the last comparison of the members' data if this run has made none."""
    now = datetime.now(tz=UTC)
    last = read_night(night.nr, night.cluster)
    return NightRecord(
        at=now,
        parts=night.night.parts,
        untested=skipped.problem if skipped else "",
        untested_remedy=skipped.remedy if skipped else "",
        uncompared=why_uncompared(compared) if compared else "",
        comparison=(compared and comparison_in(compared, now)) or (last and last.comparison) or None,
    )


def _verify(
    night: _NightlyRun, command: Command, record: NightRecord, done: Sequence[ClusterReport], *, compares: bool
) -> ClusterReport:
    return night.run_part(
        Command(
            command.name,
            inputs=(record, night.digests) if compares else (record,),
            hosts=_VERIFIED_HOSTS,
            reads=(compare_snapshots,) if compares else (),
            checks=command.checks,
            describes_backups=not _has_done(done, TEST_RESTORE_STEP.action),
        )
    )


def _has_done(reports: Sequence[ClusterReport], action: str) -> bool:
    return any((step.action, step.status) == (action, StepStatus.DONE) for report in reports for step in report.plan)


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
            reports.append(
                night.run_change("maintain", {"accept_restart": night.night.accept_restart}, surveyed=leaders)
            )
    # Without mutual TLS, certificates are not renewed; `verify` reports those that expire.
    if night.should_run("renew") and night.cluster.has_mutual_tls:
        settings = night.cluster.members[0].settings
        decision = decide_renewal(
            state, problem or reason_not_to_change(state, reports), settings, datetime.now(tz=UTC)
        )
        notes.append(decision.note)
        if decision.runs:
            # An unreachable host must not prevent the renewal on the other hosts.
            readable = {member.name for member in state.members if member.ssh == "ok"}
            reports.append(night.run_change("renew", {}, scope=night.run.scope & readable))
    return reports, list(filter(None, notes))
