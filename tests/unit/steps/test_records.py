"""The judge of the history accepts a true one, and names each kind of untruth."""

from __future__ import annotations

from datetime import UTC, datetime

import pytest

from tests.steps.records import Witnessed, untruths

PLACED = frozenset({("place-files", "node-1"), ("place-files", "node-2")})
RESTARTED = frozenset({("add-ca", ""), ("replace-manifest", "node-1")})
KILLED = Witnessed(100.0, -9, is_reviewed=False, changed=PLACED, started=PLACED, has_failed=False)
COMPLETED = Witnessed(200.0, 0, is_reviewed=True, changed=RESTARTED, started=RESTARTED, has_failed=False)


def row(began, outcome, changes, *, reviewed=False):
    started_at = datetime.fromtimestamp(began, UTC).isoformat()
    return {"started_at": started_at, "outcome": outcome, "changes": changes, "reviewed": reviewed}


EARLIER = row(50, "done", "start-member on node-1")
BEGUN = row(101, "begun", "place-files, replace-manifest on node-1, node-2")
DONE = row(201, "done", "add-ca; replace-manifest on node-1", reviewed=True)


def test_a_true_history_is_accepted():
    assert list(untruths([EARLIER, BEGUN, DONE], [KILLED, COMPLETED])) == []


@pytest.mark.parametrize(
    "rows",
    [
        pytest.param([DONE], id="a run is missing"),
        pytest.param([BEGUN, DONE, DONE], id="a run is there twice"),
        pytest.param([BEGUN | {"outcome": "done"}, DONE], id="a killed run is done"),
        pytest.param([BEGUN, DONE | {"outcome": "begun"}], id="a complete run has no end"),
        pytest.param([BEGUN | {"changes": "place-files on node-1"}, DONE], id="a change is missing"),
        pytest.param([BEGUN, DONE | {"changes": "add-ca; replace-manifest on node-1, node-2"}], id="one is invented"),
        pytest.param([BEGUN, DONE | {"reviewed": False}], id="the review is missing"),
    ],
)
def test_an_untruth_is_named(rows):
    assert list(untruths(rows, [KILLED, COMPLETED]))


def test_a_run_whose_step_has_failed_is_not_done():
    assert list(untruths([DONE], [COMPLETED._replace(code=1, has_failed=True)]))
