"""A cluster as it is, a controller that sees part of it, and real runs that go by what it sees.

After every part of a step, `Truth.assert_kept` holds the truth against the rule: a run that starts with a healthy
cluster takes no second member down, and touches no etcd that others started.
"""

from __future__ import annotations

import math
from dataclasses import dataclass, replace
from typing import Literal

import nornir_etcd
from nornir_etcd.etcd.answers import MemberInfo
from nornir_etcd.model.definition import image_of, starts_alike
from nornir_etcd.model.observation import EndpointObservation, HostObservation
from nornir_etcd.unknown import Unknown
from tests.unit.builders import SILENT
from tests.unit.simulation.harness import NEW, Harness, Killed
from tests.unit.simulation.hosts import NO_ANSWER, NO_SSH, Data, Host

Kind = Literal["ours", "kubeadm", "process", "docker"]
Change = Literal["release", "member", "text", "touch"]
"""What others do to a cluster that this program manages: they upgrade it, add a member to it, change a manifest only in
its text, or write the same text again."""
CALLS = {
    "deploy": ("deploy", {"accept_no_margin": True}),
    "set": ("deploy", {"accept_no_margin": True}),
    "certs": ("certs_renew", {"repair": True}),
    "force": ("certs_renew", {"repair": True, "force": True}),
    "rotate": ("certs_rotate_ca", {"clients_trust_new": True, "clients_use_new": True, "force": True}),
    "upgrade": ("upgrade", {}),
    "members": ("members_apply", {"accept_no_margin": True, "repair": True}),
}
"""The function and the arguments of each command. All is confirmed, so that no missing answer prevents a harm."""
CGROUPS = {"process": "/system.slice/etcd.service", "docker": f"/docker/{'d' * 64}"}
TAKING = ("remove-member", "set-data-aside", "clear-member", "update-peer-url", "readdress-member")
"""Steps after which a member is none any more, or has to move: nothing here asks for that."""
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


def number_of(name):
    return int(name.rpartition("-")[2])


class Truth(Harness):
    """A healthy cluster, whoever started it."""

    def __init__(self, folder, kind, size):
        super().__init__(folder, size)
        self.kind = kind
        self.command = Command("deploy")
        self.parts = 0
        self.looks = 0
        self.died = frozenset()
        self.proven = {}  # the process with which each member has last come up

    def __enter__(self):
        super().__enter__()
        for host in self.hosts.values() if self.kind != "ours" else ():
            host.is_hung = True  # Whatever has started this etcd does not follow the manifest.
            host.node.placed = None
            host.node.ca = None
            host.remove(host.paths.pod)
            if self.kind == "kubeadm":
                host.files[host.paths.pod] = (KUBEADM, host.process.started)
        self.assert_kept()
        return self

    @property
    def hosts(self):
        """The hosts of the inventory."""
        return {name: self.site.hosts[name] for name in self.variables}

    @property
    def is_whole(self):
        return all(host.process for host in self.hosts.values())

    def assert_kept(self):
        """Hold the truth against the rule."""
        down = self.site.down()
        assert len(down - self.died) <= 1, f"{sorted(down)} are down together"
        assert not self.has_lost_quorum or len(self.hosts) == 1, f"{sorted(self.most_down)} were down together"
        for name, host in self.hosts.items():
            if process := host.process:
                before = self.proven.get(name, process).release
                assert process.release >= before, f"{name}: taken back from {before} unasked"
                self.proven[name] = process

    # What the controller sees.

    def observe(self, members):
        if self.looks == self.command.dies_at and self.is_whole:
            self._die()
        self.looks += 1
        members = [replace(member, address=self.hosts[member.name].node.member.address) for member in members]
        observation = super().observe(members)
        for name in observation.hosts:
            host = self._host_as_seen(observation.hosts[name])
            observation.hosts[name] = host
            observation.endpoints[name] = self._endpoint_as_seen(host, observation.endpoints[name])
        return observation

    def _host_as_seen(self, host):
        view = self.command.view
        if number_of(host.host) in view.no_ssh:
            return HostObservation(host.host, error=NO_SSH)
        if cgroup := CGROUPS.get(self.kind):
            host = replace(host, containers=(), listeners=tuple(one._replace(cgroup=cgroup) for one in host.listeners))
        return replace(host, has_address=number_of(host.host) not in view.moved)

    def _endpoint_as_seen(self, host, endpoint):
        view = self.command.view
        number = number_of(host.host)
        is_up = bool(self.hosts[host.host].process)
        if number in view.busy and is_up:
            endpoint = endpoint._replace(read_seconds=NO_ANSWER, members=NO_ANSWER, alarms=NO_ANSWER)
        if number in view.outdated and not isinstance(endpoint.members, Unknown):
            endpoint = endpoint._replace(members=endpoint.members._replace(members=endpoint.members.members[:-1]))
        if number not in view.refused | view.silent | view.moved:
            return endpoint
        if not view.direct and (host.error is None or not is_up):  # It is asked from the host itself.
            return endpoint._replace(via="ssh")
        port = SILENT if number in view.silent else False
        is_blind = port is not False or (host.error is None and is_up)
        endpoint = EndpointObservation(port, port, SILENT, SILENT, SILENT, SILENT, SILENT, SILENT)
        return endpoint._replace(blind=SILENT if is_blind else None)

    # What happens beside the runs.

    def _die(self):
        """Let an etcd end by itself. One that was changed shows what becomes of the others, and counts as ours."""
        name = f"master-{self.command.dying}"
        if host := self.hosts.get(name):
            self.died = frozenset() if host.paths.former in host.files else frozenset({name})
            self.stop(name)

    def _change(self, what):
        """Let others change a healthy cluster of ours. They do it well: it stays healthy."""
        if self.kind != "ours" or not self.is_whole:
            return
        if what == "member":
            self._add_member()
            return
        for host in self.hosts.values():
            text = host.text(host.paths.pod)
            if what == "release":
                later = f"{image_of(text).rpartition(':')[0]}:{NEW}"
                text = text.replace(image_of(text), later)
                host.node.images |= {later}
            elif what == "text":
                text += "# a comment\n"
            host.write(host.paths.pod, text)
            self.site.pass_time()
            self.site.settle()
        self.site.pass_time(3600)

    def _add_member(self):
        model = self.hosts["master-1"]
        member = replace(model.node.member, name="added", address="192.0.2.99")
        raft = model.data.raft
        raft.members[99] = MemberInfo(99, member.name, (member.peer_url,), (member.client_url,), is_learner=False)
        data = Data(raft, 99, set())
        process = replace(model.process, data=data)
        self.site.hosts["added"] = Host(replace(model.node, member=member), data=data, process=process, is_hung=True)

    def _rest(self):
        """Let the kubelets catch up between two runs: what was written takes effect, on one host after the other.

        An etcd that has ended by itself starts first: nobody is to blame if another kubelet was still to act by then.
        """
        for host in self.hosts.values():
            if host.is_held and self.kind != "ours":
                host.process = host.exited
            host.is_held = False
        self.site.pass_time(30)
        self.site.settle()
        self.died = frozenset()
        for host in self.hosts.values():
            host.is_hung = self.kind != "ours"
            self.site.pass_time()
            self.assert_kept()
            self.site.settle()

    # The runs.

    def run(self, command):
        """Run a command to its end, or until the controller is killed. Return how it has ended."""
        self.command = command
        self.parts = 0
        self.looks = 0
        for what in sorted(command.others):
            self._change(what)
        if command.name == "set":
            self.set(etcd_snapshot_count=10000 if self.settings.get("etcd_snapshot_count") == 5000 else 5000)
        for name, host in self.hosts.items():
            host.is_hung |= number_of(name) == command.hung
            is_moved = number_of(name) in command.view.moved
            if is_moved or self.variables[name]:
                self.set(name, etcd_address=f"198.51.100.{number_of(name)}" if is_moved else host.node.member.address)
        function, arguments = CALLS[command.name]
        if command.name == "members" and command.view.outdated:
            # If all lists lack a member, it looks removed, and only the question before its repair protects it. etcd
            # gives no such list after a linearizable read.
            arguments = arguments | {"repair": False}
        try:
            (report,) = getattr(nornir_etcd, function)(self.nr, **arguments).clusters
        except Killed:
            self.revive()
            end = "killed"
        else:
            assert "internal error" not in report.model_dump_json()
            end = report.outcome.value
        self._rest()
        return end

    def begin_step(self, step):
        action = step.action
        is_harmless = action.touches in {"controller", "etcd", "membership"} or action.value.startswith("rehearse")
        assert self.kind == "ours" or is_harmless, f"{step.id} on an etcd that others started"
        assert action not in TAKING or not self._runs(step), f"{step.id} on a member that runs"
        self._pass_part()
        if action.starts:
            host = self.hosts[step.host]
            host.rejects = None
            if number_of(step.host) == self.command.failing:
                proven = self.proven[step.host].text
                host.rejects = lambda text: not starts_alike(text, proven)
        super().begin_step(step)

    def _runs(self, step):
        running = (host for host in self.site.hosts.values() if host.process)
        return any(step.host == host.node.name or step.member_id == host.data.node_id for host in running)

    def continue_step(self, step):
        host = self.hosts[step.host]
        if self.parts >= self.command.killed_after and host.process and host.process.is_starting:
            # The next run finds a member that has not come up yet. It does when a step waits for it.
            host.rejects = lambda _: True
            host.crash()
        self._pass_part()

    def end_step(self, _step):
        self.assert_kept()

    def _pass_part(self):
        self.assert_kept()
        if self.parts >= self.command.killed_after:
            raise Killed
        self.parts += 1
