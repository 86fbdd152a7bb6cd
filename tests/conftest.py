"""What all tests share: which of them run, where their files go, and how long each group took."""

from __future__ import annotations

import signal
from collections import defaultdict
from pathlib import Path
from typing import TYPE_CHECKING

import pytest
from hypothesis import settings

from nornir_etcd.testing import cannot_run
from tests import tiers
from tests.effort import PROFILE, TRIES
from tests.last_line import LastLine
from tests.temporary import OwnFolder

if TYPE_CHECKING:
    from collections.abc import Generator

TESTS = Path(__file__).parent
settings.load_profile(PROFILE)
# By itself, pytest shows the values of a failed `assert` only in test files. This adds the helpers beside them.
pytest.register_assert_rewrite(*(f"tests.{folder.name}" for folder in TESTS.iterdir() if folder.is_dir()))

for number in (signal.SIGINT, signal.SIGHUP):
    if signal.getsignal(number) is signal.SIG_IGN:  # as after `nohup make test &`
        # Programs that the tests start would inherit it, and never notice the signal. A handler is not inherited. This
        # process still ignores the signal.
        signal.signal(number, lambda *_: None)


def pytest_configure(config: pytest.Config) -> None:
    if config.option.basetemp is None:  # pytest-xdist gives its processes folders below this one
        folder = OwnFolder()
        config.option.basetemp = folder.path
        config.pluginmanager.register(folder)
    if not hasattr(config, "workerinput"):  # not one of pytest-xdist's processes
        config.pluginmanager.register(LastLine())


def named_files(config: pytest.Config) -> set[Path]:
    """Return the files on the command line. They run whole, whichever tier their tests are in."""
    paths = (config.invocation_params.dir / argument.partition("::")[0] for argument in config.args)
    return {path.resolve() for path in paths if path.suffix == ".py"}


def pytest_ignore_collect(collection_path: Path) -> bool | None:
    """Do not import a file that has no test of this tier. pytest does not ask about a file that is named."""
    if collection_path.is_relative_to(TESTS) and collection_path.match("test_*.py"):
        file = collection_path.relative_to(TESTS.parent).as_posix()
        if not tiers.has_file(TRIES, file):
            return True
    return None


@pytest.hookimpl(tryfirst=True)  # before `-m` selects by the marks
def pytest_collection_modifyitems(config: pytest.Config, items: list[pytest.Item]) -> None:
    """Keep the tests of this tier, and mark those of `make test` as `quick`."""
    named = named_files(config)
    kept = []
    left_out = []
    for item in items:
        marks = {mark.name for mark in item.iter_markers()}
        if tiers.has_test("few", item.nodeid, marks):
            item.add_marker("quick")
        if item.path in named or tiers.has_test(TRIES, item.nodeid, marks):
            kept.append(item)
        else:
            left_out.append(item)
    config.hook.pytest_deselected(items=left_out)
    items[:] = kept


def pytest_runtest_setup(item: pytest.Item) -> None:
    for mark in item.iter_markers("cannot_run"):
        if reason := mark.args[0]:
            cannot_run(reason)


@pytest.hookimpl(wrapper=True)
def pytest_runtest_call(item: pytest.Function) -> Generator[None]:
    try:
        return (yield)
    except Exception, pytest.fail.Exception:
        if item.get_closest_marker("lab") and (folder := item.funcargs.get("tmp_path")):
            from tests.host_logs import save_host_logs  # noqa: PLC0415 - unit tests start without the lab

            save_host_logs(item.funcargs.values(), folder)
        raise


def group_of(nodeid: str) -> str:
    """Return the group of a test: its entry in a list of this tier, or else its first folder below tests/."""
    file = nodeid.partition("::")[0]
    for entry in (nodeid, file):
        if entry in tiers.listed(TRIES):
            return entry
    parts = Path(file).parts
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
