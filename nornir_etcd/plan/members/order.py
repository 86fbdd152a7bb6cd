"""Orders membership changes, splits them into steps, and computes the quorum margin of each step.

The margin is the number of further voters that may fail before the quorum is lost. The same changes can be safe in one
order and stop the cluster in another. The order chosen here keeps the smallest margin as large as possible
(tests/unit/plan/membership/test_order.py tries all orders).

Adding a healthy voter never reduces the margin, nor does removing a dead voter. So these changes come first: remove
dead members, promote learners, bring back members at a new peer URL, add new members. The changes that cost margin
follow when it is largest: move healthy members to a new peer URL, and finally remove healthy members.

For example, d replaces c. A healthy c leaves after d has joined, but a dead c leaves first:

>>> from nornir_etcd.plan.members.differences import MembershipChange
>>> from nornir_etcd.plan.members.order import in_safe_order
>>> add = MembershipChange("add", "add", "d", 0, "https://d:2380")
>>> remove = MembershipChange("remove", "remove", "c", 3, "https://c:2380", healthy=True)
>>> [change.kind for change in in_safe_order([remove, add])[0]]
['add', 'remove']
>>> [change.kind for change in in_safe_order([add, remove._replace(healthy=False)])[0]]
['remove', 'add']
"""

from collections.abc import Collection, Iterator, Mapping, Sequence
from typing import NamedTuple

from nornir_etcd.model.ids import hexadecimal
from nornir_etcd.model.refusal import Refusal
from nornir_etcd.plan.actions import Action
from nornir_etcd.plan.members.differences import Kind, MembershipChange
from nornir_etcd.plan.quorum import Margin
from nornir_etcd.plan.step import Step

LOCAL_ACTIONS = (Action.START_LEARNER, Action.CLEAR_MEMBER)
"""Actions that do not affect other members."""
ACTIONS: Mapping[Kind, tuple[Action, ...]] = {
    "remove": (Action.REMOVE_MEMBER,),
    "add": (Action.ADD_LEARNER, Action.START_LEARNER, Action.PROMOTE_MEMBER),
    "resume": (Action.START_LEARNER, Action.PROMOTE_MEMBER),
    "update": (Action.UPDATE_PEER_URL, Action.READDRESS_MEMBER),
    "settle": (Action.READDRESS_MEMBER,),
    "clear": (Action.CLEAR_MEMBER,),
}
"""The actions for each kind of change, in order."""


def actions(change: MembershipChange) -> tuple[Action, ...]:
    """Return the actions of a change, in order."""
    if change.purpose == "repair" and change.kind == "clear":
        return (Action.SET_DATA_ASIDE,)
    if change.kind == "remove" and change.clears:
        if change.purpose == "repair":
            return Action.SET_DATA_ASIDE, Action.REMOVE_MEMBER
        return Action.REMOVE_MEMBER, Action.CLEAR_MEMBER
    if change.kind == "resume" and change.runs:
        return (Action.PROMOTE_MEMBER,)
    return ACTIONS[change.kind]


class Stage(NamedTuple):
    """One simulated action of a membership change, with the quorum margin before, during and after it."""

    action: Action
    change: MembershipChange
    before: Margin
    during: Margin
    after: Margin

    @property
    def min_margin(self) -> Margin:
        """The smallest margin during this step."""
        return min(self.during, self.after, key=lambda margin: margin.spare)

    @property
    def needs_acknowledgement(self) -> bool:
        """Whether this step gives up a voter that may be serving, and one more failure would then stop the cluster.

        If a member is already down, the margin is lost already, and every step brings it back sooner. A repair has its
        own confirmation.
        """
        return self.min_margin.spare == 0 and self.stops and self.change.purpose != "repair"

    @property
    def stops(self) -> bool:
        """Whether this step stops or disconnects a voter that serves, or may serve."""
        change = self.change
        removes = self.action == Action.REMOVE_MEMBER and change.purpose != "repair"
        moves = self.action in {Action.UPDATE_PEER_URL, Action.READDRESS_MEMBER} and not change.runs
        stops = removes or moves or self.action == Action.SET_DATA_ASIDE
        return stops and change.votes and change.healthy is not False

    @property
    def refusal(self) -> Refusal | None:
        """The refusal if this step lacks a quorum, loses the quorum or removes the last member; otherwise None."""
        if self.action in LOCAL_ACTIONS:
            return None
        if not self.after.voters:
            return Refusal(
                "member.last", self.change.name, "is the last member and is not removed", remedy="add another one first"
            )
        if self.before.spare < 0:
            fault = f"{self.action} needs a quorum, and none is known to be healthy ({self.before})"
            return Refusal("quorum.none", self.change.name, fault, remedy="see `nornir-etcd verify`")
        if self.min_margin.spare < 0:
            fault = f"{self.action} would take the cluster below quorum ({self.min_margin})"
            return Refusal(
                "quorum.lost",
                self.change.name,
                fault,
                remedy="make the other members healthy first, see `nornir-etcd verify`",
            )
        return None


def in_safe_order(
    changes: Sequence[MembershipChange],
) -> tuple[tuple[MembershipChange, ...], tuple[MembershipChange, ...]]:
    """Return the changes in the safest order, and those that cannot be ordered because they wait for each other."""
    pending = list(changes)
    in_order = []
    while ready := [change for change in pending if not _must_wait(change, pending)]:
        first = min(ready, key=lambda change: (_rank(change), _unblocking_rank(change, pending)))
        pending.remove(first)
        in_order.append(first)
    return tuple(in_order), tuple(pending)


def _must_wait(change: MembershipChange, pending: Collection[MembershipChange]) -> bool:
    """Whether another change must come first, because it frees a name or a peer URL that this one needs."""
    return any(change.takes & other.frees for other in pending if other is not change)


def _rank(change: MembershipChange) -> int:
    """Return a change's rank; lower ranks come first. Members that may be healthy change after new ones have joined."""
    fixed = {"resume": 1, "settle": 2, "clear": 3, "add": 4}
    if change.kind in fixed:
        return fixed[change.kind]
    if not change.votes:
        return 3
    removes = change.kind == "remove"
    # Removing a dead member increases the margin at once, but not if its data must be renamed first.
    widens = removes and actions(change)[0] == Action.REMOVE_MEMBER
    if change.healthy is None:
        return 5
    if change.healthy:
        return 7 if removes else 6
    return 0 if widens else 2


def _unblocking_rank(change: MembershipChange, pending: Collection[MembershipChange]) -> int:
    """Return a tie-breaking rank: 0 if the change unblocks an addition, 1 if it unblocks another change, else 2."""
    waiting = {other.kind for other in pending if other is not change and other.takes & change.frees}
    if "add" in waiting:
        return 0
    return 1 if waiting else 2


def stages(changes: Sequence[MembershipChange], start: Margin) -> tuple[Stage, ...]:
    """Simulate the changes in order, and return each action with its quorum margins.

    Args:
        changes: the changes as sorted by `in_safe_order`.
        start: the initial number of voters, and of voters that are certainly healthy.
    """
    sequence: list[Stage] = []
    margin = start
    for change in changes:
        for action in actions(change):
            during, after = _effect(action, change, margin)
            sequence.append(Stage(action, change, margin, during, after))
            margin = after
    return tuple(sequence)


def _effect(action: Action, change: MembershipChange, before: Margin) -> tuple[Margin, Margin]:
    """Return the voters during and after a step. A member counts as healthy only if that is certain."""
    if action == Action.PROMOTE_MEMBER:
        after = Margin(before.staying + 1, before.voters + 1)
        return after, after
    if not change.votes or change.runs or action in {Action.ADD_LEARNER, *LOCAL_ACTIONS}:
        return before, before
    without = Margin(before.staying - (change.healthy is True), before.voters)
    if action == Action.REMOVE_MEMBER:
        # In a repair, the member already stopped when its data was renamed.
        staying = before.staying if change.purpose == "repair" else without.staying
        after = Margin(staying, before.voters - 1)
        return after, after
    if action == Action.READDRESS_MEMBER:  # After an update of its URL, the member already counts as unreachable.
        during = before if change.kind == "update" else without
        return during, Margin(during.staying + 1, before.voters)
    return without, without  # The action is update-peer-url or set-data-aside.


PURPOSES = {
    "add": "it is in the inventory, but not a member yet",
    "remove": "the inventory has `etcd_member: absent` for it",
    "repair": "its data is lost",
    "re-address": "the inventory has it at another address",
    "failed join": "it is not in the inventory, and has not joined",
    "start": "its data is on the host, but nothing starts etcd",
}
FOLLOW_UP_REASONS = {
    Action.START_LEARNER: "it gets the data of the others",
    Action.PROMOTE_MEMBER: "it votes when it has caught up",
}
"""The reasons shown for the later steps of a join, so that the plan does not repeat the reason of the first step."""


def steps_of(stage: Stage, leader: int) -> Iterator[Step]:
    """Yield the steps of one stage.

    Args:
        stage: a stage in the sequence.
        leader: the leader's member ID; 0 if it is unknown, or cannot be asked to transfer the leadership.
    """
    change = stage.change
    action = stage.action
    has_moved_leader = action == Action.READDRESS_MEMBER and change.kind == "update"
    if stage.stops and change.id == leader and not has_moved_leader:
        reason = "the leader is stopped next: another member takes over, which avoids an election"
        yield Step(change.name, Action.MOVE_LEADER, reason, member_id=change.id)
    reason = f"{change.purpose}{_reason_details(change, action)}"
    margin = str(stage.min_margin)
    yield Step(change.name, action, reason, stage.stops, margin, member_id=change.id, peer_url=change.peer_url)
    if action == Action.PROMOTE_MEMBER:
        yield Step(change.name, Action.AWAIT_MEMBER, "it votes from now on")


def _reason_details(change: MembershipChange, action: Action) -> str:
    """Return the end of a step's reason: the member's ID and URL if needed, and why the step runs."""
    if action in FOLLOW_UP_REASONS:
        return f": {FOLLOW_UP_REASONS[action]}"
    if change.purpose == "repair" and action != Action.SET_DATA_ASIDE:
        lost = "its data is gone, so it cannot come back under its old ID"
        if change.damage and not change.clears:
            lost = change.damage
        return f": {lost if action == Action.REMOVE_MEMBER else 'it joins again under a new ID'}"
    if change.kind == "remove" and action == Action.CLEAR_MEMBER:
        return ": its host is cleared"
    reason = PURPOSES[change.purpose]
    if change.damage:
        reason = change.damage
    elif change.kind == "clear":
        reason = "it is no longer a member, and its host still has its files"
    elif change.kind == "remove" and not change.clears:
        reason += "; its host is left as it is"
    return f" ({f'member {hexadecimal(change.id)}, ' if change.id else ''}{change.peer_url}): {reason}"
