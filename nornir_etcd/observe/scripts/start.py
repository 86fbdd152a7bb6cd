"""The script that shows the command and files with which a running member was started, and its parser."""

import posixpath
import re

from nornir_etcd.deployment.files.invocation import Invocation
from nornir_etcd.model.paths import Layout
from nornir_etcd.model.rows import ScriptRows
from nornir_etcd.model.start import FileStamp, LastStart
from nornir_etcd.observe.scripts.preflight import clock_bounds
from nornir_etcd.util.shell_scripts import load_scripts

REQUIRED_UNITS = "observe/scripts/required_units.sh"
PRECISION_SECONDS = 0.05
"""The possible error of a computed start time.

The kernel reports uptime and the start of a process in hundredths of a second, and the clock is read before them.
"""

_STARTED = r"(\S+) (\d{1,12}\.\d+) (\d{1,15}) ([1-9]\d{0,5})"
_STAMP = r"(\d+:\d+)\|(\d{1,20})\|(\d{1,12})\|[^|.]*(\.\d+)?[^|]*\|(/.*)"
_ABSENT = r" '(/[^']*)': (?:No such file or directory|Not a directory)$"


def start_script(paths: Layout) -> str:
    """Return the function `read_start` for the script that reads a host."""
    return load_scripts(REQUIRED_UNITS, "observe/scripts/start.sh", manifest=paths.pod)


def parse_start(text: str) -> LastStart:
    """Parse the output of `read_start`. Raise ValueError if it does not show the member's process."""
    rows = ScriptRows.parse(text)
    started = re.fullmatch(_STARTED, rows.first("started"))
    clock = clock_bounds(started[1]) if started else None
    if started is None or clock is None or not rows.all("word"):
        raise ValueError("no process on the host is known to be the member")
    age_seconds = float(started[2]) - int(started[3]) / int(started[4])
    name, *arguments = rows.all("word")
    # argv[0] may be a link that points to another binary by now.
    binary = name if name.startswith("/") or rows.first("contained") else rows.first("runs").removesuffix(" (deleted)")
    config = "".join(f"{line}\n" for line in rows.all("config"))
    invocation = Invocation((binary, *arguments), tuple(rows.all("variable")), rows.first("directory"), config)
    started_at = clock[0] - age_seconds + PRECISION_SECONDS
    return LastStart(int(rows.first("process")), started_at, invocation, _file_stamps(rows), rows)


def _file_stamps(rows: ScriptRows) -> dict[str, FileStamp | None]:
    """Return inode, size and change time by path; None if absent. A link also counts as changed if its target is."""
    absent = filter(None, (re.search(_ABSENT, error) for error in rows.all("stat:")))
    stamps: dict[str, FileStamp | None] = dict.fromkeys(_normalise_path(match[1]) for match in absent)
    targets = _stamps_of_kind(rows, "file")
    for path, link in _stamps_of_kind(rows, "link").items():
        target = targets.get(path, FileStamp("", 0, 0.0))
        stamps[path] = target._replace(changed_at=max(link.changed_at, target.changed_at))
    return stamps


def _stamps_of_kind(rows: ScriptRows, kind: str) -> dict[str, FileStamp]:
    matches = filter(None, (re.fullmatch(_STAMP, row) for row in rows.all(kind)))
    return {
        _normalise_path(match[5]): FileStamp(match[1], int(match[2]), float(match[3] + (match[4] or "")))
        for match in matches
    }


def _normalise_path(path: str) -> str:
    return posixpath.normpath(f"/{path.lstrip('/')}")
