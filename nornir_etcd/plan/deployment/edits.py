"""Refuses changes if a member's definition cannot be edited, or nornir-etcd cannot stop and start the member.

Commands that only read a cluster, or change it through etcd's API, do not need these checks.
"""

import posixpath
from collections.abc import Iterator
from typing import Literal

from nornir_etcd.etcd.versions import parse_version, version_or_none
from nornir_etcd.model.definition import FirstStart
from nornir_etcd.model.fault import Fault
from nornir_etcd.model.host_paths import host_flags
from nornir_etcd.model.member_state import MemberState
from nornir_etcd.model.new_definitions import with_first_start
from nornir_etcd.model.refusal import Refusal
from nornir_etcd.model.state import ClusterState
from nornir_etcd.model.uneditable import Uneditable, manual_edit_remedy
from nornir_etcd.plan.actions import Action
from nornir_etcd.plan.deployment.releases import present_version
from nornir_etcd.plan.desired import DesiredState
from nornir_etcd.plan.step import Plan

COMMANDS_WITHOUT_EDITS = (
    "verify, backup, usage, maintain, move-leader, safe-to-stop, certs status, certs renew and nightly"
)
"""The commands that work however etcd was started."""

EditScope = Literal["new hosts", "settings", "release"]
"""The extent of a command's edits: the definitions of new hosts, the settings of all members, or their release too."""

_REJOIN_ACTIONS = frozenset(
    {Action.REMOVE_MEMBER, Action.SET_DATA_ASIDE, Action.ADD_LEARNER, Action.START_LEARNER}
    | {Action.UPDATE_PEER_URL, Action.READDRESS_MEMBER}
)
"""The actions after which a host that stays in the cluster needs a changed definition."""


def edit_refusals(desired: DesiredState, state: ClusterState, edited: EditScope) -> Iterator[Refusal]:
    """Yield why a command that starts members cannot be planned, one line each."""
    if members := [member for member in state.hosts if not member.deploy_mode.can_start]:
        names = ", ".join(member.name for member in members)
        reason = "so nornir-etcd cannot stop or start etcd, which this command needs"
        yield Refusal(
            "member.read_only",
            names,
            f"etcd_deploy_mode is {members[0].deploy_mode.mode}, {reason}",
            remedy=f"these work: {COMMANDS_WITHOUT_EDITS}",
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
    """Return a fault if a member needs another release but its flags are hidden, so cannot be checked or translated."""
    release = parse_version(member.settings.etcd_version)
    if not member.hidden_by or version_or_none(present_version(member)) == release:
        return None
    return Fault(f"{member.paths.definition}: {member.hidden_by}", manual_edit_remedy(member, {}, str(release)))


def join_refusals(planned: Plan, desired: DesiredState, state: ClusterState) -> Iterator[Refusal]:
    """Yield a refusal for each host that could not start again after the plan removes or readdresses its member."""
    hosts = {step.host for step in planned.steps if step.action in _REJOIN_ACTIONS}
    for member in (member for member in state.members if member.name in hosts and member.paths.foreign):
        if fault := desired.uneditable.get(member.name) or _join_fault(member, desired.definitions[member.name], state):
            yield fault.refusal("file.uneditable", member.name)


def _join_fault(member: MemberState, definition: str, state: ClusterState) -> Fault | None:
    """Return why a host's definition could not be edited for joining; None if it could.

    The order of the members in --initial-cluster is not known yet, so two orders are tried.
    """
    entries = state.cluster.initial_cluster.split(",")
    try:
        edited = [
            with_first_start(definition, member, FirstStart(",".join(order), joining=True))
            for order in (entries, entries[::-1])
        ]
    except Uneditable as error:
        return error.fault
    # Without --data-dir, etcd names the folder after the member, so a copied definition leads to a different folder.
    data = host_flags(edited[0]).get("data-dir")
    if data and posixpath.normpath(data) != member.paths.data:
        return Fault(
            f"etcd would keep its data in {data}, not in {member.paths.data}",
            f"set etcd_data_dir of this host to {data}",
        )
    return None
