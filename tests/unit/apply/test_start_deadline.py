"""How long a started member may stay silent."""

from hypothesis import given
from hypothesis import strategies as st

from nornir_etcd.apply.deployment.start_deadline import StartDeadline
from nornir_etcd.etcd.durations import seconds_to_read
from nornir_etcd.observe.database_sizes import DatabaseSizes

LARGE = 8 * 2**30


def test_only_a_running_member_with_a_large_database_gets_more_time() -> None:
    deadline = StartDeadline(150, began=1000)
    deadline.record(DatabaseSizes(own=20_000), 1005)
    deadline.record(DatabaseSizes(own=40_000), 1100)
    assert deadline.end == 1150
    deadline.record(DatabaseSizes(own=LARGE), 1105)
    assert deadline.end == 1150 + seconds_to_read(LARGE)
    deadline.is_running = False
    assert deadline.end == 1150


def test_a_slow_transfer_outlives_the_limit() -> None:
    deadline = StartDeadline(10, began=0)
    for now in range(5, 100, 5):
        deadline.record(DatabaseSizes(received=now), now)
        assert deadline.end > now


@given(st.lists(st.integers(0, 1000)))
def test_a_transfer_that_gets_no_further_renews_nothing(sizes: list[int]) -> None:
    deadline = StartDeadline(10, began=0)
    for now, size in enumerate([1000, *sizes], start=5):
        deadline.record(DatabaseSizes(received=size), now)
    assert deadline.end == 10
