"""The reason for a backup before a change is true, whatever the store has."""

from __future__ import annotations

from datetime import timedelta

import pytest

from tests.mentions import Mentions
from tests.unit.builders import NOW
from tests.unit.commands import UPGRADE
from tests.unit.plan.deployments import served_by_services
from tests.unit.plan.upgrade.clusters import upgrading


@pytest.mark.parametrize(
    ("age", "reason"),
    [
        (76, Mentions("76 s", "last change")),
        (600, Mentions("10 min", without=["future"])),
        (-60, Mentions("10 min", "future")),
    ],
)
def test_an_upgrade_names_what_is_wrong_with_the_newest_backup(age: int, reason: Mentions) -> None:
    world = upgrading()
    world.backups = (NOW - timedelta(days=2), NOW - timedelta(seconds=age))
    world[3].manifest_age = world[3].late = 70
    step = world.plan(command=UPGRADE).steps[0]
    assert (step.action, step.reason) == ("save-backup", reason)


def test_a_move_claims_nothing_about_a_store_that_was_not_read() -> None:
    assert served_by_services().plan().steps[0].reason == "etcd_deploy_mode changes"
