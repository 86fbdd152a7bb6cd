"""Splits the output of the survey script into named parts, one for each command."""

import re
import zlib
from collections.abc import Callable
from typing import NamedTuple

from nornir_etcd.unknown import NOT_READ, Maybe, Unknown

_END_MARKER = r"(\S+) (\d{1,3})"
_GZIP_MARK = b"\x1f\x8b"  # RFC 1952, 2.3.1
_MAX_OUTPUT_BYTES = 16 * 2**20  # The output of any other script has the same limit.


class CommandOutput(NamedTuple):
    """The output of one command in the script."""

    code: int
    stdout: str
    stderr: str


class HostOutput(dict[str, CommandOutput]):
    """The output of the commands by the names of their parts. A missing part reads like a command that failed."""

    def __missing__(self, name: str) -> CommandOutput:
        return CommandOutput(1, "", "")

    def read[T](self, name: str, parse: Callable[[str], T], subject: str = "") -> Maybe[T]:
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


def with_packed_output(script: str) -> str:
    """Wrap a script so that its output is sent in few packets, compressed if the host has gzip.

    Otherwise, each of several hundred lines is a packet, which sshd encrypts and paramiko decrypts. Also, a new TCP
    connection sends only 14 KB before it waits for a round trip (RFC 6928).
    """
    pack = "if command -v gzip >/dev/null; then GZIP='' gzip; else dd obs=65536 2>/dev/null || cat; fi"
    return f"{{\n{script}\n}} | {pack}"


def unpack_output(stdout: bytes) -> str:
    """Decompress the output of a `with_packed_output` script as far as it arrived. Damaged output becomes empty."""
    if stdout.startswith(_GZIP_MARK):
        try:
            stdout = zlib.decompressobj(zlib.MAX_WBITS | 16).decompress(stdout, _MAX_OUTPUT_BYTES)
        except zlib.error:
            return ""
    return stdout.decode(errors="replace")


def split(text: str, token: str) -> HostOutput:
    """Return the parts of a script's output that have both their begin and their end marker.

    The text is scanned only once, because a host may print any number of markers.
    """
    outputs = HostOutput()
    open_part = ""
    stdout = ""
    for piece in text.split(f"\n{token} ")[1:]:
        marker, _, content = piece.partition("\n")
        word, _, name = marker.partition(" ")
        if word == "begin":
            open_part = name
            stdout = content
        elif (end := re.fullmatch(_END_MARKER, name)) and end[1] == open_part:
            outputs[open_part] = CommandOutput(int(end[2]), stdout, content.strip())
    return outputs
