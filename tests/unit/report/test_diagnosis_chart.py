"""The timeline of a diagnosis keeps every value inside its picture, and shows no value that was not measured."""

from __future__ import annotations

from typing import get_args

import pytest
from hypothesis import given
from hypothesis import strategies as st

from nornir_etcd.report.data.diagnosis import Track, Unit
from nornir_etcd.report.diagnosis.chart import PLOT_PIXELS, Chart, lay_out
from nornir_etcd.report.diagnosis.scales import MAX_TIME_STEPS, time_ticks, value_scale
from nornir_etcd.report.figures import DAY
from tests.unit.report.diagnosed import timeline, track

VALUES = st.none() | st.floats(-1, 10) | st.floats(0, 2.0**64)


def chart_of(*tracks: Track, seconds: float = 20) -> Chart:
    chart = lay_out(timeline(*tracks, seconds=seconds, elections=[0]))
    assert chart
    return chart


@pytest.mark.costly
@given(st.lists(st.lists(VALUES), max_size=9), st.sampled_from(get_args(Unit)), VALUES, st.floats(-1, 30 * DAY))
def test_everything_is_inside_the_plot(
    values: list[list[float | None]], unit: Unit, limit: float | None, seconds: float
) -> None:
    measured = track(*values, unit=unit, limit=limit)
    [plot] = chart_of(measured, seconds=seconds).plots
    assert all(0 <= x <= 100 and 0 <= y <= PLOT_PIXELS for line in plot.lines for x, y, _ in line.markers)
    assert len({label for _, label in plot.ticks}) == len(plot.ticks) > 1
    top = value_scale(measured).ticks[-1]
    assert all((value or 0) <= top * 1.0001 for member in (*values, [limit]) for value in member)


@pytest.mark.costly
@given(st.floats(2, 30 * DAY))
def test_the_time_axis_has_a_few_labels(seconds: float) -> None:
    assert 2 <= len(time_ticks(timeline(seconds=seconds))) <= MAX_TIME_STEPS + 1


def test_a_gap_interrupts_the_line_and_a_lone_point_is_marked() -> None:
    [line] = chart_of(track([*[2] * 48, None, 1, None, *[2] * 49])).plots[0].lines
    assert line.path.count("M") == 3
    assert 50 in [marker.x for marker in line.markers]


def test_a_millisecond_and_its_limit_stay_apart_beside_five_seconds() -> None:
    [plot] = chart_of(track([0.001], [5], limit=0.01)).plots
    assert plot.limit
    assert plot.lines[0].markers[0].y - plot.limit > 20


def test_a_member_has_its_own_look_in_all_tracks() -> None:
    seven = track(*[[0]] * 7)
    first, second = chart_of(seven, seven.model_copy(update={"points": {"node-5": seven.points["node-5"]}})).plots
    assert len({line.look for line in first.lines}) == 7
    assert second.lines == [first.lines[4]]


def test_nothing_is_drawn_without_a_value_or_an_election() -> None:
    assert lay_out(timeline(track([None], []))) is None
    assert chart_of().elections
