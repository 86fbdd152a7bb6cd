"""Parameters that run a test on its usual release of etcd, and on each release in LAB_ETCD_ARCHIVES.

The usual release is Debian's and does not show in the test's ID. An archive's does: `-k 3.6.14` selects its tests.
They are skipped with the reason if the program refuses that release, or the step to it.
"""

from __future__ import annotations

from itertools import pairwise
from typing import TYPE_CHECKING

import pytest

from nornir_etcd.etcd.versions import (
    DEFRAGMENT,
    DOWNGRADES,
    find_bad_release,
    has_feature,
    missed_floors,
    parse_version,
)
from nornir_etcd.lab.clusters import DEFAULT_VERSION
from tests.contract.releases import ARCHIVES, DEBIAN, TAGS, lacks

if TYPE_CHECKING:
    from collections.abc import Sequence


def release_refusal(tag: str) -> str:
    """Return why the program does not install a release; empty if it does."""
    bad = find_bad_release(parse_version(tag))
    return (
        f"the program refuses {tag} ({bad.source}); add an archive of {bad.fixed_in}" if bad and bad.is_refused else ""
    )


def step_refusal(former: str, later: str) -> str:
    """Return why the program does not change between two releases in one step; empty if it does."""
    old = parse_version(former)
    new = parse_version(later)
    if new.minor > old.minor + 1:
        return f"{later} cannot follow {former}; add an archive of {old.major}.{old.minor + 1}"
    if new.series != old.series and (floors := missed_floors(old)):
        return f"{later} cannot follow {former}; add an archive of {floors[-1].minimum} or a later patch release"
    return release_refusal(former) or release_refusal(later)


def upgrade_paths(tags: Sequence[str]) -> list[list[str]]:
    """Split releases, oldest first, wherever one cannot follow the other."""
    paths = [list(tags[:1])]
    for former, later in pairwise(tags):
        if step_refusal(former, later):
            paths.append([])
        paths[-1].append(later)
    return paths


DEBIAN_PATH = upgrade_paths(DEBIAN)[0]
"""Debian's releases, as far as each can follow the one before."""
FIRST_STEP = DEBIAN_PATH[:2] if DEBIAN_PATH[:1] != [DEFAULT_VERSION] else []
"""An upgrade to the next minor version."""
LAST_STEP = DEBIAN_PATH[-2:]
"""An upgrade to the newest release of that path."""
NO_UPGRADE = "" if len(DEBIAN_PATH) > 1 else lacks("second release of etcd for an upgrade")
"""Why no upgrade can be tested; empty if one can."""
NEEDS_UPGRADE = pytest.mark.cannot_run(NO_UPGRADE)
FORMER, LATER = (DEFAULT_VERSION, DEFAULT_VERSION) if NO_UPGRADE else LAST_STEP
"""LAST_STEP, for tests that are marked with NEEDS_UPGRADE."""
_ARCHIVE_STEPS = [step for step in pairwise(TAGS) if ARCHIVES.keys() & step]


def version_setting(release: str) -> dict[str, str]:
    """Return what an inventory needs for a release. The default needs nothing, so its tests share one saved cluster."""
    return {} if release == DEFAULT_VERSION else {"etcd_version": release}


def each_release(usual: str = DEFAULT_VERSION) -> pytest.MarkDecorator:
    """Parametrize `release`."""
    further = [_further([tag], release_refusal(tag)) for tag in TAGS if tag in ARCHIVES and tag != usual]
    return pytest.mark.parametrize("release", [pytest.param(usual, id=pytest.HIDDEN_PARAM), *further])


def each_release_that_defragments() -> pytest.MarkDecorator:
    """Parametrize `release` with those that `maintain` defragments."""
    tags = [tag for tag in TAGS if has_feature(parse_version(tag), DEFRAGMENT)]
    usual = next((tag for tag in reversed(tags) if tag in DEBIAN), "")
    is_missing = pytest.mark.cannot_run("" if usual else lacks("etcd that defragments safely"))
    further = [_further([tag], release_refusal(tag)) for tag in tags if tag in ARCHIVES and tag != usual]
    return pytest.mark.parametrize("release", [pytest.param(usual, id=pytest.HIDDEN_PARAM, marks=is_missing), *further])


def each_upgrade(usual: Sequence[str]) -> pytest.MarkDecorator:
    """Parametrize `former` and `later` with consecutive releases."""
    is_there = len(usual) == 2
    is_missing = pytest.mark.cannot_run("" if is_there else lacks("pair of releases for this upgrade"))
    first = pytest.param(*(usual if is_there else ("", "")), id=pytest.HIDDEN_PARAM, marks=is_missing)
    further = [_further(step, step_refusal(*step)) for step in _ARCHIVE_STEPS if list(step) != list(usual)]
    return pytest.mark.parametrize(("former", "later"), [first, *further])


def each_downgrade() -> pytest.MarkDecorator:
    """Parametrize `former` and `later` with consecutive releases between which etcd's own downgrade is needed."""
    steps = [
        _further((former, later), step_refusal(former, later))
        for former, later in _ARCHIVE_STEPS
        if parse_version(former).series != parse_version(later).series in DOWNGRADES
    ]
    none = _no_step("only 3.6 and later can downgrade; name a folder with their archives in LAB_ETCD_ARCHIVES")
    return pytest.mark.parametrize(("former", "later"), steps or [none])


def each_path() -> pytest.MarkDecorator:
    """Parametrize `path`: all of Debian's releases, and the archives' from the release before the first of them."""
    tags = [tag for tag in TAGS if any(tag in step for step in _ARCHIVE_STEPS)]
    further = [pytest.param(path, id="-".join(path)) for path in upgrade_paths(tags) if len(path) > 1]
    first = pytest.param(DEBIAN_PATH, id=pytest.HIDDEN_PARAM, marks=NEEDS_UPGRADE)
    return pytest.mark.parametrize("path", [first, *further])


def _further(tags: Sequence[str], refusal: str) -> object:
    return pytest.param(*tags, marks=pytest.mark.skipif(bool(refusal), reason=refusal))


def _no_step(reason: str) -> object:
    return pytest.param("", "", id=pytest.HIDDEN_PARAM, marks=pytest.mark.skip(reason=reason))
