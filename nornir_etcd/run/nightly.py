"""Runs the parts of the nightly job on one cluster, each like its own command, and decides which ones may change it."""

import threading
import time
from collections.abc import Sequence
from datetime import datetime, timezone
from typing import NamedTuple, get_args

from nornir.core import Nornir
from nornir.core.inventory import Inventory

from nornir_etcd.backups.catalogue import backups, manifest_of
from nornir_etcd.backups.manifest import Manifest
from nornir_etcd.backups.store import backup_store
from nornir_etcd.checks import SUBJECTS
from nornir_etcd.exceptions import BackupError, InventoryError, NornirEtcdError, argument
from nornir_etcd.model.cluster import Cluster
from nornir_etcd.plan.desired import Difference
from nornir_etcd.rehearsal.prove import proof_line, rehearse
from nornir_etcd.report.model import ClusterReport, Outcome, StepStatus
from nornir_etcd.report.night import PROOF, combined, expires_within, is_full, trouble
from nornir_etcd.run.isolation import isolated
from nornir_etcd.run.maintenance import run_maintenance
from nornir_etcd.run.one_cluster import run_alone
from nornir_etcd.run.runbook import Options, Part, Run, Runbook
from nornir_etcd.settings import Settings

CHANGES: dict[Part, frozenset[Difference]] = {
    "backup": frozenset({"backup"}),
    "maintain": frozenset({"space", "leader"}),
    "renew": frozenset({"certificates"}),
    "verify": frozenset(),
}
"""What each part may change. They are planned and carried out like `backup create`, `maintain` and `certs renew`."""
_PROVING = threading.Lock()
"""One temporary etcd at a time: each needs the memory of a member, and twice its disk."""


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
        raise InventoryError(f"{argument('without')}: expected that a part is left, found none")
    return tuple(part for part in parts if part not in names)


def changes_of(parts: Sequence[Part]) -> frozenset[Difference]:
    """Return what these parts may change."""
    return frozenset(change for part in parts for change in CHANGES.get(part, ()))


class _Night(NamedTuple):
    """The arguments of `run_night`."""

    nr: Nornir
    inventory: Inventory
    cluster: Cluster
    run: Run

    def do(self, part: Part, options: Options | None = None) -> ClusterReport:
        """Run a part, and return its report."""
        checks = SUBJECTS if part == "verify" else ()
        runbook = Runbook(self.run.runbook.name, CHANGES[part], checks, deep=part in {"maintain", "verify"})
        run = self.run._replace(runbook=runbook, options=options or self.run.options)
        return (run_maintenance if part == "maintain" else run_alone)(self.nr, self.inventory, self.cluster, run)

    def has(self, part: Part) -> bool:
        """Whether a part is to run."""
        return part in self.run.options.parts and not self.run.interrupted()


def run_night(nr: Nornir, inventory: Inventory, cluster: Cluster, run: Run) -> ClusterReport:
    """Run the parts on one cluster, and return one report. A part that fails does not end the others.

    The cluster is verified before it is changed, even if the report is to have no findings.
    """
    night = _Night(nr, inventory, cluster, run)
    saved = [night.do("backup")] if night.has("backup") else []
    if night.has("prove") and not any(report.stopped for report in saved):
        saved.append(_proven(night))
    state = night.do("verify")
    changes, notes = _changes(night, state, saved)
    if any(step.started_at for report in changes for step in report.plan) and not run.interrupted():
        state = night.do("verify")
    if "verify" not in run.options.parts:
        state = state.model_copy(update={"findings": []})
    return combined([*saved, *changes], state, notes)


def _changes(night: _Night, state: ClusterReport, saved: list[ClusterReport]) -> tuple[list[ClusterReport], list[str]]:
    """Maintain and renew; if something is wrong, only as far as it heals. Return the reports, and what was left."""
    options = night.run.options
    settings = night.cluster.members[0].settings
    reports = []
    notes = []
    problem = trouble(state, saved)
    if night.has("maintain") and not problem:
        reports.append(night.do("maintain"))
    elif night.has("maintain") and (is_full(state) or _has_stopped_member(state)):
        reports.append(night.do("maintain", options._replace(leaders={})))
    elif night.has("maintain"):
        notes.append(f"not maintained, because {problem}")
    if not night.cluster.has_mutual_tls:  # its certificates are not renewed; `verify` reports those that expire
        return reports, notes
    problem = problem or trouble(state, reports)
    now = datetime.now(tz=timezone.utc)
    days = min(settings.etcd_renew_days, settings.etcd_cert_critical_days) if problem else settings.etcd_renew_days
    if night.has("renew") and expires_within(state, days, now):
        readable = {
            member.name for member in state.members if member.ssh == "ok"
        }  # a lost host must not stop the others
        reports.append(night._replace(run=night.run._replace(scope=night.run.scope & readable)).do("renew"))
    elif night.has("renew") and expires_within(state, settings.etcd_renew_days, now):
        notes.append(f"certificates are not renewed until fewer than {days} days are left, because {problem}")
    return reports, notes


def _has_stopped_member(state: ClusterReport) -> bool:
    """Whether a verification has found a member that an interrupted defragmentation has stopped."""
    return any(finding.evidence.get("interrupted") == "defragmentation" for finding in state.findings)


def _proven(night: _Night) -> ClusterReport:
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
    except NornirEtcdError as failure:
        error = str(failure)
    status = StepStatus.FAILED if error else StepStatus.DONE
    seconds = time.monotonic() - start
    announce("step-finished", step=PROOF.id, status=status.value)
    step = PROOF.model_copy(update={"status": status, "started_at": started_at, "seconds": seconds, "error": error})
    outcome = Outcome.FAILED if error else Outcome.UNCHANGED
    return report.model_copy(update={"outcome": outcome, "plan": [step], "notes": notes})


def _newest(cluster: Cluster) -> Manifest:
    store = backup_store(cluster.members[0].settings)
    if not (saved := backups(store, cluster.name)):
        raise BackupError(store.place, host=cluster.name, expected="a backup", found="none", remedy="save one first")
    return manifest_of(store, saved[-1])


def _unprovable(manifest: Manifest, settings: Settings) -> str:
    """Return why a backup is not proven, although nothing is wrong with it; empty if it is."""
    subject = f"{manifest.cluster}: {manifest.backup.id} is not proven"
    if manifest.recipients and not settings.etcd_backup_identity:
        return f"{subject} without etcd_backup_identity; run `nornir-etcd backup check --rehearse` where that key is"
    return f"{subject}: its database is full, and the repair comes first" if "NOSPACE" in manifest.alarms else ""
