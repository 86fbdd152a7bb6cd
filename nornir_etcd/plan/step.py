"""The types that make up a plan: steps, waves and confirmations."""

from collections.abc import Iterable, Sequence
from dataclasses import dataclass, field
from itertools import product
from typing import Literal, NamedTuple

from nornir_etcd.model.cluster import Member
from nornir_etcd.model.fault import Fault
from nornir_etcd.model.refusal import Refusal
from nornir_etcd.plan.actions import Action


@dataclass(frozen=True)
class Step:
    """One action on one host, with its reason. The action defines the precondition, verification and rollback."""

    host: str  # the host's name; empty for the controller
    action: Action
    reason: str
    disruptive: bool = False
    margin: str = ""
    diff: str = field(default="", repr=False)
    target: str = field(default="", compare=False)  # what it aims at, if the diff does not show it: see `with_targets`
    member_id: int = 0  # for a membership change: the member's ID; 0 if etcd has yet to assign it
    peer_url: str = ""  # for a membership change: the new peer URL
    revision: int = 0  # for maintenance: the revision up to which the cluster is compacted
    diverts: bool = False  # for a defragmentation: whether clients are sent to the other members meanwhile
    members: tuple[str, ...] = ()  # for new endpoints: the hosts whose members may be added; empty for all
    creates_definition: bool = False  # for a start or restart: whether the host has no definition to roll back to

    @property
    def id(self) -> str:
        """An ID that is unique within the plan."""
        return f"{self.host or 'controller'}/{self.action}"


Waves = tuple[tuple[Step, ...], ...]
"""Waves of steps, in order: see `Plan`."""


class Consent(NamedTuple):
    """Something that the operator must confirm before a plan is carried out.

    Attributes:
        kind: the risk. With "no-margin", one more failure during the change would stop the cluster. With "repair", a
            member loses its data. With "restore", the cluster gets older data, or ends. With "empty", a cluster that
            has backups starts without data. With "loss", a part of the restored data would be missing or unusable,
            or a cluster ends without a last backup. With "certificates", a repair of certificates affects clients.
            With "clients", a cluster ends although it has clients. With "revert", the plan undoes what was set from a
            commit that this copy of the workspace lacks. With "new-ca", etcd gets a CA that its clients do not trust.
        subject: the name of the affected cluster or host.
        text: a sentence that says what will happen.
        warnings: lines to show with the question of a restore, because the plan's notes only appear after the run.
        remedy: the steps that avoid a loss or a revert.
    """

    kind: Literal["no-margin", "repair", "restore", "empty", "loss", "certificates", "clients", "revert", "new-ca"]
    subject: str
    text: str
    warnings: tuple[str, ...] = ()
    remedy: str = ""


def loss_consents(cluster: str, losses: Sequence[Fault]) -> tuple[Consent, ...]:
    """Return one consent for all losses, or none."""
    text = "; ".join(loss.reason for loss in losses)
    remedies = dict.fromkeys(loss.remedy for loss in losses if loss.remedy)
    return (Consent("loss", cluster, text, remedy="; ".join(remedies)),) if losses else ()


class Plan(NamedTuple):
    """Ordered waves of steps. The steps of a wave run in parallel. The next wave starts after all have succeeded.

    A plan with refusals has no waves: a request is carried out completely or not at all.
    """

    waves: Waves = ()
    refusals: tuple[Refusal, ...] = ()
    notes: tuple[str, ...] = ()
    again: bool = False  # whether to observe and plan again, because the next steps depend on these waves
    horizon: int | None = None  # the number of waves to carry out before planning again; None for all
    consents: tuple[Consent, ...] = ()
    final: bool = False  # whether the refusal is a root cause, so that the hosts are not checked further
    lasting: tuple[tuple[Step, str], ...] = ()  # notes about what a step leaves behind: see `noting`

    def noting(self, causes: Sequence[Step], notes: Iterable[str]) -> Plan:
        """Return a copy with added notes, which stay in the report once any step in `causes` is done.

        Ordinary notes are dropped when a run plans again: it only reports the notes of its last plan.
        """
        lines = tuple(notes)
        return self._replace(notes=(*self.notes, *lines), lasting=(*self.lasting, *product(causes, lines)))

    def is_forecast(self, index: int) -> bool:
        """Whether the wave at this index lies beyond the horizon, so that it is planned again before it runs."""
        return self.horizon is not None and index >= self.horizon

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
    """Return the hosts on which a plan starts the member with a new definition and its existing data."""
    written = {step.host for step in planned.steps if step.action.touches == "manifest"}
    emptied = {step.host for step in planned.steps if step.action in {Action.SET_DATA_ASIDE, Action.REPLACE_DATA}}
    return written - emptied
