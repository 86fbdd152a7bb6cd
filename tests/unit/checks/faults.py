"""The faults of tests/faults, made in a cluster in memory: alone, and several at once."""

from __future__ import annotations

from collections.abc import Callable
from datetime import timedelta
from typing import TYPE_CHECKING, NamedTuple

from nornir_etcd.etcd.answers import Alarm, HashKv, MemberInfo, Quantile
from nornir_etcd.model.observation import FileState, HostDetails, Manifests, Volume
from nornir_etcd.pki.authority import make_authority
from nornir_etcd.plan.certificates.issue import leaf_request
from nornir_etcd.unknown import Unknown
from tests.unit.builders import NOW, World, authority, deployed, pair
from tests.unit.checks.seen import endpoint, host, metrics, status

if TYPE_CHECKING:
    from tests.unit.builders import Node

CLUSTER = "example"
NO_ANSWER = Unknown("expected a connection, found no answer within 3 s; check address and firewall")
Change = Callable[[World, int], object]


def nothing(_world: World, _number: int) -> None:
    """Change nothing."""


class Fault(NamedTuple):
    """What goes wrong on a member.

    Attributes:
        code: the finding that names it.
        happens: changes what is there.
        shows: changes what is seen, for what a world has no notion of.
        of_cluster: whether the finding is about the cluster.
    """

    code: str
    happens: Change = nothing
    shows: Change = nothing
    of_cluster: bool = False

    def subject(self, number: int) -> str:
        """Return the subject of the finding that names it."""
        return CLUSTER if self.of_cluster else f"master-{number}"


def details(world: World, number: int, **changes: object) -> None:
    """Change what a host says of itself."""
    name = f"master-{number}"
    found = (world.seen or world.observe()).hosts[name].host_details
    if isinstance(found, HostDetails):
        host(world, name, host_details=found._replace(**changes))  # type: ignore[arg-type]  # by name


def _down(world: World, number: int) -> None:
    world[number].error = Unknown(f"master-{number}: no route to host")
    world[number].up = False


def _without_ssh(world: World, number: int) -> None:
    world[number].error = Unknown(f"master-{number}: no SSH session")


def _stopped(world: World, number: int) -> None:
    world[number].manifest = None
    world[number].up = False


def _crashed(world: World, number: int) -> None:
    world[number].up = False


def _edited(world: World, number: int) -> None:
    text = world[number].manifest or ""
    assert "--snapshot-count=10000" in text
    world[number].manifest = text.replace("--snapshot-count=10000", "--snapshot-count=5000")


def _place(node: Node, by: object = None, days: int = 365) -> None:
    made = NOW + timedelta(days=days - 365, hours=1)
    leaf = pair(by or authority(), leaf_request(node.member), now=made)  # type: ignore[arg-type]  # an authority
    node.placed = (leaf, authority().pem)


def _refuses_tls(world: World, number: int) -> None:
    """The controller does not connect to a member with such a certificate."""
    why = Unknown("found a served certificate that cacert did not sign")
    endpoint(
        world,
        f"master-{number}",
        **dict.fromkeys(("status", "members", "alarms", "read_seconds", "hash", "metrics", "probes"), why),
        **dict.fromkeys(("cluster_version", "auth", "blind"), why),
    )


def _filtered(world: World, number: int) -> None:
    answers = ("client_port", "served_client", "status", "members", "alarms")
    deep = ("read_seconds", "hash", "metrics", "probes", "cluster_version", "auth", "blind")
    endpoint(world, f"master-{number}", **dict.fromkeys((*answers, *deep), NO_ANSWER))


def _hangs(world: World, number: int) -> None:
    why = Unknown("expected an answer within 3 s, found none")
    endpoint(world, f"master-{number}", read_seconds=why, members=why, alarms=why)


def _cut(world: World, number: int) -> None:
    other = world.cluster.members[number % 2]  # never master-3, on which tests make a second fault
    found = (world.seen or world.observe()).hosts[f"master-{number}"].host_details
    if isinstance(found, HostDetails):
        details(world, number, peers=found.peers | {other.address: "silent"})


def _full(world: World, number: int) -> None:
    paths = world.state.member(f"master-{number}").paths
    volumes = {path: Volume(path, 8 * 2**20, writable=True, mount="/") for path in paths.volumes}
    details(world, number, volumes=volumes)


def _key_is_open(world: World, number: int) -> None:
    paths = world.state.member(f"master-{number}").paths
    world[number].files[paths.keys[0]] = FileState("file", 0o644, "0:0")


def _alarm(world: World, number: int) -> None:
    world.alarms = (Alarm(world.entry(world[number]).id, "NOSPACE"),)


def _has_an_error(world: World, _number: int) -> None:
    for name in world.names:
        if not isinstance((world.seen or world.observe()).endpoints[name].status, Unknown):
            status(world, name, errors=("memberID:7 alarm:NOSPACE",), db_size=2**31, db_size_in_use=2**31)


def _ghost(world: World, _number: int) -> None:
    world.more = (MemberInfo(0x77, "", ("https://192.0.2.99:2380",), (), is_learner=True),)


def _other_data(world: World, number: int) -> None:
    world[number].hash = HashKv(0xBAD, 7, 3)


def _of_another_release(world: World, number: int) -> None:
    world[number].version = "3.5.30"


def _measured(world: World, number: int, **changes: object) -> None:
    if not isinstance((world.seen or world.observe()).endpoints[f"master-{number}"].metrics, Unknown):
        metrics(world, f"master-{number}", **changes)


FAULTS = {
    "a host is down": Fault("host.unreachable", _down),
    "a host has no SSH": Fault("host.unreachable", _without_ssh),
    "a member was stopped": Fault("manifest.drift", _stopped),
    "a member crashes": Fault("container.down", _crashed),
    "a client port is filtered": Fault("client.unreachable", shows=_filtered),
    "a member does not answer reads": Fault("member.unhealthy", shows=_hangs),
    "a member does not reach another": Fault("peer.mesh", shows=_cut),
    "a manifest was edited": Fault("manifest.drift", _edited),
    "a certificate is of another CA": Fault(
        "cert.chain", lambda world, number: _place(world[number], make_authority("another", now=NOW)), _refuses_tls
    ),
    "a certificate has expired": Fault(
        "cert.expiring", lambda world, number: _place(world[number], days=-1), _refuses_tls
    ),
    "a certificate is due": Fault("cert.expiring", lambda world, number: _place(world[number], days=5)),
    "a key is open to all": Fault("file.mode", _key_is_open),
    "a disk is full": Fault("host.space", shows=_full),
    "kubeadm has left copies of the database": Fault(
        "host.leftovers",
        shows=lambda world, number: details(
            world, number, leftovers={"/etc/kubernetes/tmp/kubeadm-backup-etcd-1": 2**30}
        ),
    ),
    "a kubelet does not run": Fault("host.kubelet", shows=lambda world, number: details(world, number, kubelets=())),
    "a backup is in the folder of static Pods": Fault(
        "manifests.leftover",
        shows=lambda world, number: details(world, number, manifests=Manifests(("etcd.yaml", "etcd.yaml.bak"), ())),
    ),
    "a quota is full": Fault("cluster.alarm", _alarm, _has_an_error, of_cluster=True),
    "a learner was left behind": Fault("member.unexpected", _ghost, of_cluster=True),
    "a member has other data": Fault("cluster.hash", _other_data, of_cluster=True),
    "a member runs another release": Fault("cluster.unfinished", _of_another_release, of_cluster=True),
    "a disk is slow": Fault(
        "member.disk.fsync", shows=lambda world, number: _measured(world, number, wal_fsync=Quantile(0.2, 500, 2))
    ),
    "the leader changes all the time": Fault(
        "member.elections", shows=lambda world, number: _measured(world, number, leader_changes=900)
    ),
}


def faulty(*faults: tuple[Fault, int], size: int = 3) -> World:
    """Return a cluster with these faults, each on the member with that number."""
    world = deployed(size)
    for fault, number in faults:
        fault.happens(world, number)
    for fault, number in faults:
        fault.shows(world, number)
    return world
