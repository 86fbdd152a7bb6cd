"""Checks the age of the newest backup, its test restore, and whether the cluster continues the backups' lineage."""

from collections.abc import Iterable
from datetime import datetime

from nornir_etcd.checks.facts import ClusterFacts
from nornir_etcd.checks.kinds import NOTHING, Check, Checks, ClusterState, Finding, Findings, declared
from nornir_etcd.model.lineage import break_remedy, break_text, current_data_of
from nornir_etcd.plan.data.progress import interrupted_hosts
from nornir_etcd.plan.members.absence import restore_remedy
from nornir_etcd.report.figures import HOUR, duration
from nornir_etcd.report.model import Severity
from nornir_etcd.settings.defaults import Settings
from nornir_etcd.unknown import Unknown

DEFAULT_STORE = Settings.model_fields["etcd_backup_store"].default
SETTINGS = ("etcd_backup_warning_hours", "etcd_backup_store")
NEW_BACKUP = "run `nornir-etcd backup create`, and check the log of the scheduled backup"
NO_DATA_CODES = frozenset({"cluster.quorum", "member.data", "container.down", "manifest.drift", "cert.placed"})
"""The codes of the findings whose remedy would build a new, empty cluster if no host has data."""

check = Checks()


@check.cluster("backup.age", NOTHING, "warning", settings=SETTINGS, only=declared)
def _check_age(check: Check) -> Findings:
    """Is the newest backup recent?

    If `etcd_backup_warning_hours` is 0, every age is ok, and a cluster without backups has no finding.

    Cause: The scheduled backup does not run or fails, or it writes to another store.

    Remedy: Run `nornir-etcd backup create`, and check the log of the scheduled backup.
    """
    settings = check.state.members[0].settings
    hours = settings.etcd_backup_warning_hours
    newest = check.facts.backups
    if newest is None or (isinstance(newest, Unknown) and not hours and settings.etcd_backup_store == DEFAULT_STORE):
        return ()
    begun = check.require(newest, "the backups could not be read").begun
    if begun is None:
        missing = f"the store {settings.etcd_backup_store} has no backup of this cluster"
        return check.warning(f"{missing}; expected one every {hours} hours", NEW_BACKUP) if hours else ()
    age = _seconds_since(check, begun)
    message = f"the newest backup is {duration(age)} old"
    if hours and age > hours * HOUR:
        return check.warning(f"{message}; expected at most {hours} hours", NEW_BACKUP, begun=begun)
    return check.ok(message, begun=begun)


@check.cluster("backup.proven", NOTHING, "advice", only=declared)
def _check_test_restore(check: Check) -> Findings:
    """Has a test restore shown that a backup works?

    Cause: No backup in the store was restored into a temporary etcd as a test.

    Remedy: Run `nornir-etcd backup check --rehearse`. It does not change the cluster.
    """
    newest = check.facts.backups
    if newest is None or isinstance(newest, Unknown) or newest.begun is None:
        return ()  # `backup.age` reports this case.
    if newest.proof is None:
        text = "no backup has been tested with a restore yet"
        return check.advice(text, "run `nornir-etcd backup check --rehearse`")
    success = f"a test restore of a backup succeeded {duration(_seconds_since(check, newest.proof.at))} ago"
    return check.ok(f"{success}, and took {duration(newest.proof.seconds)}", at=newest.proof.at)


@check.cluster("backup.line", NOTHING, "warning", only=declared)
def _check_lineage(check: Check) -> Findings:
    """Is the cluster's data a continuation of the data in its backups?

    Without a quorum, this only compares the backups with each other.

    Cause: The cluster was created again, or its data was replaced by other means than this program, so it may lack data
    that the backups have.

    Remedy: To get the previous data back, run the `nornir-etcd restore` command in the finding. If the present data is
    right, run `nornir-etcd backup create --accept-new-line`.
    """
    newest = check.facts.backups
    if newest is None or isinstance(newest, Unknown) or not newest.history.manifests:
        return ()  # `backup.age` reports this case.
    present = current_data_of(check.state)
    breaks = newest.history.breaks_for(present) if present else newest.history.breaks
    if not breaks:
        return check.ok("each backup continues the data of the one before")
    subject = "the cluster" if present else "the newest backup"
    remedy = break_remedy(breaks, check.state.members[0].name)
    fault = f"{subject} does not continue the data of {break_text(breaks)}"
    return check.warning(fault, remedy, after=breaks[0].after)


def has_no_data(state: ClusterState) -> bool:
    """Return whether it is certain that no host of a cluster has data, and no restore is under way."""
    directories = [member.data for member in state.members]
    is_empty = all(not isinstance(data, Unknown) and data.state in {"absent", "empty", "guard"} for data in directories)
    return is_empty and state.member_list is None and not interrupted_hosts(state)


def with_restore_advice(findings: Iterable[Finding], facts: ClusterFacts) -> list[Finding]:
    """Return the findings, with remedies that advise a restore if no host has data and backups may exist."""
    remedy = restore_remedy(facts.state, facts.backups)
    if not remedy or not has_no_data(facts.state):
        return list(findings)
    return [
        finding.model_copy(update={"remedy": remedy})
        if finding.code in NO_DATA_CODES and finding.severity is Severity.CRITICAL
        else finding
        for finding in findings
    ]


def _seconds_since(check: Check, moment: datetime) -> float:
    """Return the seconds since a moment, or 0 if it is in the future because another machine's clock is ahead."""
    return max(0.0, (check.facts.now - moment).total_seconds())
