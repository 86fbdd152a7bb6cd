"""Judges what a plan would do to the cluster: whether it would still serve, and whose settings would be undone.

The rules are in `plan.start.serving` and `plan.reverts`. Some need more than the observation: the metrics,
the size of a stopped member's database, the hosts' history, or Git. Each is only read for a plan that needs it.
"""

from collections.abc import Sequence
from dataclasses import replace
from typing import NamedTuple

from nornir_etcd.apply.locks.holder import this_user_and_machine
from nornir_etcd.engine.git import commit_of, inclusion_of, is_commit_id
from nornir_etcd.engine.recording import copy_id
from nornir_etcd.engine.situation import Situation
from nornir_etcd.exceptions import argument
from nornir_etcd.model.facts import Fact
from nornir_etcd.model.fault import Fault
from nornir_etcd.model.history import Record
from nornir_etcd.model.refusal import Refusal
from nornir_etcd.model.state import ClusterState, cluster_state
from nornir_etcd.observe.cluster import observe
from nornir_etcd.observe.disks import observe_database_bytes
from nornir_etcd.observe.history import observe_history
from nornir_etcd.plan.member_changes import change_to, member_changes, serving_refusals
from nornir_etcd.plan.reverts import (
    Revert,
    definition_reverts,
    describe_reverts,
    origin_of,
    possible_reverts,
)
from nornir_etcd.plan.start.change import MemberChange
from nornir_etcd.plan.start.connections import CLIENT_NAMES
from nornir_etcd.plan.start.serving import lowered_quota, needs_metrics
from nornir_etcd.plan.step import Consent, Plan
from nornir_etcd.report.model import Finding, Severity
from nornir_etcd.workspace import workspace_folder

SHOWN_COMMIT_CHARACTERS = 10


class _Lack(NamedTuple):
    """The changes of a plan that undo a run, and why this copy of the workspace does not have that run's settings."""

    fault: Fault
    reverts: list[Revert]


def with_consequences(planned: Plan, situation: Situation, command: str) -> Plan:
    """Return the plan, refused if the cluster would not serve, and with a confirmation if it undoes another's work."""
    if not planned.steps:
        return planned
    changes = member_changes(planned, situation.desired, situation.state)
    lacks = _find_lacks(possible_reverts(planned, changes, situation.state), situation)
    text = "; ".join(f"{lack.fault.problem}; this plan would {describe_reverts(lack.reverts)}" for lack in lacks)
    remedy = "; ".join(dict.fromkeys(lack.fault.remedy for lack in lacks))
    is_accepted = situation.run.options.confirmations.accept_revert
    if refusals := _refusals(planned, changes, situation):
        causes = [Refusal("confirm.revert", situation.cluster.name, text, remedy=remedy)] if lacks else []
        return Plan(refusals=(*(() if is_accepted else causes), *refusals), final=True)
    if not lacks:
        return planned
    remedy += f"; to make this change anyway, pass {argument('accept_revert', '=True')} to `{command}`"
    consent = Consent("revert", situation.cluster.name, text, remedy=remedy)
    planned = planned._replace(consents=(consent, *planned.consents))
    if is_accepted:
        return planned.noting(planned.steps[:1], [text])
    return planned._replace(notes=(f"{text}; {remedy}", *planned.notes)) if situation.run.dry_run else planned


def _refusals(planned: Plan, changes: Sequence[MemberChange], situation: Situation) -> tuple[Refusal, ...]:
    state = situation.state
    if state.healthy and any(map(needs_metrics, changes)) and Fact.METRICS not in situation.observation.facts:
        state = _with_metrics(situation)
        changes = member_changes(planned, situation.desired, state)
    if any(lowered_quota(change) and not change.database_bytes for change in changes):
        stored = observe_database_bytes(situation.nr, state)
        changes = [change._replace(database_bytes=change.database_bytes or stored) for change in changes]
    client = situation.evidence.client if any(change.changes(CLIENT_NAMES) for change in changes) else None
    return serving_refusals(changes, state, client)


def _with_metrics(situation: Situation) -> ClusterState:
    measured = observe(situation.nr, situation.cluster, Fact.METRICS).endpoints
    endpoints = situation.observation.endpoints
    endpoints = {name: endpoint._replace(metrics=measured[name].metrics) for name, endpoint in endpoints.items()}
    return cluster_state(situation.cluster, replace(situation.observation, endpoints=endpoints))


def with_advice_to_pull(findings: list[Finding], situation: Situation) -> list[Finding]:
    """Return the findings, without advice to deploy over a definition from a commit that this copy lacks."""
    state = situation.state
    drifts = [
        finding for finding in findings if (finding.code, finding.severity) == ("manifest.drift", Severity.WARNING)
    ]
    definitions = situation.desired.definitions
    members = state.on({finding.subject for finding in drifts} & definitions.keys())
    changes = [change_to(definitions[member.name], member, state) for member in members]
    lacks = _find_lacks([revert for change in changes for revert in definition_reverts(change, state)], situation)
    remedies = {revert.host: f"{lack.fault.problem}: {lack.fault.remedy}" for lack in lacks for revert in lack.reverts}
    return [
        finding.model_copy(update={"remedy": remedies[finding.subject]})
        if finding.subject in remedies and finding in drifts
        else finding
        for finding in findings
    ]


def _find_lacks(reverts: Sequence[Revert], situation: Situation) -> list[_Lack]:
    if not reverts:
        return []
    readable = [name for name, host in situation.observation.hosts.items() if host.error is None]
    runs, _ = observe_history(situation.nr, situation.cluster, readable)
    by_run: dict[str, tuple[Record, list[Revert]]] = {}
    for revert in reverts:
        if record := origin_of(revert, runs):
            by_run.setdefault(record.run, (record, []))[1].append(revert)
    return [_Lack(fault, undone) for record, undone in by_run.values() if (fault := _lack_fault(record, situation))]


def _lack_fault(record: Record, situation: Situation) -> Fault | None:
    """Return why this copy of the workspace does not have what a run was made from; None if it has, or may have."""
    if not is_commit_id(record.commit):
        return None
    folder = workspace_folder(situation.nr.inventory.defaults.data)
    head, is_dirty = commit_of(folder)
    commit = record.commit[:SHOWN_COMMIT_CHARACTERS]
    changed = f"the hosts were last changed by {record.user}@{record.machine} on {record.at:%Y-%m-%d} from"
    is_this_copy = record.copy_id == copy_id(folder)
    if not head:
        problem = f"{changed} commit {commit}, and Git shows no commit for this copy"
        return None if is_this_copy else Fault(problem, "work in a clone that has that commit")
    if head == record.commit:
        # The same user may have the same uncommitted files in another place, such as a new container.
        is_other_user = record.user != this_user_and_machine()[0]
        is_elsewhere = bool(record.copy_id) and not is_this_copy and (is_other_user or not is_dirty)
        problem = f"{changed} uncommitted changes to commit {commit} in another copy"
        return Fault(problem, "have them committed, and run `git pull`") if record.dirty and is_elsewhere else None
    inclusion = inclusion_of(folder, record.commit, record.commit_time or record.at.timestamp())
    if inclusion == "included":
        return None
    remedy = "run `git pull` once it is pushed" if inclusion == "missing" else f"run `git pull`, or merge {commit}"
    return Fault(f"{changed} commit {commit}, which this copy lacks", remedy)
