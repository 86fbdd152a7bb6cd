"""Finds the shell commands in a message, and wraps long commands so that they can still be pasted into a shell."""

import re

from rich.cells import cell_len

WRAP_COLUMNS = 120
"""The width, in terminal columns, at which reports and commands are wrapped."""
_QUOTED = r"""'[^']*'|"(?:\\.|[^"\\])*"|\\."""
ARGUMENTS = rf"""(?:{_QUOTED}|[^`'"\\])+"""
"""The pattern for the text of a command. A backtick between quotes belongs to a name, and does not end the command."""
COMMANDS = rf"`{ARGUMENTS}`(?: `{ARGUMENTS}`)*"
"""The pattern for a command between backticks, or for several such commands in a row."""
SHELL_WORD = rf"(?:{_QUOTED}|[^ ])+"
_OPTION_OR_WORD = rf"(?:--?[a-z-]+ (?!-))?{SHELL_WORD}"


def command_parts(text: str) -> list[tuple[str, list[str]]]:
    """Split a message into pairs of prose and the backticked commands that follow it. The last pair has no command."""
    parts = re.split(f"({COMMANDS})", text)
    commands = [re.findall(f"`({ARGUMENTS})`", part) for part in parts[1::2]]
    return list(zip(parts[::2], [*commands, []], strict=True))


def continued_lines(command: str, width: int) -> list[str]:
    """Wrap a shell command into lines that are continued with backslashes. A word is never split, however long."""
    words: list[str] = []
    for option in re.findall(_OPTION_OR_WORD, command):
        words += [option] if cell_len(f"  {option} \\") <= width else re.findall(SHELL_WORD, option)
    lines = words[:1]
    for word in words[1:]:
        if cell_len(f"{lines[-1]} {word} \\") <= width:
            lines[-1] += f" {word}"
        else:
            lines[-1] += " \\"
            lines.append(f"  {word}")
    return lines
