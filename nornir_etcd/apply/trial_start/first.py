"""Runs trial starts for members that have never run, before one joins the cluster or gets its definition."""

from collections.abc import Mapping, Sequence

from nornir.core import Nornir

from nornir_etcd.apply.trial_start.run import try_starts
from nornir_etcd.model.refusal import Refusal
from nornir_etcd.model.state import ClusterState
from nornir_etcd.plan.start.verdict import TrialResult, first_starts
from nornir_etcd.plan.step import Step


def first_start_refusal(
    nr: Nornir, wave: Sequence[Step], state: ClusterState, definitions: Mapping[str, str]
) -> Refusal | None:
    """Return a refusal if a new member of the wave would not start; otherwise None.

    A trial without a result refuses nothing, because a member that has never run has nothing to lose.
    """
    trials = try_starts(nr, first_starts(wave, state, definitions))
    failures = {
        host: trial.failure for host, trial in trials.items() if isinstance(trial, TrialResult) and trial.failure
    }
    if not failures:
        return None
    failure = next(iter(failures.values()))
    hosts = ", ".join(host for host in failures if failures[host] == failure)
    remedy = "correct that in the inventory or on the host, and run the same command again"
    return Refusal("member.no_start", hosts, f"not started: a trial start failed: {failure}", remedy=remedy)
