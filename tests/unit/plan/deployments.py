"""These helpers build clusters in memory that the Ansible role deployed, or whose members are services."""

from __future__ import annotations

from dataclasses import replace
from types import SimpleNamespace
from typing import TYPE_CHECKING, Any

from nornir_etcd.deployment.files import unit
from nornir_etcd.lab.clusters.role import role_manifest
from nornir_etcd.model.definition import command_flags
from nornir_etcd.model.observation import FileState, Listener
from nornir_etcd.pki.store_content import Pair
from nornir_etcd.plan.certificates.issue import leaf_request
from tests.unit.builders import NOW, World, authority, deployed, digest, full_store, make_cluster, pair

if TYPE_CHECKING:
    from nornir_etcd.model.observation import HostObservation
    from nornir_etcd.plan.step import Step
    from tests.unit.builders import Node

PKI = "/etc/kubernetes/pki"
UNIT = "/etc/systemd/system/etcd.service"
PROGRAM = "/usr/local/bin/etcd"
POD = "/etc/kubernetes/manifests/etcd.yaml"
FILE = FileState("file", 0o600, "0:0", mtime=NOW.timestamp() - 5)
NONE = FileState("absent")


class RolesWorld(World):
    """Three members with one certificate, started with the role's manifest; its files are replaced by placing ours."""

    def __init__(self) -> None:
        super().__init__(3, full_store()._replace(leaves={}, client=Pair()))
        addresses = tuple(node.member.address for node in self.nodes.values())
        request = leaf_request(self[1].member)._replace(dns_names=(), ip_addresses=addresses)
        self.shared = shared = pair(authority(), request)
        for node in self.nodes.values():
            node.manifest = roles_manifest(node)
            node.ca = node.trusts = authority().pem
            node.images = frozenset({node.member.settings.etcd_image})
            node.data = node.bootstrapped(self.cluster)
            node.up = node.published = True
            for name, content in (("etcd.pem", shared.certificate), ("etcd-key.pem", shared.key)):
                node.files[f"{PKI}/{name}"] = FileState("file", 0o644, "0:0", sha256=digest(content))

    def carry_out_step(self, step: Step) -> None:
        if step.action == "place-files":
            self.nodes[step.host].files.clear()
        super().carry_out_step(step)


def roles_manifest(node: Node) -> str:
    host: Any = SimpleNamespace(name=node.name, address=node.member.address)
    return role_manifest(host, node.member.settings.etcd_image, make_cluster().initial_cluster)


def service(manifest: str, **more: str) -> str:
    """Return the text of a service with the flags of a static Pod."""
    words = [PROGRAM, *(f"--{name}={value}" for name, value in (command_flags(manifest) | more).items())]
    content = f"[Service]\nUser=etcd\nExecStart={' '.join(words)}\n\n[X-nornir-etcd]\nTrustedCA=x\n"
    return unit.join_parts({UNIT: content, PROGRAM: "etcd Version: 3.5.16\n"})


def as_service(host: HostObservation, text: str) -> HostObservation:
    """Return a host whose etcd is a service, and that never had a static Pod."""
    files = host.files | {POD: NONE, UNIT: FILE}
    texts = {path: found for path, found in host.texts.items() if path != POD} | {UNIT: text}
    listeners = (Listener(2379, "127.0.0.1", 7, "etcd", "0::/system.slice/etcd.service", 999),)
    return replace(host, files=files, texts=texts, containers=(), listeners=listeners)


def served_by_services(*numbers: int, **flags: str) -> World:
    """Return a healthy cluster whose members are services on some hosts; on all, if none is named."""
    world = deployed()
    world.seen = world.observe()
    for number in numbers or (1, 2, 3):
        name = f"master-{number}"
        world.seen.hosts[name] = as_service(world.seen.hosts[name], service(world.expected[name], **flags))
    return world
