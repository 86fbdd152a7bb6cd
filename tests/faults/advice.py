"""Types what the program advises, as its user would, until nothing is wrong any more."""

from __future__ import annotations

import re
import shlex
from typing import TYPE_CHECKING, Any

import yaml

from tests.lab.workspace import OF_ANY_LAB

if TYPE_CHECKING:
    from collections.abc import Collection, Sequence

    from tests.lab.workspace import Run, Workspace

COMMAND = r"(?:on (\S+), run )?`([^`]+)`"
"""A command in a remedy, and the host that it is for; without a host it is one of ours, typed in the workspace."""
SETTING = r"(?:set (\w+) to (\S+)|raise (\w+)) in the inventory"
"""A variable with its new value, or one to raise, which is doubled."""
CONFIRMED = {"restore": ["--confirm", "example"], "recover": ["--confirm", "example"]}
"""The answer to the question that a command asks on a terminal."""
MOST = 6
"""Remedies that are followed one after the other. A fault that needs more is not advised on."""


def problems(run: Run, even_as_advice: Collection[str] = ()) -> list[dict[str, Any]]:
    """Return the findings to act on, the most urgent first. Of the severity advice, only those with these codes."""
    wrong = [
        one
        for one in run.cluster["findings"]
        if one["severity"] != "ok" and not one["waiver"] and not one["cause"]
        if one["severity"] != "advice" or one["code"] in even_as_advice
        if (one["severity"], one["code"]) not in {("warning", code) for code in OF_ANY_LAB}
    ]
    return sorted(wrong, key=lambda one: ("critical", "unknown", "warning", "advice").index(one["severity"]))


def change_inventory(workspace: Workspace, advice: str) -> bool:
    """Change the variable that a remedy or a note names, if any. Return whether the inventory has changed."""
    setting = re.search(SETTING, advice)
    if setting is None:
        return False
    groups = workspace.directory / "groups.yaml"
    content = yaml.safe_load(groups.read_text())
    data = content["etcd"]["data"]
    name = setting[1] or setting[3]
    former = data.get(name)
    data[name] = setting[2] or 2 * int(former)
    groups.write_text(yaml.safe_dump(content))
    return data[name] != former


def advised(run: Run, typed: Sequence[str]) -> tuple[str, str, str] | None:
    """Return the most urgent remedy with a host and a command in it; None if nothing is wrong.

    Args:
        run: the run that shows the remedy.
        typed: the commands that did not help. Then the remedy's next one is for this case.
    """
    for one in problems(run):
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
        change_inventory(workspace, remedy)
        if host:
            workspace.lab.run(host, command, timeout=60)
        else:
            program, *words = shlex.split(command)
            assert program == "nornir-etcd", command
            workspace.run(*words, *CONFIRMED.get(words[0], ()))
        run = workspace.run("verify")
    assert [member["healthy"] for member in run.cluster["members"]] == [True] * len(workspace.lab.nodes), run.out
    return typed
