"""`diagnose` reads its times as people write them, and refuses others before it connects."""

import time
from datetime import datetime, timedelta, timezone
from typing import Any

import pytest

from nornir_etcd.exceptions import InventoryError
from nornir_etcd.runbooks.commands.diagnose import diagnose_command


def options(duration: Any = None, since: Any = None) -> Any:
    return diagnose_command(duration=duration, since=since, write=False).inputs[0]


@pytest.mark.parametrize("duration", [90, "90", "90s", "1m30s", timedelta(seconds=90)])
def test_a_duration_has_several_forms(duration: Any) -> None:
    assert options(duration).seconds == 90


def test_since_is_a_duration_or_a_time() -> None:
    then = datetime.now(timezone(timedelta(hours=8))) - timedelta(hours=12)
    for since in ("12h", "-12h", "12 hours ago", timedelta(hours=12), then, then.isoformat()):
        assert options(since=since).logs_since == pytest.approx(time.time() - 12 * 3600, abs=60)


@pytest.mark.parametrize(
    ("name", "value"),
    [
        *(("duration", value) for value in ("", 0, "1h", "nan", float("inf"))),
        *(("since", value) for value in ("", "12", "last night", "2999-01-01", "1000d", "1e400h")),
    ],
)
def test_an_impossible_time_is_refused_by_its_name(name: str, value: Any) -> None:
    with pytest.raises(InventoryError, match=f"^{name}: expected"):
        options(**{name: value})
