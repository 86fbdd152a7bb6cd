"""An operator who types commands on hosts in memory, and follows the advice of `verify` and of refusals.

The planners, the gate, the order of the waves, the rollbacks and the checks are the real ones. Reading the hosts is
not (`hosts.py`), nor are the tasks (`actions.py`).
"""

from __future__ import annotations

import math
import re
from collections import Counter
from contextlib import contextmanager, suppress
from dataclasses import replace
from datetime import timedelta
from functools import cache
from unittest.mock import patch

from nornir_etcd.apply import gate, waves
from nornir_etcd.apply.applied import Applied
from nornir_etcd.apply.steps import ApplyContext, step_report
from nornir_etcd.apply.stops import run_to_end
from nornir_etcd.apply.trial_start import first
from nornir_etcd.checks import KINDS, unfinished
from nornir_etcd.checks.causes import with_causes
from nornir_etcd.checks.certificates import authorities
from nornir_etcd.checks.deployment import drift, process, versions
from nornir_etcd.checks.facts import ClusterFacts
from nornir_etcd.checks.members import consensus, data, membership
from nornir_etcd.checks.nightly import decide_maintenance, reason_not_to_change
from nornir_etcd.engine.context import never_interrupted
from nornir_etcd.etcd.answers import MemberInfo
from nornir_etcd.model.cluster import load_clusters
from nornir_etcd.model.ids import bootstrap_ids
from nornir_etcd.model.member_state import MemberState
from nornir_etcd.model.state import cluster_state
from nornir_etcd.plan.data.backup_reason import OwnBackups
from nornir_etcd.plan.data.disks import Recovery, newest_disk
from nornir_etcd.plan.data.exchange import in_present_modes
from nornir_etcd.plan.data.progress import backup_being_restored
from nornir_etcd.plan.data.restoration import Restoration
from nornir_etcd.plan.data.restore import data_to_restore
from nornir_etcd.report.authority import authority_report
from nornir_etcd.report.events import Announcer
from nornir_etcd.report.model import ClusterReport, Outcome, Severity, StepStatus
from nornir_etcd.report.problems import problems
from nornir_etcd.settings import HostVariables
from tests.unit.builders import NOW, Node, World, full_store, template_of
from tests.unit.commands import command_of, desired_by, plan_of
from tests.unit.deployment.files.pod_samples import KUBEADM
from tests.unit.in_one_part import in_one_part
from tests.unit.plan.restores import BACKUP, MANIFEST
from tests.unit.rendered import render
from tests.unit.simulation.actions import Failed, Work
from tests.unit.simulation.hosts import Data, Host, Raft, Site

OLD = "3.5.16-0"
NEW = "3.5.30-0"
SETTINGS = {"etcd_ca": "dedicated", "etcd_user": "root", "etcd_version": OLD}
COMMANDS = {
    "restore": command_of("restore"),
    "restore --abort": command_of("restore", abort=True),
    "recover": command_of("recover"),
    "deploy": command_of("deploy"),
    "members apply": command_of("members_apply"),
    "upgrade": command_of("upgrade"),
    "maintain": command_of("maintain", accept_restart=True),
    "certs renew": command_of("certs_renew", force=True),
    "certs rotate-ca": command_of("certs_rotate_ca", clients_trust_new=True, clients_use_new=True),
    "apiservers": command_of("apiservers"),
    "move-leader": command_of("move_leader"),
    "backup create": command_of("backup"),
}
CHECKS = (
    unfinished.check,
    process.check,
    drift.check,
    data.check,
    membership.check,
    consensus.clusters,
    consensus.check,
    versions.check,
    authorities.check,
)
UNSIMULATED = frozenset(
    {"member.round_trip", "member.elections", "member.probes", "member.lag", "file.mode", "cluster.size"}
)
"""The hosts have no metrics, and their files no modes. A join leaves an even number of members."""
MAX_REMEDIES = 6
MAX_ROUNDS = 100


class Killed(Exception):
    """The controller was ended."""


@cache
def inventory(size, absent, settings):
    def variables(number):
        own = {"etcd_member": "absent"} if number in absent else {}
        return HostVariables(f"master-{number}", f"192.0.2.{10 + number}", (("group etcd", dict(settings) | own),))

    (cluster,), _ = load_clusters([variables(number) for number in range(1, size + 1)])
    return cluster


_RENDERED = {}


def definition_of(member, cluster, trusted, first_start):
    settings = member.settings
    key = (member.name, settings.etcd_deploy_mode, settings.etcd_image, settings.etcd_snapshot_count)
    key += (cluster.initial_cluster, trusted, first_start)
    if key not in _RENDERED:
        template = template_of(member)
        _RENDERED[key] = render(member, cluster, template=template, trusted=trusted, first_start=first_start)
    return _RENDERED[key]


class Walk:
    """A healthy cluster with API servers and a backup, and what is typed on it."""

    def __init__(self, size, mode, random):
        self.random = random
        self.size = size
        self.absent = ()
        self.settings = SETTINGS | {"etcd_deploy_mode": mode}
        self.controller = World(1, full_store(size + 1, **SETTINGS))
        self.controller.store = self.controller.store._replace(leaves=dict(self.controller.store.leaves))
        self.site = Site({member.name: Host(Node(member)) for member in self._inventory(size + 1).members})
        self.controller.nodes = {name: host.node for name, host in self.site.hosts.items()}
        self.rafts = {}
        self.backups = {}
        self.typed = []
        self.parts_left = math.inf
        self.is_confirmed = False
        self.refusals = ()
        self._deploy()

    def _inventory(self, size):
        return inventory(size, self.absent, tuple(self.settings.items()))

    @property
    def cluster(self):
        return self._inventory(self.size)

    def _deploy(self):
        cluster = self.cluster
        store = self.controller.store
        cluster_id, ids = bootstrap_ids(cluster)
        raft = Raft(cluster_id, {})
        for member in cluster.members:
            host = self.site.hosts[member.name]
            raft.members[ids[member.name]] = MemberInfo(ids[member.name], member.name, (member.peer_url,), (), False)
            host.node.placed = (store.leaves[member.name], store.trusted)
            host.node.images = frozenset({member.settings.etcd_image})
            host.data = Data(raft, ids[member.name], set())
            host.write(host.paths.definition, definition_of(member, cluster, store.trusted, None))
            host.start(host.paths.definition)
        self.site.pass_time(3600)
        self.save_backup(self.site.hosts["master-1"].data)
        self.site.pass_time(3600)

    def start_apiservers(self):
        for member in self.cluster.members[:2]:
            host = self.site.hosts[member.name]
            host.write(host.paths.apiserver_manifest, KUBEADM)

    def save_backup(self, source):
        created_at = NOW - timedelta(days=2) + timedelta(seconds=len(self.backups))
        manifest = MANIFEST.model_copy(update={"created_at": created_at})
        restoration = BACKUP._replace(manifest=manifest, sha256=str(len(self.backups)))
        self.backups[manifest.backup.id] = (restoration, set(source.writes))

    # Typing a command.

    def type(self, words, parts=math.inf, last=None):
        """Run a command with all confirmations. Return done, refused, failed or killed.

        It is killed after so many parts of steps, or after `last`: an action, and the number of its steps.
        """
        self.last = last
        self.taken = Counter()
        self.parts_left = parts
        self.is_confirmed = False
        self.refusals = ()
        try:
            end = self._nightly() if words == "nightly" else self._run(words)
        except Killed:
            end = "killed"
        self.typed.append(f"{words}: {end} {'; '.join(map(str, self.refusals))}")
        self.site.pass_time(120)
        return end

    def _nightly(self):
        assert self._run("backup create") == "done" or not self.site.serving(), "a backup has waited"
        report = self.verify()
        return self._run("maintain") if decide_maintenance(report, reason_not_to_change(report, [])).runs else "done"

    def _run(self, words):
        name, _, version = words.partition(" --to ")
        command = COMMANDS[name.removesuffix(" --backup newest")]
        cluster = self.cluster
        if version:
            cluster = inventory(self.size, self.absent, tuple((self.settings | {"etcd_version": version}).items()))
        if command.keeps_modes:
            cluster, _ = in_present_modes(cluster_state(cluster, self._observe(command, cluster)))
        chosen = ()
        with self._patched(command, cluster):
            for _ in range(MAX_ROUNDS):
                observation = self._observe(command, cluster)
                if name == "recover":
                    observation = replace(observation, disks=self.site.disks(observation.hosts))
                chosen = self._data_for(name, cluster_state(cluster, observation)) or chosen
                desired = self._desired(command, cluster, observation).with_inputs(*chosen)
                desired = desired._replace(accept_downtime=True, names_version=bool(version))
                planned = plan_of(command, desired, observation, self.controller.store)
                if planned.refusals:
                    self.refusals = planned.refusals
                    return "refused"
                self.is_confirmed |= any(consent.kind == "restore" for consent in planned.consents)
                announce = Announcer(None, name, cluster.name)
                context = ApplyContext(None, desired, announce, lambda: "", never_interrupted)
                applied = run_to_end(waves.apply_in_turns(context, planned, observation))
                if applied.failed:
                    self.refusals = [step.error for step in applied.steps if step.error]
                    return "failed"
                if not planned.again:
                    return "done"
        raise AssertionError(f"{words} goes in circles: {planned.steps}")

    def _observe(self, command, cluster):
        """Read the hosts that `engine.leaving` chooses."""
        serving = {host.node.name for raft in self.site.serving() for host in self.site.voting(raft)}
        is_leaving = serving and not serving & {member.name for member in cluster.members}
        return self.site.observe(cluster.hosts if is_leaving else command.hosts_in(cluster))

    def _data_for(self, name, state):
        if name == "recover" and (source := newest_disk(state, Recovery())):
            return (Restoration("a disk", source.token, 0, ""),)
        if name == "restore --backup newest":
            return (data_to_restore(state, self.backups[max(self.backups)][0], is_named=True, chosen="named"),)
        if name != "restore":
            return ()
        found, _ = self.backups.get(backup_being_restored(state), self.backups[max(self.backups)])
        return (data_to_restore(state, found, is_named=False, chosen=str(len(self.typed))),)

    def _desired(self, command, cluster, observation):
        states = [MemberState.of(member, observation.hosts[member.name]) for member in cluster.members]
        trusted = self.controller.store.trusted
        definitions = {
            state.name: definition_of(member, cluster, trusted, state.kept_first_start)
            for member, state in zip(cluster.members, states, strict=True)
        }
        scope = frozenset(host.name for host in cluster.hosts)
        return desired_by(command, cluster, definitions, scope, NOW).with_inputs(OwnBackups())

    @contextmanager
    def _patched(self, command, cluster):
        def observe(*_, **__):
            return self._observe(command, cluster)

        with (
            patch.object(gate, "observe_for_gate", observe),
            patch.object(gate, "await_apiservers", observe),
            patch.object(gate, "try_starts", lambda *_: {}),
            patch.object(first, "try_starts", lambda *_: {}),
            patch.object(gate, "run_host_steps", self._on_hosts),
            patch.object(waves, "run_host_steps", self._on_hosts),
            patch.object(waves, "run_in_parts", in_one_part(self._on_hosts)),
            patch.object(waves, "run_controller_step", self._on_controller),
        ):
            yield

    def _part(self):
        if self.parts_left <= 0:
            raise Killed
        self.parts_left -= 1

    def _on_controller(self, context, step, _, applied: Applied):
        self._part()
        if step.action != "fetch-backup":
            self.controller.cluster = context.cluster
            self.controller.carry_out_step(step)
        applied.steps.append(step_report(step, status=StepStatus.DONE))

    def _on_hosts(self, context, wave, _, applied: Applied):
        if wave[0].action.touches == "controller" and wave[0].action != "save-backup":
            for step in wave:
                self._on_controller(context, step, None, applied)
            return
        works = [Work(self, step, context.desired) for step in self.random.sample(list(wave), len(wave))]
        for work in works:
            self._part()
            for _ in work.parts():
                self.site.pass_time()
                self._part()
            self.site.pass_time()
            self.taken[work.step.action] += 1
            if self.last == (work.step.action, self.taken[work.step.action]):
                raise Killed
        for work in works:
            report = step_report(work.step, status=StepStatus.FAILED, error=f"{work.step.id} has failed")
            with suppress(Failed):
                work.proof()
                report = step_report(work.step, status=StepStatus.DONE)
            applied.steps.append(report)

    # Following the advice.

    def verify(self):
        cluster = self.cluster
        store = self.controller.store
        observation = self._observe(COMMANDS["deploy"], cluster)
        definitions = self._desired(COMMANDS["deploy"], cluster, observation).definitions
        authority = authority_report(cluster, store, observation)
        facts = ClusterFacts(cluster_state(cluster, observation), {}, NOW, definitions, authority, left_out=UNSIMULATED)

        def check(seen):
            return [finding for checks in CHECKS for finding in checks(seen)]

        findings = unfinished.with_unfinished(with_causes(check(facts), facts, KINDS, check), facts)
        return ClusterReport(name=cluster.name, outcome=Outcome.CHECKED, members=[], findings=findings)

    def advice(self):
        """Return the remedy of the most urgent problem; empty if there is none."""
        for problem in problems(self.verify()):
            if problem.counts or (problem.severity is Severity.ADVICE and problem.codes == (unfinished.CODE,)):
                self.typed.append(f"  verify: {problem.text}; {problem.remedies}")
                assert len(problem.remedies) == 1
                return problem.remedies[0]
        return ""

    def follow(self, *, goes_back):
        """Follow the remedies of refusals, and then those of `verify`, until nothing is wrong."""
        for _ in range(MAX_REMEDIES):
            refusal = next(iter(self.refusals), None)
            remedy = getattr(refusal, "remedy", "")
            if not re.search("`nornir-etcd (?!verify)|set etcd_version", remedy):
                remedy = self.advice()
            if not remedy:
                return
            self.refusals = ()
            if version := re.search(r"set etcd_version to (\S+) in", remedy):
                self.settings["etcd_version"] = version[1]
                continue
            commands = re.findall(r"`nornir-etcd ([^`]+)`", remedy)
            assert commands, remedy
            has_way_back = re.search("or call it off|or go back", remedy)
            words = commands[-1] if goes_back and has_way_back else commands[0]
            restored = len(self.rafts)
            self.type(
                re.sub(r" --(hosts \S+|accept-\S+|yes|dry-run)", "", words).replace("members plan", "members apply")
            )
            assert words != "restore" or len(self.rafts) == restored, "the advice has begun another restore"
        raise AssertionError("the advice does not end")

    def assert_whole(self):
        """Hold that one healthy cluster has all writes but those that a confirmed restore has discarded."""
        (raft,) = self.site.serving()
        members = [self.site.hosts[member.name] for member in self.cluster.members]
        assert self.site.voting(raft) == members
        assert len(raft.members) == len(members)
        assert [host for host in self.site.hosts.values() if host.process] == members
        for host in members:
            lost = self.site.acknowledged - raft.discarded - host.data.writes
            assert not lost, f"{len(lost)} acknowledged writes are lost"
            marks = [path for path in host.files if re.search(r"\.(stopped|moving|out|defragmenting)$", path)]
            assert (marks, host.replaced) == ([], {})
            assert len({host.paths.pod, host.paths.unit} & host.files.keys()) == 1
