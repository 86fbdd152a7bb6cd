"""Checks the members' databases: size, fragmentation, disk latency, storage version, errors and alarms."""

from collections.abc import Iterator

from nornir_etcd.checks.data.maintenance import GUIDE, alarm_remedy, compaction_remedy, defragment_remedy
from nornir_etcd.checks.facts import ClusterFacts
from nornir_etcd.checks.kinds import ENDPOINT, Check, Checks, Finding, MemberState, has_metrics
from nornir_etcd.etcd.answers import IGNORED_SLOWEST_SAMPLES, Quantile
from nornir_etcd.etcd.metrics import BACKEND_COMMIT, WAL_FSYNC, slow_majority
from nornir_etcd.etcd.versions import version_or_none
from nornir_etcd.model.facts import Fact
from nornir_etcd.model.ids import hexadecimal
from nornir_etcd.plan import space
from nornir_etcd.report.figures import duration, plural, size
from nornir_etcd.unknown import Maybe, Unknown

check = Checks()
STORAGE_VERSIONED = (3, 6)
STORAGE_UPDATE_SECONDS = 30.0
"""The time after the last member's start within which every member updates its storage version.

The leader compares the members' versions every 4 s, and then each member checks its storage (monitorVersionInterval in
server/etcdserver/server.go).
"""
DISK = "https://etcd.io/docs/v3.5/faq/: p99 of wal_fsync below 10 ms, of backend_commit below 25 ms"
DOWNGRADES = "https://etcd.io/docs/v3.6/downgrades/: storage version"
DEFRAG_RULE = f"{GUIDE}: Defragmentation"
QUOTA_RULE = f"{GUIDE}: Space quota"
QUOTA_SETTINGS = ("etcd_quota_warning_percent", "etcd_quota_backend_bytes")
FREE_SPACE_SETTINGS = ("etcd_fragmentation_warning_bytes", "etcd_fragmentation_warning_percent")
FSYNC_SETTINGS = ("etcd_wal_fsync_warning_ms", "etcd_metrics_window")
COMMIT_SETTINGS = ("etcd_backend_commit_warning_ms", "etcd_metrics_window")
SLOW_DISK = "run `nornir-etcd diagnose` to see whether the disk is slow, or what keeps it busy"
NEW_CLUSTER_WRITES = 100
"""The log index and revision below which a cluster counts as new. Its bootstrap and each run write a few entries."""
MIN_SLOW_SAMPLES = 3
"""The number of slow samples from which a new cluster's disk is suspect. One or two may wait for an image pull."""


def _with_quota(facts: ClusterFacts, member: str) -> bool:
    """Only members whose quota is known or whose HTTP port can be reached, unless you select the check."""
    quota = facts.state.member(member).quota
    return has_metrics(facts, member) or not isinstance(quota, Unknown)


@check.member(
    "member.db.size",
    ENDPOINT,
    "critical",
    settings=QUOTA_SETTINGS,
    rule=QUOTA_RULE,
    only=_with_quota,
    needs=Fact.METRICS | Fact.SPACE,
)
def _check_size(check: Check, member: MemberState) -> Finding:
    """Is the database well below its quota?

    Severity: warning above `etcd_quota_warning_percent` of the quota; critical from 95 %.

    Cause: Clients store too much, old revisions are not compacted, or the file has much free space inside.

    Remedy: Run `nornir-etcd maintain` if the finding advises it. Otherwise see what fills the database with
    `nornir-etcd usage`, or raise `etcd_quota_backend_bytes` and run `nornir-etcd deploy`.
    """
    status = check.status(member)
    quota = check.require(member.quota)
    if quota <= 0:
        return check.measuring("size").ok(f"the database has {size(status.db_size)} and no quota", bytes=status.db_size)
    percent = 100 * status.db_size / quota
    limit = member.settings.etcd_quota_warning_percent
    message = f"the database has {size(status.db_size)}, {percent:.0f} % of its quota"
    check = check.showing(bytes=status.db_size, in_use=status.db_size_in_use, quota=quota)
    remedy = compaction_remedy(check.facts) or (
        "see what fills it with `nornir-etcd usage`, or raise etcd_quota_backend_bytes and run `nornir-etcd deploy`"
    )
    if space.is_fragmented(member, status) and not space.unsafe_release_reason(status):
        remedy = defragment_remedy(member, status, check.facts)
    if percent >= space.CRITICAL_PERCENT:
        return check.measuring("share of the quota").critical(f"{message}: at 100 % etcd rejects writes", remedy)
    return check.at_most(f"{limit} %", message, remedy, exceeded=percent > limit)


@check.member(
    "member.db.fragmentation",
    ENDPOINT,
    "warning",
    settings=FREE_SPACE_SETTINGS,
    rule=DEFRAG_RULE,
    needs=Fact.METRICS | Fact.SPACE,
)
def _check_fragmentation(check: Check, member: MemberState) -> Finding:
    """Does the database file have little free space that defragmentation would release?

    Severity: warning if the free space is above both settings. The percentage is 45 by default, or 0 if you change only
    the bytes. If the database is near its quota (see `member.db.size`), more than 10 % of the file is enough.

    Cause: Compaction frees pages inside the file, but the file never shrinks by itself.

    Remedy: Run `nornir-etcd maintain`, which defragments one member at a time. The finding adds the options that your
    cluster needs.
    """
    status = check.status(member)
    free = status.db_size - status.db_size_in_use
    settings = member.settings
    check = check.showing(bytes=status.db_size, in_use=status.db_size_in_use)
    message = f"{size(free)} of the database's {size(status.db_size)} are free space inside the file"
    limit = f"{size(settings.etcd_fragmentation_warning_bytes)} or {settings.etcd_fragmentation_warning_percent} %"
    if status.db_size > space.warning_limit(member):
        limit = f"{space.MIN_FREE_PERCENT} %, because the database is near its quota"
    remedy = defragment_remedy(member, status, check.facts)
    return check.at_most(limit, message, remedy, exceeded=space.is_fragmented(member, status))


@check.member("member.errors", ENDPOINT, "critical")
def _check_errors(check: Check, member: MemberState) -> Finding:
    """Does the member report no errors?

    Cause: etcd lists its alarms, and a missing leader, as errors in its status.

    Remedy: See `cluster.alarm` and `cluster.leader`, and the member's log.
    """
    status = check.status(member)
    if status.errors:
        fault = f"reports errors: {'; '.join(' '.join(error.split()) for error in status.errors)}"
        remedy = "see the findings cluster.alarm and cluster.leader, and the member's log"
        return check.plural("report").critical(fault, remedy)
    return check.plural("report").ok("reports no errors")


@check.member(
    "member.disk.fsync",
    ENDPOINT,
    "warning",
    settings=FSYNC_SETTINGS,
    rule=DISK,
    only=has_metrics,
    needs=Fact.METRICS | Fact.LATENCY,
)
def _check_fsync(check: Check, member: MemberState) -> Finding:
    """Does the disk sync the WAL fast enough?

    Severity: warning if the 99th percentile between two readings of the member's metrics is above the limit. The three
    slowest samples never count. If there is only the figure since the member's start, the finding is ok. The
    exception is a new cluster with fewer than 100 writes, as after the first `deploy`: it gets a warning if most fsyncs
    so far, and at least three, were above the limit.

    Cause: The disk is too slow for etcd, or other programs keep it busy.

    Remedy: Run `nornir-etcd diagnose`, which shows whether the disk is slow, or what keeps it busy. On an idle
    cluster, add `--write`.
    """
    latency = check.require(member.endpoint.metrics).wal_fsync
    limit = member.settings.etcd_wal_fsync_warning_ms
    warning = _new_disk_warning(check, member, WAL_FSYNC, latency, limit)
    return warning or _evaluate_latency(check, "a WAL fsync", latency, limit)


@check.member(
    "member.disk.commit",
    ENDPOINT,
    "warning",
    settings=COMMIT_SETTINGS,
    rule=DISK,
    only=has_metrics,
    needs=Fact.METRICS | Fact.LATENCY,
)
def _check_commit(check: Check, member: MemberState) -> Finding:
    """Does the disk commit the database fast enough?

    Severity: warning above the limit, measured like `member.disk.fsync`.

    Cause: The disk is too slow for etcd, or other programs keep it busy.

    Remedy: Run `nornir-etcd diagnose`, which shows whether the disk is slow, or what keeps it busy.
    """
    latency = check.require(member.endpoint.metrics).backend_commit
    limit = member.settings.etcd_backend_commit_warning_ms
    warning = _new_disk_warning(check, member, BACKEND_COMMIT, latency, limit)
    return warning or _evaluate_latency(check, "a database commit", latency, limit)


def _new_disk_warning(
    check: Check, member: MemberState, histogram: str, latency: Maybe[Quantile], limit: int
) -> Finding | None:
    """Return a warning if most samples of a new cluster were slow, unless the disk was measured; otherwise None.

    So few samples only justify a measurement, not another disk. Both histograms matter: a disk with an IOPS limit lets
    single fsyncs pass, but delays a commit, which needs several writes.
    """
    p99 = check.require(latency)
    scrape = check.require(member.endpoint.metrics).scrape
    if p99.window or scrape is None or not _is_in_new_cluster(member):
        return None
    slow = slow_majority(scrape.histograms.get((histogram, ""), {}), limit / 1000)
    if slow is None or slow.samples < MIN_SLOW_SAMPLES:
        return None
    operations = "WAL fsyncs" if histogram == WAL_FSYNC else "database commits"
    check = check.measuring(f"first {operations}").showing(samples=p99.samples, slow=slow.samples)
    figures = f"{slow.samples} of its first {p99.samples} {operations} took more than {duration(slow.seconds)}"
    remedy = "measure it with `nornir-etcd diagnose --write` before you put data on this cluster"
    return check.at_most(f"{limit} ms", f"the disk looks too slow for etcd: {figures}", remedy, exceeded=True)


def _is_in_new_cluster(member: MemberState) -> bool:
    """Whether hardly anything was written yet. A restored cluster also has a short log, but keeps its revision."""
    status = member.status
    return status is not None and max(status.raft_index, status.revision) < NEW_CLUSTER_WRITES


def _evaluate_latency(check: Check, operation: str, latency: Maybe[Quantile], limit: int) -> Finding:
    """Return the finding about a disk latency. It only warns about a latency measured between two scrapes.

    The figure since the member's start says nothing about the present: it includes the start and every past incident.
    """
    p99 = check.require(latency)
    check = check.showing(p99_seconds=f"{p99.seconds:.6f}", samples=p99.samples, window_seconds=p99.window)
    is_slow = bool(p99.window) and p99.seconds * 1000 > limit
    message = f"{operation} took up to {duration(p99.seconds)} ({_describe_samples(p99)})"
    return check.at_most(f"{limit} ms", message, SLOW_DISK, exceeded=is_slow)


def _describe_samples(p99: Quantile) -> str:
    """Describe the samples behind a percentile, for example "55 samples in 2.0 s, ignoring the 3 slowest"."""
    span = f"in {duration(p99.window)}" if p99.window else "since the member's start"
    samples = f"{plural(p99.samples, 'sample')} {span}"
    if p99.samples >= 100 * IGNORED_SLOWEST_SAMPLES:
        return f"99th percentile of {samples}"
    return (
        f"{samples}, ignoring the {IGNORED_SLOWEST_SAMPLES} slowest"
        if p99.samples >= 2 * IGNORED_SLOWEST_SAMPLES
        else f"median of {samples}"
    )


@check.cluster("cluster.storage_version", ENDPOINT, "warning", rule=DOWNGRADES, needs=Fact.METRICS)
def _check_storage_version(check: Check) -> Finding:
    """Does the storage version match the lowest version of the members (3.6 and later)?

    The storage version follows the cluster's version, which is its members' lowest minor version. Releases before 3.6
    have no storage version. If the cluster contains such a release, no member has one.

    Cause: A downgrade was enabled and not finished.

    Remedy: Check the downgrade's state with `etcdctl endpoint status`. Finish the downgrade, or cancel it with
    `etcdctl downgrade cancel`.
    """
    minors = {name: _release_series(status.version) for name, status in check.facts.statuses.items()}
    if unread := [member.name for member in check.state.members if not minors.get(member.name)]:
        return check.unknown(f"the version of {', '.join(unread)} is not known")
    lowest = min(minor for minor in minors.values() if minor)
    if lowest < STORAGE_VERSIONED:
        return check.ok("releases before 3.6 have no storage version")
    versions = {name: status.storage_version for name, status in check.facts.statuses.items()}
    check = check.showing(**versions)
    expected = f"{lowest[0]}.{lowest[1]}"
    wrong = [name for name, version in versions.items() if _release_series(version) != lowest]
    if wrong and check.facts.last_start < STORAGE_UPDATE_SECONDS:
        return check.ok(f"{', '.join(wrong)} will have the storage version {expected} in a few seconds")
    if unread := [name for name, version in versions.items() if not version]:
        return check.unknown(f"the storage version of {', '.join(unread)} is not known")
    if wrong:
        fault = f"the storage version of {', '.join(wrong)} is not {expected}, the lowest version that a member runs"
        return check.warning(fault, "see whether a downgrade was enabled (etcdctl endpoint status)")
    return check.ok(f"the storage version is {expected}")


def _release_series(text: str) -> tuple[int, int] | None:
    version = version_or_none(text)
    return version.series if version else None


@check.cluster("cluster.alarm", ENDPOINT, "critical", rule=QUOTA_RULE, needs=Fact.METRICS)
def _check_alarms(check: Check) -> Iterator[Finding]:
    """Are there no alarms?

    Cause: NOSPACE: a database has reached its quota, and etcd rejects writes. CORRUPT: a member's data differs from
    that of the others.

    Remedy: For NOSPACE, run `nornir-etcd maintain`, which compacts, defragments and disarms the alarm. If the
    database is still full then, delete keys or raise the quota, and run it again. For CORRUPT, replace the damaged
    member with the command in the finding, and do not restart the others.
    """
    endpoints = check.state.observation.endpoints.values()
    answers = [endpoint.alarms for endpoint in endpoints if not isinstance(endpoint.alarms, Unknown)]
    alarms = {alarm for answer in answers for alarm in answer}
    if not answers:
        yield check.unknown("no member answers, so alarms are not known")
    elif not alarms:
        yield check.ok("no alarm")
    listed = {info.id for info in check.state.listed} | {0}
    for alarm in sorted(alarms, key=lambda alarm: (alarm.kind, alarm.member_id)):
        remedy = alarm_remedy(alarm.kind, check.state, is_maintained=check.facts.is_maintained)
        if check.state.member_list is not None and alarm.member_id not in listed:
            remedy = "run `nornir-etcd members apply`: it disarms the alarms of removed members"
        evidence = {"member": hexadecimal(alarm.member_id), "alarm": alarm.kind}
        if member := check.state.by_id.get(alarm.member_id):
            evidence["host"] = member.name
        fault = f"{member.name if member else _member_name(check, alarm.member_id)} raised the alarm {alarm.kind}"
        if alarm.kind == "NOSPACE":
            fault += ": database full, writes fail" if space.full_members(check.state) else ": writes fail"
        yield check.critical(fault, remedy, **evidence)


def _member_name(check: Check, member_id: int) -> str:
    """Return a member's name from the live list, otherwise from the inventory; its ID if neither has one."""
    listed = {info.id: info.name for info in check.state.listed}
    names = {status.member_id: name for name, status in check.facts.statuses.items()}
    return listed.get(member_id) or names.get(member_id) or hexadecimal(member_id)
