"""Time limits for work that takes longer with more data."""

from typing import NamedTuple


class ProgressDeadline(NamedTuple):
    """A time limit for a script that starts again whenever the script accepts input or prints something.

    A script that has nothing to say prints empty lines on stderr: see progress.sh.
    """

    seconds: float


UNTIL_STALLED = ProgressDeadline(300.0)
"""The deadline for copying or reading a file of any size. OpenSSH buffers 2 MiB, so a link needs 7 KB/s to meet it."""
