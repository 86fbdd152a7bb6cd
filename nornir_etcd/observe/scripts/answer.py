"""Splits the output of the script that reads a host into parts. Pure: no I/O."""

import re
from collections.abc import Callable
from typing import NamedTuple, TypeVar

from nornir_etcd.unknown import NOT_READ, Maybe, Unknown

T = TypeVar("T")

_END = r"(\S+) (\d{1,3})"


class CommandOutput(NamedTuple):
    """The output of one command in the script."""

    code: int
    stdout: str
    stderr: str


class HostOutput(dict[str, CommandOutput]):
    """The output of the commands by the names of their parts. A missing part reads like a command that failed."""

    def __missing__(self, name: str) -> CommandOutput:
        return CommandOutput(1, "", "")

    def read(self, name: str, parse: Callable[[str], T], subject: str = "") -> Maybe[T]:
        """Return the parsed content of a part; unknown, with the reason, if it is missing, failed or cannot be parsed.

        Args:
            name: name of the part.
            parse: parses the output; raises ValueError if it is invalid.
            subject: name of the content, for the reason.
        """
        if name not in self:
            return NOT_READ
        output = self[name]
        try:
            if not output.code:
                return parse(output.stdout)
            reason = (output.stderr.splitlines() or [f"{name}: exit code {output.code}"])[-1]
        except ValueError as error:
            reason = str(error)
        return Unknown(f"{subject} could not be read: {reason}" if subject else reason)


def split(text: str, token: str) -> HostOutput:
    """Return the complete parts. Scans the text only once, because a host may print any number of markers."""
    outputs = HostOutput()
    begun = ""
    stdout = ""
    for piece in text.split(f"\n{token} ")[1:]:
        marker, _, content = piece.partition("\n")
        word, _, name = marker.partition(" ")
        if word == "begin":
            begun = name
            stdout = content
        elif (end := re.fullmatch(_END, name)) and end[1] == begun:
            outputs[begun] = CommandOutput(int(end[2]), stdout, content.strip())
    return outputs
