"""Two clusters of one inventory on the same three hosts."""

from __future__ import annotations

import re
from contextlib import contextmanager
from typing import TYPE_CHECKING

import yaml

from nornir_etcd.lab.clusters import hand_made, kubeadm
from tests.faults.faults import NODES
from tests.lab import in_place

if TYPE_CHECKING:
    from collections.abc import Iterator
    from pathlib import Path

    from nornir_etcd.lab import Lab
    from tests.lab.workspace import Workspace


def _second_cluster(lab: Lab, election_timeout: int) -> dict[str, str]:
    """Start another cluster on the hosts of a hand-made one, with addresses and files of its own. Return these."""
    addresses = {
        node.name: f"{node.address.rpartition('.')[0]}.{200 + number}" for number, node in enumerate(lab.nodes)
    }
    ca = kubeadm.certificate_paths(lab.nodes[0], f"{hand_made.PKI}/ca")
    for node in lab.nodes:
        leaf = ["extendedKeyUsage=serverAuth,clientAuth", f"subjectAltName=IP:{addresses[node.name]},IP:{node.address}"]
        kubeadm.certificate_paths(node, f"{hand_made.PKI}/events").issue(node.name, 365, leaf, ca)
        unit = (node.root() / "etc/systemd/system/etcd.service").read_text()
        unit = unit.replace("--name=", f"--election-timeout={election_timeout} --name=")
        node.write("/etc/systemd/system/etcd.service", unit)
        unit = re.sub(r"https?://127.0.0.1:\d+,?|--listen-metrics-urls=\S+", "", unit)
        unit = re.sub(r"/(server|peer)\.", "/events.", unit).replace("/var/lib/etcd", "/var/lib/etcd/events")
        for other in lab.nodes:
            unit = unit.replace(f"{other.address}:", f"{addresses[other.name]}:")
        node.write("/etc/systemd/system/etcd-events.service", unit)
        node.run(f"ip address add {addresses[node.name]}/24 dev eth0 && chown -R etcd {hand_made.PKI}")
        node.run("systemctl daemon-reload && systemctl kill -s KILL etcd")  # it would wait to hand over
        node.run("systemctl enable etcd-events && systemctl restart --no-block etcd etcd-events")
    return addresses


@contextmanager
def two_clusters(lab: Lab, directory: Path, election_timeout: int = 1000) -> Iterator[Workspace]:
    """Yield a workspace with the clusters `etcd` on node-N and `events` on events-node-N."""
    workspace = in_place.adopted(lab, "systemd", directory)
    addresses = _second_cluster(lab, election_timeout)
    try:
        path = workspace.directory / "inventory/hosts.yaml"
        hosts = yaml.safe_load(path.read_text())
        pki = hand_made.PKI
        for name in NODES:
            own = {
                "deploy_name": "events",
                "etcd_name": name,
                "etcd_address": addresses[name],
                "etcd_unit_path": "/etc/systemd/system/etcd-events.service",
                "etcd_data_dir": "/var/lib/etcd/events",
                **dict.fromkeys(("etcd_server_certificate", "etcd_peer_certificate"), f"{pki}/events.crt"),
                **dict.fromkeys(("etcd_server_key", "etcd_peer_key"), f"{pki}/events.key"),
            }
            hosts[f"events-{name}"] = hosts[name] | {"data": (hosts[name].get("data") or {}) | own}
        path.write_text(yaml.safe_dump(hosts))
        certs = workspace.directory / "certs"
        (certs / "events").mkdir(mode=0o700)
        for name in ("ca.pem", "client.pem", "client-key.pem"):
            (certs / "events" / name).touch(mode=0o600)
            (certs / "events" / name).write_bytes((certs / "etcd" / name).read_bytes())
        for name in NODES:
            lab.run(name, "systemctl start etcd etcd-events", timeout=90)  # waits for the restarts
        yield workspace
    finally:
        for name, address in addresses.items():
            remove = (
                "systemctl disable etcd-events; rm /etc/systemd/system/etcd-events.service; systemctl daemon-reload"
            )
            lab.run(name, f"systemctl kill -s KILL etcd-events; systemctl stop etcd-events; {remove}", check=False)
            lab.run(name, f"ip address del {address}/24 dev eth0")
