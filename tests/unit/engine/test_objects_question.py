"""What the operator sees before confirming `undelete`."""

from pathlib import Path
from types import SimpleNamespace
from typing import Any

import pytest

from nornir_etcd.checks.selection import Selection
from nornir_etcd.cli import prompts
from nornir_etcd.engine.command import Command
from nornir_etcd.engine.context import RunContext
from nornir_etcd.engine.options import Confirmations, RunOptions
from nornir_etcd.plan.step import Consent, Plan
from nornir_etcd.runbooks.commands.undelete import with_plan_in_question
from tests.unit.report.undeleted import accident


def context(confirmations: Confirmations) -> RunContext:
    return RunContext("undelete", RunOptions(confirmations=confirmations), frozenset(), False, {}, Selection(), {})


def test_objects_and_notes_come_before_the_prompt(
    capsys: pytest.CaptureFixture[str], monkeypatch: pytest.MonkeyPatch, tmp_path: Path
) -> None:
    (tmp_path / "typed").write_text("shop\n")
    asking = context(Confirmations(confirm=prompts.ask_cluster_name))
    command, run = with_plan_in_question(Command("undelete"), asking, lambda: accident("planned"))
    situation: Any = SimpleNamespace(notes=("revoked tokens return",))
    assert command.asks[0](Plan(notes=("webhooks come last",)), situation) is situation
    with (tmp_path / "typed").open() as stdin:
        monkeypatch.setattr("sys.stdin", stdin)
        assert run.options.confirmations.refusal(Consent("restore", "shop", "this creates 56 objects")) is None
    shown = capsys.readouterr().err
    assert all(words in shown for words in ("data.password", "revoked tokens return", "webhooks come last"))
    assert shown.endswith("shop: this creates 56 objects\nType the cluster's name to continue: ")


def test_a_name_that_was_passed_asks_nothing() -> None:
    run = context(Confirmations(confirm="shop"))
    assert with_plan_in_question(Command("undelete"), run, list)[1] is run
