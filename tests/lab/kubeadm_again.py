"""What kubeadm does to a cluster later, after others have changed it: it adds a host, or rewrites a manifest."""

from __future__ import annotations

import json
from pathlib import Path
from typing import TYPE_CHECKING

from nornir_etcd.lab.clusters import DEFAULT_VERSION, kubeadm
from nornir_etcd.lab.clusters.site import Site
from nornir_etcd.lab.machine import attempts

if TYPE_CHECKING:
    from nornir_etcd.lab import Lab

TIMEOUT = 60  # seconds until etcd accepts a change of its members
ETCDCTL = kubeadm.CLIENT.etcdctl


def join(lab: Lab, name: str, *, version: str = DEFAULT_VERSION) -> None:
    """Add a member on a host without one: `kubeadm join --control-plane`. It is a learner first, then a voter.

    Args:
        lab: its first host has a member.
        name: the new host.
        version: the image's tag: that of kubeadm's configuration, whatever the other members run.
    """
    node = lab.node(name)
    ca = kubeadm.certificate_paths(lab.nodes[0], f"{kubeadm.PKI}/etcd/ca")
    kubeadm.write_member_certificates(node, ca, kubeadm.PKI, f"{kubeadm.PKI}/etcd")
    url = f"https://{node.address}:2380"
    added = json.loads(_etcdctl(lab, f"member add {name} --learner --peer-urls={url} -w json"))
    peers = ",".join(f"{one.get('name') or name}={one['peerURLs'][0]}" for one in added["members"])
    (lab.root(name) / kubeadm.DATA[1:]).mkdir(mode=0o700, exist_ok=True)
    start = {"initial-cluster": peers, "initial-cluster-state": "existing"}
    kubeadm.write_kubeadm_manifest(Site(lab, version, Path()), node, start)
    _etcdctl(lab, f"member promote {added['member']['ID']:x}")


def rewrite(lab: Lab, name: str, *, version: str = DEFAULT_VERSION) -> None:
    """Write a member's manifest anew, as `kubeadm upgrade node` does from its own configuration."""
    peers = ",".join(f"{member}={url}" for member, url in members(lab).items())
    kubeadm.write_kubeadm_manifest(Site(lab, version, Path()), lab.node(name), {"initial-cluster": peers})


def members(lab: Lab) -> dict[str, str]:
    """The peer URL of every member, by name."""
    listed = json.loads(_etcdctl(lab, "member list -w json"))["members"]
    return {one["name"]: one["peerURLs"][0] for one in listed}


def _etcdctl(lab: Lab, words: str) -> str:
    """Run etcdctl until it works, as kubeadm does: etcd refuses changes for 5 s after a member has started."""
    for _ in attempts(TIMEOUT):
        done = lab.run(lab.nodes[0].name, f"{ETCDCTL} {words}", check=False)
        if done.returncode == 0:
            return str(done.stdout)
    raise AssertionError(f"etcdctl {words}: {done.stderr}")
