"""How old is the newest backup, and was one restored? Pure: no I/O."""

from datetime import datetime

from nornir_etcd.checks.kinds import NOTHING, Check, Checks, Findings, declared
from nornir_etcd.report.figures import HOUR, duration
from nornir_etcd.settings.defaults import Settings
from nornir_etcd.unknown import Unknown

DEFAULT_STORE = Settings.model_fields["etcd_backup_store"].default
SETTINGS = ("etcd_backup_warning_hours", "etcd_backup_store")
NEW_BACKUP = "run `nornir-etcd backup create`, and check the log of the scheduled backup"

check = Checks()


@check.cluster("backup.age", NOTHING, "warning", settings=SETTINGS, only=declared)
def _age(check: Check) -> Findings:
    """Is the newest backup recent?

    Without etcd_backup_warning_hours, every age is ok, and a cluster without backups has no finding.
    """
    settings = check.state.members[0].settings
    hours, newest = settings.etcd_backup_warning_hours, check.facts.backups
    if newest is None or (isinstance(newest, Unknown) and not hours and settings.etcd_backup_store == DEFAULT_STORE):
        return ()
    begun = check.require(newest, "backups").begun
    if begun is None:
        missing = f"the store {settings.etcd_backup_store} has no backup of this cluster"
        return check.warning(f"{missing}; expected one every {hours} hours", NEW_BACKUP) if hours else ()
    age = _age_of(check, begun)
    message = f"the newest backup is {duration(age)} old"
    if hours and age > hours * HOUR:
        return check.warning(f"{message}; expected at most {hours} hours", NEW_BACKUP, begun=begun)
    return check.ok(message, begun=begun)


@check.cluster("backup.proven", NOTHING, "advice", only=declared)
def _proven(check: Check) -> Findings:
    """Was a backup restored successfully, as a rehearsal?"""
    newest = check.facts.backups
    if newest is None or isinstance(newest, Unknown) or newest.begun is None:
        return ()  # backup.age reports it
    if newest.proof is None:
        text = "no backup was restored yet, so it is not proven that one can be"
        return check.advice(text, "run `nornir-etcd backup check --rehearse`")
    rehearsed = f"restored successfully {duration(_age_of(check, newest.proof.at))} ago"
    return check.ok(f"a backup was {rehearsed}, in {duration(newest.proof.seconds)}", at=newest.proof.at)


def _age_of(check: Check, moment: datetime) -> float:
    """Return the seconds since a time; 0 if another machine's clock is ahead."""
    return max(0.0, (check.facts.now - moment).total_seconds())
