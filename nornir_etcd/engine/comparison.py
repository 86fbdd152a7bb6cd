"""Compares the members' snapshots for those commands that cannot do with the hashes that cost nothing.

These are `nightly`, `verify` if the user names the check, an upgrade and a repair. Any other deep observation only does
it after a sign of corruption.
"""

from dataclasses import replace
from typing import NamedTuple

from nornir_etcd.engine.progress import progress_callback
from nornir_etcd.engine.situation import Situation
from nornir_etcd.observe.snapshots import with_snapshot_hashes
from nornir_etcd.plan.hashes import are_current, damaged_databases, hash_disagreement


class _Compared(NamedTuple):
    """The input with which a run remembers whether its last observation has found different data."""

    has_differed: bool


def compare_snapshots(situation: Situation) -> Situation:
    """Return the situation with the hashes of the members' snapshots, unless its hashes describe the present data."""
    if are_current(situation.state):
        return situation
    observation = with_snapshot_hashes(
        situation.nr,
        situation.cluster,
        situation.observation,
        lambda host, size: progress_callback(situation.announce, host, size, situation.run.interrupted, "compare-data"),
    )
    return replace(situation, observation=observation)


def compare_before_change(situation: Situation, *, is_needed: bool) -> Situation:
    """Compare the snapshots in a run's first observation if that `is_needed`, and in later ones while they differ."""
    last = situation.desired.find(_Compared)
    if is_needed if last is None else last.has_differed:
        situation = compare_snapshots(situation)
    state = situation.state
    return situation.with_inputs(_Compared(bool(hash_disagreement(state) or damaged_databases(state))))
