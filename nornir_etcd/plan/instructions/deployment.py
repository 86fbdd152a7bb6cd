"""Writes the manual steps that change flags, releases and certificates, one member at a time."""

from collections.abc import Iterable, Iterator

from nornir_etcd.etcd.flags import translate_flags
from nornir_etcd.etcd.versions import parse_version, version_or_none
from nornir_etcd.model.commands import numbered_steps, quote_word, run_instruction, start_instruction, stop_instruction
from nornir_etcd.model.in_place import differing_flags
from nornir_etcd.model.member_state import MemberState
from nornir_etcd.model.refusal import Refusal
from nornir_etcd.model.state import ClusterState, list_disagreement
from nornir_etcd.model.uneditable import Uneditable, flag_changes
from nornir_etcd.plan.apiserver import endpoints
from nornir_etcd.plan.deployment.releases import version_refusals
from nornir_etcd.plan.desired import DesiredState
from nornir_etcd.plan.instructions.members import membership_instructions
from nornir_etcd.plan.members.data_directory import data_refusals
from nornir_etcd.plan.start.service import mask_fault
from nornir_etcd.plan.upgrade.planner import evaluate_upgrade, implicit_downgrade_refusals
from nornir_etcd.unknown import Unknown

DOWNGRADES_URL = "https://etcd.io/docs/v3.6/downgrades/"


def flag_instructions(desired: DesiredState, state: ClusterState) -> str:
    """Return the manual steps that start stopped members, and give all members the flags of the inventory."""
    members = _restart_order(desired, state)
    if unread := [member for member in members if member.host.error is not None]:
        return f"first correct this: {unread[0].host.unreadable}"
    without_valid_data = [member for member in members if not member.has_data or any(data_refusals(member, state))]
    if list_disagreement(state) or (without_valid_data and state.member_list):
        return membership_instructions(desired, state)
    if state.phase == "new":
        return "install etcd with the tool that has built the cluster"
    members = [member for member in members if member not in without_valid_data]
    if without_valid_data and not any(member.is_surely_down for member in members):
        return membership_instructions(desired, state)
    shows_release = all(member.deploy_mode.can_start for member in members)
    other_release = version_refusals(state) if shows_release else ()
    if refusals := [*other_release, *_edit_refusals(members)]:
        return f"first correct this: {refusals[0]}"
    steps: list[str] = []
    for member in members:
        changes = flag_changes(member, differing_flags(member))
        if member.lacks_definition:
            steps.append(f"on {member.name}, put {member.paths.definition} back")
        if changes or member.is_surely_down or member.awaits_start:
            steps += _restart_steps(member, changes)
    return numbered_steps(steps) or "no flag differs from the inventory, and no member waits for a start"


def upgrade_instructions(desired: DesiredState, state: ClusterState) -> str:
    """Return the manual steps of an upgrade, or why the rules of `upgrade` do not allow it."""
    verdict = evaluate_upgrade(desired, state)
    refusals = [
        *implicit_downgrade_refusals(desired, state),
        *verdict.refusals,
        *_edit_refusals(state.on(desired.scope)),
    ]
    if fault := list_disagreement(state) or next(iter(refusals), None):
        return f"first correct this: {fault}"
    if verdict.kind == "downgrade-minor":
        return f"the whole cluster must be prepared for an older minor release: follow {DOWNGRADES_URL}"
    steps: list[str] = []
    for member in _restart_order(desired, state):
        expected = parse_version(member.settings.etcd_version)
        running = version_or_none(member.status.version) if member.status else None
        if running is None or running == expected:
            continue
        flags = differing_flags(member)
        if running.series != expected.series and member.hidden_by and not isinstance(member.flags, Unknown):
            flags |= translate_flags(member.flags, expected)[0]
        changes = (member.deploy_mode.release_remedy(member.definition or ""), flag_changes(member, flags))
        steps += _restart_steps(member, ", ".join(filter(None, changes)))
    return (
        numbered_steps(["run `nornir-etcd backup create`", *steps]) if steps else "all members already run this release"
    )


def certificate_instructions(desired: DesiredState, state: ClusterState) -> str:
    """Return the manual steps that replace the members' certificates, which only their issuer can renew."""
    steps = []
    for member in state.on(desired.scope):
        paths = dict.fromkeys(map(member.flag, ("key-file", "cert-file", "peer-key-file", "peer-cert-file")))
        if files := ", ".join(map(quote_word, filter(None, paths))):
            steps.append(f"on {member.name}, replace {files} by new ones for {member.address} from the same issuer")
    if not steps:
        return "no member is known to have a certificate file, so there is none to replace"
    return numbered_steps([*steps, "run `nornir-etcd certs status`: etcd reads the files without a restart"])


def apiserver_instructions(desired: DesiredState, state: ClusterState) -> str:
    """Return the manual steps that list all members in each API server's --etcd-servers."""
    if state.member_list is None or list_disagreement(state):
        return "first make the cluster healthy: see `nornir-etcd verify`"
    steps = []
    for stale in endpoints.stale_clients(state, all_members=True):
        if stale.host in desired.scope:
            flag = quote_word(f"--{endpoints.FLAG}={','.join(stale.expected)}")
            manifest = state.member(stale.host).paths.apiserver_manifest
            steps.append(f"on {stale.host}, set `{flag}` in {manifest}, and wait until the API server is ready again")
    return numbered_steps(steps) or "no API server on the hosts lacks a member"


def _edit_refusals(members: Iterable[MemberState]) -> Iterator[Refusal]:
    for member in members:
        if masked := mask_fault(member):
            yield masked.refusal("member.masked", member.name)
        try:
            differing_flags(member)
        except Uneditable as error:
            yield error.fault.refusal("file.uneditable", member.name)


def _restart_order(desired: DesiredState, state: ClusterState) -> list[MemberState]:
    """Return the selected members in restart order: stopped members first, which risk no quorum, the leader last."""
    return sorted(state.on(desired.scope), key=lambda member: (not member.is_surely_down, member.name == state.leader))


def _restart_steps(member: MemberState, changes: str) -> Iterator[str]:
    if not member.is_surely_down:
        yield f"wait until `nornir-etcd safe-to-stop {member.name}` allows the stop"
    if changes:
        yield f"on {member.name}, {changes}"
    if not member.deploy_mode.can_start:
        yield "" if member.is_surely_down else stop_instruction(member)
        yield start_instruction(member)
    elif command := member.deploy_mode.restart_command:
        yield run_instruction(member, command)
    elif not changes and member.has_definition:
        yield f"on {member.name}, read why etcd does not start: `{member.deploy_mode.start_log}`"
