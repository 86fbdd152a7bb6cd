"""A host with the real kubelet is ready when the lab says so."""

import pytest

from tests.kubernetes.plane import Plane, eventually

pytestmark = pytest.mark.lab

SLOW_CONTAINERD = "#!/bin/sh\nsleep 5\ntouch /run/was-slow\nexec /usr/bin/containerd\n"
HEALTH = "curl --silent http://127.0.0.1:10248/healthz"


@pytest.mark.parametrize("plane", [1], indirect=True)
def test_the_kubelet_survives_its_start_although_containerd_is_slow(plane: Plane) -> None:
    (node,) = plane.lab.nodes
    node.write("/usr/local/sbin/containerd", SLOW_CONTAINERD, 0o755)
    plane.lab.kill(node.name)
    plane.lab.start(node.name)
    assert (node.root() / "run/was-slow").exists()
    assert node.run("systemctl is-active kubelet", check=False).stdout == "active\n"
    eventually(lambda: node.run(HEALTH, check=False).stdout == "ok", "a healthy kubelet")
    assert node.run("systemctl show --value --property=NRestarts kubelet").stdout == "0\n"
