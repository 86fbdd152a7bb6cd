"""What an observation shows about a change of version, and what it leaves unknown, with which reason."""

from __future__ import annotations

from dataclasses import replace
from typing import TYPE_CHECKING, Any

import pytest

from nornir_etcd.etcd.versions import Version, parse_version
from nornir_etcd.model.cluster import load_clusters
from nornir_etcd.model.member_state import MemberState
from nornir_etcd.model.observation import HostObservation
from nornir_etcd.model.paths import layout
from nornir_etcd.model.state import cluster_state
from nornir_etcd.plan.deployment.releases import release_before_replacement, running_releases
from nornir_etcd.plan.upgrade.facts import facts
from nornir_etcd.plan.upgrade.policy import evaluate_change
from nornir_etcd.settings import HostVariables
from nornir_etcd.unknown import NOT_READ, Unknown
from tests.mentions import Mentions
from tests.refusal_lines import as_lines
from tests.unit.builders import World, deployed
from tests.unit.deployment.modes.members import SERVICE
from tests.unit.refused import Refused

if TYPE_CHECKING:
    from nornir_etcd.model.observation import ClusterObservation
    from nornir_etcd.plan.upgrade.facts import UpgradeFacts

NAMES = ("master-1", "master-2", "master-3")
DARK = Unknown("it was dark")
LATER = Unknown("it was later")


def seen(world: World, **endpoints: tuple[Any, Any, Any]) -> ClusterObservation:
    """Observe a world; in depth, where an argument says of each member what an attribute of its endpoint shows."""
    observation = world.observe()
    for name, values in endpoints.items():
        for member, value in zip(NAMES, values, strict=True):
            found = observation.endpoints[member]
            observation.endpoints[member] = found._replace(**{name: value})
    return observation


def told(world: World, **endpoints: tuple[Any, Any, Any]) -> UpgradeFacts:
    """Return the facts of a world."""
    return facts(cluster_state(world.cluster, seen(world, **endpoints)), world.expected)


def stati(*changes: dict[str, Any]) -> dict[str, tuple[Any, Any, Any]]:
    """Return what `seen` takes: the status of each member, changed."""
    world = deployed()
    found = world.observe().endpoints
    first, second, third = (found[name].status._replace(**change) for name, change in zip(NAMES, changes, strict=True))
    return {"status": (first, second, third)}


def test_the_version_of_every_member_is_the_one_that_it_reports() -> None:
    observation = seen(deployed(), **stati({"version": "3.4.23"}, {"version": "3.5.16"}, {"version": "3.6.14-rc.0"}))
    assert running_releases(cluster_state(deployed().cluster, observation)) == {
        "master-1": Version(3, 4, 23),
        "master-2": Version(3, 5, 16),
        "master-3": Version(3, 6, 14),
    }


@pytest.mark.parametrize(
    ("images", "expected"), [((), None), (("3.5.16",), None), (("3.5.16", "3.5.30", "3.4.45"), Version(3, 5, 30))]
)
def test_a_service_may_have_run_a_newer_release_whose_programs_are_still_there(
    images: tuple[str, ...], expected: Version | None
) -> None:
    (cluster,), _ = load_clusters([HostVariables("node1", "192.0.2.11", (("data", SERVICE),))])
    (member,) = cluster.members
    text = f"### {layout(member.settings).definition}\n### /usr/local/bin/etcd\netcd Version: 3.5.16\n"
    host = HostObservation(
        "node1",
        texts={layout(member.settings).definition: text},
        images=dict.fromkeys((f"etcd:{tag}" for tag in images), "5eed"),
    )
    assert release_before_replacement(MemberState.of(member, host)) == expected


def test_a_version_that_is_not_reported_is_unknown_with_its_reason() -> None:
    world = deployed()
    observation = seen(world, **stati({}, {"version": "unheard of"}, {"version": ""}))
    observation.endpoints["master-1"] = observation.endpoints["master-1"]._replace(status=DARK)
    assert running_releases(cluster_state(world.cluster, observation)) == {
        "master-1": DARK,
        "master-2": Unknown(Mentions("master-2: version", "'unheard of'")),
        "master-3": Unknown(Mentions("master-3: version", "''")),
    }


def test_one_member_is_enough_to_report_on_the_cluster() -> None:
    found = told(deployed(), auth=(DARK, False, NOT_READ), cluster_version=(DARK, LATER, "3.5.0"))
    assert (found.auth, found.cluster_version) == (False, Version(3, 5, 0))


def test_what_no_member_reported_is_unknown_with_the_first_reason() -> None:
    found = told(deployed(), auth=(DARK, LATER, LATER), cluster_version=(DARK, LATER, LATER))
    assert (found.auth, found.cluster_version) == (DARK, DARK)
    assert told(deployed(), auth=3 * (NOT_READ,)).auth == NOT_READ


def test_members_that_differ_are_named() -> None:
    found = told(deployed(), auth=(True, DARK, False), cluster_version=("3.5.0", "3.6.0", "3.6.0"))
    assert found.auth == Unknown(Mentions("master-1 reports on", "master-3 reports off", without=["master-2"]))
    assert found.cluster_version == Unknown(
        Mentions("master-1 reports 3.5.0", "master-2 reports 3.6.0", "master-3 reports 3.6.0")
    )


def test_a_cluster_that_has_not_decided_its_version_reports_none() -> None:
    expected = Unknown(Mentions("master-1", "cluster version", "'not_decided'"))
    assert told(deployed(), cluster_version=3 * ("not_decided",)).cluster_version == expected


@pytest.mark.parametrize(
    ("versions", "downgrades", "expected"),
    [
        ("3.6.14 3.6.14 3.6.14", ("", "", ""), None),
        ("3.5.33 3.6.14 3.5.33", ("", "", ""), None),
        ("3.6.14 3.6.14 3.5.33", ("3.5.0", "3.5.0", ""), Version(3, 5, 0)),
        (
            "3.6.14 3.7.1 3.7.1",
            ("", "3.6.0", "3.6.0"),
            Unknown(Mentions("master-1 reports none", "master-2 reports 3.6.0")),
        ),
        ("3.5.33 3.5.33 3.4.23", ("", "", ""), Unknown(Mentions("master-1", "'3.5.33'", "downgrades"))),
        ("3.6.14 3.6.14 3.6.14", ("x", "x", "x"), Unknown(Mentions("master-1", "downgrade", "'x'"))),
    ],
)
def test_a_downgrade_is_reported_by_members_of_3_6_and_later(
    versions: str, downgrades: tuple[str, str, str], expected: Version | Unknown | None
) -> None:
    changes = [
        {"version": version, "downgrade": downgrade}
        for version, downgrade in zip(versions.split(), downgrades, strict=True)
    ]
    found = told(deployed(), **stati(*changes)).downgrade
    assert found == expected


def test_the_storage_of_every_member_is_the_one_that_it_reports() -> None:
    changes = stati({"storage_version": "3.5.0"}, {}, {"storage_version": "x"})
    assert told(deployed(), **changes).storage == {
        "master-1": Version(3, 5, 0),
        "master-2": Unknown(Mentions("master-2", "storage version", "3.6")),
        "master-3": Unknown(Mentions("master-3", "storage version", "'x'")),
    }
    silent = told(deployed(), status=(DARK, DARK, LATER))
    assert silent.storage == {"master-1": DARK, "master-2": DARK, "master-3": LATER}
    assert silent.downgrade == DARK


def test_flags_are_those_of_the_manifest_on_the_host_and_of_the_expected_one() -> None:
    world = deployed()
    for node in world.nodes.values():
        assert node.manifest is not None
        node.manifest = node.manifest.replace("--snapshot-count=10000", "--enable-v2")
    found = told(world)
    for name in NAMES:
        present = found.present_flags[name]
        expected = found.expected_flags[name]
        assert not isinstance(present, Unknown)
        assert (present.get("enable-v2"), expected.get("enable-v2")) == ("", None)
        assert present["name"] == expected["name"] == name


def test_a_manifest_that_cannot_be_read_leaves_the_flags_unknown() -> None:
    world = deployed()
    world[1].manifest = "kind: Deployment"
    world[2].manifest = None
    world[3].error = DARK
    path = layout(world[1].member.settings).definition
    assert told(world).present_flags == {
        "master-1": Unknown(Mentions(path, "Pod")),
        "master-2": Unknown(f"{path}: not there, or not readable"),
        "master-3": DARK,
    }


def test_the_gate_lets_a_healthy_cluster_through_that_was_seen_in_depth() -> None:
    world = deployed(etcd_version="3.5.33-0")
    observation = seen(world, auth=(False, False, False), cluster_version=("3.5.0", "3.5.0", "3.5.0"))
    found = facts(cluster_state(world.cluster, observation), world.expected)
    versions = running_releases(cluster_state(world.cluster, observation))
    assert as_lines(evaluate_change(versions, parse_version("3.5.34"), found).refusals) == ()
    assert (
        as_lines(
            evaluate_change({**versions, "master-2": parse_version("3.4.35")}, parse_version("3.5.33"), found).refusals
        )
        == ()
    )
    unread = facts(cluster_state(world.cluster, seen(world, auth=3 * (NOT_READ,))), world.expected)
    (refused,) = evaluate_change(
        {**versions, "master-2": parse_version("3.4.35")}, parse_version("3.5.33"), unread
    ).refusals
    assert refused == Refused("upgrade.authentication", "", "not read", "`etcdctl --user=nobody:x get x")


def test_what_was_found_in_the_v2_store_reaches_the_gate() -> None:
    world = deployed()
    observation = replace(world.observe(), v2_clean={"master-1": False})
    assert facts(cluster_state(world.cluster, observation), world.expected).v2_clean == {"master-1": False}


def test_flags_are_not_judged_if_a_member_already_runs_the_expected_release_with_them() -> None:
    world = deployed(etcd_version="3.6.14-0")
    observation = seen(world, **stati({"version": "3.6.14"}, {"version": "3.5.33"}, {"version": "3.6.14"}))
    definitions = {**world.expected, "master-3": world.expected["master-3"] + "# edited\n"}
    assert set(facts(cluster_state(world.cluster, observation), definitions).expected_flags) == {"master-2", "master-3"}
