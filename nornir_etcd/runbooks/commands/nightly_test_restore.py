"""The test restore as a part of `nightly`, with a report like that of a command."""

import threading
import time
from datetime import UTC, datetime

from nornir.core import Nornir
from nornir.core.inventory import Inventory

from nornir_etcd.apply.temporary_etcd.restore import describe_test_restore, run_test_restore
from nornir_etcd.backups.catalogue import named_backup, read_backup_manifest, read_saved_order, recording_failure
from nornir_etcd.backups.store import backup_store
from nornir_etcd.engine.context import RunContext
from nornir_etcd.engine.isolation import isolated_nornir
from nornir_etcd.exceptions import BackupDamaged, BackupError, BackupNotTested, NornirEtcdError
from nornir_etcd.model.backup_manifest import BackupManifest
from nornir_etcd.model.cluster import Cluster
from nornir_etcd.model.facts import Fact
from nornir_etcd.model.fault import Fault
from nornir_etcd.report.model import ClusterReport, Outcome, StepStatus
from nornir_etcd.report.parts import TEST_RESTORE_STEP

_ONE_AT_A_TIME = threading.Lock()
"""The lock that allows one test restore at a time. Each needs a member's memory and twice its disk space."""


def run_nightly_test_restore(
    nr: Nornir, inventory: Inventory, cluster: Cluster, run: RunContext, backup_name: str
) -> tuple[ClusterReport, Fault | None]:
    """Restore a backup into a temporary etcd. Return a report with this step, and why it was skipped if it was."""
    announce = run.announcer(cluster)
    report = ClusterReport(name=cluster.name, outcome=Outcome.PLANNED, members=[], plan=[TEST_RESTORE_STEP])
    if run.dry_run:
        return report, None
    started_at = datetime.now(tz=UTC)
    start = time.monotonic()
    error = ""
    notes = []
    try:
        manifest = _testable_manifest(cluster, backup_name)
        names = {cluster.members[0].settings.etcd_rehearsal_host, *(member.name for member in cluster.members)}
        connected = run.shared.nr.inventory.hosts if run.shared else {}
        hosts = [connected.get(name, inventory.hosts[name]) for name in names if name and name in inventory.hosts]
        with _ONE_AT_A_TIME, isolated_nornir(nr, hosts) as limited:
            announce("step-started", step=TEST_RESTORE_STEP.id)
            observation = run.shared.latest(Fact.NONE) if run.shared else None
            test_result = run_test_restore(limited, cluster, manifest, observation=observation)
            notes = [f"{cluster.name}: {manifest.backup.id}: {describe_test_restore(manifest, test_result)}"]
    except BackupNotTested as obstacle:  # Nothing is wrong with the cluster, so the other parts still run.
        announce("step-finished", step=TEST_RESTORE_STEP.id, status=StepStatus.SKIPPED.value)
        step = TEST_RESTORE_STEP.model_copy(update={"status": StepStatus.SKIPPED})
        skipped = Fault(obstacle.parts[0], obstacle.remedy)
        return report.model_copy(update={"outcome": Outcome.UNCHANGED, "plan": [step]}), skipped
    except NornirEtcdError as failure:
        error = str(failure)
    status = StepStatus.FAILED if error else StepStatus.DONE
    seconds = time.monotonic() - start
    announce("step-finished", step=TEST_RESTORE_STEP.id, status=status.value)
    step = TEST_RESTORE_STEP.model_copy(
        update={"status": status, "started_at": started_at, "seconds": seconds, "error": error}
    )
    outcome = Outcome.FAILED if error else Outcome.UNCHANGED
    return report.model_copy(update={"outcome": outcome, "plan": [step], "notes": notes}), None


def _testable_manifest(cluster: Cluster, backup_name: str) -> BackupManifest:
    """Return the manifest of a backup. Raise BackupNotTested if a test of it would fail although it may be sound."""
    settings = cluster.members[0].settings
    store = backup_store(settings)
    backup = named_backup(read_saved_order(store, cluster.name), backup_name)
    if backup is None:
        raise BackupError(f"{store.place} has no backup", host=cluster.name, remedy="save one first")
    with recording_failure(store, backup, BackupDamaged):
        manifest = read_backup_manifest(store, backup)
    if manifest.recipients and not settings.etcd_backup_identity:
        elsewhere = "pass --without prove, and run `nornir-etcd backup check --rehearse` on a machine that has the key"
        raise BackupNotTested(f"backup {backup.id} is encrypted", remedy=f"set etcd_backup_identity; or {elsewhere}")
    if "NOSPACE" in manifest.alarms:
        remedy = "run `nornir-etcd maintain`, and then `nornir-etcd nightly` again"
        raise BackupNotTested(f"the database in backup {backup.id} is full", remedy=remedy)
    return manifest
