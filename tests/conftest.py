"""What all tests share: which of them run, where their files go, and how long each group took."""

from __future__ import annotations

import signal
from collections import defaultdict
from pathlib import Path
from typing import TYPE_CHECKING

from hypothesis import settings

from tests.effort import PROFILE, TRIES
from tests.temporary import OwnFolder

if TYPE_CHECKING:
    import pytest

TESTS = Path(__file__).parent
settings.load_profile(PROFILE)

if signal.getsignal(signal.SIGINT) is signal.SIG_IGN:  # as after `nohup make test &`
    # Programs that the tests start would inherit it, and Python would not raise KeyboardInterrupt in them. A handler is
    # not inherited. This process still ignores the signal.
    signal.signal(signal.SIGINT, lambda *_: None)


def pytest_configure(config: pytest.Config) -> None:
    if config.option.basetemp is None:  # pytest-xdist gives its processes folders below this one
        folder = OwnFolder()
        config.option.basetemp = folder.path
        config.pluginmanager.register(folder)


def pytest_collection_modifyitems(config: pytest.Config, items: list[pytest.Item]) -> None:
    """Leave costly tests to `make test`, and long ones to `make faults`; a file that is named is run whole."""
    if any(".py" in argument for argument in config.args):
        return
    later = {"few": ("costly", "long"), "some": ("long",), "all": ()}[TRIES]
    left = {item for item in items if any(item.get_closest_marker(name) for name in later)}
    config.hook.pytest_deselected(items=list(left))
    items[:] = [item for item in items if item not in left]


def group_of(nodeid: str) -> str:
    """Return the group of a test: its first folder below tests/."""
    parts = Path(nodeid.partition("::")[0]).parts
    return parts[1] if len(parts) > 2 else "tests"


def pytest_terminal_summary(terminalreporter: pytest.TerminalReporter) -> None:
    """Print the seconds and the number of tests of each group."""
    seconds: defaultdict[str, float] = defaultdict(float)
    tests: defaultdict[str, set[str]] = defaultdict(set)
    for reports in terminalreporter.stats.values():
        for report in reports:
            if hasattr(report, "duration"):
                seconds[group_of(report.nodeid)] += report.duration
                tests[group_of(report.nodeid)].add(report.nodeid)
    terminalreporter.section("time of each group")
    for group in sorted(seconds):
        terminalreporter.write_line(f"{group}: {seconds[group]:.1f} s, {len(tests[group])} tests")
