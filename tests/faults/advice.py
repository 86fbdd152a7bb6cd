"""Types what the program advises, as its user would, until nothing is wrong any more."""

from __future__ import annotations

import re
import shlex
from typing import TYPE_CHECKING, Any

import yaml

from tests.faults.faults import wait_for
from tests.lab.workspace import OF_ANY_LAB

if TYPE_CHECKING:
    from collections.abc import Collection, Sequence

    from tests.lab.workspace import Run, Workspace

COMMAND = r"(?:on (\S+), run )?`([^`]+)`"
"""A command in a remedy, and the host that it is for; without a host it is one of ours, typed in the workspace."""
SETTING = r"(?:set (\w+) to (\S+)|raise (\w+)) in the inventory"
"""A variable with its new value, or one to raise, which is doubled."""
CONFIRMED = {
    "restore": ["--confirm", "example"],
    "recover": ["--confirm", "example"],
    "rotate-ca": ["--clients-trust-new", "--clients-use-new"],
}
"""The answer to the question that a command asks on a terminal."""
ANSWERS = {"confirm.certificates": "--yes", "confirm.repair": "--yes", "confirm.no_margin": "--accept-no-margin"}
"""The option that answers another question on a terminal, by the code of the refusal without one."""
MOST = 3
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
    (groups,) = workspace.directory.rglob("groups.yaml")
    content = yaml.safe_load(groups.read_text())
    data = content["etcd"]["data"]
    name = setting[1] or setting[3]
    former = data.get(name)
    data[name] = setting[2] or 2 * int(former)
    groups.write_text(yaml.safe_dump(content))
    return data[name] != former


class NeedsPerson(Exception):
    """The advice names no command that helps: what is left is work for a person."""


def advised(run: Run, typed: Sequence[str]) -> tuple[str, str, str] | None:
    """Return the most urgent remedy with a host and a command in it; None if nothing is wrong.

    Args:
        run: the run that shows the remedy, in a refusal or else in a finding.
        typed: the commands that did not help. Then the remedy's next one is for this case.

    Raises:
        NeedsPerson: the remedy has no command.
    """
    for one in (*run.cluster["refused"], *problems(run)):
        subject = one.get("subject") or one["host"]
        remedy = re.sub(r"run (`[^`]+`) on the host", rf"on {subject}, run \1", one["remedy"])
        commands = [pair for pair in re.findall(COMMAND, remedy) if pair[0] or pair[1].startswith("nornir-etcd")]
        if not commands or one["remedy"].startswith("1. "):
            raise NeedsPerson(f"{one['code']}: {one['remedy']}\n{typed}\n{run.out}")
        host, command = next((pair for pair in commands if pair[1] not in typed), commands[-1])
        return one["remedy"], host, command
    return None


def follow(workspace: Workspace, run: Run) -> list[str]:
    """Type what a run advises, then what its refusal or `verify` advises, until nothing is wrong. Return the commands.

    Raises:
        NeedsPerson: the last advice is work for a person.
    """
    typed: list[str] = []
    shown = [run.out]
    while (advice := advised(run, typed)) is not None:
        remedy, host, command = advice
        is_changed = change_inventory(workspace, remedy)
        assert len(typed) < MOST, "\n".join([f"more than {typed}", *shown])
        assert is_changed or typed[-1:] != [command], "\n".join([f"`{command}` advises itself", *shown])
        typed.append(command)
        if "wait up to 5 min for the kubelet" in remedy:
            _await_members(workspace, run)
        if host:  # The same command on several hosts counts once.
            texts = " ".join(one["remedy"] for one in run.cluster["refused"])
            for each in {host, *(name for name, other in re.findall(COMMAND, texts) if name and other == command)}:
                workspace.lab.run(each, command, timeout=60)
        is_repeated = bool(host and run.cluster["refused"] and typed[1:])
        typed += typed[-2:-1] if is_repeated else []
        if is_repeated or not host:
            run = _type(workspace, typed[-1])
            shown.append(run.out + run.err)
        if (host and not is_repeated) or not run.report or not run.cluster["refused"]:
            run = workspace.run("verify")
            shown.append(run.out)
    assert all(member["healthy"] for member in run.cluster["members"]), run.out
    return typed


def _await_members(workspace: Workspace, run: Run) -> None:
    for name in (member["name"] for member in run.cluster["members"]):
        wait_for(lambda name=name: workspace.lab.run(name, "ss -Hltn sport = 2379").stdout, f"{name} listens", 300)


def _type(workspace: Workspace, command: str) -> Run:
    """Run one of our commands, and answer its questions with yes."""
    _, *words = shlex.split(command)
    words += [answer for word in words[:2] for answer in CONFIRMED.get(word, ())]
    words = [_cluster_name(workspace) if word == "example" else word for word in words]
    run = workspace.run(*words)
    codes = {refusal["code"] for refusal in run.cluster["refused"]} if run.report else set()
    return workspace.run(*words, *(ANSWERS[code] for code in codes)) if codes and codes <= set(ANSWERS) else run


def _cluster_name(workspace: Workspace) -> str:
    return next(path.name for path in (workspace.directory / "certs").iterdir() if path.is_dir())
