"""A new user who types another tool's word, or has no workspace yet, learns which command to use."""

import re
from pathlib import Path

import pytest

from docs.generator.commands import all_commands
from nornir_etcd.cli.suggestions import WORDS_BY_COMMAND
from tests.mentions import Mentions
from tests.unit.advice import unknown_words
from tests.unit.program import PROGRAM, run

pytestmark = pytest.mark.costly

REQUIRED = {
    "init": ["copy", "--to-verify"],
    "safe-to-stop": ["node-1"],
    "images push": ["--from", "."],
    "images load": ["--from", "."],
}


@pytest.mark.parametrize(
    ("typed", "commands"),
    [
        ("status -v", ["verify", "members status", "certs status"]),
        ("renew", ["certs renew"]),
        ("snapshot", ["backup create"]),
        ("snapshot save a.db", ["backup create"]),
        ("snapshot restore a.db", ["restore"]),
        ("defrag --cluster", ["maintain"]),
        ("endpoint health", ["verify"]),
        ("member list", ["members status"]),
        ("members add a", ["members apply"]),
        ("certs check-expiration", ["certs status"]),
        ("backup restore", ["restore"]),
        ("runbooks/verify.py", ["run runbooks/verify.py"]),
        ("verfy", ["verify"]),
        ("backup defrag", []),
    ],
)
def test_an_unknown_command_gets_suggestions(tmp_path: Path, typed: str, commands: list[str]) -> None:
    done = run(PROGRAM, *typed.split(), cwd=tmp_path)
    assert done.code == 2
    assert re.findall("'(?:nornir-etcd )?(.*?)'", done.err.partition("Did you mean")[2]) == commands


def test_every_suggestion_exists() -> None:
    assert not [name for name in WORDS_BY_COMMAND.keys() - {"--help"} if unknown_words(f"nornir-etcd {name}")]


def test_every_command_outside_a_workspace_names_init_and_adopt(tmp_path: Path) -> None:
    (tmp_path / "config.toml").touch()
    for command in all_commands():
        if any(parameter.name == "config" for parameter in command.parameters):
            done = run(PROGRAM, *command.name.split(), *REQUIRED.get(command.name, ()), cwd=tmp_path)
            expected = Mentions("nornir-etcd init", "nornir-etcd adopt", "--config", lines=1)
            assert (done.code, done.err) == (2, expected), command.name
