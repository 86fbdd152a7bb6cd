"""Refuses the changes that need a text which cannot be written, or a start that is unknown.

Commands that only read a cluster, or change it through etcd, never get here.
"""

import posixpath
from collections.abc import Iterator
from typing import Literal

from nornir_etcd.etcd.versions import parse_version, version_or_none
from nornir_etcd.model.definition import FirstStart
from nornir_etcd.model.fault import Fault
from nornir_etcd.model.host_paths import host_flags
from nornir_etcd.model.member_state import MemberState
from nornir_etcd.model.new_texts import started_text
from nornir_etcd.model.refusal import Refusal
from nornir_etcd.model.state import ClusterState
from nornir_etcd.model.uneditable import Uneditable, by_hand
from nornir_etcd.plan.actions import Action
from nornir_etcd.plan.deployment.releases import present_version
from nornir_etcd.plan.desired import Desired
from nornir_etcd.plan.step import Plan

READING = "verify, backup, usage, maintain, move-leader, safe-to-stop, certs status, certs renew and nightly"
"""The commands that work however etcd was started."""

Edited = Literal["new hosts", "settings", "release"]
"""What a command writes: only the texts of new hosts, the settings of all members, or also their release."""

_JOINING = frozenset(
    {Action.REMOVE_MEMBER, Action.SET_DATA_ASIDE, Action.ADD_LEARNER, Action.START_LEARNER}
    | {Action.UPDATE_PEER_URL, Action.READDRESS_MEMBER}
)
"""A host that stays in the cluster needs another text after each of these."""


def edit_refusals(desired: Desired, state: ClusterState, edited: Edited) -> Iterator[Refusal]:
    """Yield why a command that starts members cannot be planned, one line each."""
    if members := [member for member in state.hosts if not member.form.can_start]:
        names = ", ".join(member.name for member in members)
        reason = "so nornir-etcd cannot stop or start etcd, which this command needs"
        yield Refusal(
            "member.read_only",
            names,
            f"etcd_deploy_mode is {members[0].form.mode}, {reason}",
            remedy=f"these work: {READING}",
        )
        return
    for member in state.on(desired.scope):
        is_new = member in state.members and member.lacks_definition and not member.host.has(member.paths.stopped)
        fault = desired.uneditable.get(member.name) if edited != "new hosts" or is_new else None
        if fault is None and edited == "release":
            fault = _release_fault(member)
        if fault is not None:
            yield fault.refusal("file.uneditable", member.name)


def _release_fault(member: MemberState) -> Fault | None:
    """Return that a member cannot get another release: its flags could neither be checked nor translated."""
    release = parse_version(member.settings.etcd_version)
    if not member.hidden_by or version_or_none(present_version(member)) == release:
        return None
    return Fault(f"{member.paths.definition}: {member.hidden_by}", by_hand(member, {}, str(release)))


def join_refusals(planned: Plan, desired: Desired, state: ClusterState) -> Iterator[Refusal]:
    """Yield the hosts that could not start again after a plan has removed their members, or changed their URLs."""
    hosts = {step.host for step in planned.steps if step.action in _JOINING}
    for member in (member for member in state.members if member.name in hosts and member.paths.foreign):
        if fault := desired.uneditable.get(member.name) or _join_fault(member, desired.definitions[member.name], state):
            yield fault.refusal("file.uneditable", member.name)


def _join_fault(member: MemberState, text: str, state: ClusterState) -> Fault | None:
    """Try the edit that a host gets when it joins. The order of the members is only known then, and may be another."""
    entries = state.cluster.initial_cluster.split(",")
    try:
        texts = [
            started_text(text, member, FirstStart(",".join(each), joining=True)) for each in (entries, entries[::-1])
        ]
    except Uneditable as error:
        return error.fault
    # Without --data-dir, the folder is named after the member, so it is not that of the member whose text this was.
    data = host_flags(texts[0]).get("data-dir")
    if data and posixpath.normpath(data) != member.paths.data:
        return Fault(
            f"etcd would keep its data in {data}, not in {member.paths.data}",
            f"set etcd_data_dir of this host to {data}",
        )
    return None
