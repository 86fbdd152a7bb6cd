"""Compares the members' snapshots for those commands that cannot do with the hashes that cost nothing.

These are `nightly`, `verify` if the user names the check, an upgrade, a repair and a join. Any other deep observation
only does it after a sign of corruption.
"""

from dataclasses import replace
from typing import NamedTuple

from nornir_etcd.engine.progress import progress_callback
from nornir_etcd.engine.situation import Situation
from nornir_etcd.model.facts import Fact
from nornir_etcd.model.observation import ClusterObservation
from nornir_etcd.observe.snapshots import Digests, with_snapshot_hashes
from nornir_etcd.plan.alarms import corrupt_alarms
from nornir_etcd.plan.data.backup import backup_sender
from nornir_etcd.plan.hashes import are_current
from nornir_etcd.plan.member_data import judge_data, suspects


class _Compared(NamedTuple):
    """The input with which a run remembers whether its last observation has found different data."""

    has_differed: bool


def compare_snapshots(situation: Situation) -> Situation:
    """Return the situation with the hashes of the members' snapshots, unless its hashes describe the present data."""
    digests = situation.desired.find(Digests)
    has_hashes = Fact.HASHES in situation.observation.facts and are_current(situation.state)
    if has_hashes and not (digests and digests.by_host):
        return situation
    return replace(situation, observation=_with_hashes(situation, situation.observation))


def _with_hashes(situation: Situation, observation: ClusterObservation) -> ClusterObservation:
    return with_snapshot_hashes(
        situation.nr,
        situation.cluster,
        observation,
        lambda host, size: progress_callback(situation.announce, host, size, situation.run.interrupted, "compare-data"),
        situation.desired.find(Digests),
    )


def compare_before_change(situation: Situation, *, is_needed: bool) -> Situation:
    """Compare the snapshots in a run's first observation if that `is_needed`, and in any while they may differ."""
    last = situation.desired.find(_Compared)
    if (is_needed if last is None else last.has_differed) or suspects(situation.state).keys() & situation.state.healthy:
        situation = compare_snapshots(situation)
    return situation.with_inputs(_Compared(bool(suspects(situation.state))))


def compare_before_join(situation: Situation) -> Situation:
    """Compare the snapshots if a host may join. It gets the leader's data, which could give wrong data a majority."""
    return compare_before_change(situation, is_needed=True) if may_join(situation) else situation


def may_join(situation: Situation) -> bool:
    """Return whether a selected host needs a new copy of the data, and more than one member could send it."""
    state = situation.state
    verdicts = judge_data(state)
    down = [verdicts[member.name] for member in state.on(situation.run.scope - state.healthy)]
    return len(state.serving_hosts) > 1 and any(
        verdict.state != "unknown" and not verdict.can_start for verdict in down
    )


def compare_before_backup(situation: Situation) -> Situation:
    """Read the snapshots of all members but the one that sends the backup, which is compared while it is saved.

    That is done for `nightly`. Any other backup only waits for a comparison under the alarm CORRUPT.
    """
    digests = situation.desired.find(Digests)
    observation = situation.observation
    if situation.run.dry_run:
        return situation
    if digests is None:
        is_due = corrupt_alarms(observation.endpoints.values()) and situation.desired.find(_Compared) is None
        return compare_before_change(situation, is_needed=True) if is_due else situation
    digests.forget_replaced(observation)
    sender = backup_sender(situation.state, situation.run.scope)
    if sender in digests.by_host:
        return compare_snapshots(situation)
    others = {name: endpoint for name, endpoint in observation.endpoints.items() if name != sender}
    if sender:
        _with_hashes(situation, replace(observation, endpoints=others))
    return situation
