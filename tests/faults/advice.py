"""Types what the program advises, as its user would, until nothing is wrong any more."""

from __future__ import annotations

import re
import shlex
from typing import TYPE_CHECKING

import yaml

from tests.lab.workspace import OF_ANY_LAB

if TYPE_CHECKING:
    from collections.abc import Sequence

    from tests.lab.workspace import Run, Workspace

COMMAND = r"(?:on (\S+), run )?`([^`]+)`"
"""A command in a remedy, and the host that it is for; without a host it is one of ours, typed in the workspace."""
SETTING = r"(?:set (\w+) to (\S+)|raise (\w+)) in the inventory"
"""A variable with its new value, or one to raise, which is doubled."""
CONFIRMED = {"restore": ["--confirm", "example"], "recover": ["--confirm", "example"]}
"""The answer to the question that a command asks on a terminal."""
MOST = 6
"""Remedies that are followed one after the other. A fault that needs more is not advised on."""


def advised(run: Run, typed: Sequence[str]) -> tuple[str, str, str] | None:
    """Return the most urgent remedy with a host and a command in it; None if nothing is wrong.

    Args:
        run: the run that shows the remedy.
        typed: the commands that did not help. Then the remedy's next one is for this case.
    """
    (cluster,) = run.report["clusters"]
    wrong = [
        one
        for one in cluster["findings"]
        if one["severity"] not in {"ok", "advice"} and not one["waiver"] and not one["cause"]
        if (one["severity"], one["code"]) not in {("warning", code) for code in OF_ANY_LAB}
    ]
    wrong.sort(key=lambda one: ("critical", "unknown", "warning").index(one["severity"]))
    for one in wrong:
        commands = re.findall(COMMAND, one["remedy"])
        assert commands, (one["code"], one["message"], one["remedy"])
        host, command = next((pair for pair in commands if pair[1] not in typed), commands[-1])
        return one["remedy"], host, command
    return None


def follow(workspace: Workspace, run: Run) -> list[str]:
    """Type what a run advises, and then what `verify` advises, until nothing is wrong; return what was typed."""
    typed: list[str] = []
    while (advice := advised(run, typed)) is not None:
        remedy, host, command = advice
        assert len(typed) < MOST, f"{typed}\n{run.out}"
        typed.append(command)
        if setting := re.search(SETTING, remedy):
            groups = workspace.directory / "groups.yaml"
            content = yaml.safe_load(groups.read_text())
            data = content["etcd"]["data"]
            data[setting[1] or setting[3]] = setting[2] or 2 * int(data[setting[3]])
            groups.write_text(yaml.safe_dump(content))
        if host:
            workspace.lab.run(host, command, timeout=60)
        else:
            program, *words = shlex.split(command)
            assert program == "nornir-etcd", command
            workspace.run(*words, *CONFIRMED.get(words[0], ()))
        run = workspace.run("verify")
    assert [member["healthy"] for member in run.cluster["members"]] == [True] * len(workspace.lab.nodes), run.out
    return typed
