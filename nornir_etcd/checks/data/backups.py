"""Checks the backups' age, date, content and test restore, and whether the cluster continues their lineage."""

from collections.abc import Iterable
from datetime import datetime

from nornir_etcd.checks.facts import ClusterFacts
from nornir_etcd.checks.kinds import NOTHING, Check, Checks, ClusterState, Finding, Findings, declared
from nornir_etcd.model.backup_keys import has_ca_key
from nornir_etcd.model.backup_manifest import NO_KEY, UNREAD_FILES, V2_KEYS, V2_REMEDY, Ca
from nornir_etcd.model.backup_order import MAX_CLOCK_SKEW, is_in_future
from nornir_etcd.model.lineage import NewestBackups, break_remedy, break_text, current_data_of
from nornir_etcd.plan.data.progress import interrupted_hosts
from nornir_etcd.plan.data.saved_cas import cas_in_file, used_cas
from nornir_etcd.plan.member_data import suspects
from nornir_etcd.plan.members.absence import restore_remedy
from nornir_etcd.report.figures import DAY, HOUR, duration, plural
from nornir_etcd.report.model import Severity
from nornir_etcd.settings.defaults import Settings
from nornir_etcd.unknown import Unknown

DEFAULT_STORE = Settings.model_fields["etcd_backup_store"].default
SETTINGS = ("etcd_backup_warning_hours", "etcd_backup_store")
NEW_BACKUP = "run `nornir-etcd backup create`, and check the log of the scheduled backup"
SAVE_KEYS = "run `nornir-etcd backup create` in the copy of the workspace that has the key"
NO_DATA_CODES = frozenset({"cluster.quorum", "member.data", "container.down", "manifest.drift", "cert.placed"})
"""The codes of the findings whose remedy would build a new, empty cluster if no host has data."""
TEST_CODE = "backup.proven"
NIGHTLY_HOURS = 26
"""The age from which a nightly backup or test restore is overdue. A day has 25 hours when summer time ends."""
UNSCHEDULED_TEST_DAYS = 35
"""The age from which a test restore is overdue if `nightly` leaves it out. The alert rule has the same limit."""
TEST_NOW = "run `nornir-etcd backup check --rehearse`"

check = Checks()


@check.cluster("backup.age", NOTHING, "critical", settings=SETTINGS, only=declared)
def _check_age(check: Check) -> Findings:
    """Is the newest backup recent?

    Once `nightly` has run for a cluster, a backup is expected every 26 hours, unless `etcd_backup_warning_hours` sets
    another limit. With neither, every age is ok, and a cluster without backups has no finding.

    Severity: warning above the limit. If `nightly` has run, critical a day later, or if there is no backup.

    Cause: The scheduled backup does not run or fails, or it writes to another store.

    Remedy: Run `nornir-etcd backup create`, and check the log of the scheduled backup.
    """
    settings = check.state.members[0].settings
    is_scheduled = check.facts.night is not None and check.facts.night.expects_backups
    hours = settings.etcd_backup_warning_hours or (NIGHTLY_HOURS if is_scheduled else 0)
    newest = check.facts.backups
    if newest is None or (isinstance(newest, Unknown) and not hours and settings.etcd_backup_store == DEFAULT_STORE):
        return ()
    begun = check.require(newest, "the backups could not be read").begun
    if begun is None:
        interval = "hour" if hours == 1 else f"{hours} hours"
        missing = f"the store {settings.etcd_backup_store} has no backup of this cluster; expected one every {interval}"
        severity = Severity.CRITICAL if is_scheduled else Severity.WARNING
        is_expected = hours and check.state.phase != "new"  # Before the first `deploy`, there is nothing to save.
        return check.finding(severity, missing, NEW_BACKUP) if is_expected else ()
    if is_in_future(begun, check.facts.now):
        return (
            check.unknown("all backups are dated in the future, so their age is not known", NEW_BACKUP) if hours else ()
        )
    age = _seconds_since(check, begun)
    message = f"the newest backup is {duration(age)} old"
    if hours and age > hours * HOUR:
        severity = Severity.CRITICAL if is_scheduled and age > hours * HOUR + DAY else Severity.WARNING
        overdue = f"{message}; expected at most {plural(hours, 'hour')}"
        return check.showing(begun=begun).finding(severity, overdue, NEW_BACKUP)
    return check.ok(message, begun=begun)


@check.cluster("backup.clock", NOTHING, "warning", only=declared)
def _check_dates(check: Check) -> Findings:
    """Is a backup dated in the future?

    Cause: The clock of this machine is behind, or that of the machine that saved a backup was ahead. Such a backup does
    not count as recent, and `restore` only takes it as the newest if no other backup continues it.

    Remedy: Correct the clock that the finding names. A backup with a wrong date is never pruned: delete its files once
    there is a newer one.
    """
    newest = check.facts.backups
    if newest is None or isinstance(newest, Unknown) or not newest.in_future:
        return ()
    last = newest.in_future[-1]
    problem = f"backup {last.id} is dated {duration((last.time - check.facts.now).total_seconds())} in the future"
    clocks = [member.host.clock for member in check.state.members if member.host.clock]
    if clocks and min(clocks) > (check.facts.now + MAX_CLOCK_SKEW).timestamp():
        return check.warning(f"{problem}, and this machine's clock is behind those of the hosts", "correct it")
    delete = f"once there is a newer backup, delete the files {last.cluster}/{last.id}.* from the store"
    if not clocks:
        return check.warning(problem, f"check the clocks of this machine and of the one that saved it; {delete}")
    return check.warning(
        f"{problem}: the clock of the machine that saved it was ahead", f"correct that clock; {delete}"
    )


@check.cluster("backup.complete", NOTHING, "critical")
def _check_content(check: Check) -> Findings:
    """Does the newest backup have all that a restore needs?

    Severity: critical if it lacks data or a file. Advice if there was no key to encrypt the files for.

    Cause: Clients keep keys in the store of the v2 API, which is not part of a snapshot; or a file on a host cannot be
    read; or the workspace has no key for backups.

    Remedy: Move those clients to the v3 API; or repair the file that `nornir-etcd backup create` names; or run
    `nornir-etcd init . --yes`.
    """
    newest = check.facts.backups
    if newest is None or isinstance(newest, Unknown):
        return ()
    if V2_KEYS in newest.lacks:
        return check.critical("the newest backup is incomplete: it lacks the keys of the v2 API", V2_REMEDY)
    if UNREAD_FILES in newest.lacks:
        problem = "the newest backup is incomplete: a file with a CA or a key could not be read on a host"
        return check.critical(problem, "repair the file that `nornir-etcd backup create` names, and run it again")
    if NO_KEY in newest.lacks and not _cas_without_backup(check, newest):  # Otherwise `backup.keys` has this remedy.
        problem = "the newest backup has no CAs and keys, because the workspace has no key to encrypt them for"
        return check.advice(problem, "run `nornir-etcd init . --yes`, which creates one")
    return ()


@check.cluster("backup.keys", NOTHING, "warning", settings=("etcd_backup_content",), only=declared)
def _check_keys(check: Check) -> Findings:
    """Does a backup have the private key of the CA that etcd uses?

    It does not apply if there are no backups, if `etcd_backup_content` declines these keys, or if neither the workspace
    nor a host of an adopted cluster has the key. Without a quorum, or while a command is unfinished, it only runs if
    you select it.

    Cause: The backups come from a copy of the workspace that lacks the key, or the CA was replaced after the last one,
    or there is no key to encrypt it for. After the loss of the CA's key, a restore would lock out every client.

    Remedy: Run `nornir-etcd backup create` in a copy of the workspace that has the key.
    """
    newest = check.facts.backups
    if newest is None or isinstance(newest, Unknown) or newest.with_keys is None or not (cas := _expected_cas(check)):
        return ()
    if isinstance(newest.with_keys, Unknown) and not check.facts.has_selection:
        return check.advice(f"it is not known whether a backup has the CA's key: {newest.with_keys.reason}", SAVE_KEYS)
    with_keys = check.require(newest.with_keys)
    if missing := _cas_without_backup(check, newest):
        remedy = "run `nornir-etcd backup create`" if _can_save_ca_key(check) else SAVE_KEYS
        if NO_KEY in newest.lacks:
            remedy = f"run `nornir-etcd init . --yes`, which creates a key to encrypt it for; then {remedy}"
        names = " and ".join(repr(ca.subject) for ca in missing)
        return check.warning(f"no backup has the private key of the CA {names}", remedy)
    holder = next(manifest for manifest in with_keys if has_ca_key(manifest, cas[0]))
    return check.ok(f"backup {holder.backup.id} has the private key of etcd's CA", backup=holder.backup.id)


def _expected_cas(check: Check) -> tuple[Ca, ...]:
    """Return the CAs whose keys a backup should have; none while a repair or an unfinished command comes first."""
    state = check.state
    if (state.member_list is None or check.facts.unfinished) and not check.facts.has_selection:
        return ()
    is_expected = state.cluster.managed or _can_save_ca_key(check)
    if not is_expected or state.members[0].settings.etcd_backup_content != "all":
        return ()
    # Without SSH, only the controller's folder shows them. In an adopted cluster, it may also have others' CAs.
    return used_cas(state) or (cas_in_file(state.cluster.ca or b"") if check.facts.authority else ())


def _can_save_ca_key(check: Check) -> bool:
    on_hosts = (member.host.has(key) for member in check.state.members for key in member.paths.ca_keys.values())
    return check.facts.has_ca_key or any(on_hosts)


def _cas_without_backup(check: Check, newest: NewestBackups) -> list[Ca]:
    if newest.with_keys is None or isinstance(newest.with_keys, Unknown):
        return []
    return [ca for ca in _expected_cas(check) if not any(has_ca_key(manifest, ca) for manifest in newest.with_keys)]


@check.cluster("backup.tainted", NOTHING, "warning", only=declared)
def _check_mark(check: Check) -> Findings:
    """Is the newest backup free of doubt about its data?

    Cause: The member that sent it was later found to have other data than the majority, or no majority showed which
    data was right. A `restore` without `--backup` refuses such a backup.

    Remedy: Run `nornir-etcd backup create`. If there is no majority, first follow the finding `cluster.hash`.
    """
    newest = check.facts.backups
    if newest is None or isinstance(newest, Unknown) or newest.taint is None:
        return ()
    remedy = "run `nornir-etcd backup create`"
    if check.state.member_list is None or any(verdict.is_disputed for verdict in suspects(check.state).values()):
        remedy = f"once the cluster is repaired, {remedy}"
    return check.warning(f"the newest backup may have wrong data: {newest.taint.reason}", remedy)


@check.cluster("backup.proven", NOTHING, "critical", settings=SETTINGS[:1], only=declared)
def _check_test_restore(check: Check) -> Findings:
    """Has a recent test restore shown that a backup works?

    Once `nightly` has run for a cluster, a test restore is expected as often as a backup, or every 35 days if it runs
    with `--without prove`.

    Severity: critical if a backup could not be restored, until it or a newer one passes. Unknown if `nightly` has
    skipped its test restore. Warning if one is overdue. Advice if none is expected, and there was none.

    Cause: A backup is damaged, no machine can restore it, or the scheduled job does not run.

    Remedy: Remove the cause that the finding names, and run `nornir-etcd backup check --rehearse`, which does not
    change the cluster. After a damaged backup, run `nornir-etcd backup create` first.
    """
    newest = check.facts.backups
    night = check.facts.night
    is_lost = check.state.phase == "new"
    if newest is None or isinstance(newest, Unknown) or newest.begun is None or (is_lost and not newest.failed):
        return ()  # `backup.age` reports a missing backup, and a lost cluster needs the real restore.
    proof = newest.proof
    if newest.failed:
        backup, failure = newest.failed
        first = "run `nornir-etcd backup create`" if failure.is_damage else "remove the cause"
        return check.critical(
            f"no backup has passed since this error: {failure.error}", f"{first}, then {TEST_NOW}", backup=backup.id
        )
    if night and night.untested and not (proof and proof.at.timestamp() > night.at.timestamp()):
        return check.unknown(f"`nightly` has skipped its test restore: {night.untested}", night.untested_remedy)
    is_scheduled = night is not None and "prove" in night.parts
    if proof is None:
        severity = Severity.WARNING if is_scheduled else Severity.ADVICE
        return check.finding(severity, "no backup has been tested with a restore yet", TEST_NOW)
    age = _seconds_since(check, proof.at)
    success = f"a test restore of a backup succeeded {duration(age)} ago"
    hours = check.state.members[0].settings.etcd_backup_warning_hours or NIGHTLY_HOURS
    limit = hours * HOUR if is_scheduled else UNSCHEDULED_TEST_DAYS * DAY
    if night and night.expects_backups and age > limit:
        remedy = f"{TEST_NOW}, and check the log of the scheduled job" if is_scheduled else TEST_NOW
        return check.warning(f"{success}; expected one every {duration(limit)}", remedy, at=proof.at)
    return check.ok(f"{success}, and took {duration(proof.seconds)}", at=proof.at)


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
    """Return the seconds since a moment, or 0 if another machine's clock is slightly ahead."""
    return max(0.0, (check.facts.now - moment).total_seconds())
