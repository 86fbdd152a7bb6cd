"""When verify has a finding about backups, and when it has none."""

from __future__ import annotations

from dataclasses import replace
from datetime import timedelta
from typing import TYPE_CHECKING, Any

import pytest

from nornir_etcd.checks.data import backups
from nornir_etcd.model.backup_manifest import RestoreTestResult
from nornir_etcd.model.lineage import NewestBackups
from nornir_etcd.unknown import Unknown
from tests.mentions import Mentions
from tests.unit.builders import NOW, deployed
from tests.unit.checks.seen import ADVICE, OK, UNKNOWN, WARNING, evidence

if TYPE_CHECKING:
    from nornir_etcd.report.model import Severity

BROKEN = Unknown("s3://backups: access denied")
RECENT = NewestBackups(NOW - timedelta(hours=20))
PROVEN = RECENT._replace(proof=RestoreTestResult(at=NOW - timedelta(hours=6), seconds=41))


@pytest.mark.parametrize(
    ("found", "settings", "expected"),
    [
        (None, {}, {}),
        (NewestBackups(), {}, {}),
        (BROKEN, {}, {}),
        (
            BROKEN,
            {"etcd_backup_store": "s3://backups"},
            {"backup.age": (UNKNOWN, Mentions("s3://backups: access denied"))},
        ),
        (
            BROKEN,
            {"etcd_backup_warning_hours": 26},
            {"backup.age": (UNKNOWN, Mentions("s3://backups: access denied"))},
        ),
        (
            NewestBackups(),
            {"etcd_backup_warning_hours": 26},
            {"backup.age": (WARNING, Mentions("store backups", "no backup", "26 hours"))},
        ),
        (
            RECENT,
            {"etcd_backup_warning_hours": 19},
            {
                "backup.age": (WARNING, Mentions("20.0 h", "19 hours")),
                "backup.proven": (ADVICE, Mentions("no backup")),
            },
        ),
        (
            PROVEN,
            {},
            {
                "backup.age": (OK, Mentions("20.0 h")),
                "backup.proven": (OK, Mentions("6.0 h ago", "41.0 s")),
            },
        ),
        (
            RECENT._replace(begun=NOW + timedelta(hours=1)),
            {"etcd_backup_warning_hours": 1},
            {
                "backup.age": (UNKNOWN, Mentions("in the future")),
                "backup.proven": (ADVICE, Mentions("no backup")),
            },
        ),
    ],
)
def test_findings_about_backups_have_the_expected_severity(
    found: Any, settings: dict[str, Any], expected: dict[str, tuple[Severity, Mentions]]
) -> None:
    seen = evidence(deployed(**settings))
    said = list(backups.check(replace(seen, backups=found)))
    assert {one.code: (one.severity, one.message) for one in said} == expected
