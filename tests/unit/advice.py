"""These helpers find the commands that a message advises, and check that the program knows their words."""

from __future__ import annotations

import shlex

import typer

from nornir_etcd.cli.main import app

OWN = r"`(nornir-etcd [\w{][^`]*)`"


def unknown_words(line: str) -> list[str]:
    """Return the words of a command line that the program does not know."""
    command = typer.main.get_command(app)
    context = typer.Context(command)
    wrong = []
    words = iter(shlex.split(line)[1:])
    for word in words:
        if command.name == "run":  # The remaining words belong to the script.
            break
        if word.startswith("-"):
            name = word.partition("=")[0]
            option = next((one for one in command.params if name in (*one.opts, *one.secondary_opts)), None)
            if option is None:
                wrong.append(word)
            elif "=" not in word and not getattr(option, "is_flag", False):
                next(words, None)
        elif found := getattr(command, "get_command", lambda *_: None)(context, word):
            command = found
        elif not [one for one in command.params if one.param_type_name == "argument"]:
            wrong.append(word)
    return wrong
