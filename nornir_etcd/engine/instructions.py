"""Adds manual steps to findings and refusals, for clusters that this program cannot change."""

from collections.abc import Sequence
from contextlib import suppress
from dataclasses import replace
from pathlib import Path

from nornir_etcd.checks.advice import with_commands
from nornir_etcd.engine.command import Command
from nornir_etcd.engine.situation import Situation
from nornir_etcd.etcd_client.connection import FILE_EXTRAS, HostFile, PemFile
from nornir_etcd.etcd_client.route import connection_extras
from nornir_etcd.exceptions import PkiError
from nornir_etcd.model.new_definitions import JOIN_REMEDY
from nornir_etcd.model.refusal import Refusal
from nornir_etcd.plan.desired import DesiredState
from nornir_etcd.plan.instructions.deployment import flag_instructions
from nornir_etcd.plan.instructions.etcdctl import ControllerFiles
from nornir_etcd.plan.instructions.members import membership_instructions
from nornir_etcd.report.model import Finding


def findings_with_instructions(findings: Sequence[Finding], situation: Situation) -> list[Finding]:
    """Return the findings with remedies that spell out the commands for the operator to type."""
    desired = _with_controller_files(situation)
    return [with_commands(finding, desired, situation.state) if finding.remedy else finding for finding in findings]


def refusal_with_instructions(refusal: Refusal, command: Command, situation: Situation) -> Refusal:
    """Return the refusal with manual steps as its remedy, if the operator can do what this program cannot."""
    instead = command.instead if refusal.code in {"tls.not_mutual", "member.read_only"} else None
    if refusal.remedy == JOIN_REMEDY and command.instead in {membership_instructions, flag_instructions}:
        instead = membership_instructions
    if instead is None or situation.blocked:
        return refusal
    return replace(refusal, remedy=instead(_with_controller_files(situation), situation.state) or refusal.remedy)


def _path_to_type(file: PemFile) -> str:
    """Return the absolute path of a file on the controller, or a placeholder if the run has read it from a host."""
    return f"COPY-OF-{file}" if isinstance(file, HostFile) else str(Path(file).expanduser().absolute())


def _with_controller_files(situation: Situation) -> DesiredState:
    paths = {}
    for member in situation.state.hosts:
        with suppress(PkiError, KeyError):  # These errors are reported when the controller connects.
            extras = connection_extras(situation.nr.inventory.hosts[member.name], member)
            paths[member.name] = {name: _path_to_type(extras[name]) for name in FILE_EXTRAS if extras.get(name)}
    return situation.desired.with_inputs(ControllerFiles(paths))
