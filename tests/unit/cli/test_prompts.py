"""A question whether to continue."""

from __future__ import annotations

from typing import TYPE_CHECKING

import pytest

from nornir_etcd.cli import prompts

if TYPE_CHECKING:
    from collections.abc import Iterator
    from pathlib import Path


@pytest.fixture
def typed(monkeypatch: pytest.MonkeyPatch, request: pytest.FixtureRequest, tmp_path: Path) -> Iterator[None]:
    """Type something."""
    (tmp_path / "typed").write_text(request.param)
    with (tmp_path / "typed").open() as stdin:
        monkeypatch.setattr("sys.stdin", stdin)
        yield


@pytest.mark.parametrize("typed", ["y\n", "Y\n", "yes\n", " Yes \n", "y"], indirect=True)
@pytest.mark.usefixtures("typed")
def test_only_a_yes_continues(capsys: pytest.CaptureFixture[str]) -> None:
    assert prompts.confirm("example: next master-2")
    said = capsys.readouterr()
    assert (said.out, said.err) == ("", "example: next master-2\nContinue? [y/N] "), "stdout is the report's"


@pytest.mark.parametrize("typed", ["", "\n", "n\n", "no\n", "yo\n", "y n\n"], indirect=True)
@pytest.mark.usefixtures("typed")
def test_anything_else_and_no_answer_at_all_do_not() -> None:
    assert not prompts.confirm("example: next master-2")


def test_in_ci_nobody_is_asked(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("CI", "true")
    assert not prompts.is_interactive()
