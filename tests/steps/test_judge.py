"""The judge fails on a history that is wrong: one across a `restore`, which takes writes back."""

from __future__ import annotations

from typing import TYPE_CHECKING

import pytest

from tests.lab.writer import Writer
from tests.steps.jobs.job import deployed, succeed

if TYPE_CHECKING:
    from pathlib import Path

    from tests.steps.conftest import Labs

pytestmark = pytest.mark.lab


def test_a_history_across_a_restore_is_not_linearizable(
    labs: Labs, tmp_path: Path, tmp_path_factory: pytest.TempPathFactory
) -> None:
    stage = labs.stage("pods", tmp_path, tmp_path_factory)
    deployed(stage)
    with Writer(tmp_path / "writer", list(map(stage.url, stage.hosts)), [stage.identity], interval=0.03) as writer:
        writer.wait(30)
        succeed(stage, "backup create")
        writer.wait(30)
        succeed(stage, "restore --confirm example")
        writer.wait(30)
        verdict = writer.stop()
    assert not verdict.ok
    assert verdict.judgement.lost
    # The restore raises the revision, so only the content of the shared keys gives it away.
    assert not [violation for violation in verdict.violations if "began after" in violation]
    assert [violation for violation in verdict.violations if "instead of" in violation]
