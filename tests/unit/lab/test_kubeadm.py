"""The lab's kubeadm writes what the real one writes. The files in tests/data/kubeadm are of kubeadm 1.36.2."""

from __future__ import annotations

from types import SimpleNamespace

import pytest

from nornir_etcd.lab.clusters.kubeadm import RELEASE_FLAGS, kubeadm_manifest
from nornir_etcd.util import yaml_writer
from tests.unit.program import ROOT

FIRST, JOINED = ({"initial-cluster": text} for text in (
    "node-1=https://10.90.0.11:2380", "node-2=https://10.90.0.12:2380,node-1=https://10.90.0.11:2380",
))  # fmt: skip


@pytest.mark.parametrize(
    ("name", "number", "start"),
    [("etcd", 1, FIRST), ("etcd-joined", 2, JOINED | {"initial-cluster-state": "existing"})],
)
def test_the_manifest_is_that_of_the_real_kubeadm(name: str, number: int, start: dict[str, str]) -> None:
    recorded = (ROOT / f"tests/data/kubeadm/{name}.yaml").read_text(encoding="utf-8")
    node = SimpleNamespace(name=f"node-{number}", address=f"10.90.0.{10 + number}")
    made = kubeadm_manifest(node, "example.com/etcd:3.6.13-0", RELEASE_FLAGS["3.6"] | start)  # type: ignore[arg-type]  # all that it reads
    assert yaml_writer.document(made) == recorded
