"""Hundreds of tests compare messages with `Mentions`, so it must tell a wrong message from a reworded one."""

import pytest

from tests.mentions import Mentions

EXPECTED = Mentions("node-1", "3 days", "--force", without=["restore"], lines=1)


def test_other_words_and_another_order_are_equal() -> None:
    assert [EXPECTED] * 2 == ["node-1: 3 days left; pass --force\n", "use `--force`: in 3 days, node-1 expires"]


@pytest.mark.parametrize(
    "text",
    [
        "node-10: 3 days left; pass --force",
        "node-1: 13 days left; pass --force",
        "node-1: 3 days left",
        "node-1: 3 days left; pass --force or restore",
        "Traceback\nnode-1: 3 days left; pass --force",
        None,
    ],
)
def test_other_facts_are_not_equal(text: str | None) -> None:
    assert text != EXPECTED
