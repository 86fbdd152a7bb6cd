"""The arguments of `safe-to-stop`, and the note of a hold. Its answers are tried in tests/lab/test_safe_to_stop.py."""

from __future__ import annotations

from datetime import timedelta

import pytest
from hypothesis import given
from hypothesis import strategies as st

from nornir_etcd import InventoryError, safe_to_stop
from nornir_etcd.apply.locks.holder import holder_for_this_run, read_holder
from nornir_etcd.runbooks.commands.safe_to_stop import MAX_HOLD_DURATION, _duration, _holder
from tests.unit.engine.hosts import nornir


@pytest.mark.parametrize(
    ("text", "seconds"),
    [("90s", 90), ("30m", 1800), (" 1h30m", 5400), ("7d", 604800), ("1.5h", 5400), ("30 min", 1800)],
)
def test_a_time_is_written_as_for_kubectl(text: str, seconds: int) -> None:
    assert _duration(text) == _duration(timedelta(seconds=seconds)) == timedelta(seconds=seconds)


@pytest.mark.parametrize("text", ["", "30", "0m", "-5m", "8d", "1,5h", "30 M", "nan", "9" * 5000 + "m"])
def test_another_time_is_refused_before_any_host_is_asked(text: str) -> None:
    with pytest.raises(InventoryError, match=r"^(--)?hold: .*\b5s\b.*\b7d\b"):
        safe_to_stop(nornir(), "master-1", hold=text)


@given(st.text("0123456789dhms", max_size=12))
def test_any_text_is_a_time_within_the_limits_or_is_refused(text: str) -> None:
    try:
        duration = _duration(text)
    except InventoryError as error:
        assert len(error.problems) == 1  # noqa: PT017 - either outcome is right
    else:
        assert timedelta(seconds=5) <= duration <= MAX_HOLD_DURATION


@given(st.text(max_size=120))
def test_an_owner_is_read_back_from_the_note_or_is_refused(owner: str) -> None:
    try:
        holder = _holder(owner)
    except InventoryError as error:
        assert "\n" not in str(error)  # noqa: PT017 - as above
    else:
        hold = holder._replace(member="master-1", until=holder.since + timedelta(minutes=5))
        assert (read_holder(hold.text()), hold.is_hold) == (hold, True)


def test_the_note_of_a_run_is_as_earlier_releases_read_it() -> None:
    text = holder_for_this_run("deploy", ("192.0.2.11",)).text()
    assert '"until"' not in text
    assert '"member"' not in text
