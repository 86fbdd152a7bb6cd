"""What the gate is asked, and what it answers."""

from __future__ import annotations

from dataclasses import dataclass, field
from functools import cached_property
from typing import TYPE_CHECKING, Literal

from nornir_etcd.model.fault import Fault
from nornir_etcd.model.own_urls import advertises, is_cut_off
from nornir_etcd.plan import live

if TYPE_CHECKING:
    from collections.abc import Iterable, Mapping

    from nornir_etcd.model.member_state import MemberState
    from nornir_etcd.model.state import ClusterState
    from nornir_etcd.plan.actions import Disturbance
    from nornir_etcd.plan.start.verdict import Trial
    from nornir_etcd.unknown import Maybe

SEE = "see `nornir-etcd verify`"

Certainty = Literal["certain", "unclear", "unseen"]
"""certain: the danger is there. unclear: the cluster's own state is not known, which nobody can accept. unseen: one
danger could not be checked, which an operator may accept."""


@dataclass(frozen=True)
class Objection(Fault):
    """Why a member must not be disturbed, and how certain that is. A command turns it into its answer or refusal."""

    remedy: str = SEE
    certainty: Certainty = "certain"
    subject: str = ""  # what was to be checked; the gate sets it
    code: str = ""  # of its danger; the gate sets it


def main_objection(objections: Iterable[Objection | None]) -> Objection | None:
    """Return the first objection that is certain; without one, the first of the others."""
    return min(filter(None, objections), key=lambda objection: objection.certainty != "certain", default=None)


@dataclass(frozen=True)
class Question:
    """May this member be disturbed now?

    Attributes:
        disturbance: what happens to it.
        state: its cluster, from a new observation with host details.
        host: its host. A member that is removed may have none in the inventory.
        member_id: its ID, if the host's peer URL does not identify it.
        together: the hosts of other members of the cluster that stop at the same time.
        accept_downtime: whether the operator allows that a cluster without a spare member stops for a moment.
        revives: whether it is started because it is not serving. Only that may happen without a quorum.
        neighbours: if a machine stops, the same question for each other cluster of the inventory that it carries.
        planned: the definition that the step writes before the member starts; empty if its files stay as they are.
        trials: the results of the trial starts that `start.starts_to_try` asks for, by host.
        judges_start: whether its next start counts. It does not for a rollback, or while earlier steps may repair it.
    """

    disturbance: Disturbance
    state: ClusterState
    host: str
    member_id: int = 0
    together: frozenset[str] = frozenset()
    accept_downtime: bool = False
    revives: bool = False
    neighbours: tuple[Question, ...] = ()
    planned: str = field(default="", repr=False)
    trials: Mapping[str, Maybe[Trial]] = field(default_factory=dict)
    judges_start: bool = True

    @property
    def hosts(self) -> frozenset[str]:
        """The hosts of all members of this cluster that stop."""
        return self.together | {self.host}

    @cached_property
    def member(self) -> MemberState | None:
        """The member on the host; None if the inventory does not have the host."""
        return next((member for member in self.state.hosts if member.name == self.host), None)

    @cached_property
    def entries(self) -> list[live.LiveMember]:
        """The members in the live list, with their health."""
        return live.entries_of(self.state)

    @cached_property
    def entry(self) -> live.LiveMember | None:
        """Its entry in the live list; None if it is no member, or no quorum answers."""
        member_id = self.member_id
        if not member_id and self.member is not None and self.member.entry is not None:
            member_id = self.member.entry.id
        return next((entry for entry in self.entries if entry.id == member_id), None)

    @cached_property
    def leader_id(self) -> int:
        """The ID of the cluster's leader; 0 if it is not known."""
        return live.leader_of(self.state)

    @property
    def leads(self) -> bool:
        """Whether it is the leader."""
        return self.entry is not None and self.entry.id == self.leader_id

    @cached_property
    def is_harmless(self) -> bool:
        """Whether the cluster cannot be worse off, because it already does without the member, or gets it back."""
        if self.disturbance == "take-over":
            return False
        if self.disturbance == "hand-over":
            return self.state.live is not None and not self.leads
        members = [member for member in self.state.hosts if member.name in self.hosts]
        if self.disturbance == "readdress" and self._has_left_its_address:
            return True
        if self.disturbance in {"wipe", "remove", "readdress"} and self._is_out_of_the_quorum:
            return True
        if self.member is None or (self.entry is not None and self.entry.healthy):
            return False
        return all(member.name not in self.state.healthy and member.is_surely_down for member in members)

    @property
    def _is_out_of_the_quorum(self) -> bool:
        """Whether a quorum answers, and the member certainly has no part in it."""
        if self.state.live is None:
            return False
        if self.entry is None or self.entry.is_learner:
            return True
        return self.entry.healthy is False and not self.leads

    @property
    def _has_left_its_address(self) -> bool:
        """Whether its peers no longer find it at its URL in the list: its host has lost that, or it runs elsewhere."""
        member = self.member
        if member is None:
            return False
        is_listed_elsewhere = self.state.live is not None and member.entry is None
        return (is_listed_elsewhere and advertises(member)) or is_cut_off(member)
