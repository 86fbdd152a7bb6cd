"""When the clusters of a fleet start, in every order in which they may end."""

from random import Random

from hypothesis import given
from hypothesis import strategies as st

from nornir_etcd.plan.rollout import Rollout, RolloutProgress
from tests.effort import examples

AT_ONCE = 4
SMALL = st.integers(0, 5)


@given(
    st.builds(Rollout, SMALL, SMALL, st.none() | SMALL),
    st.lists(st.sampled_from(["changed", "unchanged", "bad"]), max_size=20),
    st.randoms(use_true_random=False),
)
@examples(300)
def test_clusters_at_risk_stay_within_the_limit_and_all_start_unless_too_many_are_bad(
    rollout: Rollout, outcomes: list[str], random: Random
) -> None:
    waiting = list(outcomes)
    running = []
    tally = RolloutProgress()
    for _ in range(len(outcomes) + 1):
        count = rollout.startable(tally._replace(running=len(running)), AT_ONCE)
        too_many = rollout.max_failures is not None and len(tally.bad) > rollout.max_failures
        assert not count or not (too_many or (rollout.batch and running))
        running = running + waiting[:count]
        waiting = waiting[count:]
        assert len(running) <= (rollout.batch or AT_ONCE)
        if tally.changed < rollout.canary:
            assert tally.changed + len(running) <= rollout.canary
        if running:
            ended = running.pop(random.randrange(len(running)))
            tally = RolloutProgress(0, tally.changed + (ended == "changed"), tally.bad + (ended,) * (ended == "bad"))
    assert not running
    assert not waiting or len(tally.bad) > rollout.max_failures
