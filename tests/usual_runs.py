"""The saved output of the most usual runs, and the way to compare a new output with it."""

import re
from itertools import groupby, zip_longest
from pathlib import Path

FOLDER = Path(__file__).parent / "data" / "console"
REPORTS = FOLDER / "reports"

_DURATION = r"\b(?:\d+ min \d+ s|\d+(?:\.\d+)? (?:min|ms|µs|s))\b"
FIXED_VALUES = {
    rf"(?m)(?<=^  done) {_DURATION}": "",  # Only steps of more than 0.1 s show their time.
    _DURATION: "1.0 s",
    r"\b\d+(?:\.\d+)? (?:B|KiB|MiB|GiB)\b": "20.0 KiB",
    r"\b\d{8}T\d{6}Z": "20270101T120000Z",
    r"\b\d{8}t\d{6}z": "20270101t120000z",
    r"\b\d{4}-\d\d-\d\d\b": "2027-01-01",
    r"\b\d\d:\d\d:\d\d\b": "12:00:00",
    r"\b10\.77\.\d+\.": "10.77.0.",
    r"\b[0-9a-f]{13,40}\b": "0123456789abc",
    r"(?<=0123456789abc)  +\d(?=  )": "  0",  # The kubelet may count a planned start as a restart.
    r"\b3\.\d\.\d+\b": "3.x.y",  # The lab has the releases that Debian ships.
    r"\b\d+(?= ok\b| checks need)": "100",  # Some checks only report a while after a member's start.
    r"(?<=began right after )[a-z-]+": "restore",  # The test moves the leader afterwards only if it must.
    r"(?<=the login key )\S+": "/root/.ssh/id_ed25519",
    r"(?<=revision )\d+": "7",
    r"(?<=  )(?:leader|follower)(?=  )": "(role)",
}
"""A fixed value for each pattern of what differs between two runs."""


def with_fixed_values(output: str) -> str:
    """Return an output with fixed times, sizes and IDs, and with its tables aligned again."""
    for pattern, value in FIXED_VALUES.items():
        output = re.sub(pattern, value, output)
    rows = [re.split(r"(?<=\S)  +", line.rstrip()) for line in output.splitlines()]
    lines = []
    for _, group in groupby(rows, lambda cells: len(cells) > 1):
        table = list(group)
        widths = [max(map(len, column)) for column in zip_longest(*table, fillvalue="")]
        lines += ["  ".join(map(str.ljust, cells, widths, strict=False)).rstrip() for cells in table]
    return "\n".join(lines) + "\n"
