"""The argument of an action's function, and the registry of these functions."""

from collections.abc import Callable, Mapping
from dataclasses import dataclass
from typing import Any, NamedTuple

from nornir.core.inventory import Host

from nornir_etcd.exceptions import StepFailed
from nornir_etcd.model.cluster import Cluster
from nornir_etcd.model.member_state import MemberState
from nornir_etcd.model.observation import ClusterObservation
from nornir_etcd.model.own_urls import peer_urls_in
from nornir_etcd.plan.actions import Action
from nornir_etcd.plan.data.restoration import Restoration
from nornir_etcd.plan.desired import DesiredState
from nornir_etcd.plan.step import Step
from nornir_etcd.report.model import BackupReport

FUNCTIONS: dict[Action, Callable[..., Any]] = {}
"""The function for each action."""
FIRST_PARTS: dict[Action, Callable[..., Any]] = {}
"""The function that runs before an action's own, which then awaits the member. A user's task may run between them."""
CONDITIONS: dict[Action, dict[str, str]] = {}
"""The precondition, proof and undo of each action, as texts that are keyed by the field names of `StepReport`."""


@dataclass
class StepOutcome:
    """What an action's function has to add to the report, once its step has succeeded."""

    notes: tuple[str, ...] = ()  # messages for the operator
    backup: BackupReport | None = None  # the backup that the step has saved
    image_digests: frozenset[str] | None = None  # those of the image that the step has pulled
    pause_seconds: float | None = None  # how long the member did not answer
    is_restarted: bool = False  # whether the step has written a definition that starts a new etcd


class StepWork(NamedTuple):
    """The argument of an action's function: one step, and the data that is needed to carry it out."""

    step: Step
    desired: DesiredState
    observation: ClusterObservation  # This is the latest observation before the step.
    hosts: Mapping[str, Host]  # These are the cluster's hosts, or none if the run may not use SSH.
    report_progress: Callable[[int, int], None]  # A step calls this with the transferred bytes and their total.
    outcome: StepOutcome

    @property
    def cluster(self) -> Cluster:
        """The expected cluster."""
        return self.desired.cluster

    @property
    def member(self) -> MemberState:
        """The step's member, with its host as the latest observation shows it."""
        return MemberState.of(self.cluster.member(self.step.host), self.observation.hosts[self.step.host])

    @property
    def definition(self) -> str:
        """The manifest or unit that was planned for the step's member."""
        return self.desired.definitions[self.step.host]

    @property
    def peer_urls(self) -> str:
        """The comma-separated peer URLs of the planned definition. A join fails if the member list has other URLs."""
        return ",".join(peer_urls_in(self.definition, self.cluster.member(self.step.host)))

    @property
    def restoration(self) -> Restoration:
        """The data to restore, for steps that need it."""
        restoration = self.desired.find(Restoration)
        if restoration is None:
            raise StepFailed("there is no backup to restore")
        return restoration


def carries_out[Function: Callable[..., Any]](
    action: Action, *, needs: str, proof: str, undo: str, first: Callable[..., Any] | None = None
) -> Callable[[Function], Function]:
    """Return a decorator that registers an action's function, with the texts that reports show for the action.

    The first paragraph of the function's docstring describes the action in the reference. For `first`, see
    `FIRST_PARTS`.
    """

    def register(function: Function) -> Function:
        FUNCTIONS[action] = function
        if first:
            FIRST_PARTS[action] = first
        CONDITIONS[action] = {"precondition": needs, "proof": proof, "undo": undo}
        return function

    return register
