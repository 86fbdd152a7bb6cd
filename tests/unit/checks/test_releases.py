"""Which releases should not be run, and which not side by side."""

from __future__ import annotations

from dataclasses import replace
from typing import TYPE_CHECKING

import pytest

from nornir_etcd.checks.deployment import versions
from nornir_etcd.checks.facts import ClusterFacts
from nornir_etcd.model.paths import layout
from nornir_etcd.model.state import cluster_state
from nornir_etcd.plan.deployment.releases import with_present_releases
from tests.unit.builders import NOW, World, deployed
from tests.unit.checks.seen import (
    ADVICE,
    CRITICAL,
    DEAD,
    OK,
    UNKNOWN,
    WARNING,
    endpoint,
    evidence,
    findings,
    host,
    status,
)

if TYPE_CHECKING:
    from nornir_etcd.report.model import Severity


@pytest.mark.parametrize(
    ("version", "severity", "told"),
    [
        ("3.5.32", ADVICE, "3.5.33 fixes this"),
        ("3.5.33", OK, "has the security fix of 3.5.33"),
        ("3.6.13", ADVICE, "3.6.14 fixes this"),
        ("3.6.14", OK, "has the security fix of 3.6.14"),
        ("3.7.0", ADVICE, "3.7.1 fixes this"),
        ("3.7.1", OK, "has the security fix of 3.7.1"),
        ("3.4.41", ADVICE, "3.4 has ended"),
        ("3.3.27", ADVICE, "3.3 has ended"),
        ("3.8.0", OK, "no security fix is known"),
        ("not a version", UNKNOWN, "'not a version'"),
    ],
)
def test_a_release_below_the_security_floor_is_an_advice(version: str, severity: Severity, told: str) -> None:
    world = deployed()
    status(world, "master-1", version=version)
    one = findings(world)["version.floor", "master-1"]
    assert (one.severity, told in one.message) == (severity, True)


@pytest.mark.parametrize(
    ("version", "severity", "told"),
    [
        ("3.5.0", CRITICAL, "etcd#13766"),
        ("3.5.2", CRITICAL, "upgrade to 3.5.37 or later"),
        ("3.5.3", OK, ""),
        ("3.4.21", WARNING, "upgrade to 3.4.45 or later"),
        ("3.4.20", OK, ""),
        ("3.4.22", OK, ""),
        ("3.5.5", WARNING, "upgrade to 3.5.37 or later"),
        ("3.5.4", OK, ""),
        ("3.5.6", OK, ""),
        ("3.5.37", OK, ""),
        ("3.6.3", CRITICAL, "upgrade to 3.6.18 or later"),
        ("3.7.3", CRITICAL, "upgrade to 3.7.5 or later"),
        ("latest", UNKNOWN, "'latest'"),
    ],
)
def test_a_release_that_is_known_to_be_bad_is_reported(version: str, severity: Severity, told: str) -> None:
    world = deployed()
    status(world, "master-1", version=version)
    one = findings(world)["version.bad", "master-1"]
    assert (one.severity, told in f"{one.message}; {one.remedy}") == (severity, True)


@pytest.mark.parametrize(
    ("others", "severity", "told"),
    [
        (("3.5.16", "3.5.16"), OK, "every member runs 3.5.16"),
        (("3.5.16", "3.5.33"), WARNING, "3.5.16 to 3.5.33"),
        (("3.6.14", "3.5.16"), WARNING, "3.5.16 to 3.6.14"),
        (("3.6.14", "3.7.1"), CRITICAL, "3.5.16 and 3.7.1"),
        (("3.4.41", "3.6.14"), CRITICAL, "3.4.41 and 3.6.14"),
        (("4.0.0", "3.5.16"), CRITICAL, "3.5.16 and 4.0.0"),
        (("latest", "3.5.16"), UNKNOWN, "master-2"),
        (("latest", "3.6.0"), WARNING, "3.5.16 to 3.6.0"),
    ],
)
def test_members_of_different_versions_are_reported(others: tuple[str, str], severity: Severity, told: str) -> None:
    world = deployed()
    for name, version in zip(("master-2", "master-3"), others, strict=True):
        status(world, name, version=version)
    one = findings(world)["version.skew", "example"]
    assert (one.severity, told in one.message) == (severity, True)
    assert one.evidence == dict(zip(("master-1", "master-2", "master-3"), ("3.5.16", *others), strict=True))


def test_the_version_of_a_member_that_does_not_answer_is_unknown() -> None:
    world = deployed()
    endpoint(world, "master-2", status=DEAD)
    found = findings(world)
    for code in ("member.version", "version.floor", "version.bad"):
        assert (found[code, "master-2"].severity, found[code, "master-2"].message) == (
            UNKNOWN,
            "the member does not answer",
        )
    assert found["version.skew", "example"].severity is UNKNOWN
    assert "master-2" in found["version.skew", "example"].message


def test_if_nobody_answers_the_skew_is_unknown() -> None:
    world = deployed()
    for name in world.names:
        endpoint(world, name, status=DEAD)
    assert findings(world)["version.skew", "example"].severity is UNKNOWN


def test_if_nothing_is_declared_no_version_is_expected() -> None:
    world = deployed()
    seen = ClusterFacts(cluster_state(replace(world.cluster, declared=False), world.observe()), {}, NOW)
    assert {one.code for one in versions.check(seen)} == {"version.floor", "version.bad", "version.skew"}


@pytest.mark.parametrize(
    ("on_disk", "severity", "remedy"),
    [
        ("3.5.30", OK, ""),
        ("3.5.16", CRITICAL, "do not restart it; run `nornir-etcd deploy`"),
        ("3.4.45", CRITICAL, "do not restart it; run `nornir-etcd deploy`"),
        ("3.5.37", WARNING, "run `nornir-etcd deploy`"),
    ],
)
def test_a_program_that_another_tool_has_replaced_is_reported_while_the_former_one_runs(
    on_disk: str, severity: Severity, remedy: str
) -> None:
    one = findings(with_program(on_disk))["version.program", "master-1"]
    assert (one.severity, one.remedy) == (severity, remedy)


@pytest.mark.parametrize(("on_disk", "expected"), [("3.5.16", "3.5.30-0"), ("3.5.37", "3.5.37")])
def test_an_older_program_on_the_disk_does_not_become_the_expected_release(on_disk: str, expected: str) -> None:
    state = evidence(with_program(on_disk)).state
    cluster = with_present_releases(state, upgrades=True)
    assert cluster.member("master-1").settings.etcd_version == expected


def with_program(on_disk: str) -> World:
    """Return services that run 3.5.30. The first one has this release on its disk."""
    world = deployed(etcd_deploy_mode="systemd", etcd_version="3.5.30-0")
    (container,) = world[1].containers()
    path = layout(world[1].member.settings).definition
    unit = f"### {path}\n[Service]\nExecStart=/usr/local/bin/etcd\n### /usr/local/bin/etcd\netcd Version: {on_disk}\n"
    runs = "" if on_disk == "3.5.30" else "etcd:3.5.30"  # the host shows it only if the program was replaced
    host(world, "master-1", containers=(replace(container, image=runs),), texts={path: unit})
    return world


def test_no_remedy_names_a_release_that_upgrade_refuses() -> None:
    world = deployed()
    status(world, "master-1", version="3.7.0")
    for code in ("version.floor", "version.bad"):
        assert findings(world)[code, "master-1"].remedy.startswith("upgrade to 3.7.5 or later")
