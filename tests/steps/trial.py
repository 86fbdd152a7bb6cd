"""One case from its preparation to its judgement."""

from __future__ import annotations

import re
from contextlib import ExitStack
from dataclasses import dataclass, field
from random import Random
from typing import TYPE_CHECKING

from nornir_etcd.plan.actions import Action
from tests.faults.faults import nothing_is_half
from tests.lab.membership import OUTAGE
from tests.lab.workspace import MANIFEST
from tests.lab.writer import Writer
from tests.steps import leftovers, records, reviews
from tests.steps.boundaries import HeldRun
from tests.steps.cases import SEED
from tests.steps.inside import held_run
from tests.steps.stage import comes_true
from tests.steps.strikes import (
    CONTROLLER_KILLED,
    DISK_FULL,
    FAULTS,
    LEADER_KILLED,
    LINK_CUT,
    MEMBER_KILLED,
    SSH_CUT,
    Moment,
)

if TYPE_CHECKING:
    from collections.abc import Iterator, Sequence
    from pathlib import Path

    from tests.lab.verdict import Verdict
    from tests.lab.workspace import Run
    from tests.steps.cases import Case
    from tests.steps.jobs.job import Job
    from tests.steps.scenarios import Scenario
    from tests.steps.stage import Stage
    from tests.steps.strikes import Struck

INTERVAL = 0.05
"""Seconds between two puts. Two cases share two cores."""
LEAST = {"writes": 60, "reads": 5, "swaps": 3}
"""A history with fewer answered calls is void."""
EARLY_WRITES = 10
"""So many writes through each member come before a job's reason stops the cluster."""
RUN_TIMEOUT = 420
RESTART_TIMEOUT = 180
"""Seconds. A kubelet waits longer after each crash of a member."""
RETRANSMISSION_TIMEOUT = 130
"""Seconds. Linux sends a lost packet again after 120 at most."""
LOCK = "nornir-etcd/lock"
LEASE = 75
"""Seconds. The lock of a run that was killed ends by itself after 60, unless a run with work takes it over."""
DIAGNOSES = {
    SSH_CUT: "not read: {0}: .*SSH",
    MEMBER_KILLED: r"\A.* {0} could not be measured\n.*connection refused",
    LEADER_KILLED: r"\A.* {0} could not be measured\n.*{0}: ",
    LINK_CUT: r"\A(?=.*{0})(?=.*{1}).*network",
    DISK_FULL: "not slow|too little CPU|{0} (could not be measured|stood still)",
}
"""What `diagnose` must print, with the hosts of the fault. A full disk only concerns it if the member crashes."""
UNDISTURBING = {action.value for action in Action if action.effect == "none"}


@dataclass
class Trial:
    """A scenario on its hosts, with a fault or without.

    Attributes:
        wrong: what the judgement has found.
        figures: what was counted.
        actions: those of the first run's steps.
        transcript: what the runs have printed.
        runs: what the test has seen of each.
        is_whole: whether it has ended with a cluster that works.
    """

    scenario: Scenario
    stage: Stage
    directory: Path
    case: Case | None = None
    wrong: list[str] = field(default_factory=list)
    figures: dict[str, object] = field(default_factory=dict)
    actions: list[str] = field(default_factory=list)
    transcript: list[str] = field(default_factory=list)
    runs: list[records.Witnessed] = field(default_factory=list)
    is_whole: bool = False

    def run(self) -> None:
        job = self.scenario.prepare(self.stage)
        before = leftovers.present(self.stage)
        with ExitStack() as stack:
            writer = None if self.scenario.clients == "later" else stack.enter_context(self._writer(job))
            if writer and job.begin:
                writer.wait(EARLY_WRITES)
                job.begin()
            run = self._first_run(job)
            kept = job.kept
            if self.scenario.command == "recover" and run.code != 0:
                kept += leftovers.AFTER_FAILED_RECOVERY
            if self.case is not None:
                run = self._repeat(job)
            if run.code:
                self.wrong.append(f"the same command does not complete: {first_line(run)}")
                return
            if not comes_true(job.is_done, 10):
                self.wrong.append("the command has completed, but its work is not done")
            self.wrong += records.history_faults(self.stage.workspace, self.runs)
            if job.revive:
                job.revive()
            writer = writer or stack.enter_context(self._writer(job))
            writer.change(endpoints=list(map(self.stage.url, job.members)))
            writer.wait(LEAST["writes"] // len(job.members))
            self.wrong += self._against_clients(writer.stop())
        self.wrong += self._against_members(job)
        self.is_whole = True
        self.wrong += (f"left: {line}" for line in leftovers.leftovers(self.stage, before, kept))

    def _writer(self, job: Job) -> Writer:
        _, cert, key = self.stage.identity
        identities = [(cert.parent, cert, key)]
        urls = list(map(self.stage.url, job.staying))
        serves = self.scenario.clients != "waiting"
        return Writer(self.directory / "writer", urls, identities, interval=INTERVAL, serves=serves)

    def _first_run(self, job: Job) -> Run:
        case = self.case
        held = held_run(self.stage, job.argv, case and case.boundary)
        if case is None:
            run = self._finish(held)
            self.actions = held.actions()
            return run
        with ExitStack() as repairs:
            repairs.callback(held.close)
            host = held.host_at_boundary(RUN_TIMEOUT)
            assert host is not None, f"no {case.boundary} in {held.actions()}\n{self._finish(held).out}"
            random = Random(f"{SEED} {case}")  # noqa: S311 - no secret
            struck = FAULTS[case.fault](Moment(self.stage, held, case.boundary, host, random, repairs))
            self.transcript.append(f"{case.fault}: {struck.hosts}; {case.boundary} of {host or 'the controller'}")
            held.release()
            run = self._finish(held)
            # A host that leaves concerns nobody. If all leave, the fault only matters if it has stopped the run.
            matters = run.code != 0 if job.revive else {*struck.hosts} <= {*job.members}
            if job.revive and case.fault == MEMBER_KILLED:  # The member is to stop, so only its kubelet is in the way.
                struck = struck._replace(words="kubelet")
            if matters and struck.persists():
                self.wrong += self._against_report(run, case.fault, struck)
        for name in self.stage.running:
            if self.scenario.hosts == "pods" and not self.stage.holds(name, "test -d /etc/kubernetes/stand-in"):
                nothing_is_half(self.stage.lab, name, has_expired_ca=job.has_expired_ca)
        if not job.is_intact():
            self.wrong.append("the fault has left a change half done")
        if job.revive and run.code == 0 and not job.is_done():
            self.wrong.append("the command has completed in spite of the fault, but its work is not done")
        if case.fault not in {CONTROLLER_KILLED, SSH_CUT}:
            self._let_members_return(case.fault)
        return run

    def _repeat(self, job: Job) -> Run:
        """Run the same command again. If it refuses its outdated plan, follow its advice and review a new one."""
        workspace = self.stage.workspace
        run = self._finish(HeldRun(workspace, job.argv))
        if reviews.is_outdated(run):
            self.transcript.append(reviews.review(workspace, job.argv).out)
            run = self._finish(HeldRun(workspace, job.argv))
        return run

    def _finish(self, held: HeldRun) -> Run:
        run = self.stage.workspace.finish(held.process, RUN_TIMEOUT)
        self.transcript.append(f"$ {' '.join(held.process.args)}\n{run.out}{run.err}exit code {run.code}")
        if has_crashed(run):
            self.wrong.append("a fault of the program itself")
        self.runs.append(records.witnessed(held, run))
        if self.runs[-1].is_reviewed:
            self.wrong += reviews.review_faults(self.stage.workspace, run, self.runs)
        return run

    def _against_report(self, run: Run, fault: str, struck: Struck) -> Iterator[str]:
        line = first_line(run)
        self.figures["first_line"] = line[:200]
        if self.scenario.command == "diagnose":
            if not re.search(DIAGNOSES[fault].format(*struck.hosts), run.out):
                yield f"the diagnosis does not fit the fault on {struck.hosts}: {line}"
        elif not all(re.search(name, line) for name in (*struck.hosts, struck.words)):
            yield f"the first line does not name the fault on {struck.hosts}: {line}"

    def _let_members_return(self, fault: str) -> None:
        """Wait as an operator would after a repair. Whether a member can return depends on where the run has ended."""
        stage = self.stage
        is_started = f"pgrep -x etcd || {{ test ! -e {MANIFEST} && ! systemctl is-active etcd | grep activating; }}"
        patience = RESTART_TIMEOUT if self.scenario.hosts == "kubernetes" else 15  # with Kubernetes, each member can
        comes_true(lambda: all(stage.holds(host, is_started) for host in stage.running), RESTART_TIMEOUT)
        # A member that is starting listens, but does not even tell its status until it has joined the others.
        started = [host for host in stage.running if stage.holds(host, "pgrep -x etcd")]

        def all_answer() -> bool:
            return all(stage.ask(host, "get", "any") for host in started)

        if fault == LINK_CUT:
            # etcd 3.5.16 keeps its connections through a cut, and TCP doubles its pause after each loss. So a link that
            # was cut for 30 s carries nothing for another 24 s.
            comes_true(lambda: all_answer() or not any(map(stage.is_retransmitting, started)), RETRANSMISSION_TIMEOUT)
        comes_true(all_answer, patience)

    def _against_clients(self, verdict: Verdict) -> Iterator[str]:
        judged = verdict.judgement
        counts = {"writes": sum(verdict.acknowledged.values()), "reads": verdict.reads, "swaps": verdict.swaps}
        self.figures |= counts | {"lost": len(judged.lost) + len(judged.altered), "violations": len(verdict.violations)}
        yield from (f"void: only {counts[name]} {name}" for name, least in LEAST.items() if counts[name] < least)
        if not verdict.ok:
            yield f"not linearizable, or lost: {verdict.violations[:3]} {judged.lost[:3]} {judged.altered[:3]}"
            yield f"differing: {judged.differing}; unread: {verdict.unread}"
        if self.scenario.clients == "served":
            pause = verdict.longest_gap.seconds
            self.figures |= {"pause": round(pause, 2), "may_cost_quorum": self._may_cost_quorum()}
            if pause >= OUTAGE and not self._may_cost_quorum():
                yield f"no write for {pause:.1f} s: {verdict.longest_gap}"

    def _may_cost_quorum(self) -> bool:
        """Whether the fault hits a cluster without a margin: a member is down, or the gate has just let one stop."""
        if self.case is None or self.case.fault in {CONTROLLER_KILLED, SSH_CUT}:
            return False
        side, action, _ = self.case.boundary
        return not self.scenario.has_margin or (side == "before" and action not in UNDISTURBING)

    def _against_members(self, job: Job) -> Iterator[str]:
        stage = self.stage
        stage.hosts = [*{*stage.hosts, *job.members}]
        yield from member_differences(stage, job.members)
        if not comes_true(lambda: not stage.has(job.members[0], LOCK), LEASE):
            yield "the cluster is still locked"
        self.figures["etcd"] = sorted({status["version"] for status in stage.statuses().values()})
        if self.scenario.hosts == "kubernetes":
            self.figures["kubernetes"] = [stage.lab.kubernetes_version.removeprefix("v")]


def member_differences(stage: Stage, members: Sequence[str]) -> Iterator[str]:
    """Compare the members, which may get other writes meanwhile: from API servers, and for expired leases."""

    def revisions() -> set[int]:
        return {status["header"]["revision"] for status in stage.statuses().values()}

    if not comes_true(lambda: len(revisions()) == 1, 30):
        yield f"the revisions differ: {revisions()}"
    at = f"--rev={min(revisions())}"
    hashes = {host: stage.ask(host, "endpoint", "hashkv", at)[0]["HashKV"] for host in members}
    if len({(it["hash"], it["compact_revision"]) for it in hashes.values()}) > 1:
        yield f"the hashes differ: {hashes}"
    lists = [stage.ask(host, "member", "list")["members"] for host in members]
    voters = sorted(url for member in lists[0] if not member.get("isLearner") for url in member["clientURLs"])
    if any(listed != lists[0] for listed in lists) or len(lists[0]) != len(members):
        yield f"the member lists differ: {lists}"
    if voters != sorted(map(stage.url, members)):
        yield f"the voters are {voters}"


def has_crashed(run: Run) -> bool:
    return bool(re.search("Traceback|internal error", run.out + run.err))


def first_line(run: Run) -> str:
    return run.out.partition("\n")[0] or run.err.strip().rpartition("\n")[2]
