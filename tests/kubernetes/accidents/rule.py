"""The rule of `undelete`: every difference is gone, or the report names it with what to do.

Exit code 0 means that nothing which was asked for is missing, apart from what is skipped by design.
"""

from __future__ import annotations

import base64
import json
import os
import re
import shlex
from dataclasses import dataclass, field
from itertools import islice
from typing import TYPE_CHECKING, Any

import yaml

from nornir_etcd.plan.undelete.grants import MAY_BE_REVOKED
from tests.forked import Forked
from tests.kubernetes.accidents.comparison import MISSING, Name, ancestors, differences, has_finished
from tests.lab.workspace import PROGRAM

if TYPE_CHECKING:
    from tests.kubernetes.accidents.admin import Admin
    from tests.kubernetes.accidents.comparison import Objects
    from tests.lab.workspace import Run, Workspace

MAX_COLUMNS = 120
MIN_SECRET_BYTES = 16
"""A shorter value, such as `true`, may be in any output."""
MAX_COMMANDS = 12
"""If there are more remedies than this, nobody would follow them, or they lead in a circle."""


def run_undelete(workspace: Workspace, *words: str) -> Run:
    """Run the command without COLUMNS, which would fold lines of any length."""
    directory = workspace.directory
    report = directory / "report.json"
    report.unlink(missing_ok=True)
    environment = {name: value for name, value in os.environ.items() if name != "COLUMNS"}
    command = (str(PROGRAM), "undelete", *words, "--confirm", "etcd", "--output", str(report))
    run = workspace.finish(Forked(command, directory, environment, directory / "out", directory / "err"), 600)
    print(f"$ nornir-etcd undelete {shlex.join(words)}\n{run.out}{run.err}[exit {run.code}]")  # noqa: T201 - evidence
    return run


def output_faults(run: Run, *states: Objects) -> list[str]:
    """Return the Secrets that a run shows, and its widest line if that is too wide."""
    text = "".join((run.out + run.err + json.dumps(run.report)).split()).encode()
    faults = []
    secrets = [(name, body) for objects in states for name, body in objects.items() if name.resource == "secrets"]
    for name, body in secrets:
        for encoded in body.get("data", {}).values():
            value = b"".join(base64.b64decode(encoded).split())
            if len(value) >= MIN_SECRET_BYTES and (value in text or encoded.encode() in text):
                faults.append(f"{name}: the output shows its content")
    widest = max(run.out.splitlines(), key=len, default="")
    if len(widest) > MAX_COLUMNS:
        faults.append(f"a line has {len(widest)} columns: {' '.join(widest.split())}")
    return faults


def rows_of(run: Run) -> list[Any]:
    assert run.report, run.out + run.err
    return run.cluster["objects"]


def row_of(name: Name, run: Run) -> Any:
    """Return the row of an object, or an empty one."""
    resources = (name.resource, f"{name.resource}.{name.group}")
    for row in rows_of(run):
        if row["resource"] in resources and (row["namespace"], row["name"]) == (name.namespace, name.name):
            return row
    return {"state": "", "reason": "", "remedy": "", "differences": [], "other_states": []}


def commands_in(run: Run, words: str) -> list[str]:
    """Return the arguments of each `undelete` that a remedy recommends: a whole command, or options for this one."""
    commands = []
    for row in rows_of(run):
        remedy = row["remedy"]
        if whole := re.findall(r"`nornir-etcd undelete ([^`]+)`", remedy):
            commands += whole
        elif time := re.search(r"--at [0-9][0-9T:.+-]+Z?", remedy):
            commands.append(f"{words} {time[0]} --to-folder earlier")  # The newest state exists by now.
        elif options := re.search(r"`(--[^`]+)`", remedy):
            commands.append(f"{words} {options[1]}")
    return list(dict.fromkeys(commands))


@dataclass
class Trial:
    """Undoes one accident as a user would, and collects all that is against the rule.

    Attributes:
        before: the objects before the accident.
        requested: those that the first command asks for, with their dependents.
        remade: the objects that were made again since, whether they still exist or not.
    """

    admin: Admin
    workspace: Workspace
    before: Objects
    requested: set[Name]
    remade: Objects = field(default_factory=dict)
    faults: list[str] = field(default_factory=list)
    runs: list[Run] = field(default_factory=list)
    _first_unnamed: dict[Name, list[str]] = field(default_factory=dict, init=False)

    def _run(self, words: str) -> Run:
        run = run_undelete(self.workspace, *shlex.split(words))
        self.runs.append(run)
        self.faults += output_faults(run, self.before, self.remade)
        return run

    def _causes(self, name: Name, changes: dict[Name, list[str]]) -> set[Name]:
        """Return the objects whose rows can explain a difference: itself, what it cannot exist without, its claim."""
        if changes[name] == MISSING:
            return {parent for parent in ancestors(name, self.before) if changes.get(parent) == MISSING}
        causes = {name}
        is_released = all(re.search(r"claimRef|\.status", path) for path in changes[name])
        if name.resource == "persistentvolumes" and is_released:
            claim = self.before[name]["spec"]["claimRef"]
            causes.add(Name("persistentvolumeclaims", "", claim["namespace"], claim["name"]))
        return causes

    def changes(self, after: Objects) -> dict[Name, list[str]]:
        """Return the differences, without what had finished and is reported as left out."""
        changes = differences(self.before, after)
        for name, body in self.before.items():
            if has_finished(body) and name in after and after[name]["metadata"]["uid"] != body["metadata"]["uid"]:
                changes[name] = ["(it had finished, and was created again)"]
            elif has_finished(body) and any(row_of(name, run)["state"] == "left-out" for run in self.runs):
                changes = {
                    other: fields
                    for other, fields in changes.items()
                    if fields != MISSING or name not in ancestors(other, self.before)
                }
        return changes

    def unnamed(self, after: Objects) -> dict[Name, list[str]]:
        """Return the differences for which no report has a remedy."""
        changes = self.changes(after)
        return {
            name: fields
            for name, fields in changes.items()
            if not any(self._has_remedy(cause, after) for cause in self._causes(name, changes))
        }

    def _has_remedy(self, name: Name, after: Objects) -> bool:
        """A row only counts if it is right about whether the object exists."""
        rows = (row_of(name, run) for run in self.runs)
        return any(row["remedy"] and (row["state"] in {"created", "exists"}) == (name in after) for row in rows)

    def _missing(self, after: Objects) -> list[Name]:
        """An object that may have been revoked is skipped by design. Its remedy must bring it back."""
        missing = (name for name, fields in self.changes(after).items() if fields == MISSING and name in self.requested)
        return [name for name in missing if row_of(name, self.runs[0])["reason"] != MAY_BE_REVOKED]

    def undelete(self, words: str) -> Objects:
        """Run the first command, and return the objects afterwards."""
        run = self._run(words)
        self.admin.objects_when(lambda now: not self.unnamed(now) and (run.code != 0 or not self._missing(now)))
        after = self.admin.settled_objects()
        self._first_unnamed = self.unnamed(after)
        self.faults += [f"{name}: not named: {', '.join(fields)}" for name, fields in self._first_unnamed.items()]
        missing = self._missing(after)
        if (run.code == 0) == bool(missing):
            self.faults.append(f"exit code {run.code}, and missing: {', '.join(map(str, missing)) or 'nothing'}")
        changes = self.changes(after)
        for name, body in self.before.items():
            row = row_of(name, run)
            if row["differences"] and name not in changes:
                self.faults.append(f"{name}: equal, but reported to differ in {row['differences']}")
            if name.resource == "persistentvolumeclaims" and row["state"] == "exists" and name in changes:
                volume = body["spec"].get("volumeName", "")
                if volume not in row["reason"] + row["remedy"]:
                    self.faults.append(f"{name}: the report does not say that its data is on {volume}")
        return after

    def repeat(self, words: str, after: Objects) -> None:
        """Run the first command again, which must change nothing."""
        run = self._run(words)
        self.runs.pop()  # The user has seen only the first report.
        if run.code != self.runs[0].code or any(row["state"] == "created" for row in rows_of(run)):
            self.faults.append(f"the second run is {run.cluster['outcome']}, with exit code {run.code}")
        for name, fields in differences(after, self.admin.objects()).items():
            self.faults.append(f"{name}: changed by the second run: {', '.join(fields)}")

    def follow_remedies(self, first: str) -> Objects:
        """Run every `undelete` that the first one leads to. Afterwards only what was made again may differ."""
        commands = commands_in(self.runs[0], first)
        files = []
        for words in islice(commands, MAX_COMMANDS):
            run = self._run(words)
            if run.code != 0:
                self.faults.append(f"the remedy `{words}` has exit code {run.code}")
            elif folder := re.search(r"--to-folder (\S+)", words):
                files += self._written(folder[1], words, run)
            else:
                if not any(row["state"] in {"created", "exists", "planned"} for row in rows_of(run)):
                    self.faults.append(f"the remedy `{words}` brings nothing back")
                commands += [further for further in commands_in(run, words) if further not in commands]
        if len(commands) > MAX_COMMANDS:
            self.faults.append(f"the remedies have {len(commands)} commands; not run: {commands[MAX_COMMANDS:]}")
        after = self.admin.objects_when(lambda now: self._lasting(now).keys() <= self._first_unnamed.keys())
        for name, fields in self._lasting(after).items():
            if fields != self._first_unnamed.get(name):
                self.faults.append(f"{name}: still differs after the remedies: {', '.join(fields)}")
        for name in self.remade.keys() & self.before.keys() & after.keys():
            reachable = [body.get("data") for body in (after[name], *files)]
            if name.resource == "secrets" and self.before[name]["data"] not in reachable:
                self.faults.append(f"{name}: no remedy leads to its former content")
        return after

    def _lasting(self, after: Objects) -> dict[Name, list[str]]:
        changes = self.changes(after)
        unnamed = self.unnamed(after)
        return {
            name: fields
            for name, fields in changes.items()
            if fields == MISSING or name in unnamed or self._causes(name, changes).isdisjoint(self.remade)
        }

    def _written(self, folder: str, words: str, run: Run) -> list[Any]:
        """Return the objects in the files that a remedy has written."""
        if not any(row["state"] == "written" for row in rows_of(run)):
            self.faults.append(f"the remedy `{words}` writes nothing")
        return [yaml.safe_load(path.read_text()) for path in (self.workspace.directory / folder).glob("*.yaml")]
