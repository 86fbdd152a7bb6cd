"""The input of a step, and the table in which each action has its function."""

from collections.abc import Callable, Mapping
from typing import Any, NamedTuple, TypeVar

from nornir.core.inventory import Host

from nornir_etcd.exceptions import StepFailed
from nornir_etcd.model.cluster import Cluster
from nornir_etcd.model.observation import ClusterObservation
from nornir_etcd.model.own_urls import peer_urls_in
from nornir_etcd.plan.actions import Action
from nornir_etcd.plan.data.restoration import Restoration
from nornir_etcd.plan.desired import Desired
from nornir_etcd.plan.step import Step

_Function = TypeVar("_Function", bound=Callable[..., Any])

FUNCTIONS: dict[Action, Callable[..., Any]] = {}
"""The function for each action."""
CONDITIONS: dict[Action, dict[str, str]] = {}
"""The precondition, proof and undo of each action, by the fields of `StepReport`."""


class Work(NamedTuple):
    """The input of a step."""

    step: Step
    desired: Desired
    observation: ClusterObservation  # known state of hosts and members
    hosts: Mapping[str, Host]  # the hosts of the cluster that this run may read
    tell: Callable[[int, int], None]  # reports transferred bytes and their total

    @property
    def cluster(self) -> Cluster:
        """The expected cluster."""
        return self.desired.cluster

    @property
    def definition(self) -> str:
        """The text that the plan has shown for the member."""
        return self.desired.definitions[self.step.host]

    @property
    def peer_urls(self) -> str:
        """The peer URLs in that text, separated by commas. etcd joins only if the member list has exactly these."""
        return ",".join(peer_urls_in(self.definition, self.cluster.member(self.step.host)))

    @property
    def restoration(self) -> Restoration:
        """The data to restore, for steps that need it."""
        restoration = self.desired.find(Restoration)
        if restoration is None:
            raise StepFailed("there is no backup to restore")
        return restoration


def carries_out(*actions: Action, needs: str, proof: str, undo: str) -> Callable[[_Function], _Function]:
    """Register a function for these actions, with the texts that reports show about them."""

    def register(function: _Function) -> _Function:
        FUNCTIONS.update(dict.fromkeys(actions, function))
        CONDITIONS.update({action: {"precondition": needs, "proof": proof, "undo": undo} for action in actions})
        return function

    return register
