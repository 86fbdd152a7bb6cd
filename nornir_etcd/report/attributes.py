"""The member table with a row for each attribute and a column for each member, for a quick comparison."""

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

EQUAL = ("version", "image", "raft term", "hash of the data")
"""Attributes that should be equal on all members."""
BRIEF = (
    "address",
    "health",
    "role",
    "version",
    "database",
    "database in use",
    "linearizable read",
    "container",
    "restarts",
    "certificate",
)
"""Attributes in the table with a row for each member."""
CODE = ("address", "member ID", "image", "container", "hash of the data")
"""Text that users copy, in a fixed-width font."""


class Cell(NamedTuple):
    """The value of one attribute of one member. An empty text means unknown."""

    text: str
    tone: Tone = ""
    detail: str = ""  # shown next to the text, less prominent


class Attribute(NamedTuple):
    """One row."""

    label: str
    cells: tuple[Cell, ...]
    differs: bool  # the values should be equal, but differ
    code: bool


def attributes(members: Sequence[MemberReport]) -> list[Attribute]:
    """Return the rows for these members. Rows without any known value are omitted."""
    rows = []
    columns = [_column(member) for member in as_known(members)]
    for label in columns[0] if columns else ():
        cells = tuple(column[label] for column in columns)
        texts = {cell.text for cell in cells if cell.text}
        if texts:
            # Hashes of different revisions may differ, so the revision is shown next to them.
            comparable = len({cell.detail for cell in cells if cell.text}) == 1
            rows.append(Attribute(label, cells, label in EQUAL and len(texts) > 1 and comparable, label in CODE))
    return rows


def member_table(members: Sequence[MemberReport]) -> tuple[list[str], list[list[str]]]:
    """Return the headings and rows of the table with a row for each member."""
    rows = []
    for member in as_known(members):
        cells = _column(member)
        remark = "changed" if member.changed else ""
        if member.ssh != "ok":
            remark = "no SSH" if unreached(member) else "not asked"
        rows.append([member.name, *(cells[label].text or "-" for label in BRIEF), remark])
    return ["member", *BRIEF, ""], rows


def days_tone(count: int) -> Tone:
    """Return the style for a certificate with this many days left."""
    if count < CRITICAL_DAYS:
        return "critical"
    return "warning" if count < RENEW_DAYS else "ok"


def _column(member: MemberReport) -> dict[str, Cell]:
    """Return the known attributes of a member, by label."""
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
        "container": Cell(member.container),
        "container state": Cell(state, "ok" if state == "running" else "critical"),
        "restarts": _number(member.restarts),
        "certificate": certificate_cell(member),
        "database": database_cell(member),
        "database in use": _number(member.db_size_in_use, figures.size),
        "raft term": _number(member.raft_term),
        "raft index": _number(member.raft_index),
        "raft index applied": _number(member.raft_applied_index),
        "hash of the data": Cell(member.hash, detail=_number(member.hash_revision, "at revision {}".format).text),
        "linearizable read": _number(member.read_seconds, figures.duration),
        "WAL fsync, p99": _number(member.wal_fsync_p99_seconds, figures.duration, window),
        "backend commit, p99": _number(member.backend_commit_p99_seconds, figures.duration, window),
        "leader changes seen": _number(member.leader_changes),
        "watchers": _number(member.usage.watchers if member.usage else None),
        "memory": _number(member.usage.memory if member.usage else None, figures.size),
        "clock offset from the controller": _number(member.clock_offset_seconds, _signed_duration),
    }


def health_cell(member: MemberReport) -> Cell:
    """Return whether a member is healthy. One that does not exist yet is not unhealthy."""
    if member.deployed is False:
        return Cell("not deployed", "dim")
    if member.healthy is None:
        return Cell("unknown", "unknown")
    return Cell("healthy", "ok") if member.healthy else Cell("unhealthy", "critical")


def certificate_cell(member: MemberReport) -> Cell:
    """Return the last day of the certificate that a member serves to clients, and the remaining days."""
    days = member.certificate_days_left
    if days is None:
        return Cell("")
    served = next((certificate for certificate in member.certificates if certificate.place == "client"), None)
    return Cell(figures.until(served.not_after, days) if served else figures.days(days), days_tone(days))


def _number(number: float | None, form: Callable[[float], str] = "{}".format, detail: str = "") -> Cell:
    """Return the cell for a number; empty if it is unknown."""
    return Cell("") if number is None else Cell(form(number), detail=detail)


def _signed_duration(seconds: float) -> str:
    return f"{'+' if seconds > 0 else ''}{figures.duration(seconds)}"


def database_cell(member: MemberReport) -> Cell:
    """Return the size of the database, and its part of the quota."""
    if member.db_size is None or not member.db_quota:
        return _number(member.db_size, figures.size)
    percent = 100 * member.db_size / member.db_quota
    tone: Tone = "warning" if percent > QUOTA_PERCENT else ""
    tone = "critical" if percent >= FULL_PERCENT else tone
    return Cell(figures.size(member.db_size), tone, f"{percent:.1f} % of {figures.size(member.db_quota)}")
