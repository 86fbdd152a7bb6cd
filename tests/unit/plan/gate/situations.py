"""Clusters in memory with one danger each, and the disturbances that it forbids."""

from __future__ import annotations

from dataclasses import replace
from datetime import timedelta
from typing import TYPE_CHECKING, Any, NamedTuple
from unittest.mock import ANY

from nornir_etcd.etcd.answers import Alarm, MemberInfo
from nornir_etcd.model.apiserver import parse_apiserver
from nornir_etcd.model.facts import Fact
from nornir_etcd.model.machine import Boot, OtherEtcd, OtherMember, Starter
from nornir_etcd.model.observation import ApiServerState
from nornir_etcd.plan.certificates.issue import leaf_request
from nornir_etcd.plan.gate import apiservers, dangers, data, links, machine, start, voters
from nornir_etcd.plan.quorum import Margin
from nornir_etcd.unknown import NOT_READ, Unknown
from tests.mentions import Mentions
from tests.unit.builders import HASH, NOW, World, authority, deployed, pair
from tests.unit.deployment.files.pod_samples import KUBEADM
from tests.unit.plan.apiservers import OWN

if TYPE_CHECKING:
    from collections.abc import Callable

    from nornir_etcd.model.observation import ClusterObservation

LEADER = "master-2"
FOLLOWER = "master-1"
OTHER = "master-3"
ENABLED = Boot((Starter("kubelet.service", "enabled", starts=True),), "ext2/ext3")
DISABLED = Boot((Starter("kubelet.service", "disabled", starts=False),), "ext2/ext3")
ABSENT = "restart offline pause readdress wipe remove machine"


def cluster(size: int = 3) -> World:
    """Return a healthy cluster with a release that may be defragmented."""
    return deployed(size, etcd_version="3.5.30-0")


def observed(world: World) -> ClusterObservation:
    """Return what the gate gets of a cluster: also connections, the start at boot and other etcds."""
    seen = world.observe()
    running = {world.entry(world.nodes[name]).id for name in world.running}
    for name in world.running:
        with_connected(seen, name, frozenset(running - {world.entry(world.nodes[name]).id}))
    for name in world.names:
        with_host(seen, name, boot=ENABLED, other_etcds=())
    return seen


def with_host(seen: ClusterObservation, name: str, **values: Any) -> ClusterObservation:
    seen.hosts[name] = replace(seen.hosts[name], **values)
    return seen


def with_connected(seen: ClusterObservation, name: str, connected: Any) -> None:
    metrics: Any = seen.endpoints[name].metrics
    seen.endpoints[name] = seen.endpoints[name]._replace(metrics=metrics._replace(connected=connected))


def with_probe(world: World, seen: ClusterObservation, source: str, target: str, result: Any) -> ClusterObservation:
    details: Any = seen.hosts[source].host_details
    peers = {**details.peers, world.nodes[target].member.address: result}
    return with_host(seen, source, host_details=details._replace(peers=peers))


def disconnected(world: World, seen: ClusterObservation, first: str, second: str) -> ClusterObservation:
    for source, target in ((first, second), (second, first)):
        metrics: Any = seen.endpoints[source].metrics
        with_connected(seen, source, metrics.connected - {world.entry(world.nodes[target]).id})
    return seen


def with_apiserver(seen: ClusterObservation, name: str, servers: str, overrides: str = "") -> ClusterObservation:
    """Let a ready API server run on a host."""
    manifest = parse_apiserver(KUBEADM.replace(OWN, servers))
    if overrides:
        manifest = manifest._replace(etcd_servers_overrides=(("/events", tuple(overrides.split(";"))),))
    with_host(seen, name, apiserver=ApiServerState(manifest, ()))
    return replace(seen, ready_apiservers=seen.ready_apiservers | {name})


def other_etcd(*health: bool | None) -> OtherEtcd:
    """Return a cluster outside the inventory whose first member is on the machine."""
    members = (
        OtherMember(MemberInfo(number, f"events-{number}", (), (), is_learner=False), number == 1, healthy, NOT_READ)
        for number, healthy in enumerate(health, 1)
    )
    return OtherEtcd("etcd-events.service (pid 8)", tuple(members))


def _down(world: World, *names: str) -> ClusterObservation:
    for name in names:
        world.nodes[name].up = False
    return observed(world)


def _without_leader(world: World) -> ClusterObservation:
    """All run and know a leader, and no read is answered."""
    seen = observed(world)
    late = Unknown("no answer within 3 s")
    for name, endpoint in seen.endpoints.items():
        seen.endpoints[name] = endpoint._replace(read_seconds=late, members=late, alarms=late)
    return seen


def _outdated_list(world: World) -> ClusterObservation:
    seen = observed(world)
    members: Any = seen.endpoints[OTHER].members
    seen.endpoints[OTHER] = seen.endpoints[OTHER]._replace(members=members._replace(members=members.members[1:]))
    return seen


def _divergent(world: World, name: str) -> ClusterObservation:
    world.nodes[name].hash = HASH._replace(hash=1)
    return observed(world)


def _alarm(world: World, alarms: Any) -> ClusterObservation:
    world.alarms = alarms
    return observed(world)


def _learner(world: World) -> ClusterObservation:
    world.more = (MemberInfo(99, "added", ("https://192.0.2.99:2380",), (), is_learner=True),)
    return observed(world)


def _about_to_restart(world: World, name: str) -> ClusterObservation:
    world.write(world.nodes[name])
    return observed(world)


def _manifest_taken(world: World, name: str) -> ClusterObservation:
    world.nodes[name].manifest = None
    return observed(world)


def _unseen_link(world: World) -> ClusterObservation:
    seen = observed(world)
    for source, target in ((FOLLOWER, OTHER), (OTHER, FOLLOWER)):
        with_connected(seen, source, NOT_READ)
        with_probe(world, seen, source, target, Unknown("no bash and no nc"))
    return seen


def _expired(world: World) -> ClusterObservation:
    seen = observed(world)
    old = pair(authority(), leaf_request(world.nodes[OTHER].member)._replace(days=1), NOW - timedelta(days=2))
    seen.endpoints[OTHER] = seen.endpoints[OTHER]._replace(served_peer=old.certificate or b"")
    return seen


def _all_use(world: World, *, overrides: str) -> ClusterObservation:
    seen = observed(world)
    for name in sorted(world.names):
        seen = with_apiserver(seen, name, OWN, overrides)
    return seen


def _unclear_api(world: World) -> ClusterObservation:
    seen = with_apiserver(observed(world), FOLLOWER, OWN)
    return replace(seen, ready_apiservers=frozenset(), unclear_apiservers={FOLLOWER: "HTTP 401"})


class Situation(NamedTuple):
    """A danger, made in a cluster of three. The leader is disturbed; for a take-over, a follower is to lead."""

    danger: Callable[..., object] | None
    make: Callable[[World], ClusterObservation]
    forbids: str
    reason: Mentions = ANY


SITUATIONS = {
    "healthy": Situation(None, observed, ""),
    "a fact was not read": Situation(
        dangers.unread_facts,
        lambda world: replace(observed(world), facts=Fact.ALL & ~Fact.PEERS),
        f"{ABSENT} hand-over take-over",
    ),
    "the next start was not read": Situation(
        dangers.unread_facts,
        lambda world: replace(observed(world), facts=Fact.PEERS | Fact.SPACE),
        "restart offline readdress wipe remove hand-over machine",
    ),
    "no read is answered": Situation(voters.without_quorum, _without_leader, f"{ABSENT} hand-over take-over"),
    "two member lists": Situation(
        voters.differing_lists, _outdated_list, f"{ABSENT} hand-over take-over", Mentions("lists")
    ),
    "another one is corrupt": Situation(
        data.corruption,
        lambda world: _alarm(world, (Alarm(world.entry(world.nodes[OTHER]).id, "CORRUPT"),)),
        f"{ABSENT} take-over",
        Mentions("CORRUPT"),
    ),
    "it is corrupt itself": Situation(
        data.corruption,
        lambda world: _alarm(world, (Alarm(world.entry(world.nodes[LEADER]).id, "CORRUPT"),)),
        "restart offline pause readdress machine take-over",
        Mentions("CORRUPT"),
    ),
    "another one is divergent": Situation(
        data.different_data, lambda world: _divergent(world, OTHER), ABSENT, Mentions(OTHER, "other data")
    ),
    "it is divergent itself": Situation(
        data.different_data,
        lambda world: _divergent(world, LEADER),
        "restart offline pause readdress",
        Mentions("other data"),
    ),
    "the next leader is divergent": Situation(
        data.different_data, lambda world: _divergent(world, FOLLOWER), f"{ABSENT} take-over", Mentions("other data")
    ),
    "the database is full": Situation(None, lambda world: _alarm(world, (Alarm(1, "NOSPACE"),)), ""),
    "alarms are unknown": Situation(
        data.corruption, lambda world: _alarm(world, NOT_READ), f"{ABSENT} take-over", Mentions("alarms")
    ),
    "its runtime is silent": Situation(
        voters.silent_runtime,
        lambda world: with_host(observed(world), LEADER, images=NOT_READ),
        "restart offline",
        Mentions("runtime"),
    ),
    "a member joins": Situation(
        voters.unfinished_join, _learner, "restart offline pause machine", Mentions("has not joined")
    ),
    "another one is down": Situation(voters.lost_quorum, lambda world: _down(world, OTHER), ABSENT),
    "another one is about to restart": Situation(
        voters.lost_quorum, lambda world: _about_to_restart(world, OTHER), ABSENT
    ),
    "another one has lost its manifest": Situation(
        voters.lost_quorum, lambda world: _manifest_taken(world, OTHER), ABSENT, Mentions("master-3 restarts")
    ),
    "the new leader is down": Situation(
        links.unfit_leader, lambda world: _down(world, FOLLOWER), f"{ABSENT} take-over"
    ),
    "a firewall between the followers": Situation(
        links.disconnected_voters,
        lambda world: with_probe(world, observed(world), OTHER, FOLLOWER, "silent"),
        f"{ABSENT} hand-over take-over",
        Mentions("master-3 does not reach", "master-1", "peer port"),
    ),
    "the followers are not connected": Situation(
        links.cut_off_by_leader,
        lambda world: disconnected(world, observed(world), FOLLOWER, OTHER),
        f"{ABSENT} hand-over take-over",
        Mentions("master-1 and master-3", "not connected"),
    ),
    "their link cannot be seen": Situation(
        links.disconnected_voters, _unseen_link, f"{ABSENT} hand-over take-over", Mentions("not known")
    ),
    "it cannot connect again": Situation(
        links.blocked_reconnection,
        lambda world: with_probe(world, observed(world), LEADER, OTHER, "refused"),
        "restart offline machine",
        Mentions("not come back"),
    ),
    "a peer certificate has expired": Situation(
        machine.expired_peer, _expired, "offline machine", Mentions("has expired")
    ),
    "it does not start at boot": Situation(
        start.no_return,
        lambda world: with_host(observed(world), LEADER, boot=DISABLED),
        "machine",
        Mentions("disabled", "`systemctl enable kubelet.service`"),
    ),
    "its data is in memory": Situation(
        start.no_return,
        lambda world: with_host(observed(world), LEADER, boot=Boot(None, "tmpfs")),
        "machine",
        Mentions("tmpfs"),
    ),
    "it has lost its manifest": Situation(
        start.no_return,
        lambda world: _manifest_taken(world, LEADER),
        "offline machine",
        Mentions("no /etc/kubernetes/"),
    ),
    "another etcd is healthy": Situation(
        None, lambda world: with_host(observed(world), LEADER, other_etcds=(other_etcd(True, True, True),)), ""
    ),
    "another etcd needs it": Situation(
        machine.other_etcds,
        lambda world: with_host(observed(world), LEADER, other_etcds=(other_etcd(True, False, True),)),
        "machine",
        Mentions(Margin(1, 3), "events-2", "not healthy"),
    ),
    "another etcd cannot be asked": Situation(
        machine.other_etcds,
        lambda world: with_host(observed(world), LEADER, other_etcds=(other_etcd(True, None, True),)),
        "machine",
        Mentions("events-2", "not known"),
    ),
    "an override has all members": Situation(
        None, lambda world: _all_use(world, overrides="https://192.0.2.11:2379;https://192.0.2.12:2379"), ""
    ),
    "an override has only it": Situation(
        apiservers.last_apiserver,
        lambda world: _all_use(world, overrides="https://192.0.2.12:2379"),
        "machine restart offline pause readdress wipe remove",
        Mentions("API server", without=["`nornir-etcd apiservers`"]),
    ),
    "an override has only another etcd on its machine": Situation(
        apiservers.last_apiserver,
        lambda world: with_host(
            _all_use(world, overrides="https://192.0.2.12:2383"), LEADER, addresses=frozenset({"192.0.2.12"})
        ),
        "machine",
        Mentions("no API server"),
    ),
    "the API answers 401": Situation(apiservers.last_apiserver, _unclear_api, "machine", Mentions("HTTP 401")),
}
