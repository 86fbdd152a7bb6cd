"""Messages, examples and the manual advise one release of each series: that of `versions.NEWEST`."""

import re

import pytest

from nornir_etcd.etcd import versions
from tests.unit.program import ROOT

ADVICE = r"""(?:--to |etcd_version[:=] ?"?|/etcd:|imageTag: |Target version, such as )(3\.\d+\.\d+)"""
WRITTEN = ("README*.md", "docs/start*.md", "docs/how-to/*.md", "docs/incidents/*.md", "docs/reference/commands.md")
EXAMPLES = ("inventory/*.yaml", "runbooks/*.py")


def test_the_manual_and_the_examples_only_advise_the_newest_releases() -> None:
    paths = [path for pattern in (*WRITTEN, *EXAMPLES) for path in ROOT.glob(pattern)]
    advised = {(path.name, tag) for path in paths for tag in re.findall(ADVICE, path.read_text(encoding="utf-8"))}
    assert advised
    assert {(name, tag) for name, tag in advised if versions.parse_version(tag) not in versions.NEWEST} == set()


@pytest.mark.parametrize("newest", versions.NEWEST, ids=str)
def test_an_advised_release_has_no_known_fault(newest: versions.Version) -> None:
    assert versions.advised_release(newest._replace(patch=0)) == newest
    assert versions.find_bad_release(newest) is None
    assert newest >= (versions.security_floor(newest) or newest)
    assert versions.missed_floors(newest) == ()
