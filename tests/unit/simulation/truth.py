"""A cluster as it is, a controller that sees part of it, and runs that go by what it sees.

The planner, preflight and `apply`, which looks again before it stops a member and puts it back after a failure, are
the real ones. What needs hosts is not real: looking (`Truth.observe` gives what observe/cluster.py would) and the
tasks. After every part of a step `Truth.assert_kept` holds the truth against the rule: a run that starts with a healthy
cluster takes no second member down, and touches no etcd that others started.
"""

from __future__ import annotations

import math
from contextlib import contextmanager
from dataclasses import dataclass, replace
from typing import TYPE_CHECKING, Any, Literal
from unittest.mock import patch

import yaml

from nornir_etcd.apply import gate, waves
from nornir_etcd.apply.applied import Applied
from nornir_etcd.apply.steps import ApplyContext, step_report
from nornir_etcd.apply.stops import run_to_end
from nornir_etcd.checks import preflight
from nornir_etcd.checks.facts import ClusterFacts
from nornir_etcd.deployment.runtimes.container import Container
from nornir_etcd.engine.context import never_interrupted
from nornir_etcd.etcd.answers import MemberInfo
from nornir_etcd.etcd.versions import version_or_none
from nornir_etcd.model.cluster import quorum
from nornir_etcd.model.definition import image_of
from nornir_etcd.model.observation import ClusterObservation, EndpointObservation, HostObservation
from nornir_etcd.model.paths import layout
from nornir_etcd.model.state import cluster_state
from nornir_etcd.report.events import Announcer
from nornir_etcd.report.model import StepStatus
from nornir_etcd.unknown import Unknown
from tests.unit.builders import NOW, SILENT, STARTING, TEMPLATE, World, bring_up, full_store
from tests.unit.commands import CERTS, DEPLOY, MEMBERS, UPGRADE, command_of, desired_by, plan_of
from tests.unit.in_one_part import in_one_part
from tests.unit.rendered import render

if TYPE_CHECKING:
    from collections.abc import Iterator, Sequence

    from nornir_etcd.model.cluster import Cluster
    from nornir_etcd.plan.step import Step
    from tests.unit.builders import Node

Kind = Literal["ours", "kubeadm", "process", "docker"]
Change = Literal["release", "member", "text", "touch"]
"""What others do to a cluster that this program manages: they upgrade it, add a member to it, change a manifest only in
its text, or write the same text again."""
LATER = "3.5.30-0"
ROUNDS = 12
SETTINGS: dict[str, Any] = {"etcd_ca": "dedicated"}
SECONDS = 5.0  # that a part of a step takes
CHANGED_WITHIN = 86400.0  # seconds
CHANGING = ("place-files", "prepare-member", "pull-image", *STARTING)
"""Steps that change something on a host."""
STOPPING = ("start-member", "replace-manifest", "upgrade-member", "roll-back-member")
TAKING = ("remove-member", "set-data-aside", "clear-member", "update-peer-url", "readdress-member")
"""Steps after which a member is none any more, or has to move: nothing here asks for that."""
NO_ANSWER = Unknown("no answer within 3 s")
NO_SSH = Unknown("no SSH session")
KUBEADM = """\
kind: Pod
metadata: {name: etcd, namespace: kube-system}
spec:
  containers:
  - name: etcd
    command: [etcd, --cert-file=/etc/kubernetes/pki/etcd/server.crt, --data-dir=/var/lib/etcd]
"""


@dataclass(frozen=True)
class View:
    """What keeps the controller from the truth, by the number of the host."""

    refused: frozenset[int] = frozenset()  # a firewall refuses it on etcd's ports
    silent: frozenset[int] = frozenset()  # a firewall drops what it sends there
    no_ssh: frozenset[int] = frozenset()
    busy: frozenset[int] = frozenset()  # reads are answered too late
    moved: frozenset[int] = frozenset()  # the inventory has the address of another machine, which refuses
    outdated: frozenset[int] = frozenset()  # it shows a member list of the past, in which the last member is missing
    direct: bool = False  # members are never asked through SSH (etcd_via)


@dataclass(frozen=True)
class Command:
    """One run of the program."""

    name: Literal["deploy", "set", "certs", "force", "rotate", "upgrade", "members"]
    view: View = View()
    failing: int = 0  # a host whose member does not come up with another manifest
    hung: int = 0  # a host whose kubelet does nothing until the run is over
    dying: int = 0  # a host whose etcd ends by itself, and starts again when the run is over
    dies_at: int = 0  # the look, counted from 0, before which it does
    killed_after: float = math.inf  # parts of steps
    others: frozenset[Change] = frozenset()  # what others have changed before it


class Killed(Exception):
    """The controller was ended."""


class Truth(World):
    """A healthy cluster, whoever started it."""

    def __init__(self, kind: Kind, size: int) -> None:
        super().__init__(size, full_store(size, **SETTINGS), **SETTINGS)
        self.kind = kind
        self.command = Command("deploy")
        self.parts = 0
        self.looks = 0
        self.died: frozenset[str] = frozenset()
        self.touched: set[str] = set()  # hosts whose manifest is newer than the container, and yet the same Pod
        bring_up(self)
        for node in self.nodes.values():
            if kind != "ours":
                node.placed = node.ca = None
                node.manifest = KUBEADM if kind == "kubeadm" else None

    def is_one(self, node: Node, numbers: frozenset[int]) -> bool:
        """Whether a host is among those of some numbers."""
        return int(node.name.rpartition("-")[2]) in numbers

    @property
    def has_quorum(self) -> bool:
        """Whether those who run are a quorum, with the members that others have added."""
        return len(self.running) + len(self.more) >= quorum(self.voters)

    def assert_kept(self) -> None:
        """Hold the truth against the rule."""
        down = self.names - self.running - self.died
        assert len(down) <= 1, f"{sorted(down)} are down together"
        left = sorted(self.names - self.running)
        assert self.has_quorum or len(self.nodes) == 1, f"{left} are down together: there is no quorum"

    def observe(self) -> ClusterObservation:
        """Return what the controller sees."""
        if self.looks == self.command.dies_at and self.running == self.names:
            self.die()
        self.looks += 1
        seen = super().observe()
        view = self.command.view
        for node in self.nodes.values():
            host = seen.hosts[node.name]
            endpoint = seen.endpoints[node.name]
            if self.kind in {"process", "docker"}:
                cgroup = "/system.slice/etcd.service" if self.kind == "process" else f"/docker/{'d' * 64}"
                sockets = tuple(one._replace(cgroup=cgroup) for one in self.sockets(node))
                host = replace(host, containers=(), listeners=sockets)
            if self.is_one(node, view.busy) and node.up:
                late = dict.fromkeys(("read_seconds", "members", "alarms"), NO_ANSWER)
                endpoint = endpoint._replace(**late)  # type: ignore[arg-type]  # by name
            if self.is_one(node, view.outdated) and not isinstance(endpoint.members, Unknown):
                past = endpoint.members._replace(members=endpoint.members.members[:-1])
                endpoint = endpoint._replace(members=past)
            if node.name in self.touched:
                path = layout(node.member.settings).definition
                host.files[path] = host.files[path]._replace(mtime=NOW.timestamp() - node.container_age + 3600.0)  # type: ignore[index]
            host = replace(host, has_address=not self.is_one(node, view.moved))
            if self.is_one(node, view.no_ssh):
                host = HostObservation(node.name, error=NO_SSH)
            filtered = self.is_one(node, view.refused | view.silent | view.moved)
            if filtered and not view.direct and (host.error is None or not node.up):  # asked from the host itself
                endpoint = endpoint._replace(via="ssh")
            elif filtered:
                port = SILENT if self.is_one(node, view.silent) else False
                endpoint = EndpointObservation(port, port, SILENT, SILENT, SILENT, SILENT, SILENT, SILENT)
                seen_there = host.error is None and node.up
                endpoint = endpoint._replace(blind=SILENT if port is not False or seen_there else None)
            seen.hosts[node.name] = host
            seen.endpoints[node.name] = endpoint
        return seen

    def die(self) -> None:
        """Let an etcd end by itself. One that was changed shows what becomes of the others, and counts as ours."""
        for node in self.nodes.values():
            if self.is_one(node, frozenset({self.command.dying})):
                node.up = False
                self.died = frozenset() if node.former_age < CHANGED_WITHIN else frozenset({node.name})

    def _run(self, node: Node) -> None:
        before = version_or_none(node.version) or ()
        super()._run(node)
        assert (version_or_none(node.version) or ()) >= before, f"{node.name}: taken back from {before} unasked"

    def start(self, node: Node) -> None:
        """Start a member by who runs it: a kubelet, or what others have for it."""
        self.touched.discard(node.name)
        if self.kind == "ours":
            super().start(node)
        else:
            node.up = True

    def sockets(self, node: Node) -> Any:
        """Return the sockets of an etcd that no kubelet has started."""
        shown = replace(node, manifest="any")
        return shown.listeners()

    def change(self, what: Change) -> None:
        """Let others change a healthy cluster of ours. They do it well: it stays healthy."""
        if self.kind != "ours" or self.running != self.names:
            return
        if what == "member":
            urls = [f"https://192.0.2.99:{port}" for port in (2379, 2380)]
            self.more = (MemberInfo(99, "added", (urls[1],), (urls[0],), is_learner=False),)
        for node in self.nodes.values():
            assert node.manifest is not None
            if what == "release":
                image = image_of(node.manifest)
                later = f"{image.rpartition(':')[0]}:{LATER}"
                node.manifest = node.manifest.replace(image, later)
                node.manifest_age = 3600.0
                node.images |= {later}  # type: ignore[operator]  # known here
                self.start(node)
            elif what in {"text", "touch"}:
                node.manifest += "# a comment\n" if what == "text" else ""
                self.touched.add(node.name)

    def run(self, command: Command) -> str:
        """Run a command to its end, or until the controller is killed; return how it ended."""
        self.command = command
        self.parts = 0
        self.looks = 0
        for what in sorted(command.others):
            self.change(what)
        if command.name == "set":
            count = 5000 if "snapshot-count=10000" in next(iter(self.expected.values())) else 10000
            self.want(etcd_snapshot_count=count, **SETTINGS)
        try:
            with self.patched():
                return self._rounds()
        except Killed:
            return "killed"
        finally:
            self.command = Command("deploy")
            self.rest(command.dying)

    def _rounds(self) -> str:
        described = {
            "certs": CERTS,
            "force": command_of("certs_renew", force=True),
            "rotate": command_of("certs_rotate_ca", clients_trust_new=True, clients_use_new=True, force=True),
            "upgrade": UPGRADE,
            "members": MEMBERS,
        }.get(self.command.name, DEPLOY)
        applied = Applied()
        cluster = self.believed()
        for _ in range(ROUNDS):
            expected = self.expected
            if cluster is not self.cluster:
                trusted = self.store.trusted
                expected = {
                    one.name: render(one, cluster, template=TEMPLATE, trusted=trusted) for one in cluster.members
                }
            seen = self.observe()
            desired = desired_by(described, cluster, expected, self.names, NOW)
            planned = plan_of(described, desired, seen, self.store)
            faults = preflight.preflight(
                ClusterFacts(cluster_state(cluster, seen), {}, NOW), preflight.affected_hosts(desired, planned)
            )
            if planned.refusals or preflight.preflight_refusals(faults):
                return "refused"
            if not planned.steps:
                return "unchanged" if not applied.steps else "changed"
            announce = Announcer(None, self.command.name, self.cluster.name)
            context = ApplyContext(None, desired, announce, lambda: "", never_interrupted)  # type: ignore[arg-type]  # nobody is reached
            applied.add(run_to_end(waves.apply_in_turns(context, planned, seen)))
            if applied.failed or not planned.again:
                break
        return "failed" if applied.failed else "changed"

    def believed(self) -> Cluster:
        """Return the cluster as the inventory has it."""
        if not self.command.view.moved:
            return self.cluster
        members = (
            replace(member, address=f"198.51.100.{number}") if number in self.command.view.moved else member
            for number, member in enumerate(self.cluster.members, 1)
        )
        return replace(self.cluster, members=tuple(members))

    @contextmanager
    def patched(self) -> Iterator[None]:
        """Let `apply` look at this cluster, and carry out its steps here."""

        def on_hosts(_: ApplyContext, wave: Sequence[Step], __: object, applied: Applied) -> None:
            stopped = [step.host for step in wave if step.action in STOPPING and self.nodes[step.host].up]
            assert len(stopped) <= 1, f"{stopped} are stopped together"  # a wave is carried out side by side
            applied.steps += [step_report(step, status=self.strike(step)) for step in wave]

        def on_controller(_: ApplyContext, step: Step, __: ClusterObservation, applied: Applied) -> None:
            self.part()
            self.carry_out_step(step)
            applied.steps.append(step_report(step, status=StepStatus.DONE))

        with (
            patch.object(gate, "observe_for_gate", lambda *_, **__: self.observe()),
            patch.object(waves, "with_stored_version", lambda _nr, _cluster, seen: seen),
            patch.object(waves, "run_host_steps", on_hosts),
            patch.object(waves, "run_in_parts", in_one_part(on_hosts)),
            patch.object(gate, "run_host_steps", on_hosts),
            patch.object(waves, "run_controller_step", on_controller),
        ):
            yield

    def part(self) -> None:
        """Let a part of a step pass, unless the controller is killed before it."""
        if self.parts >= self.command.killed_after:
            raise Killed
        self.parts += 1
        for node in self.nodes.values():
            self.pass_by(node, SECONDS)

    def strike(self, step: Step) -> StepStatus:
        """Carry out a step on its host, in parts; return what became of it."""
        node = self.nodes[step.host]
        assert self.kind == "ours" or step.action not in CHANGING, f"{step.id} on an etcd that others started"
        assert step.action not in TAKING or not node.up, f"{step.id} on a member that runs"
        self.part()
        if step.action not in STARTING:
            self.carry_out_step(step)
            return StepStatus.DONE
        if step.action in {"await-member", "await-restart", "finish-upgrade"}:
            if not self.is_one(node, frozenset({self.command.hung})):
                self.settle(seconds=0.0)
            return StepStatus.DONE if node.up and node.late >= 0 else StepStatus.FAILED
        if step.action == "roll-back-member":
            node.manifest = node.former
            node.manifest_age = 0.0
            node.late = -1.0
        else:
            self.write(node)
        self.part()
        if self.is_one(node, frozenset({self.command.hung})):
            return StepStatus.FAILED
        self.act(node)
        return StepStatus.DONE if node.up else StepStatus.FAILED

    def act(self, node: Node) -> None:
        """Let a kubelet replace the container if the manifest is another Pod."""
        if node.up and yaml.safe_load(node.manifest or "") == yaml.safe_load(node.proven or ""):
            node.late = 0.0
            self.touched.add(node.name)
            return
        node.up = False
        self.assert_kept()
        self.part()
        self.crash(node)
        if not self.is_one(node, frozenset({self.command.failing})) or node.manifest == node.proven:
            self.start(node)
        self.assert_kept()

    def rest(self, died: int) -> None:
        """Let the kubelets catch up between two runs: what was written takes effect, on one host after the other.

        Args:
            died: the number of a host whose etcd has ended by itself. It starts again first: nobody is to blame where
                it ended while the kubelet of another host was still to act.
        """
        for node in self.nodes.values():
            self.pass_by(node, 30.0)
            if not node.up and node.late >= 0 and self.is_one(node, frozenset({died})):
                self.start(node)
        self.died = frozenset()
        for node in self.nodes.values():
            if node.late < 0:
                self.act(node)


__all__ = ["Command", "Container", "Kind", "Truth", "View"]
