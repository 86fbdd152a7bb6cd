"""Rewrites the remedies whose command would refuse: the quorum is lost, or this program cannot change the cluster."""

import re
from collections.abc import Sequence

from nornir_etcd.model.commands import command_line, quote_word
from nornir_etcd.model.state import ClusterState, outsiders
from nornir_etcd.plan.deployment.stopped import DEPLOY
from nornir_etcd.plan.desired import DesiredState
from nornir_etcd.plan.instructions.deployment import flag_instructions
from nornir_etcd.plan.instructions.etcdctl import ControllerFiles, etcdctl_on_controller
from nornir_etcd.plan.instructions.members import membership_instructions, replacement_instructions, with_move_commands
from nornir_etcd.plan.remedies import cannot_regain_quorum, quorum_remedy
from nornir_etcd.report.model import Finding

_STARTING_COMMANDS = "deploy|members (?:apply|plan)|recover|restore|upgrade"
_COMMANDS_NEEDING_TLS = f"{_STARTING_COMMANDS}|apiservers|certs(?! status)"
_IMMEDIATE_REMEDY = r"((?:if the inventory is right, |remove this host from the inventory, or )?)run `nornir-etcd {}"
"""The pattern for the start of a remedy whose steps are known now, because the inventory need not change first."""
_MEMBERS_REMEDY = _IMMEDIATE_REMEDY.format(r"members apply(?: --hosts ([^ `]+))?[^`]*`: it (?!disarms)[^;]*")
_DEPLOY_REMEDY = _IMMEDIATE_REMEDY.format(r"deploy(?:`(?=;|$)| --dry-run`[^;]*)")


def with_quorum_advice(findings: Sequence[Finding], state: ClusterState) -> list[Finding]:
    """Return the findings without the advice to start members, if too few of them could start for a quorum."""
    if not cannot_regain_quorum(state):
        return list(findings)
    remedy = quorum_remedy(state)
    return [
        finding.model_copy(update={"remedy": remedy})
        if finding.remedy.startswith(DEPLOY.removesuffix("`"))
        else finding
        for finding in findings
    ]


def with_commands(finding: Finding, desired: DesiredState, state: ClusterState) -> Finding:
    """Return a copy of a finding whose remedy lists the commands to type, or names the command that prints them."""
    complete = _remedy_for_inventory if state.cluster.declared else _remedy_for_endpoints
    return finding.model_copy(update={"remedy": complete(finding, desired, state)})


def _remedy_for_inventory(finding: Finding, desired: DesiredState, state: ClusterState) -> str:
    remedy = with_move_commands(finding.remedy, finding.subject, state)
    command = re.search(
        rf"`nornir-etcd ({_STARTING_COMMANDS if state.cluster.has_mutual_tls else _COMMANDS_NEEDING_TLS})\b", remedy
    )
    if command is None:
        return remedy
    names = frozenset(member.name for member in state.members)
    subject = desired._replace(scope=names & {finding.subject} or names)
    if finding.code == "cluster.split" and (outside_members := outsiders(state)):
        return membership_instructions(
            desired._replace(scope=frozenset(member.name for member in outside_members)), state
        )
    # The steps for one host depend on those for another, so each finding has the steps for all of them.
    if (match := re.match(_MEMBERS_REMEDY, remedy)) and not state.cluster.leaving:
        return f"{match[1]}{membership_instructions(desired._replace(scope=names), state)}{remedy[match.end() :]}"
    if match := re.match(_DEPLOY_REMEDY, remedy):
        return f"{flag_instructions(subject, state)}{remedy[match.end() :]}"
    if "`nornir-etcd certs rotate-ca" in remedy:
        return f"{remedy}; that command cannot change this cluster, so use the tool that has issued its certificates"
    return f"{remedy}; on this cluster, {command[1]} changes nothing, and prints the steps for you to take"


def _remedy_for_endpoints(finding: Finding, desired: DesiredState, state: ClusterState) -> str:
    # `etcdctl user` must run as root, so it does not get the certificate that etcd has just refused.
    remedy = re.sub(
        r"(?<=run `)etcdctl (?!user )[^`]+",
        lambda match: _with_connection_options(match[0], finding, desired, state),
        finding.remedy,
    )
    remedy = re.sub(r"(?<=`)nornir-etcd diagnose[^`]*", lambda match: _with_endpoints(match[0], desired, state), remedy)
    match = re.match(_MEMBERS_REMEDY, remedy)
    if match and (named := state.on([match[2]])) and (steps := replacement_instructions(named[0], desired, state)):
        return steps
    if re.search(rf"`nornir-etcd ({_COMMANDS_NEEDING_TLS})\b", remedy):
        member = (state.on(state.healthy) or state.members)[0]
        return f"{remedy}; that needs a workspace, which `nornir-etcd adopt {quote_word(member.address)}` writes"
    return remedy


def _with_endpoints(command: str, desired: DesiredState, state: ClusterState) -> str:
    """Return a command of this program with the options that reach all members without a workspace."""
    first = state.members[0]
    files = desired.get(ControllerFiles).paths.get(first.name, {})
    words = [f"--endpoints={','.join(member.client_url for member in state.members)}"]
    words += [f"--{name}={path}" for name, path in files.items()]
    if first.tls("client") == "auto":
        words.append("--set=etcd_client_tls=auto")
    return f"{command} {command_line(*words)}"


def _with_connection_options(commands: str, finding: Finding, desired: DesiredState, state: ClusterState) -> str:
    """Return etcdctl commands with connection options: `defrag` for each affected member, the rest for one member."""
    answering = state.on(state.healthy) or list(state.members)
    lines = []
    for command in commands.split("; "):
        members = answering[:1]
        if command.startswith("etcdctl defrag"):
            members = state.on([finding.subject]) or answering
        lines.append(f"{command} {etcdctl_on_controller(members, desired).options}")
    return "; ".join(lines)
