"""Splits the output of the script that reads a host into parts."""

import re
import zlib
from collections.abc import Callable
from typing import NamedTuple, TypeVar

from nornir_etcd.unknown import NOT_READ, Maybe, Unknown

T = TypeVar("T")

_END = r"(\S+) (\d{1,3})"
_GZIP_MARK = b"\x1f\x8b"  # RFC 1952, 2.3.1
_MOST_BYTES = 16 * 2**20  # as for the output of any script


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


def packed(script: str) -> str:
    """Return a script that prints the output of another one in few packets, compressed if the host has gzip.

    Otherwise, each of some hundred lines is a packet, which sshd encrypts and paramiko decrypts. And a new TCP
    connection sends only 14 KB before it waits for a round trip (RFC 6928).
    """
    pack = "if command -v gzip >/dev/null; then GZIP='' gzip; else dd obs=65536 2>/dev/null || cat; fi"
    return f"{{\n{script}\n}} | {pack}"


def unpacked(stdout: bytes) -> str:
    """Return what the script in `packed` has printed: as far as it arrived, and nothing if it is damaged."""
    if stdout.startswith(_GZIP_MARK):
        try:
            stdout = zlib.decompressobj(zlib.MAX_WBITS | 16).decompress(stdout, _MOST_BYTES)
        except zlib.error:
            return ""
    return stdout.decode(errors="replace")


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
