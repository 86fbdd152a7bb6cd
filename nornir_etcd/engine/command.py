"""The description of a command. It is all that the engine knows about the command."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Mapping, Sequence
from typing import TYPE_CHECKING, Any, Literal, NamedTuple

from nornir_etcd.model.facts import Fact

if TYPE_CHECKING:
    from pathlib import Path

    from nornir.core import Nornir
    from nornir.core.inventory import Inventory

    from nornir_etcd.checks.kinds import Checks
    from nornir_etcd.checks.selection import Selection
    from nornir_etcd.engine.context import RunContext
    from nornir_etcd.engine.preflight import Preflight
    from nornir_etcd.engine.situation import ClusterProgress, Situation
    from nornir_etcd.model.cluster import Cluster, Member
    from nornir_etcd.model.state import ClusterState
    from nornir_etcd.plan.desired import DesiredState
    from nornir_etcd.plan.planner import Planner
    from nornir_etcd.plan.step import Plan
    from nornir_etcd.report.model import ClusterReport


def has_quorum(state: ClusterState) -> bool:
    """Whether the cluster has a quorum, and so can store the lock.

    The result is False while any host still runs a member of a previous cluster that this one has replaced, because the
    lock might be written to the wrong cluster.
    """
    return state.phase == "live" and not any(member.endpoint.replaced_cluster for member in state.members)


class Locks(NamedTuple):
    """The locks with which a command excludes other runs. The hosts are always locked.

    Attributes:
        etcd: a function that returns whether to take the lock in etcd too; None if the command never takes it.
        respects_hold: whether a hold of `safe-to-stop` refuses the command. Set it if the command may stop a member or
            choose a leader.
    """

    etcd: Callable[[ClusterState], bool] | None = has_quorum
    respects_hold: bool = True


class Command(NamedTuple):
    """The description of a command. Its fields follow the order of a run: read, plan, lock, apply, check, report.

    Attributes:
        name: the command's name on the command line. A built-in command gets it from `builtin_command`.
        implies: values that the command sets in `RunOptions`, by argument name. They override the caller's.
        inputs: the command's own options, and all other values that its planners and actions require. See
            `DesiredState.get`.
        surveys: a function that reads across all clusters before any of them starts. It returns an additional input for
            some clusters, by their names.
        hosts: the hosts to read. "with former" adds hosts that leave the cluster, and unlisted members. "with running
            former" adds only the leaving hosts that answer at once, so that a dead one costs little time.
        keeps_modes: whether each member is expected in the deploy mode that it has, even if the inventory differs.
        reads: functions that read more after each observation. Each returns the situation with its results added.
        plans: the planner; None if the command changes nothing.
        preflight: the checks before a change; None for the defaults of `Preflight`.
        asks: functions that get the first plan and may ask the operator. Each returns the situation for the next plan.
        locks: the locks to take; None if the command changes no host.
        concludes: a function that gets the outcome of the steps or of a dry run, and returns it with fitting notes.
        checks: the checks to run at the end.
        notes: functions that return further lines for the report.
        describes_backups: whether the notes give the ages of the newest backup and of the last test restore.
        adds_to_report: a function that gets the cluster's report and the last situation, and returns the final report.
        loads: a function that loads a user's code from the workspace's folder. A worker calls it first.
        sequence: a function that processes each cluster in place of `one_cluster.run_default_sequence`, with the same
            arguments.
        instead: a function from `plan.instructions` that returns manual steps, for a cluster that the command cannot
            change.
        retires: the command that runs in its place on a cluster whose members are all absent.
    """

    name: str = ""
    implies: Mapping[str, Any] = {}
    inputs: tuple[object, ...] = ()
    surveys: Callable[[Nornir, Inventory, Sequence[Cluster], frozenset[str]], Mapping[str, object]] | None = None
    hosts: Literal["members", "with former", "with running former", "none"] = "members"
    keeps_modes: bool = False
    reads: tuple[Callable[[Situation], Situation], ...] = ()
    plans: Planner | None = None
    preflight: Preflight | None = None
    asks: tuple[Callable[[Plan, Situation], Situation], ...] = ()
    locks: Locks | None = Locks()
    concludes: Callable[[ClusterProgress], ClusterProgress] | None = None
    checks: tuple[Checks, ...] = ()
    notes: tuple[Callable[[ClusterState], Iterable[str]], ...] = ()
    describes_backups: bool = False
    adds_to_report: Callable[[ClusterReport, Situation], ClusterReport] | None = None
    loads: Callable[[Path], object] | None = None
    sequence: Callable[[Command, Nornir, Inventory, Cluster, RunContext], ClusterReport] | None = None
    instead: Callable[[DesiredState, ClusterState], str] | None = None
    retires: Command | None = None

    def for_cluster(self, cluster: Cluster) -> Command:
        """Return the command that applies to a cluster."""
        if self.retires is None or not cluster.is_retiring:
            return self
        return self.retires._replace(name=self.name, implies=self.implies, retires=self.retires)

    @property
    def changes_hosts(self) -> bool:
        """Whether the command may change a host."""
        return self.locks is not None and (self.plans is not None or self.sequence is not None)

    @property
    def facts_to_plan(self) -> Fact:
        """The facts that the planner needs."""
        return self.plans.needs if self.plans else Fact.NONE

    def facts_to_check(self, selection: Selection) -> Fact:
        """Return the facts for the end of a run: those that the selected checks need, and those of the planner."""
        facts = Fact.NONE
        for check in self.checks:
            for kind in check.kinds:
                if selection.selects(kind.code):
                    facts |= kind.needs
        if self.plans is None:
            return facts | Fact.LOGS  # Any finding may get the time at which its problem began.
        return self.plans.needs | (facts & ~Fact.ONLY_READING)

    def hosts_in(self, cluster: Cluster) -> tuple[Member, ...]:
        """Return the members whose hosts the command always reads."""
        return {"with former": cluster.hosts, "none": ()}.get(self.hosts, cluster.members)
