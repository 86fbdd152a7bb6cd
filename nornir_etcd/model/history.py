"""The record that a run leaves on a cluster's hosts: its format, and how the hosts' records merge into one list.

A run writes one line of JSON before its first change, one whenever it is about to make changes that it has not
announced yet, and one at its end. A record makes no step happen. It can only make a plan ask for a confirmation:
see `plan.reverts`.
"""

from collections.abc import Iterable, Sequence
from contextlib import suppress
from datetime import UTC, datetime, timedelta
from typing import Annotated, Literal, NamedTuple

from pydantic import AfterValidator, AwareDatetime, BaseModel, ConfigDict, ValidationError

from nornir_etcd.util.escape import printable

HISTORY_FILE = "/var/lib/nornir-etcd-history.jsonl"
"""The file on each host. It is not in /var/lib/nornir-etcd, which belongs to the user of the timers."""
MAX_FILE_BYTES = 512 * 1024
"""The size above which the older half of the file is dropped. A run takes about 800 bytes."""
MAX_LINE_BYTES = 2048
RIGHT_AFTER = timedelta(minutes=5)
"""A fault that begins within this time after a run may be its consequence. A kubelet or a probe needs that long."""
_CLOCK_DIFFERENCE = timedelta(seconds=5)
_LINE_START = b'{"format":'

Ending = Literal["begun", "done", "stopped", "failed"]
_Text = Annotated[str, AfterValidator(printable)]


class Record(BaseModel):
    """One line of the file. Fields that a later release adds are ignored.

    Attributes:
        format: the version of this format.
        run: a random value that all lines of a run share.
        at: the time on the controller.
        cluster: the cluster's name.
        user: the user on the controller.
        machine: the controller's host name.
        command: the command or runbook, and the names of the variables that it overrides.
        commit: the workspace's commit; empty if it is not in Git.
        commit_time: when that commit was made, in seconds since the epoch; 0 if it is not known.
        copy_id: a digest that identifies the copy of the workspace by its machine and its folder.
        dirty: whether the workspace differs from that commit; None if it is not in Git.
        reviewed: whether the run is held to a reviewed plan.
        changes: the hosts by action: those planned in a line with "begun", and otherwise those that were changed.
        outcome: "begun", or how the run has ended.
    """

    model_config = ConfigDict(extra="ignore", frozen=True)

    format: Literal[1] = 1
    run: _Text
    at: AwareDatetime
    cluster: _Text
    user: _Text
    machine: _Text
    command: _Text
    commit: _Text = ""
    commit_time: int = 0
    copy_id: _Text = ""
    dirty: bool | None = None
    reviewed: bool = False
    changes: dict[_Text, tuple[_Text, ...]] = {}
    outcome: Ending

    def later(self, changes: dict[str, tuple[str, ...]], outcome: Ending) -> Record:
        """Return a further record of the same run, with the present time."""
        return self.model_copy(update={"at": datetime.now(tz=UTC), "changes": changes, "outcome": outcome})

    def line(self) -> bytes:
        """Return the record as one line. If that is too long, its last changes are replaced by `more`."""
        changes = list(self.changes.items())
        line = self.model_dump_json().encode()
        while len(line) >= MAX_LINE_BYTES and changes:
            changes.pop()
            line = self.model_copy(update={"changes": {**dict(changes), "more": ()}}).model_dump_json().encode()
        return line + b"\n"


class PastRun(NamedTuple):
    """All that the hosts have recorded of one run on one cluster.

    Attributes:
        first: its first record.
        last_at: the time of its last record.
        changes: the hosts by action. If the run has not ended, they include what it was about to change.
        outcome: "begun" if it was killed or still runs; otherwise how it has ended.
    """

    first: Record
    last_at: datetime
    changes: dict[str, tuple[str, ...]]
    outcome: Ending


def parse_records(content: bytes) -> list[Record]:
    """Return the records in a host's file. Lines that are damaged, or have another format, are skipped."""
    records = []
    for line in content.splitlines():
        with suppress(ValidationError):  # After a power cut or on a full disk, a record follows half of another.
            records.append(Record.model_validate_json(line[max(0, line.rfind(_LINE_START)) :]))
    return records


def merge_records(records: Iterable[Record]) -> list[PastRun]:
    """Return the runs that these records of several hosts describe, the oldest first."""
    runs: dict[tuple[str, str], dict[tuple[datetime, str], Record]] = {}
    for record in sorted(records, key=lambda record: (record.at, record.outcome != "begun")):
        runs.setdefault((record.cluster, record.run), {})[record.at, record.outcome] = record
    return [_past_run(list(lines.values())) for lines in runs.values()]


def _past_run(records: Sequence[Record]) -> PastRun:
    last = records[-1]
    changes: dict[str, tuple[str, ...]] = {}
    for record in records if last.outcome == "begun" else [last]:
        for action, hosts in record.changes.items():
            changes[action] = tuple(sorted({*changes.get(action, ()), *hosts}))
    return PastRun(records[0], last.at, changes, last.outcome)


def run_before(runs: Iterable[PastRun], onset: datetime) -> PastRun | None:
    """Return the last run during which, or right after which, a fault has begun; None if there is none."""
    close = (run for run in runs if onset - run.last_at <= RIGHT_AFTER and run.first.at - onset <= _CLOCK_DIFFERENCE)
    return max(close, key=lambda run: (run.first.at <= onset, run.first.at), default=None)
