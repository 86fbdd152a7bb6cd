"""The tasks that a runbook can name in a command's plan, the work that each stands for, and their order.

The planners decide which steps are needed, and in which order they run. This module only relates names to those steps.
tests/unit/engine/test_order.py compares it with the planners' output.
"""

from collections.abc import Callable, Collection, Mapping
from dataclasses import dataclass
from typing import NamedTuple

from nornir_etcd import checks
from nornir_etcd.apply.apiserver.configure import place_apiserver_files
from nornir_etcd.apply.certificates.issue import issue_apiserver, issue_certificate
from nornir_etcd.apply.certificates.place import place_files
from nornir_etcd.apply.data.backup import save_backup
from nornir_etcd.apply.deployment.await_member import await_member, pull_image
from nornir_etcd.apply.deployment.write import write_manifest
from nornir_etcd.apply.members.leader import move_leader
from nornir_etcd.apply.restart import replace_manifest
from nornir_etcd.apply.upgrade.member import upgrade_member
from nornir_etcd.apply.upgrade.rehearsal import rehearse_upgrade
from nornir_etcd.engine.cluster_tasks import (
    check_certificates,
    check_cluster,
    check_data,
    check_deployment,
    check_hosts,
    check_members,
    create_ca,
    issue_client,
)
from nornir_etcd.engine.reading import read_backups, read_cluster, read_encryption
from nornir_etcd.model.refusal import Refusal
from nornir_etcd.plan.actions import Action
from nornir_etcd.runbooks.custom.source import LOOP, Named

Function = Callable[..., object]

WORK: Mapping[object, Collection[object]] = {
    create_ca: {Action.MAKE_CA, Action.MAKE_ETCD_CA},
    issue_client: {Action.ISSUE_CLIENT},
    issue_certificate: {Action.ISSUE_CERTIFICATE},
    issue_apiserver: {Action.ISSUE_APISERVER},
    pull_image: {Action.PULL_IMAGE},
    place_files: {Action.PLACE_FILES, Action.PREPARE_MEMBER},
    place_apiserver_files: {Action.PLACE_APISERVER_FILES},
    write_manifest: {Action.START_MEMBER},
    await_member: {Action.AWAIT_MEMBER, Action.AWAIT_RESTART},
    save_backup: {Action.SAVE_BACKUP},
    rehearse_upgrade: {Action.REHEARSE_UPGRADE},
    move_leader: {Action.MOVE_LEADER},
    replace_manifest: {Action.REPLACE_MANIFEST},
    upgrade_member: {Action.UPGRADE_MEMBER},
    read_backups: {read_backups},
    read_cluster: {read_cluster},
    read_encryption: {read_encryption},
    check_hosts: checks.HOST_CHECKS,
    check_deployment: checks.DEPLOYMENT_CHECKS,
    check_members: checks.MEMBER_CHECKS,
    check_certificates: checks.CERTIFICATE_CHECKS,
    check_data: checks.DATA_CHECKS,
    check_cluster: checks.SUBJECTS,
}
"""The actions, readings or checks that each name stands for, as they appear in `Stop.ahead`."""

PRELIMINARY = (Action.PUT_MANIFEST_BACK, Action.FINISH_DEFRAGMENTATION, Action.RENEW_CA)
"""The actions after which a command makes its real plan. They run before the first task that a runbook names."""


class Order(NamedTuple):
    """The names that a command's plan accepts.

    Attributes:
        first: those that come before the members' turns.
        turn: those within each turn. The last one also stands for any other step of the turn, such as a move.
        checks: those that come after all steps.
    """

    first: tuple[Function, ...] = ()
    turn: tuple[Function, ...] = ()
    checks: tuple[Function, ...] = (check_cluster,)


_ISSUE = (create_ca, issue_client, issue_certificate, issue_apiserver)
_PLACE = (place_files, place_apiserver_files)
_CERTS = Order((*_ISSUE, *_PLACE), checks=(check_certificates,))
ORDERS = {
    "certs": _CERTS,
    "certs renew": _CERTS,
    "deploy": Order((*_ISSUE, pull_image, *_PLACE, write_manifest, await_member), (move_leader, replace_manifest)),
    "upgrade": Order((pull_image, save_backup, rehearse_upgrade), (move_leader, upgrade_member)),
    "verify": Order(
        (read_backups, read_cluster, read_encryption),
        checks=(check_hosts, check_deployment, check_members, check_certificates, check_data),
    ),
}
"""The order of each command that has tasks to name. Any other command only has `check_cluster`."""


@dataclass
class Position:
    """How far a runbook has come in the order of a command.

    Attributes:
        command: the command's name.
        last: what the runbook has named last; None before the first name.
    """

    command: str
    last: object = None

    @property
    def order(self) -> Order:
        """The command's order."""
        return ORDERS.get(self.command, Order())

    def move_to(self, named: Named) -> Refusal | None:
        """Move on to a name, or return why the runbook cannot name it here."""
        order = self.order
        sequence: list[object] = [None, *order.first, LOOP, *order.turn, *order.checks]
        name = _name_of(named.task)
        if named.task not in sequence:
            names = ", ".join(map(_name_of, (*order.first, *order.turn, *order.checks)))
            problem = f"{name} is not a task of {self.command}, which has {names}"
            remedy = f"run your own task with `{'member.run' if named.is_in_turn else 'run.on_all_hosts'}(task=...)`"
        elif named.is_in_turn != (named.task in order.turn):
            problem = f"{name} {'is not part of a' if named.is_in_turn else 'is part of each'} member's turn"
            remedy = f"call `plan.apply({name})` outside" if named.is_in_turn else f"call `member.apply({name})` in"
            remedy += f" the loop over `plan.{LOOP}()`"
        elif sequence.index(named.task) < sequence.index(self.last):
            problem = f"{name} comes after {_name_of(self.last)}, but {self.command} must run it before"
            remedy = "move this line up"
        else:
            self.last = named.task
            return None
        return Refusal("runbook.order", named.place, problem, remedy=remedy)


def _name_of(task: object) -> str:
    return str(getattr(task, "__name__", task))
