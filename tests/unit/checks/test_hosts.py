"""What verify finds of hosts and of the ways between them."""

from __future__ import annotations

from typing import TYPE_CHECKING

import pytest

from nornir_etcd.checks.facts import ClusterFacts
from nornir_etcd.checks.members import reachability
from nornir_etcd.model.observation import ClockOffset, HostDetails, Kubelet, Listener
from nornir_etcd.report.mesh import mesh
from nornir_etcd.unknown import Unknown
from tests.mentions import Mentions
from tests.unit.builders import NOW, World, deployed
from tests.unit.checks.seen import CRITICAL, DEAD, OK, UNKNOWN, WARNING, bad, endpoint, findings, host, status

if TYPE_CHECKING:
    from nornir_etcd.report.model import Severity

GIB = 1024**3
MIB = 1024**2
NOTHING = Unknown("no /proc")


def around(world: World, name: str, **values: object) -> None:
    """Change what was read of a host's host details."""
    found = (world.seen or world.observe()).hosts[name].host_details
    assert isinstance(found, HostDetails)
    host(world, name, host_details=found._replace(**values))  # type: ignore[arg-type]  # by name


def free(world: World, name: str, path: str, left: int) -> None:
    """Leave so many bytes free at a path."""
    found = world.observe().hosts[name].host_details
    assert isinstance(found, HostDetails)
    assert not isinstance(found.volumes, Unknown)
    around(world, name, volumes=found.volumes | {path: found.volumes[path]._replace(free=left)})


@pytest.mark.parametrize(
    ("low", "high", "severity"),
    [(-0.2, 0.3, OK), (-1.2, 0.1, UNKNOWN), (0.4, 1.4, UNKNOWN), (1.01, 1.2, WARNING), (-7.0, -1.01, WARNING)],
)
def test_a_clock_is_reported_as_off_only_if_it_certainly_is(low: float, high: float, severity: Severity) -> None:
    world = deployed()
    around(world, "master-1", offset=ClockOffset(low, high))
    assert findings(world)["host.clock", "master-1"].severity is severity


@pytest.mark.parametrize("apart", [-7200.0, 3.0])
def test_a_controller_whose_clock_differs_from_all_hosts_is_one_finding(apart: float) -> None:
    world = deployed()
    for number, name in enumerate(sorted(world.names)):
        around(world, name, offset=ClockOffset(apart + number / 10, apart + number / 10 + 0.2))
    assert bad(world) == {("host.clock", "example"): WARNING}
    assert "this machine's clock is" in findings(world)["host.clock", "example"].message


@pytest.mark.parametrize(("inodes", "severity"), [(None, OK), (100, OK), (99, CRITICAL)])
def test_a_disk_without_free_inodes_is_full(inodes: int | None, severity: Severity) -> None:
    world = deployed()
    found = world.observe().hosts["master-1"].host_details
    assert isinstance(found, HostDetails)
    assert not isinstance(found.volumes, Unknown)
    data = found.volumes["/var/lib/etcd"]._replace(inodes=inodes)
    around(world, "master-1", volumes=found.volumes | {"/var/lib/etcd": data})
    assert findings(world)["host.space", "master-1"].severity is severity


def test_clocks_are_compared_with_each_other_besides() -> None:
    world = deployed()
    around(world, "master-1", offset=ClockOffset(0.8, 0.9))
    around(world, "master-3", offset=ClockOffset(-0.9, -0.8))
    assert bad(world) == {("host.clock", "master-1"): WARNING, ("host.clock", "master-3"): WARNING}
    assert "1.6 s ahead of master-3's" in findings(world)["host.clock", "master-1"].message


@pytest.mark.parametrize(
    ("path", "left", "severity", "told"),
    [
        ("/var/lib/etcd", 63 * MIB, CRITICAL, Mentions("64 MiB", "found 63 MiB")),
        ("/var/lib/etcd", 64 * MIB, WARNING, Mentions("may grow by 2047 MiB")),
        ("/var/lib/etcd", 2 * GIB, WARNING, Mentions("2048 MiB free")),
        ("/var/lib/etcd", 3 * GIB, OK, Mentions("enough")),
        ("/etc/kubernetes", 15 * MIB, WARNING, Mentions("/etc/kubernetes (", "16 MiB", "found 15 MiB")),
        ("/etc/kubernetes/pki", 0, WARNING, Mentions("/etc/kubernetes/pki", "16 MiB", "found 0 MiB")),
        ("/etc/kubernetes/manifests", 0, WARNING, Mentions("/etc/kubernetes/manifests")),
    ],
)
def test_space_is_held_to_what_is_written_there(path: str, left: int, severity: Severity, told: Mentions) -> None:
    world = deployed()
    free(world, "master-1", path, left)
    one = findings(world)["host.space", "master-1"]
    assert (one.severity, one.message) == (severity, told)


def test_a_slow_sudo_is_named() -> None:
    world = deployed()
    assert ("host.sudo", "master-1") not in findings(world)
    host(world, "master-1", sudo_seconds=3.2)
    assert findings(world)["host.sudo", "master-1"].message == Mentions("sudo", "3 s")


def test_copies_that_kubeadm_has_left_are_deleted_only_while_the_member_is_healthy() -> None:
    world = deployed()
    folder = "/etc/kubernetes/tmp/kubeadm-backup-etcd-2026-01-02-03-04-05"
    around(world, "master-1", leftovers={folder: 700 * MIB})
    one = findings(world)["host.leftovers", "master-1"]
    assert (one.severity, "700 MiB in one copy" in one.message) == (WARNING, True)
    assert one.remedy == Mentions("`nornir-etcd backup create`", "then on master-1", f"`rm -r {folder}`")
    world[1].up = False
    world.seen = None
    around(world, "master-1", leftovers={folder: 700 * MIB})
    assert findings(world)["host.leftovers", "master-1"].remedy == Mentions("keep", "healthy", without=["rm"])


def test_the_quota_that_the_member_reports_is_the_one_that_counts() -> None:
    world = deployed()
    free(world, "master-1", "/var/lib/etcd", 3 * GIB)
    status(world, "master-1", db_size_quota=8 * GIB)
    assert findings(world)["host.space", "master-1"].severity is WARNING
    status(world, "master-1", db_size=8 * GIB)
    assert findings(world)["host.space", "master-1"].severity is OK


@pytest.mark.parametrize(
    ("kubelets", "severity"),
    [
        ((), CRITICAL),
        ((Kubelet(1, "other", "/c", "/opt/kube/manifests"),), CRITICAL),
        ((Kubelet(1, "unset", "/c", ""),), CRITICAL),
        ((Kubelet(1, "unreadable", "/c", ""),), UNKNOWN),
        (NOTHING, UNKNOWN),
        ((Kubelet(1, "other", "/c", "/x"), Kubelet(2, "same", "/d", "/y")), OK),
    ],
)
def test_a_kubelet_must_run_and_watch_the_folder(kubelets: object, severity: Severity) -> None:
    world = deployed()
    around(world, "master-1", kubelets=kubelets)
    assert findings(world)["host.kubelet", "master-1"].severity is severity


def listens(world: World, number: int) -> Listener:
    """Return the member's own listener on the peer port."""
    (found,) = (one for one in world[number].listeners() if one.port == 2380)
    return found


@pytest.mark.parametrize(
    ("values", "down", "healthy"),
    [
        ({}, OK, OK),
        ({"process": "nc", "cgroup": "0::/"}, CRITICAL, CRITICAL),
        ({"process": "haproxy", "cgroup": "0::/", "address": "::"}, CRITICAL, CRITICAL),
        ({"cgroup": "0::/system.slice/etcd.service"}, CRITICAL, OK),  # its cgroup may be hidden: the member answers
        ({"pid": 0, "process": "", "cgroup": ""}, CRITICAL, OK),
        ({"process": "nc", "cgroup": "0::/", "address": "192.0.2.99"}, OK, OK),  # another address of the host
    ],
)
def test_ports_are_the_members_own(values: dict[str, object], down: Severity, healthy: Severity) -> None:
    world = deployed()
    host(world, "master-1", listeners=(listens(world, 1)._replace(**values),))  # type: ignore[arg-type]  # by name
    assert findings(world)["host.ports", "master-1"].severity is healthy
    endpoint(world, "master-1", read_seconds=DEAD)
    assert findings(world)["host.ports", "master-1"].severity is down


def test_an_etcd_that_cannot_be_distinguished_from_the_members_own_is_unknown() -> None:
    world = deployed()
    host(world, "master-1", containers=Unknown("crictl: not found"))
    endpoint(world, "master-1", read_seconds=DEAD)
    assert findings(world)["host.ports", "master-1"].severity is UNKNOWN


@pytest.mark.parametrize(
    ("field", "code"),
    [("offset", "clock"), ("volumes", "space"), ("kubelets", "kubelet")],
)
def test_what_was_not_read_is_unknown_with_its_reason(field: str, code: str) -> None:
    world = deployed()
    around(world, "master-1", **{field: NOTHING})
    assert bad(world) == {(f"host.{code}", "master-1"): UNKNOWN}
    assert "no /proc" in findings(world)[f"host.{code}", "master-1"].message


def test_a_dead_host_is_unknown_with_its_own_reason() -> None:
    world = deployed()
    world[3].error = DEAD
    for code in ("host.clock", "host.space", "host.kubelet", "host.ports", "peer.mesh"):
        assert DEAD.reason in findings(world)[code, "master-3"].message


@pytest.mark.parametrize("state", ["refused", "silent"])
def test_a_closed_connection_is_critical_for_its_source_and_names_the_target(state: str) -> None:
    world = deployed()
    around(world, "master-1", peers={"192.0.2.12": "open", "192.0.2.13": state})
    assert bad(world) == {("peer.mesh", "master-1"): CRITICAL}
    one = findings(world)["peer.mesh", "master-1"]
    assert f"master-3 at https://192.0.2.13:2380 ({state})" in one.message
    assert one.evidence == {"master-2": "open", "master-3": state}


def test_a_probe_that_could_not_be_made_is_unknown_unless_another_connection_is_closed() -> None:
    world = deployed()
    around(world, "master-1", peers={"192.0.2.12": "open", "192.0.2.13": Unknown("no timeout")})
    assert bad(world) == {("peer.mesh", "master-1"): UNKNOWN}
    message = findings(world)["peer.mesh", "master-1"].message
    assert message == Mentions("not known", "master-3", "no timeout", without=["master-2"])
    around(world, "master-1", peers={"192.0.2.12": "silent", "192.0.2.13": Unknown("no timeout")})
    assert bad(world) == {("peer.mesh", "master-1"): CRITICAL}


def test_a_single_member_has_nobody_to_reach() -> None:
    world = deployed(1)
    found = reachability.check(ClusterFacts(world.state, {}, NOW))
    assert "peer.mesh" not in {one.code for one in found}


def test_the_mesh_has_every_connection_of_the_controller_and_of_every_member() -> None:
    world = deployed()
    found = {(link.source, link.target): link.state for link in mesh(world.cluster, world.observe())}
    places = ["controller", *sorted(world.names)]
    assert list(found) == [(one, other) for one in places for other in sorted(world.names) if one != other]
    assert set(found.values()) == {"open"}


@pytest.mark.parametrize(
    ("values", "state", "reason"),
    [
        ({"peer_port": False}, "refused", ""),
        ({"peer_port": Unknown("no answer")}, "silent", "no answer"),
        ({"client_port": DEAD, "peer_port": Unknown("not looked at")}, "unknown", "not looked at"),
        ({"via": "ssh"}, "unknown", "checked through the host's SSH session (etcd_via)"),
    ],
)
def test_what_the_controller_did_not_see_itself_is_not_its_connection(
    values: dict[str, object], state: str, reason: str
) -> None:
    world = deployed()
    endpoint(world, "master-2", **values)
    assert world.seen is not None
    (link,) = (one for one in mesh(world.cluster, world.seen) if (one.source, one.target) == ("controller", "master-2"))
    assert (link.state, link.reason) == (state, reason)


def test_the_connections_of_a_dead_host_are_unknown_with_its_reason() -> None:
    world = deployed()
    world[3].error = DEAD
    world[3].up = False
    found = {(link.source, link.target): link for link in mesh(world.cluster, world.observe())}
    assert (found["master-3", "master-1"].state, found["master-3", "master-1"].reason) == ("unknown", DEAD.reason)
    assert found["master-1", "master-3"].state == "silent"


def test_if_no_host_looked_the_mesh_is_what_the_controller_saw() -> None:
    world = deployed()
    for name in world.names:
        host(world, name, host_details=Unknown("not read"))
    assert world.seen is not None
    assert [link.source for link in mesh(world.cluster, world.seen)] == ["controller"] * 3
    for name in world.names:
        endpoint(world, name, peer_port=Unknown("not read"), client_port=Unknown("not read"))
    assert mesh(world.cluster, world.seen) == []
