"""These helpers build reports of `usage` from lists of keys."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any

from nornir_etcd.report.model import ClusterReport, Outcome, Report
from nornir_etcd.report.usage import tally
from nornir_etcd.report.usage.advice import with_advice
from nornir_etcd.report.usage.model import UsageReport
from tests.unit.report import samples

if TYPE_CHECKING:
    from collections.abc import Iterable

    from nornir_etcd.etcd.keys import StoredKey

MIB = 1024 * 1024


def counted(keys: Iterable[StoredKey], **changes: Any) -> UsageReport:
    revisions = {"revision": 9, "last_revision": 9, "compact_revision": 5}
    source = {"source": "backup 20260102T030405Z", "live": False, "taken_at": samples.STARTED, "db_size": 2048 * MIB}
    return with_advice(tally.UsageTally(sorted(keys)).report(**source | revisions | changes))


def objects(prefix: str, count: int, size: int, revisions: int = 1) -> list[StoredKey]:
    return [(f"/registry/{prefix}{n}".encode(), size, revisions, (revisions - 1) * size, "") for n in range(count)]


def report_of(usage: UsageReport | None, name: str = "example") -> Report:
    return samples.report("usage", ClusterReport(name=name, outcome=Outcome.CHECKED, members=[], usage=usage))
