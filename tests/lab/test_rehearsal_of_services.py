"""A service's release is not blamed for its data either."""

from __future__ import annotations

from typing import TYPE_CHECKING

import pytest

from tests.lab.releases import LAST_STEP, each_upgrade
from tests.lab.runs import errors
from tests.lab.services import machines, provide, workspace, write_inventory
from tests.lab.upgrades import upgrade
from tests.mentions import Mentions

if TYPE_CHECKING:
    from tests.lab.workspace import Workspace

__all__ = ["machines", "workspace"]
pytestmark = pytest.mark.lab


@each_upgrade(LAST_STEP)
def test_the_present_programs_show_that_the_log_is_at_fault(workspace: Workspace, former: str, later: str) -> None:
    write_inventory(workspace, former)
    provide(workspace, later)
    workspace.deploy()
    damage = "printf 'not a record' | dd of=$(ls /var/lib/etcd/member/wal/*.wal) bs=1 seek=200 conv=notrunc"
    workspace.lab.run("node-3", damage)
    (error,) = errors(upgrade(workspace, later, "--rehearse-only", code=3))
    assert error.startswith("node-3: ")
    assert error == Mentions("current release", "not start")
