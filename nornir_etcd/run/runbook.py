"""What a runbook is, the options of a run, and what all clusters of a run share."""

from collections.abc import Callable, Collection, Iterable, Mapping, Sequence
from contextlib import ExitStack
from functools import cache
from importlib.metadata import version
from pathlib import Path
from typing import Literal, NamedTuple

from nornir_etcd.checks.facts import ClusterFacts
from nornir_etcd.checks.selection import MinSeverity, Selection
from nornir_etcd.etcd.answers import Scrape
from nornir_etcd.exceptions import RemoteError, argument
from nornir_etcd.model.cluster import Cluster
from nornir_etcd.model.state import ClusterState
from nornir_etcd.plan.desired import AS_DUE, UNSAID, Difference, Recovery, Rehearsal, Renewal, Rotation
from nornir_etcd.plan.step import Consent
from nornir_etcd.report.events import Announcer, Events
from nornir_etcd.report.model import ClusterReport, Finding
from nornir_etcd.run.backup_ages import IdleStores

ROUNDS = 100
"""More than a cluster with seven members can need: a join takes four, clearing a host takes two."""
Part = Literal["backup", "prove", "maintain", "renew", "verify"]
"""The parts of the nightly job, in their order."""


@cache
def tool() -> str:
    """Return the name and the version of this program."""
    return f"nornir-etcd {version('nornir-etcd')}"


class Runbook(NamedTuple):
    """What a run may change, and what it checks and reports at its end.

    Attributes:
        name: name of the command.
        changes: the types of differences that it may change; none for verify.
        checks: its final checks.
        rounds: maximum number of plans in one run. Another plan follows if the first one only restores the controller's
            access to the cluster, or if it was one of several phases.
        deep: whether these checks need everything that hosts and members report.
        unlisted: whether to query members that are not in the inventory.
        notes: functions that return additional lines for the report.
        sequence: runs several runbooks on a cluster instead of this one. It takes the arguments of `run_alone`.
    """

    name: str
    changes: frozenset[Difference]
    checks: tuple[Callable[[ClusterFacts], Iterable[Finding]], ...]
    rounds: int = 3
    deep: bool = True
    unlisted: bool = False
    notes: tuple[Callable[[ClusterState], Iterable[str]], ...] = ()
    sequence: Callable[..., ClusterReport] | None = None


class Confirmations(NamedTuple):
    """What the operator has confirmed in advance, and how to ask for the rest.

    Attributes:
        accept_no_margin: allow steps during which one more failure would stop the cluster.
        repair: members whose data is lost or corrupt may be removed.
        ask: asks whether such a member may be removed, or an empty cluster may start.
        confirm: name of the cluster whose data may be replaced, or a function that asks for it.
        offer: asks whether API servers get all members before their own one restarts.
        accept_empty: an empty cluster may start although it has backups.
    """

    accept_no_margin: bool = False
    repair: bool = False
    ask: Callable[[str], bool] | None = None
    confirm: str | Callable[[str], str] | None = None
    offer: Callable[[str], bool] | None = None
    accept_empty: bool = False

    def refusal(self, consent: Consent) -> str | None:
        """Return why a plan is refused without this confirmation, or None if it was given."""
        text = f"{consent.subject}: {consent.text}"
        if consent.kind == "restore":
            name = self.confirm(text) if callable(self.confirm) else self.confirm
            if name == consent.subject:
                return None
            expected = f"expected the cluster's name ({consent.subject}) to confirm, found {name or 'none'}"
            return f"{text}; {expected}; pass it with {argument('confirm')}"
        option = {"no-margin": "accept_no_margin", "repair": "repair", "empty": "accept_empty"}[consent.kind]
        if getattr(self, option) or (consent.kind != "no-margin" and self.ask is not None and self.ask(text)):
            return None
        if consent.kind == "empty":
            return f"{text}; to start empty, pass {argument(option, '=True')}"
        return f"{text}; pass {argument(option, '=True')} to confirm"


class RestoreSource(NamedTuple):
    """The data that a restore uses.

    Attributes:
        backup: ID of the backup; the newest one if None.
        file: a snapshot, or a copy of member/snap/db, to restore instead of a backup.
        cluster: the cluster whose backup to restore; the cluster itself if None.
        opened: keeps what was unpacked from `file` until the run ends.
    """

    backup: str | None = None
    file: str | Path | None = None
    cluster: str | None = None
    opened: ExitStack | None = None


class FindingFilter(NamedTuple):
    """The findings to report: patterns for their codes, and the lowest severity."""

    check: str | Sequence[str] = ()
    skip: str | Sequence[str] = ()
    min_severity: MinSeverity | None = None


class Options(NamedTuple):
    """The options of a run. A runbook sets those that it supports.

    Attributes:
        hosts: the hosts that may change, see `host_names`; the whole inventory if None.
        overrides: variables that override the inventory.
        dry_run: plan only; if None, as Nornir is configured.
        events: called at every stage of the run.
        ssh: also read the hosts, not only etcd. Can only be off for runs that change nothing.
        accept_downtime: allow stopping a single-member cluster.
        confirmations: what the operator has confirmed, and how to ask.
        findings: the findings to report.
        renewal: which certificates to renew early.
        rotation: what clients have of a new CA.
        recovery: what is known about a lost cluster.
        source: the data to restore.
        purge: delete the data directories of removed members instead of renaming them.
        remove_joining: IDs of members that are not in the inventory, and whose join has failed: they are removed.
        update_apiserver: point the API servers on the hosts at the new members.
        update_kubeadm_config: also write the version, or the members, into the ConfigMap kubeadm-config.
        pause: asks whether to continue, before each member except the first is stopped.
        all_members: give the API servers on the hosts all members, also those that have only one.
        rehearsal: whether an upgrade is tried on copies of the members' data.
        scrapes: the members' metrics in the last report, by host name.
        leaders: why a host should lead its cluster, by its name. Without any, the run spreads the leaders.
        parts: the parts of the nightly job.
        usage: count what fills the database: of the running cluster, or of `source` if that names one.
        lock_seconds: how long to wait if another run has locked a cluster.
        accept_new_line: a backup closes the breaks in the line of the backups.
        accept_restart: older releases are stopped to defragment also without the alarm NOSPACE.
    """

    hosts: object = None
    overrides: Mapping[str, str] | None = None
    dry_run: bool | None = None
    events: Events | None = None
    ssh: bool = True
    accept_downtime: bool = False
    confirmations: Confirmations = Confirmations()
    findings: FindingFilter = FindingFilter()
    renewal: Renewal = AS_DUE
    rotation: Rotation = UNSAID
    recovery: Recovery = Recovery()
    source: RestoreSource = RestoreSource()
    purge: bool = False
    remove_joining: Collection[str] = ()
    update_apiserver: bool = False
    update_kubeadm_config: bool = False
    pause: Callable[[str], bool] | None = None
    all_members: bool = False
    rehearsal: Rehearsal = "first"
    scrapes: Mapping[str, Scrape] | None = None
    leaders: Mapping[str, str] = {}
    parts: tuple[Part, ...] = ()
    usage: bool = False
    lock_seconds: float = 0
    accept_new_line: bool = False
    accept_restart: bool = False


class Run(NamedTuple):
    """The data that the clusters of one run share."""

    runbook: Runbook
    options: Options
    scope: frozenset[str]  # the hosts that may change
    dry_run: bool
    templates: Mapping[str, str]  # of manifests and units, by file name
    selection: Selection  # the findings to report
    refused: dict[str, RemoteError]  # why hosts refuse the operator, as the clusters find out
    interrupted: Callable[[], bool] = bool  # whether no further step may start
    stores: IdleStores | None = None  # of backups

    @property
    def changes_hosts(self) -> bool:
        """Whether it may change a host. A backup does not."""
        return bool(self.runbook.changes - {"backup"}) and not self.dry_run

    def announcer(self, cluster: Cluster) -> Announcer:
        """Return the function that reports the stages of a cluster's run."""
        return Announcer(self.options.events, self.runbook.name, cluster.name)
