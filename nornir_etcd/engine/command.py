"""What a command says about itself. A run knows nothing else about it."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Mapping, Sequence
from typing import TYPE_CHECKING, Any, Literal, NamedTuple

if TYPE_CHECKING:
    from nornir.core import Nornir
    from nornir.core.inventory import Inventory

    from nornir_etcd.checks.facts import ClusterFacts
    from nornir_etcd.engine.context import RunContext
    from nornir_etcd.engine.preflight import Preflight
    from nornir_etcd.engine.situation import Situation
    from nornir_etcd.model.cluster import Cluster, Member
    from nornir_etcd.model.state import ClusterState
    from nornir_etcd.plan.desired import Desired
    from nornir_etcd.plan.planner import Planner
    from nornir_etcd.plan.step import Plan
    from nornir_etcd.report.model import ClusterReport, Finding


def has_quorum(state: ClusterState) -> bool:
    """Whether etcd can hold a lock. A replaced cluster must not answer for it."""
    return state.life == "live" and not any(member.endpoint.replaced_cluster for member in state.members)


class Locks(NamedTuple):
    """How a command keeps other runs away. It always locks the hosts.

    Attributes:
        etcd: whether it also takes the lock in etcd; None if it never does.
        respects_hold: whether a hold of `safe-to-stop` refuses it: true if it may stop a member or choose a leader.
    """

    etcd: Callable[[ClusterState], bool] | None = has_quorum
    respects_hold: bool = True


class Command(NamedTuple):
    """A command, in the order of its run: read, plan, lock, apply, check, report.

    Attributes:
        name: as on the command line.
        implies: arguments that it sets itself, for `Options` and `Fleet`.
        inputs: its own options. Planners and actions get each by its type: see `Desired.inputs`.
        surveys: reads across all clusters before the first one starts, and returns one more input for some of them.
        hosts: those that it reads. "with former": also hosts that leave, and members that are not in the inventory.
        deep: when it reads all that hosts and members report, which includes hashes and handshakes.
        reads: what it reads beyond the usual. Each function returns the situation with more in it.
        plans: how it plans; None if it changes nothing.
        preflight: what hosts and members must be fit for; None: `Preflight()`.
        asks: each gets the first plan and may ask the operator. It returns the situation for the next plan.
        locks: None if it changes no host.
        checks: its final checks.
        notes: each returns further lines for the report.
        sequence: works on a cluster instead of `one_cluster.run_alone`, whose arguments it takes.
        instead: returns what an operator types if it cannot change the cluster, from `plan.instructions`.
    """

    name: str
    implies: Mapping[str, Any] = {}
    inputs: tuple[object, ...] = ()
    surveys: Callable[[Nornir, Inventory, Sequence[Cluster], frozenset[str]], Mapping[str, object]] | None = None
    hosts: Literal["members", "with former", "none"] = "members"
    deep: Literal["never", "for checks", "always"] = "for checks"
    reads: tuple[Callable[[Situation], Situation], ...] = ()
    plans: Planner | None = None
    preflight: Preflight | None = None
    asks: tuple[Callable[[Plan, Situation], Situation], ...] = ()
    locks: Locks | None = Locks()
    checks: tuple[Callable[[ClusterFacts], Iterable[Finding]], ...] = ()
    notes: tuple[Callable[[ClusterState], Iterable[str]], ...] = ()
    sequence: Callable[[Command, Nornir, Inventory, Cluster, RunContext], ClusterReport] | None = None
    instead: Callable[[Desired, ClusterState], str] | None = None

    @property
    def changes_hosts(self) -> bool:
        """Whether it may change a host."""
        return self.locks is not None and (self.plans is not None or self.sequence is not None)

    def hosts_in(self, cluster: Cluster) -> tuple[Member, ...]:
        """Return the members whose hosts it reads."""
        return {"members": cluster.members, "with former": cluster.hosts, "none": ()}[self.hosts]
