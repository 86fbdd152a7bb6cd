"""These helpers start a Pod in a lab, and find what a lab has left on the machine."""

from __future__ import annotations

import os
from pathlib import Path

from nornir_etcd.lab import Lab, network, processes
from nornir_etcd.lab.records import DISKS, STATE
from tests.contract.releases import DEBIAN


def index_of(lab: Lab) -> int:
    return int(lab.registry_address.split(".")[2])


def traces(name: str, index: int) -> list[str]:
    """All that a lab may have left on the machine."""
    mounts = Path("/proc/self/mountinfo").read_text(encoding="utf-8").splitlines()
    cgroups = (path for path, _, _ in os.walk("/sys/fs/cgroup"))  # a glob fails if another lab removes one meanwhile
    return [
        *(f"process {pid}" for pid in processes.marked_processes(name)),
        *(f"mount {line}" for line in mounts if f"nornir-etcd-lab/{name}/" in line),
        *(
            f"link {link}"
            for link in network.interface_names()
            if link == f"nel{index}" or link.startswith(f"nel{index}-")
        ),
        *(f"cgroup {path}" for path in cgroups if path.endswith(f"/nornir-etcd-lab/{name}")),
        *(f"directory {path}" for path in (STATE / name, DISKS / name) if path.exists()),
    ]


def start_pod(lab: Lab, node: str) -> None:
    manifest = f"""
apiVersion: v1
kind: Pod
metadata: {{name: etcd, namespace: kube-system}}
spec:
  hostNetwork: true
  containers:
  - name: etcd
    image: registry.ikubeops.local/ikubeops/etcd:{DEBIAN[-1]}
    command: [etcd, --data-dir=/var/lib/etcd]
    volumeMounts: [{{name: data, mountPath: /var/lib/etcd}}]
  volumes: [{{name: data, hostPath: {{path: /var/lib/etcd, type: DirectoryOrCreate}}}}]
"""
    (lab.root(node) / "etc/kubernetes/manifests/etcd.yaml").write_text(manifest, encoding="utf-8")
    lab.run(node, "until crictl ps -q | grep -q .; do sleep 0.2; done", timeout=60)
