"""One walk: kill a command, type another, follow the advice to its end, and judge the cluster and the writes."""

from __future__ import annotations

import json
import re
import shlex
import time
from contextlib import closing
from dataclasses import dataclass, field
from typing import TYPE_CHECKING, Any

from tests.faults.advice import COMMAND, change_inventory, problems
from tests.lab import apiserver
from tests.lab.workspace import MANIFEST, PROGRAM
from tests.lab.writer import Writer
from tests.steps.boundaries import HeldRun
from tests.steps.inside import DEFRAGMENTATION, held_run
from tests.steps.jobs.deployment import UPGRADE
from tests.steps.jobs.job import program, succeed
from tests.steps.losses import Restore, lost_writes
from tests.steps.pairs import COMMANDS
from tests.steps.stage import FIVE, comes_true
from tests.steps.trial import INTERVAL, RUN_TIMEOUT, first_line, has_crashed, member_differences
from tests.steps.unfinished import CLIENTS_READY, RECOVERY, STARTED_RESTORE, UNFINISHED, Cluster, lose_quorum

if TYPE_CHECKING:
    from collections.abc import Iterator, Sequence
    from pathlib import Path

    from tests.lab.verdict import Verdict
    from tests.lab.workspace import Run
    from tests.steps.pairs import Pair
    from tests.steps.stage import Stage

WRITES = 3
"""So many writes through each member come before the backup, after it, and at the end."""
MOST_REMEDIES = 8
CONFIRMATIONS = {"--yes": (), "--accept-no-margin": (), "--accept-downtime": (), "--confirm": ("example",)}
"""The options that are added if a refusal names them, with their values."""
WITHOUT_REPORT = "nornir-etcd backup check"
"""This is advised after a `nightly` that had no quorum, and so has tested no backup."""
UNFINISHED_CODES = ("cluster.unfinished", "ca.rotation")
WAY_BACK = r"nornir-etcd (restore .*--abort|upgrade .*--to )"
VERSION_NOTE = r"set etcd_version to \S+ in the inventory"
UNIT = "/etc/systemd/system/etcd.service"
STARTS_ETCD = f"pgrep -x etcd || {{ test -d /var/lib/etcd/member/wal && test -e {MANIFEST} -o -e {UNIT}; }}"
MARKS = f"""
find /etc/kubernetes /etc/systemd /var/lib/etcd -name '*.stopped' -o -name '*.moving' -o -name moving.conf \\
    -o -name 'member.replaced-*' -o -name etcd.yaml.out -o -name .defragmenting
[ ! -e {MANIFEST} ] || [ ! -e {UNIT} ] || echo 'a manifest and a unit'
"""
"""Prints what shows unfinished work on a host."""


@dataclass
class Walk:
    """A pair on its hosts.

    Attributes:
        wrong: what the judgement has found.
        figures: what was counted.
        transcript: what the runs have printed.
        restore: the one that may discard writes. It is the first or the second command: advice may only complete it.
    """

    pair: Pair
    stage: Stage
    directory: Path
    wrong: list[str] = field(default_factory=list)
    figures: dict[str, object] = field(default_factory=dict)
    transcript: list[str] = field(default_factory=list)
    restore: Restore | None = None
    _is_restore_confirmed: bool = False
    _began: float = field(default_factory=time.monotonic)

    def run(self) -> None:
        pair = self.pair
        stage = self.stage
        unfinished = UNFINISHED[pair.work]
        cluster = Cluster(stage, pair.mode, pair.size, pair.apiservers)
        unfinished.deploy(cluster)
        self._record("deployed")
        with self.writer() as writer:
            writer.wait(WRITES)
            succeed(stage, "backup create")
            writer.wait(WRITES)
            work = unfinished.begin(cluster, writer)
            writer.change(endpoints=list(map(stage.url, stage.hosts)))
            self._is_restore_confirmed = work.words.startswith("restore") or pair.command == "restore"
            self._kill(work.words)
            if pair.work == STARTED_RESTORE:
                writer.wait(WRITES)
            is_quorum_lost = pair.loses_quorum and lose_quorum(stage, writer, work.members)
            self._follow_advice(self._second_command(is_quorum_lost=is_quorum_lost))
            self.judge(writer, work.members)

    def writer(self) -> Writer:
        """Return a writer that has the controller's certificate and CAs, whichever they are at the time."""
        _, cert, key = self.stage.identity
        urls = list(map(self.stage.url, self.stage.hosts))
        return Writer(self.directory / "writer", urls, [(cert.parent, cert, key)], interval=INTERVAL)

    def _kill(self, words: str) -> None:
        boundary = self.pair.boundary
        with closing(held_run(self.stage, program(words), boundary)) as held:
            host = held.host_at_boundary(RUN_TIMEOUT)
            held.process.kill()
            run = self._finish(held)
            assert host is not None, f"no {boundary} in {held.actions()}: {first_line(run)}"
            self._record(f"killed at {boundary} of {host or 'the controller'}, after {held.actions()}")
            if boundary.action == DEFRAGMENTATION:  # otherwise the host's script completes the step
                self.stage.lab.kill(host)
                self.stage.lab.start(host)
        if boundary.side == "inside":
            assert self._marks(host), f"{host} shows no unfinished work"

    def _second_command(self, *, is_quorum_lost: bool) -> Run:
        command = self.pair.command
        must_save = command == "nightly" and any(self.stage.ask(host, "get", "any") for host in self.stage.statuses())
        backups = self._backups()
        run = self._type(shlex.split(COMMANDS[command]))
        if [refusal["code"] for refusal in refusals(run)] == ["restore.version"] and self.pair.work == "upgrade":
            # The backup is from before a minor upgrade, and the remedy is to name its release again.
            change_inventory(self.stage.workspace, f"set etcd_version to {UPGRADE[0]} in the inventory")
            run = self._type(shlex.split(COMMANDS[command]))
        outcome = run.cluster["outcome"]
        must_recover = command == "recover" and (is_quorum_lost or self.pair.work == RECOVERY)
        is_last_resort = command == "restore" or must_recover
        may_fail = command == "nightly" and not must_save
        if (outcome == "failed" and not may_fail) or (is_last_resort and refusals(run)):
            self.wrong.append(f"`{command}` does not complete: {first_line(run)}")
        if outcome == "refused" and "`nornir-etcd " not in run.out.partition("\n\n")[0]:
            self.wrong.append(f"`{command}` is refused, and names no command: {first_line(run)}")
        if must_save and self._backups() <= backups:
            self.wrong.append(f"a quorum answers, but `nightly` has saved no backup: {first_line(run)}")
        return run

    def _follow_advice(self, run: Run | None) -> None:
        """Follow the remedy of a run that was refused, and otherwise that of `verify`, until nothing is wrong."""
        useless = set()  # the commands that were typed since the last change
        for _ in range(MOST_REMEDIES + 1):
            remedy = self._next_remedy(run)
            if remedy is None:
                return
            host, command = self._choose(remedy)
            if not change_inventory(self.stage.workspace, remedy):
                assert command, f"a remedy has nothing to type: {remedy}"
                assert command not in useless, f"`{command}` has changed nothing, and is advised again"
            run = None
            if host:
                self._record(f"{host}$ {command}")
                self.stage.lab.run(host, command, timeout=60)
            elif command.startswith(WITHOUT_REPORT):
                checked = self.stage.workspace.finish(self.stage.workspace.start(*shlex.split(command)[1:]))
                self._record(f"$ {command}\n{checked.out}{checked.err}exit code {checked.code}")
                assert checked.code == 0, f"`{command}` fails: {first_line(checked)}"
            elif command:
                name, *words = shlex.split(command)
                assert name == "nornir-etcd", f"a remedy has a command without a host: {remedy}"
                if words[:2] == ["certs", "rotate-ca"]:  # It would pause, and ask for this.
                    words += CLIENTS_READY.split()
                run = self._type(words)
            if run and not any(step["status"] == "done" for step in run.cluster["plan"]):
                useless.add(command)
            else:
                useless.clear()
        raise AssertionError(f"the advice has no end after {MOST_REMEDIES} remedies")

    def _next_remedy(self, run: Run | None) -> str | None:
        for refusal in refusals(run) if run else ():
            if "`nornir-etcd " in refusal["remedy"]:
                return refusal["remedy"]
        findings = problems(self._type(["verify"]), even_as_advice=UNFINISHED_CODES)
        return findings[0]["remedy"] if findings else None

    def _choose(self, remedy: str) -> tuple[str, str]:
        """Return the host and the command of the way forward, or of the way back."""
        commands = re.findall(COMMAND, remedy) or [("", "")]
        if self.pair.goes_back and len(commands) > 1 and re.match(WAY_BACK, commands[-1][1]):
            return commands[-1]
        return commands[0]

    def _type(self, words: Sequence[str]) -> Run:
        """Run a command, add the confirmations that it asks for, and follow its note about the version."""
        words = list(words)
        for _ in range(len(CONFIRMATIONS) + 1):
            run = self._finish(HeldRun(self.stage.workspace, (str(PROGRAM), *words)))
            assert run.report.get("clusters"), f"no report: {first_line(run)}"
            # An option between backticks belongs to another command.
            remedies = " ".join(re.sub("`nornir-etcd [^`]+`", "", refusal["remedy"]) for refusal in refusals(run))
            options = [option for option in CONFIRMATIONS if option in remedies and option not in words]
            if not options:
                break
            words += [word for option in options for word in (option, *CONFIRMATIONS[option])]
        for note in run.cluster["notes"]:
            if setting := re.search(VERSION_NOTE, note):
                change_inventory(self.stage.workspace, setting[0])
        return run

    def _finish(self, held: HeldRun) -> Run:
        run = self.stage.workspace.finish(held.process, RUN_TIMEOUT)
        words = held.process.args[1:-4]
        self._record(f"$ nornir-etcd {' '.join(words)}\n{run.out}{run.err}exit code {run.code}")
        if has_crashed(run):
            self.wrong.append(f"a fault of the program itself, in `{words[0]}`")
        if words[0] == "restore":
            self._note_restore(held, run)
        return run

    def _note_restore(self, held: HeldRun, run: Run) -> None:
        if "--abort" in held.process.args:
            if run.report and run.cluster["outcome"] == "changed":
                self.restore = None
                self._is_restore_confirmed = False
            return
        replaced_at = held.start_of("replace-data")
        if self._is_restore_confirmed and self.restore is None and replaced_at is not None:
            self.restore = self.restore_of(run.cluster["restored_backup"] if run.report else "", replaced_at)

    def restore_of(self, backup: str, replaced_at: float) -> Restore:
        """Describe a restore of the backup with that ID, or else of the newest."""
        folder = self.stage.workspace.directory / "backups" / self.stage.cluster
        manifest = json.loads((folder / f"{backup or max(self._backups())}.json").read_text(encoding="utf-8"))
        return Restore(int(manifest["cluster_id"], 16), manifest["revision"], replaced_at)

    def _backups(self) -> set[str]:
        return {path.stem for path in self.stage.workspace.directory.glob(f"backups/{self.stage.cluster}/*.json")}

    def _marks(self, host: str) -> list[str]:
        return self.stage.lab.run(host, MARKS, check=False).stdout.splitlines()

    def _record(self, text: str) -> None:
        self.transcript.append(f"[{time.monotonic() - self._began:.0f} s] {text}")

    def judge(self, writer: Writer, members: Sequence[str]) -> None:
        """Stop the writer, and add to `wrong` what is wrong with the hosts and the writes."""
        stage = self.stage
        self.wrong += (f"{host}: unfinished: {mark}" for host in stage.hosts for mark in self._marks(host))
        former = [host for host in stage.hosts if host not in members]
        self.wrong += (f"{host} has left, but still starts etcd" for host in former if stage.holds(host, STARTS_ETCD))
        stage.hosts = members
        statuses = stage.statuses()
        assert statuses.keys() == set(members), f"of {members}, only {list(statuses)} answer"
        clusters = {status["header"]["cluster_id"] for status in statuses.values()}
        assert len(clusters) == 1, f"the members are in {len(clusters)} clusters"
        writer.change(endpoints=list(map(stage.url, members)))
        writer.wait(WRITES)
        self.wrong += self._against_writes(writer.stop(), *clusters)
        self.wrong += member_differences(stage, members)
        for host in FIVE[: self.pair.apiservers]:
            if not comes_true(lambda host=host: apiserver.alive(stage.lab, host), 30):
                self.wrong.append(f"{host}: the API server does not write")
        self._record("judged")

    def _against_writes(self, verdict: Verdict, cluster: int) -> Iterator[str]:
        judged = verdict.judgement
        missing = [entry.write for entry in judged.lost]
        lost = lost_writes(missing, self.restore, cluster)
        self.figures |= {
            "writes": sum(verdict.acknowledged.values()),
            "discarded": len(missing) - len(lost),
            "lost": len(lost) + len(judged.altered),
        }
        if lost or judged.altered:
            yield f"{len(lost)} writes are lost, and {len(judged.altered)} altered: {lost[:3]} {judged.altered[:3]}"
        if judged.differing or verdict.unread:
            yield f"differing: {judged.differing}; unread: {verdict.unread}"
        if verdict.violations and self.restore is None:  # no history across a restore is linearizable
            yield f"not linearizable: {verdict.violations[:3]}"


def refusals(run: Run) -> list[dict[str, Any]]:
    """Return the refusals of a run, and those of its steps."""
    return [*run.cluster["refused"], *(step["refusal"] for step in run.cluster["plan"] if step["refusal"])]
