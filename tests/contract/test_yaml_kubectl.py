"""The real kubectl reads our YAML as it was meant. The kubelet, kubeadm and etcd have the same parser."""

import json
import subprocess
from pathlib import Path

import pytest

from nornir_etcd.util import yaml_writer
from tests.needs import kubernetes_programs
from tests.unit.deployment.files.yaml_samples import WORDS, sample

pytestmark = pytest.mark.contract


@pytest.mark.parametrize("seed", [1, 2])
def test_kubectl_reads_each_key_and_value_as_it_was(tmp_path: Path, seed: int) -> None:
    values = sample(seed, 3000)
    body = {"apiVersion": "example.com/v1", "kind": "Value", "metadata": {"name": "a"}, "spec": values}
    body["long"] = {"k" * 1100: {"a": ["b\nc"], "d": 1}, "é" * 600: "a b " * 3000}
    text = yaml_writer.document(body)
    text += f"inline: {yaml_writer.inline(values)}\n"
    text += f"single: [{', '.join(map(yaml_writer.single_quoted, WORDS))}]\n"
    kubectl = kubernetes_programs().folder / "kubectl"
    command = [str(kubectl), "patch", "--local", "--filename=-", "--type=merge", "--patch={}", "--output=json"]
    printed = subprocess.check_output(command, input=text.encode(), env={"HOME": str(tmp_path)})  # noqa: S603 - a test's
    assert json.loads(printed) == body | {"inline": values, "single": list(WORDS)}
