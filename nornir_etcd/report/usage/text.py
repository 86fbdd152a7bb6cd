"""Describes the usage of a database in sentences and tables of text, which all output formats share.

An estimate has the word "about" before it, or a tilde in a table.
"""

from collections.abc import Iterator, Sequence
from typing import NamedTuple

from nornir_etcd.report.figures import moment, size
from nornir_etcd.report.usage.advice import LARGE_BYTES, TOP_RESOURCES
from nornir_etcd.report.usage.clients import MANY_LEASES, MANY_WATCHERS, lease_text
from nornir_etcd.report.usage.encryption import encryption_rows
from nornir_etcd.report.usage.model import OTHER, KeyUsage, MemberUsage, Share, UsageReport

ROWS = 10
KEY_ROWS = 5
"""The rows of a short table: `ROWS` for resources and encryption, `KEY_ROWS` for namespaces and keys."""
FIGURES = (
    "keys",
    "size",
    "revisions",
    "former revisions",
    "former size",
    "share",
    "watchers",
    "slow watchers",
    "watch streams",
    "memory",
    "values",
)
"""The headings of the columns that contain numbers, which are aligned to the right."""


class Section(NamedTuple):
    """One table of the usage report, with its title and its cells as text."""

    title: str
    headings: list[str]
    rows: list[list[str]]


def usage_sentence(usage: UsageReport) -> str:
    """Return the usage in one line: events 1.20 GiB (61 %), secrets 400 MiB (20 %); former revisions take 300 MiB."""
    total = usage.total
    by_size = sorted((resource for resource in usage.resources if resource.size), key=lambda resource: -resource.size)
    named = (
        f"{part.name} {size(part.size)} ({percent(part.size, total.total_size)})" for part in by_size[:TOP_RESOURCES]
    )
    present = ", ".join(named) or "no keys"
    parts = [present]
    if total.former_size * 100 > total.total_size:
        previous = f"former revisions take {'about ' if usage.is_estimated else ''}{size(total.former_size)}"
        most_revised = max(usage.resources, key=lambda resource: resource.former_size)
        if most_revised.busiest and most_revised.former_size * 2 > total.former_size:
            is_one_key = most_revised.busiest.former_size * 2 > total.former_size
            previous += f", mostly of {most_revised.busiest.key if is_one_key else most_revised.name}"
        parts = [present, previous] if total.former_size <= total.size else [previous, present]
    if (unseen := (usage.db_size_in_use or 0) - total.total_size) > max(LARGE_BYTES, total.total_size):
        cause = "deleted keys or partly filled pages" if usage.is_estimated else "partly filled pages"
        parts.append(f"about {size(unseen)} more is in use, by {cause}")
    if (usage.lease_count or 0) >= MANY_LEASES:
        parts.append(lease_text(usage))
    parts += [
        f"{member.watchers:,} {'watcher' if member.watchers == 1 else 'watchers'} on {member.name}"
        for member in usage.members
        if (member.watchers or 0) >= MANY_WATCHERS
    ]
    return "; ".join(parts)


def usage_facts(usage: UsageReport) -> Iterator[str]:
    """Yield the notes for the usage tables: totals and source, leases, growth, and the limits of the measurement."""
    total = usage.total
    in_use = f", {size(usage.db_size_in_use)} in use" if usage.db_size_in_use else ""
    compacted = f"compacted at {usage.compact_revision}" if usage.compact_revision else "never compacted"
    yield (
        f"{total.key_count:,} {'key takes' if total.key_count == 1 else 'keys take'} {size(total.size)} in a "
        f"database of {size(usage.db_size)}{in_use} ({usage.source}, revision {usage.revision}, {compacted})"
    )
    if leases := lease_text(usage):
        yield f"etcd has {leases}"
    yield from usage_growth(usage)
    if usage.last_revision != usage.revision:
        yield f"etcd was compacted meanwhile, so later keys were counted at revisions up to {usage.last_revision}"
    if usage.is_estimated:
        yield "~ is estimated from the newest revision, and deleted keys are missing; a backup shows both (--from)"


def usage_growth(usage: UsageReport) -> Iterator[str]:
    """Yield a line with the total growth and the resource that grew most, if there is an earlier report."""
    if usage.since:
        most = max(usage.resources, key=lambda resource: resource.added_size or 0, default=None)
        of_most = f"; the most in {most.name}: {growth(most)}" if most and (most.added_size or 0) > 0 else ""
        yield f"since {moment(usage.since)}: {growth(usage.total) or 'no growth'}{of_most}"


def usage_sections(usage: UsageReport, *, full: bool) -> list[Section]:
    """Return the tables that have rows: resources, namespaces, the largest and most revised keys, encryption, members.

    Args:
        usage: the report.
        full: all rows, and not only the first.
    """
    rows, key_rows = (None, None) if full else (ROWS, KEY_ROWS)
    resources = _share_section("resource", usage.resources[:rows], usage)
    resources.headings.append("largest namespace")
    for row, resource in zip(resources.rows, usage.resources, strict=False):
        first = resource.namespaces[0] if resource.namespaces else None
        row.append(f"{first.name} ({percent(first.total_size, resource.total_size)})" if first and first.name else "")
    sections = (
        resources,
        _share_section("namespace", usage.namespaces[:key_rows], usage),
        _key_section("largest keys", usage.largest[:key_rows], usage),
        _key_section("most revisions", usage.most_revised[:key_rows], usage),
        _encryption_section(usage, rows),
        member_section(usage.members),
    )
    return [section for section in sections if section.rows]


def member_section(members: Sequence[MemberUsage]) -> Section:
    """Return the table of watchers and memory. It has no rows if nothing is known of any member."""
    rows = []
    for member in members:
        counts = (member.watchers, member.slow_watchers, member.watch_streams)
        memory = "unknown" if member.memory is None else size(member.memory)
        rows.append([member.name, *("unknown" if count is None else f"{count:,}" for count in counts), memory])
    is_known = any(cell != "unknown" for row in rows for cell in row[1:])
    headings = ["member", "watchers", "slow watchers", "watch streams", "memory"]
    return Section("Watchers and memory", headings, rows if is_known else [])


def _encryption_section(usage: UsageReport, max_rows: int | None) -> Section:
    rows = encryption_rows(usage.encryption or ())
    if max_rows and (omitted := (usage.encryption or [])[max_rows:]):
        rows[max_rows:] = [[OTHER, OTHER, OTHER, f"{sum(row.count for row in omitted):,}"]]
    return Section("Encryption at rest", ["encryption of", "provider", "key name", "values"], rows)


def _share_section(heading: str, shares: Sequence[Share], usage: UsageReport) -> Section:
    rows = [
        [
            share.name,
            f"{share.key_count:,}",
            size(share.size),
            f"{share.former_revisions:,}",
            previous_size_text(share, usage),
            percent(share.total_size, usage.total.total_size),
            *(["unknown" if share.added_keys is None else growth(share) or "-"] if usage.since else []),
        ]
        for share in shares
    ]
    headings = [heading, "keys", "size", "former revisions", "former size", "share"]
    return Section(f"Largest {heading}s", [*headings, *(["growth"] if usage.since else [])], rows)


def _key_section(heading: str, keys: Sequence[KeyUsage], usage: UsageReport) -> Section:
    rows = [
        [key.key, size(key.size) if key.size else "deleted", f"{key.revisions:,}", previous_size_text(key, usage)]
        for key in keys
    ]
    return Section(heading.capitalize(), [heading, "size", "revisions", "former size"], rows)


def previous_size_text(part: Share | KeyUsage, usage: UsageReport) -> str:
    """Return the size of previous revisions as a table cell: with ~ if it is estimated, and - if there are none."""
    return f"{'~' if usage.is_estimated else ''}{size(part.former_size)}" if part.former_size else "-"


def growth(share: Share) -> str:
    """Return a share's growth as text, such as "+1.20 MiB, +300 keys"; empty if it is zero or unknown."""
    added_size = share.added_size or 0
    added_keys = share.added_keys or 0
    parts = [f"{'-' if added_size < 0 else '+'}{size(abs(added_size))}"] if added_size else []
    if added_keys:
        noun = "keys" if abs(added_keys) > 1 else "key"
        parts.append(f"{added_keys:+,} {noun}")
    return ", ".join(parts)


def percent(part: int, whole: int) -> str:
    """Return a part of a whole in percent."""
    return "<1 %" if 0 < part * 100 < whole else f"{100 * part / (whole or 1):.0f} %"
