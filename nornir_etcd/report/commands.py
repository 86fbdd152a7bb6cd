"""Finds the commands in a text, and breaks them into lines that a shell reads as one."""

import re

WIDTH = 120
"""Columns of a report that is wrapped."""
_QUOTED = r"""'[^']*'|"(?:\\.|[^"\\])*"|\\."""
ARGUMENTS = rf"""(?:{_QUOTED}|[^`'"\\])+"""
"""The text of a command. A backtick between quotes belongs to a name, and does not end it."""
COMMANDS = rf"`{ARGUMENTS}`(?: `{ARGUMENTS}`)*"
"""A command between backticks, or several in a row."""
SHELL_WORD = rf"(?:{_QUOTED}|[^ ])+"
_OPTION_OR_WORD = rf"(?:--?[a-z-]+ (?!-))?{SHELL_WORD}"


def command_parts(text: str) -> list[tuple[str, list[str]]]:
    """Return each part of a text with the commands that follow it. The last part has none."""
    parts = re.split(f"({COMMANDS})", text)
    commands = [re.findall(f"`({ARGUMENTS})`", part) for part in parts[1::2]]
    return list(zip(parts[::2], [*commands, []], strict=True))


def continued_lines(command: str, width: int) -> list[str]:
    """Return a command as lines that end with a backslash. A word stays whole, even if it is longer than a line."""
    from rich.cells import cell_len  # noqa: PLC0415 - only reports that are shown need rich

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
