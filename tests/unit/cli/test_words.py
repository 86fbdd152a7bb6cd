"""Options that are repeated, empty or have a ~, for every command."""

from __future__ import annotations

import sys
from typing import TYPE_CHECKING, Any

import pytest
from typer.core import TyperOption
from typer.main import get_command

from nornir_etcd.cli.main import app
from nornir_etcd.cli.words import preprocess_arguments
from tests.mentions import Mentions
from tests.unit.program import PROGRAM, RUNBOOKS, run

if TYPE_CHECKING:
    from collections.abc import Iterator
    from pathlib import Path


@pytest.fixture
def workspace(tmp_path: Path) -> Path:
    """A workspace with one member, to which no test connects."""
    config = "inventory: {plugin: SimpleInventory, options: {host_file: hosts.yaml, group_file: groups.yaml}}\n"
    files = {
        "config.yaml": config,
        "hosts.yaml": "m: {hostname: 127.0.0.1, groups: [etcd]}\n",
        "groups.yaml": "etcd: {}",
    }
    for name, text in files.items():
        (tmp_path / name).write_text(text, encoding="utf-8")
    return tmp_path


def options_with_values(command: Any, path: tuple[str, ...] = ()) -> Iterator[tuple[tuple[str, ...], Any]]:
    yield from ((path, option) for option in command.params if isinstance(option, TyperOption) and not option.is_flag)
    if hasattr(command, "commands"):
        context = command.make_context("", [], resilient_parsing=True)
        for name in command.list_commands(context):
            yield from options_with_values(command.resolve_command(context, [name])[1], (*path, name))


@pytest.mark.costly
def test_every_list_can_be_repeated_and_every_other_option_warns() -> None:
    single: dict[tuple[str, ...], list[str]] = {}
    for path, option in options_with_values(get_command(app)):
        assert option.multiple or not str(option.metavar).endswith("..."), (path, option.name)
        if not option.multiple:
            single.setdefault(path, []).append(max(option.opts, key=len))
    assert {("lab", "up"), ("backup", "create"), ("safe-to-stop",), ("certs",)} <= single.keys()
    for path, names in single.items():
        loud = [name for name in names if name != "--only-changes"]
        words = [word for name in loud for word in (name, "1", f"{name}=2")]
        warnings = preprocess_arguments(app, [*path, *words]).warnings
        assert warnings == [Mentions(f"{name}:", "'1', '2'", "last") for name in loud]


@pytest.mark.parametrize(
    ("words", "start"),
    [
        (["adopt", "-p22", "--port", "23"], "--port: expected one value"),
        (["deploy", "--set", "a=1", "--set", "a=2", "--set", "b=1"], "--set a: set more than once"),
        (["deploy", "--hosts", ""], "--hosts: the value is empty"),
        (["images", "load", "--hosts=,"], "--hosts: the value is empty"),
        (["restore", "--backup="], "--backup: the value is empty"),
        (["init", "nas:/etcd"], "'nas:/etcd' is a folder on this machine"),
    ],
)
def test_what_has_no_effect_or_another_one_is_a_warning(words: list[str], start: str) -> None:
    (warning,) = preprocess_arguments(app, words).warnings
    assert warning.startswith(start)


@pytest.mark.parametrize(
    "words",
    [
        ["upgrade", "--to", "3.5.30", "--to=3.5.30", "-v", "-v", "--set", "a=1", "--set", "a=1"],
        ["verify", "--quiet", "--config", "a", "--config", "b"],
        ["lab", "ssh", "node-1", "ls", "~/a", "--name", "a", "--name", "b"],
        ["no-such-command", "-v"],
        ["verify", "-x", "--config"],
    ],
)
def test_other_command_lines_are_left_as_they_are(words: list[str]) -> None:
    assert preprocess_arguments(app, words) == (words, [])


def test_the_home_folder_is_expanded_in_paths_only(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("HOME", "/home/me")
    words = preprocess_arguments(app, ["usage", "--output=~/a.json", "--from", "~/db", "--hosts", "~"]).words
    assert words == ["usage", "--output=/home/me/a.json", "--from", "/home/me/db", "--hosts", "~"]
    assert preprocess_arguments(app, ["init", "~/etcd"]).words == ["init", "/home/me/etcd"]


@pytest.mark.costly
@pytest.mark.parametrize(
    "command",
    [
        *((PROGRAM, *words.split()) for words in ("deploy", "backup create", "hosts trust", "images load --from .")),
        (sys.executable, str(RUNBOOKS / "verify.py")),
    ],
    ids=lambda command: command[1].rpartition("/")[2],
)
def test_no_host_of_a_repeated_option_is_dropped(workspace: Path, command: tuple[str, ...]) -> None:
    done = run(*command, "--hosts", "a,b", "--hosts", "c d", cwd=workspace)
    assert [line.split()[2] for line in done.err.splitlines()] == ["a", "b", "c", "d"]
    assert done.code == 2


@pytest.mark.costly
@pytest.mark.parametrize("command", [("verify",), ("safe-to-stop", "m")])
def test_no_endpoint_of_a_repeated_option_is_dropped(workspace: Path, command: tuple[str, ...]) -> None:
    done = run(PROGRAM, *command, "--endpoints", "a_", "--endpoints", "b_", "--cacert", "none", cwd=workspace)
    assert [line.split()[-1] for line in done.err.splitlines()[:2]] == ["'a_'", "'b_'"]


@pytest.mark.costly
def test_the_last_value_counts_after_its_warning(workspace: Path) -> None:
    settings = ("--set", "registry=registry.k8s.io", "--set", "registry_project=")
    done = run(PROGRAM, "images", "list", "--config", "none", "--config", "config.yaml", *settings, cwd=workspace)
    assert done.err == Mentions("warning: --config:", "'none', 'config.yaml'", "last", lines=1)
    assert (done.code, done.out.split()[2]) == (0, "registry.k8s.io/etcd:3.5.16-0")


def test_too_many_processes_are_one_line(workspace: Path) -> None:
    done = run(PROGRAM, "verify", "--processes", "99999999999", cwd=workspace)
    assert (done.code, done.err) == (2, Mentions("error: --processes:", "10000", "99999999999", lines=1))


@pytest.mark.costly
def test_a_terminal_without_a_width_gets_the_output(tmp_path: Path) -> None:
    assert "member.version" in run(PROGRAM, "checks", cwd=tmp_path, env={"COLUMNS": "0"}).out
