"""The ranges in which a running etcd is read."""

from __future__ import annotations

import random
from bisect import bisect_left

import pytest
from hypothesis import given
from hypothesis import strategies as st

from nornir_etcd.etcd import pages
from nornir_etcd.etcd.pages import NO_END, PAGE_BYTES, Page

PARTS = st.sampled_from([b"\0", b"\xff", b"\xfe", b"a", b"/registry/", b"/registry/z"])


def read(keys: list[bytes], size: int) -> list[tuple[list[bytes], int]]:
    """Return the keys of each page, and how many etcd counts for it."""
    answers = []
    page = Page()
    for _ in range(20_000):
        first = bisect_left(keys, page.key)
        end = len(keys) if page.range_end == NO_END else bisect_left(keys, page.range_end)
        answer = keys[first : min(end, first + page.limit)]
        answers.append((answer, end - first))
        if (following := page.next_page(answer, size * len(answer), end - first)) is None:
            return answers
        assert following.key > page.key
        page = following
    raise AssertionError("the pages have no end")


@given(st.sets(st.lists(PARTS, min_size=1, max_size=6).map(b"".join), max_size=60), st.sampled_from([1, PAGE_BYTES]))
def test_every_key_is_read_once_and_in_order(keys: set[bytes], size: int) -> None:
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(pages, "MAX_RANGE_KEYS", 3)
        assert [key for answer, _ in read(sorted(keys), size) for key in answer] == sorted(keys)


@pytest.mark.costly
@pytest.mark.parametrize("pattern", ["/registry/events/team-{group}/web-{name}", "/jobs/{number:09}", "{name}"])
def test_etcd_counts_each_key_a_few_times_and_not_once_for_each_page(pattern: str) -> None:
    chance = random.Random(1)  # noqa: S311 - test data
    names = (pattern.format(number=n, group=n % 30, name=chance.randbytes(6).hex()) for n in range(100_000))
    answers = read(sorted(map(str.encode, names)), 700)
    assert sum(count for _, count in answers) < 15 * 100_000  # with an open end: 195
    assert len(answers) < 1000


def test_pages_of_large_values_are_short() -> None:
    assert max(len(answer) for answer, _ in read([b"%04d" % n for n in range(999)], PAGE_BYTES // 4)) == 4
