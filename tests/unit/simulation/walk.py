"""An operator who types commands on hosts in memory, and follows the advice of `verify` and of refusals."""

from __future__ import annotations

import math
import re
from collections import Counter
from inspect import signature

import nornir_etcd
from nornir_etcd.checks import unfinished
from nornir_etcd.checks.data import backups
from nornir_etcd.model.refusal import Refusal
from nornir_etcd.plan.actions import Action
from nornir_etcd.report.model import Severity, StepStatus
from nornir_etcd.report.problems import problems
from tests.unit.deployment.files.pod_samples import KUBEADM
from tests.unit.simulation.harness import Harness, Killed

COMMANDS = {
    "restore": ("restore", {}),
    "restore --abort": ("restore", {"abort": True}),
    "recover": ("recover", {}),
    "deploy": ("deploy", {}),
    "members apply": ("members_apply", {}),
    "upgrade": ("upgrade", {}),
    "maintain": ("maintain", {}),
    "certs renew": ("certs_renew", {"force": True}),
    "certs rotate-ca": ("certs_rotate_ca", {"clients_trust_new": True, "clients_use_new": True}),
    "apiservers": ("apiservers", {}),
    "move-leader": ("move_leader", {}),
    "backup create": ("backup", {}),
}
"""The function and the arguments for the words of each command."""
_VARIANTS = {"nightly": ("nightly", {}), "restore --backup newest": ("restore", {"backup": "newest"})}
CONFIRMATIONS = ("accept_downtime", "accept_no_margin", "accept_restart", "repair")
UNRELATED = ("cluster.size", "ca.shared", backups.TEST_CODE)
"""The checks whose advice a walk ignores.

A join leaves an even number of members, a rotation must stay due, and only `nightly` tests a backup.
"""
MAX_REMEDIES = 6


class Walk(Harness):
    """A healthy cluster with a backup, and what is typed on it."""

    def __init__(self, folder, size, mode, random):
        super().__init__(folder, size, etcd_deploy_mode=mode, etcd_ca="cluster")
        self.random = random
        self.typed = []
        self.parts_left = math.inf
        self.last = None
        self.taken = Counter()
        self.is_confirmed = False
        self.refusals = ()

    def __enter__(self):
        super().__enter__()
        self.set(etcd_ca="dedicated")  # So `certs rotate-ca` has something to do.
        self.save_backup("master-1")
        self.site.pass_time(3600)
        return self

    @property
    def size(self):
        return len(self.variables)

    def start_apiservers(self):
        for member in self.cluster.members[:2]:
            host = self.site.hosts[member.name]
            host.write(host.paths.apiserver_manifest, KUBEADM)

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
            end = self._run(words)
        except Killed:
            self.revive()
            end = "killed"
        self.typed.append(f"{words}: {end} {'; '.join(map(str, self.refusals))}")
        self.site.pass_time(120)
        return end

    def _run(self, words):
        name, _, version = words.partition(" --to ")
        function_name, arguments = (COMMANDS | _VARIANTS)[name]
        function = getattr(nornir_etcd, function_name)
        answers = dict.fromkeys(CONFIRMATIONS, True) | {"confirm": self._confirm, "to": version or None}
        answers = {name: answer for name, answer in answers.items() if name in signature(function).parameters}
        (report,) = function(self.nr, **answers, **arguments).clusters
        errors = [step.error for step in report.plan if step.status is StepStatus.FAILED]
        if errors or report.error:
            self.refusals = errors or [report.error]
            return "failed"
        self.refusals = tuple(Refusal(**refusal.model_dump()) for refusal in report.refused)
        return "refused" if self.refusals else "done"

    def _confirm(self, _question):
        self.is_confirmed = True
        return self.settings["deploy_name"]

    def in_order(self, hosts):
        return self.random.sample(hosts, len(hosts))

    def begin_step(self, step):
        self.continue_step(step)
        assert self.is_confirmed or step.action is not Action.REPLACE_DATA, "data is replaced without a confirmation"
        super().begin_step(step)

    def continue_step(self, _step):
        if self.parts_left <= 0:
            raise Killed
        self.parts_left -= 1

    def end_step(self, step):
        self.taken[step.action] += 1
        if self.last == (step.action, self.taken[step.action]):
            raise Killed

    # Following the advice.

    def verify(self):
        (report,) = nornir_etcd.verify(self.nr, skip=UNRELATED).clusters
        assert not report.error, report.error
        return report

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
                self.set(etcd_version=version[1])
                continue
            commands = re.findall(r"`nornir-etcd ([^`]+)`", remedy)
            assert commands, remedy
            has_way_back = re.search("or call it off|or go back", remedy)
            words = commands[-1] if goes_back and has_way_back else commands[0]
            restored = len(self.site.rafts)
            self.type(
                re.sub(r" --(hosts \S+|accept-\S+|yes|dry-run)", "", words).replace("members plan", "members apply")
            )
            assert words != "restore" or len(self.site.rafts) == restored, "the advice has begun another restore"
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
