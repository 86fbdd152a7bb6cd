"""The attributes of members as table cells, with either a column or a row for each member."""

from collections.abc import Callable, Sequence
from typing import Literal, NamedTuple

from nornir_etcd.report import figures
from nornir_etcd.report.data.member import MemberReport
from nornir_etcd.report.summary import as_known, unreached

Tone = Literal["", "ok", "warning", "critical", "unknown", "info", "dim"]

RENEW_DAYS = 30
CRITICAL_DAYS = 7
"""The defaults of etcd_renew_days and etcd_cert_critical_days. A report does not contain the actual settings."""
QUOTA_PERCENT = 80
FULL_PERCENT = 95
"""The default of etcd_quota_warning_percent, and the percentage from which the size is critical."""

EXPECTED_EQUAL_LABELS = ("version", "image", "raft term", "hash of the data")
"""The labels of the attributes that should be equal on all members."""
SHORT_TABLE_LABELS = (
    "address",
    "health",
    "role",
    "version",
    "database",
    "database in use",
    "linearizable read",
    "run ID",
    "restarts",
    "certificate",
)
"""The labels of the attributes in the short table, which has a row for each member."""
MONOSPACE_LABELS = ("address", "member ID", "image", "run ID", "hash of the data")
"""The labels of the attributes that users copy. They are shown in a fixed-width font."""


class Cell(NamedTuple):
    """The value of one attribute of one member. An empty text means unknown."""

    text: str
    tone: Tone = ""
    detail: str = ""  # The detail is shown next to the text, less prominently.


class Attribute(NamedTuple):
    """One row of the comparison table: an attribute, with a cell for each member."""

    label: str
    cells: tuple[Cell, ...]
    differs: bool  # This is True if the values should be equal on all members, but are not.
    code: bool


def attributes(members: Sequence[MemberReport]) -> list[Attribute]:
    """Return a row for each attribute of these members. Rows without any known value are omitted."""
    rows = []
    columns = [_member_cells(member) for member in as_known(members)]
    for label in columns[0] if columns else ():
        cells = tuple(column[label] for column in columns)
        texts = {cell.text for cell in cells if cell.text}
        if texts:
            # Hashes of different revisions may differ, so the revision is shown next to them.
            comparable = len({cell.detail for cell in cells if cell.text}) == 1
            rows.append(
                Attribute(
                    label,
                    cells,
                    label in EXPECTED_EQUAL_LABELS and len(texts) > 1 and comparable,
                    label in MONOSPACE_LABELS,
                )
            )
    return rows


def member_table(members: Sequence[MemberReport]) -> tuple[list[str], list[list[str]]]:
    """Return the headings and rows of the table with a row for each member."""
    rows = []
    for member in as_known(members):
        cells = _member_cells(member)
        remark = "changed" if member.changed else ""
        if member.ssh != "ok":
            remark = "no SSH" if unreached(member) else "not asked"
        rows.append([member.name, *(cells[label].text or "-" for label in SHORT_TABLE_LABELS), remark])
    return ["member", *SHORT_TABLE_LABELS, ""], rows


def days_tone(count: int) -> Tone:
    """Return the style for a certificate with this many days left."""
    if count < CRITICAL_DAYS:
        return "critical"
    return "warning" if count < RENEW_DAYS else "ok"


def _member_cells(member: MemberReport) -> dict[str, Cell]:
    """Return the cell for each attribute of a member, by label. Unknown values have empty cells."""
    no_ssh: Tone = "unknown" if unreached(member) else "dim"
    state = member.container_state.removeprefix("CONTAINER_").lower()
    span = member.disk_window_seconds
    window = f"over {figures.duration(span)}" if span else "since its start"
    return {
        "health": health_cell(member),
        "role": Cell("" if member.role == "unknown" else member.role),
        "alarms": Cell(", ".join(member.alarms), "critical"),
        "changed by this run": Cell("changed" if member.changed else "", "info"),
        "SSH": Cell(member.ssh, "ok" if member.ssh == "ok" else no_ssh),
        "address": Cell(member.address),
        "member ID": Cell(member.member_id),
        "version": Cell(member.version),
        "image": Cell(member.image),
        "run ID": Cell(member.container),
        "run state": Cell(state, "ok" if state == "running" else "critical"),
        "restarts": _number_cell(member.restarts),
        "certificate": certificate_cell(member),
        "database": database_cell(member),
        "database in use": _number_cell(member.db_size_in_use, figures.size),
        "raft term": _number_cell(member.raft_term),
        "raft index": _number_cell(member.raft_index),
        "raft index applied": _number_cell(member.raft_applied_index),
        "hash of the data": Cell(member.hash, detail=_number_cell(member.hash_revision, "at revision {}".format).text),
        "linearizable read": _number_cell(member.read_seconds, figures.duration),
        "WAL fsync, p99": _number_cell(member.wal_fsync_p99_seconds, figures.duration, window),
        "backend commit, p99": _number_cell(member.backend_commit_p99_seconds, figures.duration, window),
        "leader changes seen": _number_cell(member.leader_changes),
        "watchers": _number_cell(member.usage.watchers if member.usage else None),
        "memory": _number_cell(member.usage.memory if member.usage else None, figures.size),
        "clock offset from the controller": _number_cell(member.clock_offset_seconds, _signed_duration),
    }


def health_cell(member: MemberReport) -> Cell:
    """Return the cell for a member's health. A member that does not exist yet is not shown as unhealthy."""
    if member.deployed is False:
        return Cell("not deployed", "dim")
    if member.healthy is None:
        return Cell("unknown", "unknown")
    return Cell("healthy", "ok") if member.healthy else Cell("unhealthy", "critical")


def certificate_cell(member: MemberReport) -> Cell:
    """Return the cell with the expiry date and remaining days of the certificate that a member serves to clients."""
    days = member.certificate_days_left
    if days is None:
        return Cell("")
    served = next((certificate for certificate in member.certificates if certificate.place == "client"), None)
    return Cell(figures.until(served.not_after, days) if served else figures.days(days), days_tone(days))


def _number_cell(number: float | None, formatter: Callable[[float], str] = "{}".format, detail: str = "") -> Cell:
    """Return the cell for a number; empty if it is unknown."""
    return Cell("") if number is None else Cell(formatter(number), detail=detail)


def _signed_duration(seconds: float) -> str:
    return f"{'+' if seconds > 0 else ''}{figures.duration(seconds)}"


def database_cell(member: MemberReport) -> Cell:
    """Return the cell with the size of a member's database, and the percentage of the quota that it takes."""
    if member.db_size is None or not member.db_quota:
        return _number_cell(member.db_size, figures.size)
    percent = 100 * member.db_size / member.db_quota
    tone: Tone = "warning" if percent > QUOTA_PERCENT else ""
    tone = "critical" if percent >= FULL_PERCENT else tone
    return Cell(figures.size(member.db_size), tone, f"{percent:.1f} % of {figures.size(member.db_quota)}")
