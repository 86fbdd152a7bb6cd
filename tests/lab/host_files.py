"""These helpers read and compare the configuration that other tools wrote on lab hosts, and serve kubeadm's."""

from __future__ import annotations

import json
import shutil
import sys
from difflib import ndiff
from pathlib import Path
from typing import TYPE_CHECKING

from tests.lab import kubeadm_config

if TYPE_CHECKING:
    from nornir_etcd.lab import Lab
    from tests.lab.workspace import Workspace

CONFIGURATION = """\
apiVersion: kubeadm.k8s.io/v1beta4
etcd:
  local:
    dataDir: /var/lib/etcd  # the default
kind: ClusterConfiguration
"""
ACCESS = f"""\
apiVersion: v1
kind: Config
current-context: lab
contexts: [{{name: lab, context: {{cluster: lab, user: lab}}}}]
clusters: [{{name: lab, cluster: {{server: "http://127.0.0.1:{kubeadm_config.PORT}"}}}}]
users: [{{name: lab, user: {{}}}}]
"""
ENVIRONMENT = "/etc/etcd.env"


def texts(workspace: Workspace, path: str) -> dict[str, str]:
    """The content of a file on each host."""
    return {node.name: (workspace.lab.root(node.name) / path[1:]).read_text() for node in workspace.lab.nodes}


def changes(before: dict[str, str], after: dict[str, str]) -> set[tuple[str, ...]]:
    """The lines that differ on the hosts, with their signs."""
    return {
        tuple(line for line in ndiff(text.splitlines(), after[node].splitlines()) if line[0] in "+-")
        for node, text in before.items()
    }


def serve_kubeadm_config(lab: Lab, node: str) -> Path:
    """Serve a ConfigMap on a host as its API server would; return its file."""
    root = lab.root(node)
    store = root / "root/kubeadm-config.json"
    metadata = {"name": "kubeadm-config", "namespace": "kube-system", "resourceVersion": "7"}
    content = {"apiVersion": "v1", "kind": "ConfigMap", "metadata": metadata}
    store.write_text(json.dumps({**content, "data": {"ClusterConfiguration": CONFIGURATION}}))
    (root / "etc/kubernetes/admin.conf").write_text(ACCESS)
    shutil.copy(kubeadm_config.__file__, root / "root/api.py")
    lab.run(node, f"setsid {sys.executable} /root/api.py /root/{store.name} >/dev/null 2>&1 </dev/null &")
    return store
