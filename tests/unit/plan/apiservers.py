"""These helpers add API servers with given etcd endpoints to a cluster in memory."""

from __future__ import annotations

from dataclasses import replace
from typing import TYPE_CHECKING

from nornir_etcd.model.apiserver import parse_apiserver
from nornir_etcd.model.observation import ApiServerState, FileState
from nornir_etcd.model.paths import layout
from nornir_etcd.pki.leaf import apiserver_request
from tests.unit.builders import World, pair
from tests.unit.deployment.files.pod_samples import KUBEADM

if TYPE_CHECKING:
    from nornir_etcd.model.observation import ClusterObservation

OWN = "https://127.0.0.1:2379"
M1, M2, M3, M4 = (f"https://192.0.2.{number}:2379" for number in (11, 12, 13, 14))
BALANCER = "https://etcd.example.org:2379"
ALL = f"{M1},{M2},{M3}"


def with_manifest(
    world: World, text: str, number: int = 1, before: ClusterObservation | None = None
) -> ClusterObservation:
    observation = before or world.observe()
    node = world[number]
    path = layout(node.member.settings).apiserver_manifest
    host = observation.hosts[node.name]
    host = replace(
        host,
        texts={**host.texts, path: text},
        files={**host.files, path: FileState("file", 0o600)},
        apiserver=ApiServerState(parse_apiserver(text), ()),
    )
    return replace(observation, hosts={**observation.hosts, node.name: host})


def with_apiservers(world: World, *servers: str) -> World:
    """Let the controller see ready API servers with these endpoints, on the first hosts; empty: none on that one."""
    ready = {f"master-{number}" for number, urls in enumerate(servers, 1) if urls}
    leaves = {name: pair(world.signer, apiserver_request()) for name in ready}
    world.store = world.store._replace(apiservers=leaves)
    for name, leaf in leaves.items():
        world.nodes[name].place_for_apiserver(leaf)
    seen = world.observe()
    for number, urls in enumerate(servers, 1):
        seen = with_manifest(world, KUBEADM.replace(OWN, urls), number, seen) if urls else seen
    world.seen = replace(seen, ready_apiservers=frozenset(ready))
    return world
