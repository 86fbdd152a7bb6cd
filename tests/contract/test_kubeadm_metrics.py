"""The real kubeadm reads the address of the metrics from a configuration that was edited, and probes it."""

from __future__ import annotations

import json
import subprocess
from typing import TYPE_CHECKING

import pytest

from nornir_etcd.deployment.modes.static_pod import StaticPod
from nornir_etcd.model.kubeadm_config import with_metrics_address
from nornir_etcd.model.metrics_urls import ALL_ADDRESSES, FLAG, LOOPBACK
from tests.needs import kubernetes_programs

if TYPE_CHECKING:
    from pathlib import Path

pytestmark = pytest.mark.long

ARGUMENTS = {
    "v1beta3": "    extraArgs:\n      max-txn-ops: '256'\n",
    "v1beta4": "    extraArgs:\n    - name: max-txn-ops\n      value: '256'\n",
}


def manifest(kubeadm: Path, api: str, configuration: str, folder: Path) -> str:
    """The manifest that kubeadm would write for etcd."""
    node = {
        "apiVersion": f"kubeadm.k8s.io/{api}",
        "kind": "InitConfiguration",
        "localAPIEndpoint": {"advertiseAddress": "192.0.2.1"},
        "nodeRegistration": {"name": "cp1", "criSocket": f"unix://{folder}/none.sock"},
    }
    path = folder / "kubeadm.yaml"
    path.write_text(f"{json.dumps(node)}\n---\n{configuration}")
    words = [str(kubeadm), "init", "phase", "etcd", "local", "--dry-run", f"--config={path}"]
    environment = {"KUBEADM_INIT_DRYRUN_DIR": str(folder)}
    done = subprocess.run(words, env=environment, capture_output=True, text=True, timeout=60, check=False)  # noqa: S603
    assert done.returncode == 0, done.stderr
    return (folder / "etcd.yaml").read_text()


@pytest.mark.parametrize("has_arguments", [False, True])
@pytest.mark.parametrize("api", ARGUMENTS)
def test_kubeadm_opens_the_port_and_closes_it_again(tmp_path: Path, api: str, *, has_arguments: bool) -> None:
    programs = kubernetes_programs()
    text = (
        f"apiVersion: kubeadm.k8s.io/{api}\netcd:\n  local:\n    dataDir: {tmp_path}/data\n"
        f"{ARGUMENTS[api] * has_arguments}kind: ClusterConfiguration\nkubernetesVersion: {programs.version}\n"
    )
    before = StaticPod.flags(manifest(programs.folder / "kubeadm", api, text, tmp_path))
    for address in (ALL_ADDRESSES, LOOPBACK):
        text = with_metrics_address(text, address)
        written = manifest(programs.folder / "kubeadm", api, text, tmp_path)
        assert StaticPod.flags(written) == before | {FLAG: f"http://{address}:2381"}
        assert StaticPod.probed_hosts(written, 2381) == (address,)
        assert with_metrics_address(text, address) == text
