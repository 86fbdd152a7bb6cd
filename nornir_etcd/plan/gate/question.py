"""The input and the output of the gate: `Question` and `Objection`."""

from __future__ import annotations

from dataclasses import dataclass, field
from functools import cached_property
from typing import TYPE_CHECKING, Literal, get_args

from nornir_etcd.model.fault import Fault
from nornir_etcd.model.own_urls import advertises_expected_url, is_cut_off
from nornir_etcd.plan import live

if TYPE_CHECKING:
    from collections.abc import Iterable, Mapping

    from nornir_etcd.model.member_state import MemberState
    from nornir_etcd.model.state import ClusterState
    from nornir_etcd.plan.actions import Disturbance
    from nornir_etcd.plan.start.verdict import TrialResult
    from nornir_etcd.unknown import Maybe

SEE_VERIFY = "see `nornir-etcd verify`"

NOT_DONE: dict[Disturbance, str] = {
    "restart": "not stopped",
    "offline": "not stopped",
    "pause": "not paused",
    "readdress": "not moved to its new address",
    "wipe": "not stopped",
    "remove": "not removed",
    "hand-over": "stays the leader",
    "take-over": "not made the leader",
}
"""The words with which the refusal of each disturbance begins."""

Certainty = Literal["certain", "unclear", "unseen"]
"""The certainty of an objection.

- certain: the danger exists.
- unclear: the state of the cluster itself is unknown, or a check has broken. An operator cannot override this.
- unseen: one danger could not be checked. An operator may accept this.
"""


@dataclass(frozen=True)
class Objection(Fault):
    """A reason not to disturb a member, with its certainty. Commands turn it into an answer or a refusal."""

    remedy: str = SEE_VERIFY
    certainty: Certainty = "certain"
    subject: str = ""  # the thing that was checked; the gate copies it from the `Danger`
    code: str = ""  # the refusal code; the gate copies it from the `Danger`


def main_objection(objections: Iterable[Objection | None]) -> Objection | None:
    """Return the first of the most certain objections; None if there is none."""
    order = get_args(Certainty)
    return min(filter(None, objections), key=lambda objection: order.index(objection.certainty), default=None)


@dataclass(frozen=True)
class Question:
    """A question to the gate: may this member be disturbed now?

    Attributes:
        disturbance: what would happen to the member.
        state: the state of the member's cluster, from a new observation with `dangers.gate_facts`.
        host: the name of the member's host. A member that is removed may have no host in the inventory.
        member_id: the member's ID, if the host's peer URL does not identify the member.
        together: the hosts of other members of the cluster that stop at the same time.
        accept_downtime: whether the operator accepts a short outage of etcd, or of the last API server.
        revives: whether the member is started because it is not serving. Only this is allowed without a quorum.
        neighbours: if a machine stops, the same question for each other cluster of the inventory that runs on it.
        planned: the definition that the step writes before the member starts; empty if its files stay as they are.
        trials: the results of the trial starts that `start.starts_to_try` asks for, by host.
        judges_start: whether to check that the member would start again. This is off for a rollback, and while earlier
            steps may still repair the member's files.
        judges_api: whether to check for the last API server. This is off while planning, because earlier steps may
            change its endpoints: `apiservers.api_refusal` checks the plan as a whole.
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
    trials: Mapping[str, Maybe[TrialResult]] = field(default_factory=dict)
    judges_start: bool = True
    judges_api: bool = True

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
        """The entries of the member list, with their health."""
        return live.entries_of(self.state)

    @cached_property
    def entry(self) -> live.LiveMember | None:
        """The member's entry in the member list; None if it is not listed, or no quorum answers."""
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
        """Whether the member to be disturbed is the leader."""
        return self.entry is not None and self.entry.id == self.leader_id

    @cached_property
    def is_harmless(self) -> bool:
        """Whether the disturbance cannot make things worse, mainly because the cluster already lacks the member."""
        if self.disturbance == "take-over":
            return False
        if self.disturbance == "hand-over":
            return self.state.member_list is not None and not self.leads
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
        if self.state.member_list is None:
            return False
        if self.entry is None or self.entry.is_learner:
            return True
        return self.entry.healthy is False and not self.leads

    @property
    def _has_left_its_address(self) -> bool:
        """Whether the member is gone from its listed peer URL: its host lost the address, or it runs at another."""
        member = self.member
        if member is None:
            return False
        is_listed_elsewhere = self.state.member_list is not None and member.entry is None
        return (is_listed_elsewhere and advertises_expected_url(member)) or is_cut_off(member)
