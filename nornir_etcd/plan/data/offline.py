"""Decides whether a member may be stopped for its defragmentation, and finishes one that was. Pure: no I/O."""

from collections.abc import Collection

from nornir_etcd.etcd.versions import parse_version, version_or_none
from nornir_etcd.exceptions import PkiError
from nornir_etcd.model.fault import Fault
from nornir_etcd.model.member_state import MemberState
from nornir_etcd.model.state import ClusterState
from nornir_etcd.offline import offline_of
from nornir_etcd.offline.base import StartReading
from nornir_etcd.pki.certificate import issued_by, load_all
from nornir_etcd.plan.actions import Action
from nornir_etcd.plan.data.space import is_unfinished
from nornir_etcd.plan.deployment.stopped import mask_fault, masking
from nornir_etcd.plan.gate.question import SEE
from nornir_etcd.plan.step import Plan, Step
from nornir_etcd.unknown import Maybe, Unknown


def stop_obstacle(
    member: MemberState, reading: Maybe[StartReading] | None, *, may_get_tool: bool = False
) -> Fault | None:
    """Return why a member is not stopped; None if it would start again, and its host has the tool.

    Args:
        member: a member that answers.
        reading: of its host; None if that is still to be read.
        may_get_tool: whether a step can still bring the tool to the host.
    """
    if isinstance(reading, Unknown):
        return Fault(f"it is not known whether it would start again: {reading.reason}")
    if fault := _start_fault(member, reading):
        return fault.within("it is not stopped, since it may not start again")
    if reading is None or member.status is None:
        return None
    if link := reading.first("link"):
        return Fault(f"{link} is a link, which a new file would replace", "put the file itself there")
    if reading.first("tool") or (may_get_tool and gets_tool(member, reading)):
        return None
    return offline_of(member).tool_fault(member, parse_version(member.status.version))


def gets_tool(member: MemberState, reading: Maybe[StartReading] | None) -> bool:
    """Whether the host lacks the tool, and the inventory names the programs of the release that runs."""
    if not isinstance(reading, StartReading) or reading.first("tool") or member.status is None:
        return False
    is_expected = version_or_none(member.status.version) == version_or_none(member.settings.etcd_version)
    return is_expected and offline_of(member).can_get_tool(member)


def _start_fault(member: MemberState, reading: StartReading | None) -> Fault | None:
    if not member.form.can_start:
        remedy = "stop it yourself when `nornir-etcd safe-to-stop` allows it, and run `etcdutl defrag --data-dir DIR`"
        return Fault(f"it was started by {member.form.starter}", remedy)
    if masked := mask_fault(member):
        return masked
    if member.is_moving or member.starts_twice:
        return Fault(f"{member.paths.elsewhere} also starts etcd, or a change of etcd_deploy_mode is unfinished", SEE)
    return _file_fault(member, reading) or _trust_fault(member) or offline_of(member).start_fault(member, reading)


def _file_fault(member: MemberState, reading: StartReading | None) -> Fault | None:
    """Return that etcd lacks a file that it needs to start."""
    if reading is not None and not reading.first("pid"):
        return Fault(f"no etcd has {member.paths.database} open", "correct etcd_data_dir")
    if reading is not None and (path := reading.first("missing")):
        return Fault(f"{path} is missing or unusable", "put it back")
    if reading is not None and (path := reading.first("denied")):
        return Fault(f"etcd's user can no longer open {path}", "correct its owner or mode")
    return None


def _trust_fault(member: MemberState) -> Fault | None:
    """Return that the file with the peers' CA no longer fits. etcd reads it only when it starts."""
    paths = member.paths
    texts = member.host.texts
    if paths.peer_trusted_ca not in texts or paths.peer_certificate not in texts:
        return None
    try:
        trusted = load_all(texts[paths.peer_trusted_ca].encode())
        chain = load_all(texts[paths.peer_certificate].encode())
    except PkiError:
        return Fault(f"{paths.peer_trusted_ca} or {paths.peer_certificate} has no readable certificate", SEE)
    if any(certificate == ca or issued_by(certificate, ca) for certificate in chain for ca in trusted):
        return None
    return Fault(f"no CA in {paths.peer_trusted_ca} has signed {paths.peer_certificate}", SEE)


def finishing(state: ClusterState, scope: Collection[str]) -> Plan | None:
    """Return the plan for members that an interrupted run has stopped, or was about to; None if there is none.

    It needs no quorum: the member may be the only one.
    """
    members = [member for member in state.on(scope) if is_unfinished(member)]
    masked = [fault.refusal("member.masked", member.name) for member in members if (fault := masking(member))]
    if masked:
        return Plan(refusals=tuple(masked), final=True)
    reason = "a defragmentation was interrupted: the member is started if it is stopped"
    steps = tuple(Step(member.name, Action.FINISH_DEFRAGMENTATION, reason) for member in members)
    return Plan((steps,), notes=("the next steps are planned after that",), again=True) if steps else None
