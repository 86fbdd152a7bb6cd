"""Decides how far a command's plan may run, from the tasks that a runbook has named.

The planners decide which steps are needed, and in which order they run. This module relates names to those steps.
A wave that stops, starts or adds a member needs its own name. Any other wave only prepares or completes such work, and
runs with it. For example, with the plan of an upgrade:

    pull-image, save-backup, rehearse-upgrade     run with their own names, or with any later one
    move-leader, upgrade-member                   run in the member's turn, if `member.apply` names them
    update-kubeadm-config                         runs at the end of the loop, if every member was upgraded

tests/unit/engine/test_order.py compares the orders with the planners' output.
"""

from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass, field
from typing import Literal, NamedTuple

from nornir_etcd import checks
from nornir_etcd.engine.reading import read_backups, read_cluster, read_encryption
from nornir_etcd.model.refusal import Refusal
from nornir_etcd.plan.actions import Action

LOOP = "one_at_a_time"
"""What stands for the loop over the members, among the names of tasks."""
_FINISH_JOIN = {Action.START_LEARNER, Action.PROMOTE_MEMBER}
_JOIN = {Action.ADD_LEARNER, *_FINISH_JOIN}
MEMBER_ACTIONS = _JOIN | {action for action in Action if action.effect not in {"none", "hand-over", "take-over"}}
"""The actions that stop, start or add a member."""

WORK: Mapping[str, Collection[object]] = {
    "create_ca": {Action.MAKE_CA, Action.MAKE_ETCD_CA, Action.EXPORT_CAS},
    "issue_client": {Action.ISSUE_CLIENT},
    "issue_certificate": {Action.ISSUE_CERTIFICATE},
    "issue_apiserver": {Action.ISSUE_APISERVER},
    "pull_image": {Action.PULL_IMAGE},
    "place_files": {Action.PLACE_FILES, Action.PREPARE_MEMBER},
    "place_apiserver_files": {Action.PLACE_APISERVER_FILES},
    "write_manifest": {Action.START_MEMBER, Action.MOVE_MEMBER},
    "await_member": {Action.AWAIT_MEMBER, Action.AWAIT_RESTART, Action.START_MEMBER},
    "promote_member": _FINISH_JOIN,
    "save_backup": {Action.SAVE_BACKUP},
    "rehearse_upgrade": {Action.REHEARSE_UPGRADE},
    "move_leader": {Action.MOVE_LEADER},
    "replace_manifest": {Action.REPLACE_MANIFEST},
    "upgrade_member": {Action.UPGRADE_MEMBER},
    # A host joins again if an earlier join has failed, or if its data is of a cluster that was replaced.
    "join_member": {*_JOIN, Action.SET_DATA_ASIDE, Action.REMOVE_MEMBER, Action.CLEAR_MEMBER},
    "restart_member": {Action.START_MEMBER, Action.RESTART_MEMBER, Action.MOVE_MEMBER},
    "read_backups": {read_backups},
    "read_cluster": {read_cluster},
    "read_encryption": {read_encryption},
    "check_hosts": checks.HOST_CHECKS,
    "check_deployment": checks.DEPLOYMENT_CHECKS,
    "check_members": checks.MEMBER_CHECKS,
    "check_certificates": checks.CERTIFICATE_CHECKS,
    "check_data": checks.DATA_CHECKS,
    "check_cluster": checks.SUBJECTS,
}
"""The actions, readings or checks that each name stands for. Names spare `verify` the import of all tasks."""

_PRELIMINARY = {
    Action.PUT_MANIFEST_BACK,
    Action.FINISH_DEFRAGMENTATION,
    Action.RENEW_CA,
    Action.IMPORT_CAS,
    Action.RESTORE_CAS,
}
"""The actions after which a command makes its real plan. They run before the first task that a runbook names."""


class Order(NamedTuple):
    """The names that a command's plan accepts.

    Attributes:
        first: those that come before the members' turns.
        turn: those within each turn. The last one also stands for any other step of the turn, such as a move.
        last: those that come after the turns. Each runs to the end of the plan, however often that is made again.
        checks: those that come after all steps.
    """

    first: tuple[str, ...] = ()
    turn: tuple[str, ...] = ()
    last: tuple[str, ...] = ()
    checks: tuple[str, ...] = ("check_cluster",)

    @property
    def names(self) -> list[str]:
        """All names in their order, with `LOOP` for the beginning of the loop."""
        return [*self.first, LOOP, *self.turn, *self.last, *self.checks]


_ISSUE = ("create_ca", "issue_client", "issue_certificate", "issue_apiserver")
_PLACE = ("place_files", "place_apiserver_files")
_CERTS = Order((*_ISSUE, *_PLACE), last=("restart_member",), checks=("check_certificates",))
ORDERS = {
    "certs": _CERTS,
    "certs renew": _CERTS,
    "deploy": Order(
        (*_ISSUE, "pull_image", *_PLACE, "write_manifest", "await_member", "promote_member"),
        ("move_leader", "replace_manifest"),
        ("join_member",),
    ),
    "upgrade": Order(("pull_image", "save_backup", "rehearse_upgrade"), ("move_leader", "upgrade_member")),
    "verify": Order(
        ("read_backups", "read_cluster", "read_encryption"),
        checks=("check_hosts", "check_deployment", "check_members", "check_certificates", "check_data"),
    ),
}
"""The order of each command that has tasks to name. Any other command only has `check_cluster`."""


class Wave(NamedTuple):
    """A wave of a plan, as far as its names are concerned.

    Attributes:
        actions: the actions of its steps.
        turn: the member in whose turn it runs; empty if it is not part of a turn.
    """

    actions: frozenset[Action]
    turn: str = ""

    @property
    def member_actions(self) -> frozenset[Action]:
        """The actions that stop, start or add a member."""
        return self.actions & MEMBER_ACTIONS

    @property
    def needs_name(self) -> bool:
        """Whether the wave only runs if the runbook has asked for this very work."""
        return bool(self.turn or self.member_actions)


Move = Literal["run", "wait", "blocked"]
"""What a call does about the next wave. "blocked": its work lies behind a wave whose name the runbook has passed."""


def name_of(task: object) -> str:
    """Return the name of one of this package's tasks. A user's function of the same name gets a longer one."""
    name = str(getattr(task, "__name__", task))
    module = str(getattr(task, "__module__", ""))
    return name if name not in WORK or module.startswith("nornir_etcd.") else f"your own {name}"


@dataclass
class Position:
    """How far a runbook has come in the order of a command.

    Attributes:
        command: the command's name.
        last: what the runbook has named last; empty before the first name.
        named: all that it has named so far. A name also counts for the plans of later rounds.
    """

    command: str
    last: str = ""
    named: set[str] = field(default_factory=set)

    @property
    def order(self) -> Order:
        """The command's order."""
        return ORDERS.get(self.command, Order())

    def move_to(self, name: str, *, is_in_turn: bool = False) -> Refusal | None:
        """Move on to a name, or return why the runbook cannot name it here. The refusal has no host yet."""
        order = self.order
        sequence = ["", *order.names]
        if name not in order.names:
            names = ", ".join(other for other in order.names if other != LOOP)
            problem = f"{name} is not a task of {self.command}, which has {names}"
            remedy = f"run your own task with `{'member.run' if is_in_turn else 'run.on_all_hosts'}(task=...)`"
        elif is_in_turn != (name in order.turn):
            problem = f"{name} {'is not part of a' if is_in_turn else 'is part of each'} member's turn"
            remedy = f"call `plan.apply({name})` outside" if is_in_turn else f"call `member.apply({name})` in"
            remedy += f" the loop over `plan.{LOOP}()`"
        elif sequence.index(name) < sequence.index(self.last):
            problem = f"{name} comes after {self.last}, but {self.command} must run it before"
            remedy = "move this line up"
        else:
            self.last = name
            self.named.add(name)
            return None
        return Refusal("runbook.order", "", problem, remedy=remedy)

    def toward_task(self, name: str, waves: Sequence[Wave]) -> Move:
        """Decide whether the next wave runs for `plan.apply(name)`, if that name comes before the turns."""
        wanted = [index for index, wave in enumerate(waves) if wave.actions & {*WORK[name], *_PRELIMINARY}]
        if not wanted:
            return "wait"
        barrier = next((wave for wave in waves[: wanted[0] + 1] if not self._allows(wave)), None)
        if barrier is None:
            return "run"
        earlier = self.order.first[: self.order.first.index(name)]
        return "blocked" if not barrier.turn and self._name_for(barrier) in earlier else "wait"

    def toward_end(self, waves: Sequence[Wave]) -> Move:
        """Decide whether the next wave runs for the loop, or for one of the last names.

        A preparation only runs if the work that it prepares may run too. The loop itself stops at each turn.
        """
        if all(action.touches == "nothing" for action in waves[0].actions) and not waves[0].turn:
            return "run"
        barrier = next((wave for wave in waves if wave.needs_name), None)
        if barrier is None or self._allows(barrier) or (barrier.turn and self.last == LOOP):
            return "run"
        return "blocked" if self.last == LOOP and any(wave.turn for wave in waves) else "wait"

    def _allows(self, wave: Wave) -> bool:
        """Whether the runbook has asked for a wave. A turn is left to the loop, unless a last name stands for it."""
        if not wave.needs_name:
            return True
        names = self.named & set(self.order.last) if wave.turn else self.named - {"await_member"}
        asked = {action for name in names for action in WORK.get(name, ())}
        return bool(wave.member_actions) and wave.member_actions <= asked

    def _name_for(self, wave: Wave) -> str:
        """Return the name that stands for a wave outside a turn; empty if it has none."""
        actions = wave.member_actions or wave.actions
        names = (*self.order.first, *self.order.last)
        return next((name for name in names if any(action in WORK[name] for action in actions)), "")

    def missing_call(self, waves: Sequence[Wave]) -> str:
        """Return the first call that is needed to carry out these waves, as the words of a remedy."""
        wave = next((wave for wave in waves if wave.needs_name), waves[-1])
        order = self.order
        if wave.turn and (order.turn or not order.last):
            return f"`member.apply({''.join(order.turn[-1:])})` for each member of `plan.{LOOP}()`"
        return f"`plan.apply({self._name_for(wave)})`"
