"""Lays out the timeline of a diagnosis: its tracks below each other, on one time axis.

Horizontal positions are percentages, and vertical ones are pixels. So the picture fits any width while its text keeps
its size. Each member has a shape besides its colour, because not everybody sees colours.
"""

import math
from collections.abc import Sequence
from datetime import UTC, datetime
from itertools import groupby
from typing import NamedTuple

from nornir_etcd.report.data.diagnosis import Election, Point, Timeline, Track
from nornir_etcd.report.diagnosis.scales import ValueScale, time_percent, time_ticks, value_scale
from nornir_etcd.report.diagnosis.text import figure_text
from nornir_etcd.report.figures import moment, plural
from nornir_etcd.util.escape import printable

HEADING_PIXELS = 64
PLOT_PIXELS = 116
AXIS_PIXELS = 26
MAX_MARKERS = 7
"""About how many points of a line get the member's shape. More would hide the line on a narrow screen."""
MAX_LISTED_ELECTIONS = 3
SHAPES = (
    "M-3.5 0a3.5 3.5 0 1 0 7 0a3.5 3.5 0 1 0-7 0z",
    "M-3.2-3.2h6.4v6.4h-6.4z",
    "M0-4.6L4.4 3.4H-4.4z",
    "M0-4.8L4.4 0L0 4.8L-4.4 0z",
    "M0 4.6L4.4-3.4H-4.4z",
    "M-1.3-4.6h2.6v3.3h3.3v2.6h-3.3v3.3h-2.6v-3.3h-3.3v-2.6h3.3z",
    "M-4-4.2h8l-8 8.4h8z",
)
"""The SVG paths of a circle, a square, a triangle, a diamond, an inverted triangle, a cross and an hourglass."""


class Marker(NamedTuple):
    """A point that is drawn with the member's shape, and shows its `title` under the mouse."""

    x: float
    y: float
    title: str


class Line(NamedTuple):
    """The values of one member in one track. `look` is the number of its colour and shape."""

    look: int
    path: str
    markers: list[Marker]


class Plot(NamedTuple):
    """One track. `top` is its position in the picture, and all other heights count down from there."""

    title: str
    note: str
    top: int
    ticks: list[tuple[float, str]]
    limit: float | None
    lines: list[Line]


class Chart(NamedTuple):
    """The whole picture. Ticks and elections are pairs of a position and a text, and `looks` is the legend."""

    plots: list[Plot]
    bottom: int
    ticks: list[tuple[float, str]]
    elections: list[tuple[float, str]]
    looks: dict[str, int]
    caption: str


def lay_out(timeline: Timeline) -> Chart | None:
    """Return the picture of a timeline; None if it has neither a value nor an election."""
    has_value = any(_segments(points) for track in timeline.tracks for points in track.points.values())
    if not (has_value or timeline.elections):
        return None
    names = dict.fromkeys(printable(name) for track in timeline.tracks for name in track.points)
    looks = {name: number % len(SHAPES) for number, name in enumerate(names)}
    pitch = HEADING_PIXELS + PLOT_PIXELS
    plots = [_plot(timeline, track, HEADING_PIXELS + row * pitch, looks) for row, track in enumerate(timeline.tracks)]
    elections = [
        (time_percent(timeline, election.at), _election_text(election))
        for election in sorted(timeline.elections, key=lambda election: election.at)
        if timeline.started_at <= election.at <= timeline.ended_at
    ]
    caption = f"From {_in_utc(timeline.started_at)} to {_in_utc(timeline.ended_at)}."
    if elections:
        which = f", the last {MAX_LISTED_ELECTIONS}" if len(elections) > MAX_LISTED_ELECTIONS else ""
        listed = ", ".join(text for _, text in elections[-MAX_LISTED_ELECTIONS:])
        caption += f" {plural(len(elections), 'election')}{which}: {listed}."
    return Chart(plots, max(len(plots) * pitch, HEADING_PIXELS), time_ticks(timeline), elections, looks, caption)


def _plot(timeline: Timeline, track: Track, top: int, looks: dict[str, int]) -> Plot:
    scale = value_scale(track)
    lines = [_line(timeline, track, scale, name, looks[printable(name)]) for name in track.points]
    notes = [] if any(line.markers for line in lines) else ["no values"]
    limit = None
    if track.limit is not None:
        limit = _height(scale, track.limit)
        notes.append(f"limit {figure_text(track.limit, track.unit)}")
    if scale.is_logarithmic:
        notes.append("logarithmic scale")
    ticks = [(_height(scale, tick), figure_text(tick, track.unit) if tick else "0") for tick in scale.ticks]
    return Plot(printable(track.title), " · ".join(notes), top, ticks, limit, lines)


def _line(timeline: Timeline, track: Track, scale: ValueScale, name: str, look: int) -> Line:
    """Return a member's line, which is interrupted if nothing was measured. Its peak and lone points get a marker."""
    segments = [
        [
            Marker(
                time_percent(timeline, at),
                _height(scale, value),
                f"{printable(name)}: {figure_text(value, track.unit)} at {_in_utc(at)}",
            )
            for at, value in segment
        ]
        for segment in _segments(track.points[name])
    ]
    points = [point for segment in segments for point in segment]
    if not points:
        return Line(look, "", [])
    stride = max(len(track.points), math.ceil(len(points) / MAX_MARKERS))
    # Each member begins at another point, so that members with equal values do not hide each other's shapes.
    regular = points[list(track.points).index(name) * stride // len(track.points) :: stride]
    lone = [segment[0] for segment in segments if len(segment) == 1]
    peak = min(points, key=lambda point: point.y)
    path = "".join("M" + "L".join(f"{point.x} {point.y}" for point in segment) for segment in segments)
    return Line(look, path, list(dict.fromkeys([*regular, *lone, peak])))


def _segments(points: Sequence[Point]) -> list[list[tuple[datetime, float]]]:
    """Return the times and values of the points, split at each gap."""
    groups = groupby(sorted(points, key=lambda point: point.at), lambda point: point.value is None)
    return [[(point.at, point.value or 0) for point in group] for is_gap, group in groups if not is_gap]


def _height(scale: ValueScale, value: float) -> float:
    return round(PLOT_PIXELS * (1 - scale.fraction(value)), 1)


def _election_text(election: Election) -> str:
    return f"{printable(election.leader) or 'an unknown leader'} at {_in_utc(election.at)}"


def _in_utc(when: datetime) -> str:
    return moment(when.astimezone(UTC))
