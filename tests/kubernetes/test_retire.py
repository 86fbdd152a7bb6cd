"""A cluster that a real API server uses is not retired."""

import pytest

from tests.kubernetes.plane import Plane
from tests.mentions import Mentions

pytestmark = pytest.mark.lab


def test_an_api_server_is_found_by_its_manifest_and_by_its_lease(small: Plane) -> None:
    plan = ("members", "plan", "--set", "etcd_member=absent")
    assert small.workspace.run(*plan).cluster["refusals"] == [Mentions("an API server on node-1 uses it")]
    # Without its manifest, only etcd shows the API server, as if it ran on another host.
    hidden = small.workspace.run(*plan, "--set", "etcd_apiserver_manifest=/etc/kubernetes/manifests/none.yaml")
    assert Mentions(f"an API server at {small.lab.nodes[0].address} uses it") in hidden.cluster["refusals"]
