"""The jobs of schedule/ run as often as always when the clocks change, in every time zone."""

from __future__ import annotations

import os
import re
import subprocess
from datetime import UTC, datetime, timedelta
from functools import cache
from itertools import pairwise
from typing import TYPE_CHECKING
from zoneinfo import ZoneInfo, available_timezones

import pytest
from cronsim import CronSim

from tests.unit.schedules import SCHEDULE, loaded, unit
from tests.unit.tools import need

if TYPE_CHECKING:
    from pathlib import Path

HOUR = timedelta(hours=1)
DAY = timedelta(days=1)
YEAR = [datetime(2027, 1, 1, tzinfo=UTC) + DAY * number for number in range(366)]
TIMERS = sorted(SCHEDULE.glob("systemd/*.timer"))
CRONS = sorted((*SCHEDULE.glob("cron/*"), *SCHEDULE.glob("kubernetes/*.yaml")))


@cache
def changes() -> list[tuple[ZoneInfo, datetime]]:
    """Return a zone and a time some days before its clocks change, once for each way in which they do."""
    ways = {}
    for zone in map(ZoneInfo, sorted(available_timezones())):
        for day, next_day in pairwise(YEAR):
            if day.astimezone(zone).utcoffset() != next_day.astimezone(zone).utcoffset():
                clock = tuple((day + HOUR / 4 * quarter).astimezone(zone).time() for quarter in range(97))
                ways[clock] = (zone, day - 2 * DAY)
    assert len(ways) > 20
    return list(ways.values())


def elapses(calendar: str, zone: ZoneInfo, start: datetime, count: int) -> list[datetime]:
    """Return when systemd starts a timer on a machine in this zone."""
    analyze = need("systemd-analyze", "systemd")
    argv = (analyze, "calendar", f"--base-time=@{start.timestamp():.0f}", f"--iterations={count}", calendar)
    env = os.environ | {"TZ": zone.key, "LC_ALL": "C"}
    done = subprocess.run(argv, env=env, capture_output=True, text=True, timeout=60, check=True)  # noqa: S603
    times = re.findall(r"\(in UTC\): \w+ (.+) UTC", done.stdout)
    assert len(times) == count, done.stdout
    return [datetime.fromisoformat(time).replace(tzinfo=UTC) for time in times]


def irregular(calendar: str) -> set[str]:
    """Return the zones in which an hourly timer leaves out an hour, or a daily one does not run once on each day."""
    zones = set()
    for zone, start in changes():
        times = elapses(calendar, zone, start, 100)
        if times[1] - times[0] == HOUR:
            is_regular = all(later - earlier == HOUR for earlier, later in pairwise(times))
        else:
            days = [time.astimezone(zone).date() for time in times]
            is_regular = all(later - earlier == DAY for earlier, later in pairwise(days))
        zones |= set() if is_regular else {zone.key}
    return zones


@pytest.mark.costly
@pytest.mark.parametrize("timer", TIMERS, ids=lambda path: path.name)
def test_a_timer_leaves_out_no_run(timer: Path) -> None:
    assert irregular(unit(timer)["Timer"]["OnCalendar"]) == set()


@pytest.mark.costly
def test_a_timer_at_two_would_have_left_out_a_night() -> None:
    assert irregular("*-*-* 02:00")


@pytest.mark.parametrize("path", CRONS, ids=lambda path: path.name)
def test_the_time_of_a_daily_cron_job_exists_once_on_every_day(path: Path) -> None:
    """Debian's cron makes up for a time that does not exist. Not every other one does, so none has to."""
    is_job = path.suffix == ".yaml"
    line = loaded(path)["spec"]["schedule"] if is_job else path.read_text(encoding="utf-8").splitlines()[-1]
    fields = line.split()[:5]
    if fields[1] == "*":
        assert fields[2:] == ["*", "*", "*"]
        return
    for zone, start in changes():
        times = CronSim(" ".join(fields), start.replace(tzinfo=None))
        for time in (next(times) for _ in range(5)):
            first, second = (time.replace(tzinfo=zone, fold=fold).utcoffset() for fold in (0, 1))
            assert first == second, f"{time} in {zone}"
