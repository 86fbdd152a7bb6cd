"""Implements `Member.drain`: the steps `cordon`, `drain` and `uncordon` of a turn.

The invariant is that a host is in `RunbookSession.cordoned` whenever this runbook may have a cordon on its node. So
each cordon is either removed, or named in the report and found again by the runbook's next run.
"""

from collections.abc import Callable, Sequence
from dataclasses import dataclass

from nornir_etcd.apply.nodes.client import NodeClient, read_identity
from nornir_etcd.apply.nodes.drain import await_node, cordon, evict_pods, read_node_and_pods, retry, uncordon
from nornir_etcd.apply.nodes.marker import read_markers, remove_marker
from nornir_etcd.exceptions import NornirEtcdError
from nornir_etcd.model.node import KubernetesNode, NodePod
from nornir_etcd.model.refusal import Refusal
from nornir_etcd.model.state import ClusterState
from nornir_etcd.plan.drain import DrainOptions, budget_obstacles, loss_refusals
from nornir_etcd.report.data.step import AWAIT_NODE
from nornir_etcd.report.model import TASK, StepStatus
from nornir_etcd.runbooks.custom.session import RunbookSession
from nornir_etcd.runbooks.custom.steps import StepEnd, carry_out
from nornir_etcd.unknown import Unknown


def find_cordons(session: RunbookSession, state: ClusterState) -> None:
    """Record the hosts whose nodes an earlier run of this runbook may have left cordoned."""
    readable = [member.name for member in state.members if member.host.error is None]
    for host, runbook in read_markers(session.nr, readable).items():
        if isinstance(runbook, Unknown):
            session.add_note(f"it is unknown whether a run has left the node of {host} cordoned: {runbook.reason}")
        elif runbook == session.run.name:
            session.cordoned[host] = _unread_cordon_note(host, runbook)
        elif runbook:
            session.add_note(_unread_cordon_note(host, runbook))


def _unread_cordon_note(host: str, runbook: str) -> str:
    return f"{host}: `{runbook}` may have left its node cordoned; run that runbook on this host to uncordon it"


@dataclass
class TurnNode:
    """The Kubernetes node of the host whose turn it is.

    Attributes:
        session: the state of the runbook.
        host: the host's name in the inventory.
        can_undo: whether this turn has cordoned the node, and has not touched the host since.
        was_ready: whether the node was Ready before this turn's drain, so that it must be Ready afterwards.
    """

    session: RunbookSession
    host: str
    can_undo: bool = False
    was_ready: bool = False

    def drain(self, options: DrainOptions, must_stop: Callable[[], bool]) -> None:
        """Cordon the node and evict its Pods. End the runbook before the cordon if that would lose Pods or data."""
        session = self.session
        try:
            client = self._connect()
            if client is None:
                self._list("drain", "drain: the host is not a Kubernetes node", StepStatus.SKIPPED)
                return
            node, pods = read_node_and_pods(client)
            budgets = retry(client.budgets) if session.run.dry_run else []
        except NornirEtcdError as error:
            raise session.refuse(Refusal.of("drain.no_access", error, self.host)) from error
        if refusals := list(loss_refusals(self.host, pods, options)):
            raise session.refuse(*refusals)
        if obstacles := budget_obstacles(pods, budgets):
            session.add_note(f"{self.host}: the drain would have to wait: {obstacles}")
        session.before_work()
        self.was_ready |= node.is_ready
        self._cordon(client, node)
        session.before_work()

        def evict() -> StepEnd:
            evicted = evict_pods(client, options, must_stop)
            if evicted is None:
                return StepEnd(StepStatus.SKIPPED, output="stopped before all Pods were gone")
            return StepEnd(changed=bool(evicted), output=_pod_lines("evicted", evicted))

        self._step("drain", f"drain node {node.name}", evict, preview=_pod_lines("would evict", pods))

    def release(self, *, is_back: bool) -> None:
        """Uncordon the node if its host is back in service, or was not touched. Pods stay away from any other host."""
        if self.host in self.session.cordoned and (is_back or self.can_undo):
            self._step("uncordon", "uncordon the node", self._uncordon)
            if self.session.run.dry_run:
                del self.session.cordoned[self.host]
        elif is_back and self.was_ready:
            self._step(AWAIT_NODE, "wait until the node is Ready", self._await_ready)

    def _cordon(self, client: NodeClient, node: KubernetesNode) -> None:
        session = self.session
        runbook = session.run.name
        if node.is_cordoned:
            self._note_cordon(node.name, is_ours=node.is_cordoned_by(runbook))
            return

        def work() -> StepEnd:
            retry(lambda: cordon(client, runbook))
            self._note_cordon(node.name, is_ours=True)
            return StepEnd(changed=True)

        # A request that fails may still have been carried out.
        session.cordoned[self.host] = _unread_cordon_note(self.host, runbook)
        self.can_undo = True
        self._step("cordon", f"cordon node {node.name}", work)

    def _note_cordon(self, name: str, *, is_ours: bool) -> None:
        if is_ours:
            remedy = f"run the same command again, or `kubectl uncordon {name}`"
            self.session.cordoned[self.host] = f"{self.host}: node {name} stays cordoned; {remedy}"
        else:
            self.session.add_note(f"{self.host}: node {name} stays cordoned, because this runbook did not cordon it")

    def _uncordon(self) -> StepEnd:
        session = self.session
        runbook = session.run.name
        is_ours = False
        if client := self._connect():
            node = retry(client.read, self._start_seconds)
            is_ours = node.is_cordoned_by(runbook)
            if node.is_cordoned:
                self._note_cordon(node.name, is_ours=is_ours)
            if (is_ours or self.was_ready) and not self.can_undo:
                await_node(client, self._start_seconds)
            retry(lambda: uncordon(client, runbook))
        del session.cordoned[self.host]
        remove_marker(session.nr, self.host, runbook)
        return StepEnd(changed=is_ours)

    def _await_ready(self) -> StepEnd:
        if client := self._connect():
            retry(client.read, self._start_seconds)
            await_node(client, self._start_seconds)
        return StepEnd(changed=False)

    @property
    def _start_seconds(self) -> float:
        return self.session.cluster.member(self.host).settings.etcd_start_timeout

    def _connect(self) -> NodeClient | None:
        """Return a client that knows the host's present boot ID; None if the host is not a node."""
        session = self.session
        identity = read_identity(session.nr, session.cluster, self.host)
        if identity is None:
            return None
        return NodeClient(session.nr, session.cluster, self.host, identity)

    def _step(self, name: str, reason: str, work: Callable[[], StepEnd], preview: str = "") -> None:
        if self.session.run.dry_run:
            self._list(name, reason, StepStatus.PLANNED, preview)
        else:
            carry_out(self.session, self.session.new_step(self.host, TASK, name, reason), work)

    def _list(self, name: str, reason: str, status: StepStatus, output: str = "") -> None:
        step = self.session.new_step(self.host, TASK, name, reason)
        self.session.add_step(step.model_copy(update={"status": status, "output": output}))


def _pod_lines(verb: str, pods: Sequence[NodePod]) -> str:
    return "\n".join(f"{verb} {pod}" for pod in pods)
