"""Decides whether a host can defragment a stopped member, and resumes an interrupted offline defragmentation."""

from collections.abc import Collection

from nornir_etcd.etcd.versions import parse_version, version_or_none
from nornir_etcd.model.fault import Fault
from nornir_etcd.model.member_state import MemberState
from nornir_etcd.model.rows import ScriptRows
from nornir_etcd.model.state import ClusterState
from nornir_etcd.plan.actions import Action
from nornir_etcd.plan.deployment.stopped import masked_unit_fault
from nornir_etcd.plan.space import is_unfinished
from nornir_etcd.plan.step import Plan, Step
from nornir_etcd.plan.stop_start import stop_start_for
from nornir_etcd.unknown import Maybe, Unknown


def tool_obstacle(
    member: MemberState, reading: Maybe[ScriptRows] | None, *, may_get_tool: bool = False
) -> Fault | None:
    """Return why a host could not defragment its member offline; None if nothing is known to prevent it.

    Args:
        member: a member that answers.
        reading: the result of looking for etcd's tool on the host; None if the host has not been read yet.
        may_get_tool: whether a step can still install the tool on the host.
    """
    if isinstance(reading, Unknown):
        return Fault(f"it is not known whether its host has etcd's tool: {reading.reason}")
    if reading is None or member.status is None:
        return None
    if not reading.first("pid"):
        return Fault(f"no etcd has {member.paths.database} open", "correct etcd_data_dir")
    if link := reading.first("link"):
        return Fault(f"{link} is a link, which a new file would replace", "put the file itself there")
    if reading.first("tool") or (may_get_tool and gets_tool(member, reading)):
        return None
    return stop_start_for(member).tool_fault(member, parse_version(member.status.version))


def gets_tool(member: MemberState, reading: Maybe[ScriptRows] | None) -> bool:
    """Whether the host lacks etcd's tool, and can get it for the running release from a source in the inventory."""
    if not isinstance(reading, ScriptRows) or reading.first("tool") or member.status is None:
        return False
    is_expected = version_or_none(member.status.version) == version_or_none(member.settings.etcd_version)
    return is_expected and stop_start_for(member).can_get_tool(member)


def plan_interrupted_defragmentation(state: ClusterState, scope: Collection[str]) -> Plan | None:
    """Return the plan that starts members after an interrupted offline defragmentation; None if there was none.

    The plan needs no quorum, because the stopped member may be the cluster's only member.
    """
    members = [member for member in state.on(scope) if is_unfinished(member)]
    masked = [fault.refusal("member.masked", member.name) for member in members if (fault := masked_unit_fault(member))]
    if masked:
        return Plan(refusals=tuple(masked), final=True)
    reason = "a defragmentation was interrupted: the member is started if it is stopped"
    steps = tuple(Step(member.name, Action.FINISH_DEFRAGMENTATION, reason) for member in members)
    return Plan((steps,), notes=("the next steps are planned after that",), again=True) if steps else None
