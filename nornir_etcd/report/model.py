"""The result of a run as a typed object. All output formats use it.

Methods that show or save a report find their format by its name: the formats import this module, so an import
statement would close a circle.
"""

from datetime import date, datetime
from enum import Enum
from pathlib import Path
from pkgutil import resolve_name
from typing import Annotated, Literal

from pydantic import Field

from nornir_etcd.plan.actions import Action
from nornir_etcd.report.part import Part
from nornir_etcd.report.refusal import RefusalReport
from nornir_etcd.report.table import Table
from nornir_etcd.report.usage.model import MemberUsage, UsageReport
from nornir_etcd.texts.harmless import harmless

SCHEMA_VERSION: Literal["1"] = "1"
TASK = "task"
"""The action of a step that ran a user's task. Its reason is the task's name or command."""
REBOOT = "reboot"
"""The action of a step that rebooted a host."""
TITLE_LENGTH = 60


class Severity(str, Enum):
    """The severity of a finding. `unknown`: the check could not run, which is never ok. `advice` does not count."""

    OK = "ok"
    ADVICE = "advice"
    WARNING = "warning"
    CRITICAL = "critical"
    UNKNOWN = "unknown"

    __str__ = str.__str__  # an f-string shows the word in every release of Python


class StepStatus(str, Enum):
    """The result of a step in the plan."""

    PLANNED = "planned"  # a dry run stops here
    DONE = "done"
    FAILED = "failed"
    SKIPPED = "skipped"  # an earlier step failed or was refused

    __str__ = str.__str__


class Outcome(str, Enum):
    """The result of a run for one cluster."""

    UNCHANGED = "unchanged"  # there were no differences
    CHANGED = "changed"
    PLANNED = "planned"  # a dry run with differences
    REFUSED = "refused"  # the request is not safe; nothing was changed
    FAILED = "failed"  # a step failed, or the cluster could not be processed
    CHECKED = "checked"  # verify: it changes nothing
    SKIPPED = "skipped"  # it was not started, because another cluster was not well

    __str__ = str.__str__


class Waiver(Part):
    """An entry in etcd_waivers: the finding is known and accepted."""

    reason: str
    until: Annotated[date | None, Field(description="Last day on which it applies; null if it has no end")] = None

    @property
    def words(self) -> str:
        """The waiver as text, for all output formats."""
        return f"waived{f' until {self.until}' if self.until else ''}: {self.reason}"


class Cause(Part):
    """The finding that explains another one."""

    code: str
    subject: str


class Finding(Part):
    """A result of a check. Findings form a tree: those with a cause follow from it, and do not count."""

    code: Annotated[str, Field(description="Stable code, such as member.unstarted")]
    severity: Severity
    subject: Annotated[str, Field(description="The member or cluster that it concerns")]
    message: str
    plural_verb: Annotated[str, Field(description="If the message begins with a verb: its plural, such as are")] = ""
    evidence: Annotated[dict[str, str], Field(description="What was read, by name")] = {}
    remedy: Annotated[str, Field(description="What the operator can do; empty if nothing is needed")] = ""
    waiver: Annotated[Waiver | None, Field(description="Set if the finding is waived and no longer counts")] = None
    cause: Annotated[Cause | None, Field(description="Set if the finding follows from another one")] = None
    since: Annotated[datetime | None, Field(description="When it began, if the members' logs show it")] = None

    @property
    def counts(self) -> bool:
        """Whether it is neither waived nor explained by another finding."""
        return self.waiver is None and self.cause is None

    @property
    def raised_on(self) -> str:
        """For an alarm, whose subject is the cluster: the host of the member that has raised it; otherwise empty."""
        return self.evidence.get("host", "") if self.code == "cluster.alarm" else ""

    def __repr__(self) -> str:
        return harmless(f"<Finding {self.severity} {self.code} {self.subject}: {self.message}>")


class StepReport(Part):
    """A step in the plan, and its result."""

    id: str
    host: Annotated[str, Field(description="Empty for a step on the controller")]
    action: str
    reason: str
    disruptive: bool
    margin: Annotated[str, Field(description="Voters that keep running during the step; empty if none stops")] = ""
    precondition: str
    proof: str
    undo: str
    diff: str = ""
    status: StepStatus = StepStatus.PLANNED
    started_at: Annotated[datetime | None, Field(description="Null if it was not started")] = None
    seconds: Annotated[float, Field(ge=0.0)] = 0.0
    error: str = ""
    refusal: Annotated[RefusalReport | None, Field(description="Why it was not started; null unless refused")] = None
    log: Annotated[list[str], Field(description="Last lines of the container's log, if the step failed")] = []
    pause_seconds: Annotated[float | None, Field(description="How long a defragmented member did not answer")] = None
    changed: Annotated[bool | None, Field(description="Whether it changed something; null if unknown or not run")] = (
        None
    )
    output: Annotated[str, Field(description="What a user's task returned, as text")] = ""

    @property
    def title(self) -> str:
        """Its action; for a user's task, with the beginning of its name or command."""
        if self.action != TASK:
            return self.action
        name = " ".join(self.reason.split())
        return f"{TASK} {name if len(name) <= TITLE_LENGTH else f'{name[: TITLE_LENGTH - 3]}...'}"

    @property
    def state(self) -> str:
        """Its status; `changed` or `unchanged` for a user's task that is done. Other steps only run if they must."""
        if self.action == TASK and self.status is StepStatus.DONE and self.changed is not None:
            return "changed" if self.changed else "unchanged"
        return self.status.value


class CertificateReport(Part):
    """A certificate of a member or of the controller."""

    place: Annotated[str, Field(description='"client" or "peer" (as served), or its path')]
    subject: str
    issuer: str
    serial: str
    not_before: datetime
    not_after: datetime
    is_ca: bool = False
    sans: Annotated[list[str], Field(description="DNS names, then IP addresses")] = []
    usages: Annotated[list[str], Field(description="Extended key usages: serverAuth, clientAuth, or the OID")] = []
    served: Annotated[list[int], Field(description="Ports of the member that serve it")] = []


class AuthorityReport(Part):
    """etcd's CAs in the controller's folder."""

    kind: Annotated[Literal["cluster", "dedicated"], Field(description="Which CA signs: the cluster's, or etcd's own")]
    phase: Annotated[
        Literal["settled", "trust-both", "new-leaves", "drop-old"], Field(description="Phase of a CA rotation")
    ]
    signer: Annotated[str, Field(description="Common name of the CA that signs")]
    trusted: Annotated[list[str], Field(description="Common names of the trusted CAs, the old one first")]


class Histogram(Part):
    """How long an operation of a member took, from its start on."""

    counts: Annotated[dict[str, int], Field(description="Operations by the seconds that they took at most, or inf")]
    seconds: Annotated[float, Field(description="Of all operations together")]


class DiskCounters(Part):
    """The counters of a member's disk. A later run measures the disk from here on."""

    read_at: Annotated[float, Field(description="Seconds since the epoch")]
    started_at: Annotated[float, Field(description="When the member started, in seconds since the epoch")]
    wal_fsync: Histogram
    backend_commit: Histogram


class MemberReport(Part):
    """A member in the inventory, even if it was unreachable. An empty string or null means unknown."""

    name: str
    address: str
    ssh: Annotated[str, Field(description='"ok", or why the host could not be read')]
    changed: bool = False
    member_id: Annotated[str, Field(description="Hexadecimal, as etcdctl prints it")] = ""
    role: Literal["leader", "follower", "learner", "unknown"] = "unknown"
    healthy: bool | None = None
    version: str = ""
    db_size: Annotated[int | None, Field(description="Bytes")] = None
    container: str = ""
    container_state: str = ""
    restarts: int | None = None
    certificate_days_left: int | None = None
    certificates: list[CertificateReport] = []
    db_size_in_use: Annotated[int | None, Field(description="Bytes")] = None
    db_quota: Annotated[int | None, Field(description="Bytes")] = None
    raft_term: int | None = None
    raft_index: int | None = None
    raft_applied_index: int | None = None
    read_seconds: Annotated[float | None, Field(description="Latency of a linearizable read")] = None
    hash: Annotated[str, Field(description="HashKV, hexadecimal")] = ""
    hash_revision: Annotated[int | None, Field(description="Revision at which the hash was computed")] = None
    alarms: list[str] = []
    leader_changes: Annotated[int | None, Field(description="Since the member started")] = None
    wal_fsync_p99_seconds: float | None = None
    backend_commit_p99_seconds: float | None = None
    disk_window_seconds: Annotated[
        float, Field(description="Time span of both percentiles; 0: since the member started")
    ] = 0.0
    clock_offset_seconds: Annotated[
        float | None, Field(description="Host's clock minus the controller's: middle of the possible range")
    ] = None
    image: Annotated[str, Field(description="Tag, or digest if the tag is unknown")] = ""
    disk_counters: DiskCounters | None = None
    usage: Annotated[MemberUsage | None, Field(description="Watchers and memory; null if metrics were not read")] = None


class Link(Part):
    """A connection: can this source reach the peer port of a member?"""

    source: Annotated[str, Field(description='Member, or "controller"')]
    target: Annotated[str, Field(description="Member")]
    state: Literal["open", "refused", "silent", "unknown"]
    reason: Annotated[str, Field(description="Why it is unknown, or why the certificate is refused")] = ""


class BackupReport(Part):
    """The newest backup of a cluster: the one that the run has saved, or the one that verify found in the store."""

    newest_at: Annotated[datetime, Field(description="When it was begun")]
    id: Annotated[str, Field(description="Its ID, as restore takes it")] = ""
    path: Annotated[str, Field(description="Path or URL of its archive; empty if its manifest is unreadable")] = ""
    size: Annotated[int | None, Field(description="Bytes of its archive")] = None
    proven_at: Annotated[datetime | None, Field(description="When a backup was last restored by a rehearsal")] = None
    restore_seconds: Annotated[float | None, Field(description="How long that rehearsal took")] = None


class ClusterReport(Part):
    """A cluster: members, plan and findings."""

    name: str
    outcome: Outcome
    members: list[MemberReport]
    plan: list[StepReport] = []
    refusals: Annotated[list[str], Field(description="Why nothing, or not everything, was done")] = []
    refused: Annotated[list[RefusalReport], Field(description="The refusals as data, in the same order")] = []
    notes: list[str] = []
    findings: list[Finding] = []
    hidden: Annotated[list[Finding], Field(description="Findings below min_severity; only metrics use them")] = []
    certificates: Annotated[list[CertificateReport], Field(description="The controller's own, with their CA")] = []
    authority: Annotated[AuthorityReport | None, Field(description="Null if no CA is known")] = None
    mesh: Annotated[list[Link], Field(description="Peer ports, from the controller and from every member")] = []
    backup: Annotated[BackupReport | None, Field(description="Null if there is none, or it was not looked for")] = None
    usage: Annotated[UsageReport | None, Field(description="What fills the database; null if not counted")] = None
    error: Annotated[str, Field(description="Why the run of this cluster ended early; empty if it did not")] = ""
    omitted_ok: Annotated[int, Field(description="Findings that are ok, and only in the cluster's own report")] = 0

    @property
    def stopped(self) -> bool:
        """Whether a step failed or was refused, or the cluster was not processed."""
        return self.outcome in (Outcome.FAILED, Outcome.REFUSED, Outcome.SKIPPED)

    @property
    def changed(self) -> bool:
        """Whether any host was changed, or a member was removed. Backups and files on the controller do not count."""
        leaving = (step for step in self.plan if step.action in (Action.REMOVE_MEMBER, Action.CLEAR_MEMBER))
        return bool(self.changed_hosts) or any(step.status is StepStatus.DONE for step in leaving)

    @property
    def changed_hosts(self) -> set[str]:
        """The names of the members that were changed, also by a user's task or a reboot."""
        steps = (step for step in self.plan if step.action in (TASK, REBOOT) and step.changed and step.host)
        return {member.name for member in self.members if member.changed} | {step.host for step in steps}

    def count(self, severity: Severity) -> int:
        """Return the number of findings with this severity that count."""
        omitted = self.omitted_ok if severity is Severity.OK else 0
        return omitted + sum(finding.severity is severity and finding.counts for finding in self.findings)

    @property
    def exit_code(self) -> int:
        """The exit code of a report with only this cluster."""
        return 3 if self.stopped else 1 if self.count(Severity.CRITICAL) else 4 if self.count(Severity.UNKNOWN) else 0

    @property
    def owned(self) -> list[tuple[str, CertificateReport]]:
        """All certificates with their owners: first the controller's, then each member's."""
        owners = [("controller", self.certificates), *((member.name, member.certificates) for member in self.members)]
        return [(owner, certificate) for owner, certificates in owners for certificate in certificates]

    @property
    def ways(self) -> dict[str, dict[str, Link | None]]:
        """The connections as a matrix: a row for each source, a column for each member. None: not tried."""
        links = {(link.source, link.target): link for link in self.mesh}
        sources = dict.fromkeys(link.source for link in self.mesh)
        names = [member.name for member in self.members]
        return {source: {name: links.get((source, name)) for name in names} for source in sources}

    @property
    def waived(self) -> int:
        """Number of waived findings that are not ok."""
        return sum(finding.waiver is not None and finding.cause is None for finding in self.findings)

    def __repr__(self) -> str:
        return f"<ClusterReport {self.name} {': '.join(resolve_name('nornir_etcd.report.problems:headline')(self))}>"


class Report(Part):
    """The result of one runbook for all its clusters."""

    schema_version: Literal["1"] = SCHEMA_VERSION
    tool: str
    runbook: str
    dry_run: bool
    started_at: datetime
    finished_at: datetime
    warnings: Annotated[list[str], Field(description="About the inventory")] = []
    clusters: list[ClusterReport]

    @property
    def members(self) -> list[MemberReport]:
        """The members of all clusters."""
        return [member for cluster in self.clusters for member in cluster.members]

    @property
    def plan(self) -> list[StepReport]:
        """The steps of all clusters."""
        return [step for cluster in self.clusters for step in cluster.plan]

    @property
    def findings(self) -> list[Finding]:
        """The findings of all clusters."""
        return [finding for cluster in self.clusters for finding in cluster.findings]

    def count(self, severity: Severity) -> int:
        """Return the number of findings with this severity that count."""
        return sum(cluster.count(severity) for cluster in self.clusters)

    @property
    def waived(self) -> int:
        """Number of waived findings that are not ok."""
        return sum(cluster.waived for cluster in self.clusters)

    @property
    def changed(self) -> bool:
        """Whether any host was changed. A backup changes none, and neither does a refused run: see `exit_code`."""
        return any(cluster.changed for cluster in self.clusters)

    @property
    def causes(self) -> list[Finding]:
        """What is wrong, the most urgent first: without advice, what is waived, and what only follows from these."""
        causes: list[Finding] = resolve_name("nornir_etcd.report.problems:causes")(self)
        return causes

    @property
    def exit_code(self) -> int:
        """Return the exit code for this report: the worst of its clusters.

        3: a step failed or was refused. 1: there are critical findings. 4: a check could not run. 0: otherwise. (2 is a
        usage or inventory error, which has no report.) Failures take precedence over findings, and critical findings
        over unknown ones, because operators must act in this order.
        """
        codes = {cluster.exit_code for cluster in self.clusters}
        return next((code for code in (3, 1, 4) if code in codes), 0)

    @property
    def headline(self) -> str:
        """The state of the worst cluster and its cause, in one line. Without problems, it names all clusters."""
        word, text = resolve_name("nornir_etcd.report.problems:verdict")(self)
        return f"{word.upper()} {text}"

    def __repr__(self) -> str:
        return f"<Report {self.runbook}: {self.headline}>"

    def table(self, name: Literal["members", "findings", "certificates", "plan", "usage"]) -> Table:
        """Return a part of the report as rows of plain values, for `pandas.DataFrame`, rich, `csv` or a notebook.

        Args:
            name: the part.

        Raises:
            InventoryError: there is no such table.
        """
        table: Table = resolve_name("nornir_etcd.report.tables:table_of")(self, name)
        return table

    def print(self, *, verbose: bool = False) -> None:
        """Print the report as the command line does.

        Args:
            verbose: show all findings and diffs.
        """
        resolve_name("nornir_etcd.report.console:print_report")(self, verbose=verbose)

    def save(self, path: str | Path) -> None:
        """Write the report to a file. The suffix selects the format, as with `--output`.

        Args:
            path: such as `report.html`.

        Raises:
            NornirEtcdError: there is no format for this suffix, or the file cannot be written.
        """
        resolve_name("nornir_etcd.report.outputs:save_report")(self, Path(path))
