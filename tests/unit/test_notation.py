"""The readers of numbers, sizes, durations and lists."""

from __future__ import annotations

from datetime import timedelta
from fractions import Fraction

import pytest
from hypothesis import example, given
from hypothesis import strategies as st

from nornir_etcd.report import figures
from nornir_etcd.settings.problems import short_repr
from nornir_etcd.util.lists import split_items
from nornir_etcd.util.quantities import DAY, MILLISECOND, parse_bytes, parse_number, parse_percent, parse_seconds
from tests.effort import examples

SPACES = ("", " ", "\N{NO-BREAK SPACE}", "\N{NARROW NO-BREAK SPACE}", "\t")
NOTHING = (
    *(
        "",
        " ",
        "nan",
        "inf",
        "1,5",
        "1,5h",
        "1,5Gi",
        "1 000",
        "1__0",
        ".",
        "1e999",
        "0x10",
        "\N{ARABIC-INDIC DIGIT ONE}",
    ),
    *("9" * 5000, 10**5000, float("nan"), float("inf"), True, None, b"1", [1]),
)


@pytest.mark.parametrize(
    ("value", "count"),
    [
        *((text, 2**33) for text in ("8Gi", "8 GiB", "8gib", " 8192Mi\n", "8589934592 bytes", 2**33, 2.0**33)),
        *((text, 8 * 10**9) for text in ("8G", "8GB", "8 gb", "8e9", "8_000M")),
        ("1.5Ki", 1536),
        ("0.1Ki", 103),
        *((text, None) for text in ("1.5", "-1Gi", "Gi", "8 i", "8GG", "8Gbit", "5s", "1\N{KELVIN SIGN}")),
    ],
)
def test_a_size_is_read_as_in_kubernetes(value: object, count: int | None) -> None:
    assert parse_bytes(value) == count


@pytest.mark.parametrize(
    ("value", "seconds"),
    [
        *((text, 5400) for text in ("1.5h", "1h30m", "1h 30min", "90 Minutes", "5400S", timedelta(hours=1.5))),
        ("250ms", Fraction(1, 4)),
        ("1\N{MICRO SIGN}s", Fraction(1, 10**6)),
        ("2w", 14 * DAY),
        ("1y", 365 * DAY),
        *((text, None) for text in ("30", 30, "-5m", "1M", "1 month", "1h30", "h", "12:30", "8Gi")),
    ],
)
def test_a_duration_needs_its_unit(value: object, seconds: Fraction | None) -> None:
    assert parse_seconds(value) == seconds


def test_only_a_bare_number_gets_the_unit_of_its_place() -> None:
    assert [parse_seconds(value, MILLISECOND) for value in (5000, "5e3", "5s")] == [5, 5, 5]


@pytest.mark.parametrize("value", NOTHING, ids=short_repr)
def test_no_reader_guesses(value: object) -> None:
    assert [parse_number(value), parse_bytes(value), parse_seconds(value, DAY), parse_percent(value)] == [None] * 4


@pytest.mark.costly
@given(st.text("0123456789.,_eE+-% \xa0\u0130\u017fkKMGiBbsmhdwy\xb5", max_size=12) | st.text() | st.floats())
@example("1.e3")
@example("1G\u0130")
@examples(5000)
def test_anything_is_read_or_not_and_a_unit_is_never_negative(value: object) -> None:
    assert (parse_bytes(value) or 0) >= 0
    assert (parse_seconds(value) or 0) >= 0
    assert parse_number(value) in {None, parse_percent(value)}


@given(st.integers(0, 10**12), st.sampled_from(SPACES))
def test_any_space_may_stand_before_a_unit(number: int, space: str) -> None:
    assert parse_bytes(f"{number}{space}MiB") == number * 2**20
    assert parse_seconds(f"{number}{space}d") == number * DAY
    assert parse_percent(f"{number}{space}%") == number


@given(st.integers(1, 2**45))
def test_a_size_from_a_report_can_be_typed(count: int) -> None:
    assert parse_bytes(figures.size(count)) == pytest.approx(count, rel=0.01)


@given(st.lists(st.text("ab1-.:[]*", min_size=1)), st.text(", \n\xa0", min_size=1), st.integers(0, 5))
def test_a_list_keeps_every_item_however_it_is_separated(items: list[str], separator: str, cut: int) -> None:
    assert split_items(separator + separator.join(items[:cut]), separator.join(items[cut:]) + separator) == items


def test_items_with_a_known_start_may_have_separators_in_them() -> None:
    assert split_items("/a,b c, /d\n/e,", start="/") == ["/a,b c", "/d", "/e"]
