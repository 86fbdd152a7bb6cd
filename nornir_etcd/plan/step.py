"""The parts of a plan."""

from collections.abc import Iterable, Sequence
from dataclasses import dataclass, field
from itertools import product
from typing import Literal, NamedTuple

from nornir_etcd.model.cluster import Member
from nornir_etcd.model.refusal import Refusal
from nornir_etcd.plan.actions import Action


@dataclass(frozen=True)
class Step:
    """One change, and its reason. Its action defines the precondition, the proof and how to undo it."""

    host: str  # empty: the controller
    action: Action
    reason: str
    disruptive: bool = False
    margin: str = ""
    diff: str = field(default="", repr=False)
    member_id: int = 0  # for a membership change: the member's ID; 0 if etcd has yet to assign it
    peer_url: str = ""  # for a membership change: the new peer URL
    revision: int = 0  # for maintenance: the revision up to which the cluster is compacted
    diverts: bool = False  # for a defragmentation: whether the member's clients are sent to the others meanwhile
    creates_definition: bool = False  # for a start or restart: the host has none, so there is none to go back to

    @property
    def id(self) -> str:
        """An ID that is unique within the plan."""
        return f"{self.host or 'controller'}/{self.action}"


Waves = tuple[tuple[Step, ...], ...]
"""Waves of steps, in order: see `Plan`."""


class Consent(NamedTuple):
    """Something that the operator must confirm before a plan is carried out.

    Attributes:
        kind: no-margin: one more failure during the change would stop the cluster. repair: a member loses its data.
            restore: the cluster gets former data. empty: a cluster with backups starts without data.
        subject: cluster or host.
        text: what happens, in a sentence.
    """

    kind: Literal["no-margin", "repair", "restore", "empty"]
    subject: str
    text: str


class Plan(NamedTuple):
    """Ordered waves of steps. The steps of a wave run in parallel. The next wave starts after all have succeeded.

    A plan with refusals has no waves: a request is carried out completely or not at all.
    """

    waves: Waves = ()
    refusals: tuple[Refusal, ...] = ()
    notes: tuple[str, ...] = ()
    again: bool = False  # observe and plan again after these waves, because the next steps depend on their result
    horizon: int | None = None  # number of waves to carry out before that; None for all
    consents: tuple[Consent, ...] = ()
    final: bool = False  # refused for a reason that would cause all others, so the hosts are not checked further
    lasting: tuple[tuple[Step, str], ...] = ()  # notes about what a step leaves behind: see `noting`

    def noting(self, causes: Sequence[Step], notes: Iterable[str]) -> "Plan":
        """Return a copy with notes that stay in the report once one of these steps is done.

        Other notes end with their plan, and a run that plans again only reports those of its last one.
        """
        lines = tuple(notes)
        return self._replace(notes=(*self.notes, *lines), lasting=(*self.lasting, *product(causes, lines)))

    @property
    def steps(self) -> tuple[Step, ...]:
        """All steps in order."""
        return tuple(step for wave in self.waves for step in wave)


def ordered_waves(issue: Sequence[Step], hosts: Sequence[tuple[Step, ...]]) -> Waves:
    """Return non-empty waves in order: the controller's steps by type (CA, client, members), then the hosts' steps."""
    by_type = [tuple(step for step in issue if step.action is action) for action in Action]
    return tuple(wave for wave in [*by_type, *hosts] if wave)


def steps(members: Iterable[Member], action: Action, reason: str) -> tuple[Step, ...]:
    """Return the same step for each of these members."""
    return tuple(Step(member.name, action, reason) for member in members)


def rewritten_hosts(planned: Plan) -> set[str]:
    """Return the hosts that a plan starts with another manifest, on the data that they have."""
    written = {step.host for step in planned.steps if step.action.touches == "manifest"}
    emptied = {step.host for step in planned.steps if step.action in {Action.SET_DATA_ASIDE, Action.REPLACE_DATA}}
    return written - emptied
