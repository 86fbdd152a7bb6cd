"""When verify has a finding about backups, and when it has none."""

from __future__ import annotations

from dataclasses import replace
from datetime import timedelta
from typing import TYPE_CHECKING, Any

import pytest

from nornir_etcd.checks.data import backups
from nornir_etcd.model.backup_manifest import Backup, RestoreTestFailure, RestoreTestResult
from nornir_etcd.model.lineage import NewestBackups
from nornir_etcd.model.night import NightRecord
from nornir_etcd.unknown import Unknown
from tests.mentions import Mentions
from tests.unit.builders import NOW, deployed
from tests.unit.checks.seen import ADVICE, CRITICAL, OK, UNKNOWN, WARNING, evidence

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


def aged(backup_hours, test_hours=None, **changes):
    proof = None if test_hours is None else RestoreTestResult(at=NOW - timedelta(hours=test_hours), seconds=1)
    return NewestBackups(NOW - timedelta(hours=backup_hours), proof, **changes)


NIGHT = NightRecord(at=NOW - timedelta(hours=5), parts=("backup", "prove"))
SKIPPED = NIGHT.model_copy(update={"untested": "no key"})
UNTESTED = NIGHT.model_copy(update={"parts": ("backup",)})
FAILURE = Backup("example", NOW), RestoreTestFailure(at=NOW, error="differs", is_damage=True)


@pytest.mark.parametrize(
    ("night", "found", "expected"),
    [
        (None, aged(900, 900), [OK, OK]),
        (NIGHT.model_copy(update={"parts": ("verify",)}), aged(900, 900), [OK, OK]),
        (NIGHT, aged(25.5, 25.5), [OK, OK]),
        (NIGHT, aged(27, 27), [WARNING, WARNING]),
        (NIGHT, aged(51, 51), [CRITICAL, WARNING]),
        (NIGHT, NewestBackups(), [CRITICAL]),
        (NIGHT, BROKEN, [UNKNOWN]),
        (NIGHT, aged(1), [OK, WARNING]),
        (SKIPPED, aged(5, 6), [OK, UNKNOWN]),
        (SKIPPED, aged(5, 4), [OK, OK]),
        (UNTESTED, aged(1), [OK, ADVICE]),
        (UNTESTED, aged(1, 34 * 24), [OK, OK]),
        (UNTESTED, aged(1, 36 * 24), [OK, WARNING]),
        (None, aged(1, 2, failed=FAILURE), [OK, CRITICAL]),
    ],
)
def test_once_nightly_has_run_backups_and_test_restores_are_expected(night, found, expected):
    said = backups.check(replace(evidence(deployed()), backups=found, night=night))
    assert [finding.severity for finding in said] == expected


@pytest.mark.parametrize(
    ("behind", "text"), [(0, "the machine that saved it"), (400, "this machine's clock is behind")]
)
def test_a_backup_from_the_future_names_the_wrong_clock(behind, text):
    facts = evidence(deployed())
    found = aged(1, 1, in_future=(Backup("example", NOW + timedelta(days=1)),))
    said = backups.check(replace(facts, backups=found, now=NOW - timedelta(days=behind)))
    assert [finding.message for finding in said if finding.code == "backup.clock"] == [Mentions("future", text)]


@pytest.mark.parametrize(
    ("lacks", "expected"),
    [((), []), (("keys",), [ADVICE]), (("files",), [CRITICAL]), (("keys", "v2-keys"), [CRITICAL])],
)
def test_a_backup_that_lacks_something_has_one_finding(lacks, expected):
    found = backups.check(replace(evidence(deployed()), backups=RECENT._replace(lacks=lacks)))
    assert [finding.severity for finding in found if finding.code == "backup.complete"] == expected
