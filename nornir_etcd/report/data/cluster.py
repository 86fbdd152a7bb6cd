"""The part of a report that has the result of a run for one cluster."""

from enum import StrEnum
from typing import Annotated, Literal

from pydantic import ConfigDict, Field

from nornir_etcd.etcd.encryption_counts import EncryptionCount
from nornir_etcd.plan.actions import Action
from nornir_etcd.report.data.diagnosis import DiagnosisReport
from nornir_etcd.report.data.finding import Finding, Severity
from nornir_etcd.report.data.member import CertificateReport, MemberReport
from nornir_etcd.report.data.objects import ObjectReport
from nornir_etcd.report.data.step import REBOOT, TASK, StepReport, StepStatus
from nornir_etcd.report.exit_codes import CRITICAL_FINDINGS, FAILED_OR_REFUSED, NOT_CHECKED
from nornir_etcd.report.part import Part, Time
from nornir_etcd.report.refusal import RefusalReport
from nornir_etcd.report.usage.model import UsageReport


class Outcome(StrEnum):
    """The result of a run for one cluster."""

    UNCHANGED = "unchanged"  # There was nothing to change.
    CHANGED = "changed"
    PLANNED = "planned"  # A dry run has found something to change.
    REFUSED = "refused"  # The request is not safe, and nothing was changed.
    FAILED = "failed"  # A step failed, or the cluster could not be processed.
    INCOMPLETE = "incomplete"  # Nothing has failed, but the runbook has left work undone.
    CHECKED = "checked"  # The command only reads, as `verify` does.
    SKIPPED = "skipped"  # The cluster was not started, because another cluster had a problem.

    __str__ = str.__str__


class AuthorityReport(Part):
    """etcd's CAs in the controller's folder."""

    kind: Annotated[
        Literal["cluster", "intermediate", "dedicated"],
        Field(description="Which CA signs: the cluster's, etcd's own below it, or etcd's own self-signed one"),
    ]
    phase: Annotated[
        Literal["settled", "trust-both", "new-leaves", "drop-old"], Field(description="Phase of a CA rotation")
    ]
    signer: Annotated[str, Field(description="Common name of the CA that signs")]
    trusted: Annotated[list[str], Field(description="Common names of the trusted CAs, the old one first")]


class Link(Part):
    """The result of an attempt to connect to a member's peer port, from the controller or another member."""

    source: Annotated[str, Field(description='The member that connects, or "controller"')]
    target: Annotated[str, Field(description="The member whose peer port it connects to")]
    state: Annotated[
        Literal["open", "refused", "silent", "unknown"],
        Field(description="Result of the attempt; silent: no answer in time"),
    ]
    reason: Annotated[str, Field(description="Why it is unknown, or why the certificate is refused")] = ""


class BackupReport(Part):
    """The newest backup of a cluster: the one that the run has saved, or the one that verify found in the store."""

    newest_at: Annotated[Time, Field(description="When the backup began")]
    id: Annotated[str, Field(description="Its ID, as restore takes it")] = ""
    path: Annotated[str, Field(description="Path or URL of its archive; empty if its manifest is unreadable")] = ""
    size: Annotated[int | None, Field(description="Bytes of its archive")] = None
    proven_at: Annotated[Time | None, Field(description="When a backup was last test-restored")] = None
    restore_seconds: Annotated[float | None, Field(description="How long that test restore took")] = None
    encryption: Annotated[
        list[EncryptionCount] | None,
        Field(description="How the values in the test-restored backup are stored; null if they were not counted"),
    ] = None
    problems: Annotated[
        list[str], Field(description="What has failed although the backup was saved, such as removing older ones")
    ] = []
    lacks: Annotated[
        list[str],
        Field(
            description="What it lacks. v2-keys: the keys of the v2 API; files: files that a host could not read; "
            "keys: all CAs and keys, because there was no key to encrypt them for"
        ),
    ] = []


class ControlReport(Part):
    """The result for one recommendation of the CIS Kubernetes Benchmark."""

    number: Annotated[str, Field(description="Its number in the benchmark, such as 2.1")]
    subject: Annotated[str, Field(description="What it requires")]
    result: Annotated[
        Literal["pass", "fail", "waived", "unknown", "not checked"],
        Field(description="Its result; not checked: the cluster has nothing that it applies to"),
    ]
    detail: Annotated[str, Field(description="What was found, unless it passes")] = ""
    codes: Annotated[list[str], Field(description="The checks that cover it")] = []


class ClusterData(Part):
    """The fields of a `ClusterReport`: the result of a run for one cluster."""

    model_config = ConfigDict(defer_build=True)  # Runs only create the subclass, so this validator is rarely needed.

    name: Annotated[str, Field(description="Its deploy_name")]
    outcome: Annotated[Outcome, Field(description="The result of the run for this cluster")]
    members: Annotated[list[MemberReport], Field(description="Its members in the inventory")]
    plan: Annotated[list[StepReport], Field(description="The steps, in their order")] = []
    refusals: Annotated[list[str], Field(description="Why nothing, or not everything, was done")] = []
    refused: Annotated[list[RefusalReport], Field(description="The refusals as data, in the same order")] = []
    notes: Annotated[list[str], Field(description="Other information, for people")] = []
    findings: Annotated[list[Finding], Field(description="The results of the checks")] = []
    hidden: Annotated[list[Finding], Field(description="Findings below min_severity; only metrics use them")] = []
    certificates: Annotated[
        list[CertificateReport], Field(description="The controller's own certificates, with their CA")
    ] = []
    authority: Annotated[
        AuthorityReport | None, Field(description="The CAs, and the phase of a rotation; null if no CA is known")
    ] = None
    mesh: Annotated[list[Link], Field(description="Who reaches whose peer port: the controller and every member")] = []
    backup: Annotated[
        BackupReport | None,
        Field(
            description="The backup that the run has saved; after verify, the newest one in the store; "
            "null if there is none"
        ),
    ] = None
    usage: Annotated[UsageReport | None, Field(description="What fills the database; null if not counted")] = None
    error: Annotated[str, Field(description="Why the run of this cluster ended early; empty if it did not")] = ""
    omitted_ok: Annotated[int, Field(description="Number of ok findings that this shortened report omits")] = 0
    restored_backup: Annotated[str, Field(description="ID of the backup that restore uses; otherwise empty")] = ""
    renewal_due_at: Annotated[
        Time | None, Field(description="When the next certificate is due; only set by certs and certs renew")
    ] = None
    objects: Annotated[
        list[ObjectReport] | None, Field(description="What undelete has found, and done with it; otherwise null")
    ] = None
    setbacks: Annotated[
        list[str], Field(description="What went wrong on hosts, disks and links while the run worked, for people")
    ] = []
    controls: Annotated[
        list[ControlReport], Field(description="The recommendations of the CIS benchmark that --check has selected")
    ] = []
    diagnosis: Annotated[DiagnosisReport | None, Field(description="What diagnose has measured; otherwise null")] = None
    is_retired: Annotated[bool, Field(description="Whether all members are absent, and none is left")] = False
    runbook_files: Annotated[
        list[str], Field(description="The workspace's files that ran in place of built-in runbooks")
    ] = []
    confirmations: Annotated[
        list[str], Field(description="After a dry run: the options that answer the questions of the real run")
    ] = []

    @property
    def stopped(self) -> bool:
        """Whether a step failed, was refused or was left undone, or the cluster was not processed."""
        return self.outcome in (Outcome.FAILED, Outcome.REFUSED, Outcome.INCOMPLETE, Outcome.SKIPPED)

    @property
    def is_aborted(self) -> bool:
        """Whether the run has stopped for another reason than its runbook's own decision."""
        return self.stopped and self.outcome is not Outcome.INCOMPLETE

    @property
    def changed(self) -> bool:
        """Whether a host was changed, a member removed or an object created. Files on the controller do not count."""
        if any(row.state == "created" for row in self.objects or ()):
            return True
        leaving = (step for step in self.plan if step.action in (Action.REMOVE_MEMBER, Action.CLEAR_MEMBER))
        return bool(self.changed_hosts) or any(step.status is StepStatus.DONE for step in leaving)

    @property
    def changed_hosts(self) -> set[str]:
        """The names of the hosts that were changed, including changes by a user's task or a reboot."""
        steps = (step for step in self.plan if step.action in (TASK, REBOOT) and step.changed and step.host)
        return {member.name for member in self.members if member.changed} | {step.host for step in steps}

    def count(self, severity: Severity) -> int:
        """Return the number of findings with this severity that are neither waived nor caused by another finding."""
        omitted = self.omitted_ok if severity is Severity.OK else 0
        return omitted + sum(finding.severity is severity and finding.counts for finding in self.findings)

    @property
    def exit_code(self) -> int:
        """The exit code of a report with only this cluster."""
        if self.stopped:
            return FAILED_OR_REFUSED
        if self.count(Severity.CRITICAL):
            return CRITICAL_FINDINGS
        return NOT_CHECKED if self.count(Severity.UNKNOWN) else 0

    @property
    def owned(self) -> list[tuple[str, CertificateReport]]:
        """All certificates with their owners: first the controller's, then each member's."""
        owners = [("controller", self.certificates), *((member.name, member.certificates) for member in self.members)]
        return [(owner, certificate) for owner, certificates in owners for certificate in certificates]

    @property
    def ways(self) -> dict[str, dict[str, Link | None]]:
        """The connections to peer ports, by source and then by target member. None means that none was tried."""
        links = {(link.source, link.target): link for link in self.mesh}
        sources = dict.fromkeys(link.source for link in self.mesh)
        names = [member.name for member in self.members]
        return {source: {name: links.get((source, name)) for name in names} for source in sources}

    @property
    def waived(self) -> int:
        """Number of waived findings that are not ok."""
        return sum(finding.waiver is not None and finding.cause is None for finding in self.findings)
