"""The report in Prometheus' text format, for the textfile collector of the node exporter.

Every metric is a gauge with the cluster as a label, so that one folder can contain files from several workspaces.
Unknown values have no sample, because 0 would be a value. Names follow https://prometheus.io/docs/practices/naming/.
There are no timestamps, because the collector rejects them.

If a series is in two files, the collector logs an error and serves either value. So each command writes its own series:
`verify` and `nightly` add no label, and other commands add their name as the label `runbook`.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable, Iterator
from posixpath import basename
from typing import TYPE_CHECKING, NamedTuple

from prometheus_client import CollectorRegistry, Gauge, generate_latest

from nornir_etcd.report.data.cluster import ClusterData
from nornir_etcd.report.data.finding import Finding, Severity
from nornir_etcd.report.data.member import CertificateReport, MemberReport
from nornir_etcd.report.data.run import ReportData
from nornir_etcd.report.diagnosis.metrics import diagnosis_samples
from nornir_etcd.report.diagnosis.text import is_diagnosis_run
from nornir_etcd.report.exit_codes import USAGE
from nornir_etcd.report.figures import epoch
from nornir_etcd.report.summary import WORST_FIRST, healthy, summary_line, unreached
from nornir_etcd.report.usage.model import UsageReport
from nornir_etcd.unknown import NOT_ASKED

if TYPE_CHECKING:
    Sample = tuple[str, str, float | None, dict[str, str]]
    """A metric's name, its description, its value (None if unknown), and its labels except the cluster."""

FINDING_VALUES = {Severity.OK: 0, Severity.WARNING: 1, Severity.CRITICAL: 2, Severity.UNKNOWN: 3, Severity.ADVICE: 0}
"""Severities as numbers, the same as in monitoring plugins."""
VERIFICATIONS = ("verify", "nightly")
"""The runbooks that run all checks. The alert rules name them, too."""
RUNBOOK_LABEL = "runbook"
RUN_INFO = "nornir_etcd_run_info"
RUN_TIME = "nornir_etcd_run_timestamp_seconds"
RUN_ABORTED = "nornir_etcd_run_aborted"
RUN_RESULTS = {"nornir_etcd_run_success": 0, "nornir_etcd_exit_code": USAGE}
"""The metrics with a run's result, each with its value for an aborted run."""


class SeriesOwner(NamedTuple):
    """The runbook whose file has the series of a cluster without the label `runbook`."""

    cluster: str
    runbook: str


def to_prometheus(report: ReportData, owners: Collection[SeriesOwner] = ()) -> str:
    """Return the report in Prometheus' text format.

    A waived finding is only in `nornir_etcd_findings_waived` and `nornir_etcd_finding_waived`. A finding that follows
    from another one has no sample, so that one fault raises one alert. If several findings have the same code and
    subject, the worst one is used. Findings below min_severity have samples too: alerts have their own thresholds.

    Args:
        report: the report.
        owners: the runbooks that have written series without the label `runbook` to other files in the folder.
    """
    writer = {} if _is_owner(report, owners) else {RUNBOOK_LABEL: report.runbook}
    registry = CollectorRegistry(auto_describe=False)
    gauges: dict[str, Gauge] = {}
    for shown in report.clusters:
        cluster = shown.model_copy(update={"findings": [*shown.findings, *shown.hidden]})
        for name, meaning, value, cluster_labels in _samples(report, cluster, writer):
            if value is not None:
                labels = {"cluster": cluster.name, **cluster_labels}
                if name not in gauges:
                    gauges[name] = Gauge(name, meaning, list(labels), registry=registry)
                # A label must be encodable as UTF-8. prometheus_client does all other escaping.
                texts = (text.encode("utf-8", "backslashreplace").decode() for text in labels.values())
                gauges[name].labels(*texts).set(value)
    return f"{generate_latest(registry).decode()}# {' '.join(summary_line(report).split())}\n"


def _is_owner(report: ReportData, owners: Collection[SeriesOwner]) -> bool:
    """Return whether a run writes its series without the label `runbook`.

    `verify` and `nightly` both do, so that the series continue if they take turns in one file. If each has a file of
    its own, the runbook that wrote first keeps the series without the label.
    """
    rivals = [runbook for runbook in VERIFICATIONS if runbook != report.runbook]
    is_taken = any(SeriesOwner(cluster.name, rival) in owners for cluster in report.clusters for rival in rivals)
    return report.runbook in VERIFICATIONS and not is_taken


def _samples(report: ReportData, cluster: ClusterData, writer: dict[str, str]) -> Iterator[Sample]:
    if is_diagnosis_run(report):  # Totals of findings would claim that checks have run.
        yield from _add_labels((*_run_samples(report, cluster), *_severity_samples(cluster)), writer)
    elif report.runbook != "usage":
        yield from _add_labels(_state_samples(report, cluster), writer)
    yield from _add_labels(diagnosis_samples(cluster), {RUNBOOK_LABEL: report.runbook})
    if cluster.usage:
        counter = {} if report.runbook == "usage" else {RUNBOOK_LABEL: report.runbook}
        source = {} if cluster.usage.live else {"source": "backup"}
        yield from _add_labels(_usage_samples(cluster.usage), counter | source)


def _add_labels(samples: Iterable[Sample], more: dict[str, str]) -> Iterator[Sample]:
    return ((name, meaning, value, labels | more) for name, meaning, value, labels in samples)


def _state_samples(report: ReportData, cluster: ClusterData) -> Iterator[Sample]:
    yield from _run_samples(report, cluster)
    for severity in Severity:
        count = cluster.count(severity)
        yield "nornir_etcd_findings", "Findings that are not waived.", count, {"severity": severity.value}
    yield "nornir_etcd_findings_waived", "Findings that are waived.", cluster.waived, {}
    yield from _severity_samples(cluster)
    yield "nornir_etcd_members", "Members of the inventory.", len(cluster.members), {}
    yield "nornir_etcd_members_healthy", "Members that are healthy.", healthy(cluster), {}
    for member in cluster.members:
        yield from _member_samples(member)
        yield from _certificate_samples(member.name, member.certificates)
    yield from _certificate_samples("controller", cluster.certificates)
    yield from _backup_samples(cluster)
    meaning = "Whether the target's peer port can be reached from the source: 1 or 0."
    for link in cluster.mesh:
        reached = None if link.state == "unknown" else link.state == "open"
        yield "nornir_etcd_peer_port_reachable", meaning, reached, {"source": link.source, "target": link.target}


def _run_samples(report: ReportData, cluster: ClusterData) -> Iterator[Sample]:
    """Yield the time, duration, success and exit code of the run, as if this were its only cluster."""
    seconds = (report.finished_at - report.started_at).total_seconds()
    exit_code = report.model_copy(update={"clusters": [cluster]}).exit_code
    labels = {RUNBOOK_LABEL: report.runbook, "tool": report.tool}
    yield RUN_INFO, "The runbook and the version of nornir-etcd.", 1, labels
    yield RUN_TIME, "Time at which the run ended.", epoch(report.finished_at), {}
    yield "nornir_etcd_run_duration_seconds", "Duration of the run, for all clusters together.", seconds, {}
    meaning = "Whether the run finished in this cluster, whatever it found: 1 or 0."
    # A run that has reached no host could not finish its checks. With exit code 0, it did not need the hosts.
    reached_none = bool(cluster.exit_code and cluster.members) and all(map(unreached, cluster.members))
    yield "nornir_etcd_run_success", meaning, not (cluster.stopped or cluster.error or reached_none), {}
    yield "nornir_etcd_exit_code", "Exit code for the report of this cluster.", exit_code, {}


def _severity_samples(cluster: ClusterData) -> Iterator[Sample]:
    waived = [finding for finding in cluster.findings if finding.waiver]
    not_waived = [finding for finding in cluster.findings if not finding.waiver]
    yield from _finding_samples("nornir_etcd_finding", "a finding that is not waived", not_waived)
    yield from _finding_samples("nornir_etcd_finding_waived", "a waived finding", waived)


def _finding_samples(name: str, kind: str, findings: Iterable[Finding]) -> Iterator[Sample]:
    """Yield a sample for each code and subject, with the worst severity of its findings. Consequences are skipped."""
    worst: dict[tuple[str, str], Severity] = {}
    for finding in findings:
        is_left_to_the_night = finding.severity is Severity.ADVICE and finding.code == "cluster.hash"
        if finding.cause is None and not is_left_to_the_night:  # The value 0 would claim that it is ok.
            key = finding.code, finding.subject
            worst[key] = min(worst.get(key, Severity.OK), finding.severity, key=WORST_FIRST.index)
    for (code, subject), severity in worst.items():
        meaning = f"Severity of {kind}: 0 ok, 1 warning, 2 critical, 3 unknown."
        yield name, meaning, FINDING_VALUES[severity], {"code": code, "subject": subject}


def _backup_samples(cluster: ClusterData) -> Iterator[Sample]:
    if (backup := cluster.backup) is None:
        return
    yield "nornir_etcd_backup_timestamp_seconds", "Time at which the newest backup began.", epoch(backup.newest_at), {}
    if backup.proven_at is not None:
        meaning = "Time at which a rehearsal last restored a backup successfully."
        yield "nornir_etcd_backup_proven_timestamp_seconds", meaning, epoch(backup.proven_at), {}
        meaning = "Duration of the last successful rehearsal."
        yield "nornir_etcd_backup_restore_seconds", meaning, backup.restore_seconds, {}


def _usage_samples(usage: UsageReport) -> Iterator[Sample]:
    """Yield the usage samples. Only the listed resources and namespaces have any, which limits the series."""
    prefix = "nornir_etcd_usage"
    yield f"{prefix}_timestamp_seconds", "Time of the data that was counted.", epoch(usage.taken_at), {}
    yield f"{prefix}_db_size_bytes", "Size of the database that was counted.", usage.db_size, {}
    largest = max((key.size for key in usage.largest), default=0)
    yield f"{prefix}_largest_key_bytes", "Size of the largest key with its value.", largest, {}
    most = max((key.revisions for key in usage.most_revised), default=min(1, usage.total.key_count))
    yield f"{prefix}_most_revisions", "Revisions that are kept of the key that has the most.", most, {}
    if usage.lease_count is not None:
        yield f"{prefix}_leases", "Leases of etcd.", usage.lease_count, {}
    for member in usage.members:
        for name, meaning, value in (
            ("watchers", "Watchers of the member.", member.watchers),
            ("slow_watchers", "Watchers that are behind the newest revision.", member.slow_watchers),
            ("watch_streams", "Watch streams of the member. Each can have many watchers.", member.watch_streams),
            ("memory_bytes", "Resident memory of the member.", member.memory),
        ):
            if value is not None:
                yield f"{prefix}_{name}", meaning, value, {"member": member.name}
    estimated = {"estimated": str(usage.is_estimated).lower()}
    for kind, shares in (("resource", usage.resources), ("namespace", usage.namespaces)):
        for share in shares:
            name = f"{prefix}_{kind}"
            label = {kind: share.name}
            yield f"{name}_keys", f"Keys of the {kind}.", share.key_count, label
            yield f"{name}_bytes", f"Size of the newest revisions of the {kind}'s keys.", share.size, label
            meaning = f"Former revisions that are kept of the {kind}'s keys."
            yield f"{name}_former_revisions", meaning, share.former_revisions, label | estimated
            meaning = f"Size of the former revisions of the {kind}'s keys."
            yield f"{name}_former_bytes", meaning, share.former_size, label | estimated


def _member_samples(member: MemberReport) -> Iterator[Sample]:
    label = {"member": member.name}
    details = {name: getattr(member, name) for name in ("address", "member_id", "version", "image")}
    yield "nornir_etcd_member_info", "Details of the member. Unknown labels are empty.", 1, label | details
    role = None if member.role == "unknown" else member.role
    ssh_reachable = None if member.ssh.startswith(NOT_ASKED) else member.ssh == "ok"
    for name, meaning, value in (
        ("healthy", "Whether the member is healthy: 1 or 0.", member.healthy),
        ("is_leader", "Whether the member is the leader: 1 or 0.", role and role == "leader"),
        ("is_learner", "Whether the member is a learner: 1 or 0.", role and role == "learner"),
        ("ssh_reachable", "Whether the host answered over SSH: 1 or 0.", ssh_reachable),
        ("db_size_bytes", "Size of the database on disk.", member.db_size),
        ("db_in_use_bytes", "Part of the database that is in use.", member.db_size_in_use),
        ("db_quota_bytes", "Size of the database at which etcd rejects writes.", member.db_quota),
        ("read_latency_seconds", "Duration of one linearizable read.", member.read_seconds),
        ("raft_term", "Raft term.", member.raft_term),
        ("raft_index", "Raft index.", member.raft_index),
        ("raft_applied_index", "Last applied Raft index.", member.raft_applied_index),
        ("leader_changes", "Leader changes since the member started.", member.leader_changes),
        ("container_restarts", "Restarts of the container or service.", member.restarts),
        ("wal_fsync_p99_seconds", "99th percentile of a WAL fsync.", member.wal_fsync_p99_seconds),
        ("backend_commit_p99_seconds", "99th percentile of a backend commit.", member.backend_commit_p99_seconds),
        ("clock_offset_seconds", "The host's clock minus the controller's.", member.clock_offset_seconds),
    ):
        yield f"nornir_etcd_member_{name}", meaning, value, label
    for alarm in member.alarms:
        yield "nornir_etcd_member_alarm", "An active alarm of the member: 1.", 1, {**label, "alarm": alarm}


def _certificate_samples(owner: str, certificates: Iterable[CertificateReport]) -> Iterator[Sample]:
    """Yield the validity of certificates as samples, with the metric names of x509-certificate-exporter.

    The label serial_number is omitted, because each renewal would start a new series. If a bundle contains an old and a
    new CA with the same name, the one that expires first is used.
    """
    names = ("place", "filename", "filepath", "subject_CN", "issuer_CN", "is_ca")
    first_to_expire: dict[tuple[str, str, str, str, str, str], CertificateReport] = {}
    for certificate in certificates:
        is_served = certificate.place in {"client", "peer"}
        place, path = (certificate.place, "") if is_served else ("file", certificate.place)
        is_ca = str(certificate.is_ca).lower()
        texts = (place, basename(path), path, certificate.subject, certificate.issuer, is_ca)
        first_to_expire[texts] = min(
            first_to_expire.get(texts, certificate), certificate, key=lambda candidate: epoch(candidate.not_after)
        )
    for texts, certificate in first_to_expire.items():
        labels = {"member": owner, **dict(zip(names, texts, strict=True))}
        validity = "of the certificate's validity, in seconds since 1970."
        yield "x509_cert_not_before", f"Start {validity}", epoch(certificate.not_before), labels
        yield "x509_cert_not_after", f"End {validity}", epoch(certificate.not_after), labels
