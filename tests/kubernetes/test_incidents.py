"""The incidents of the README on a real control plane. Their seconds are recorded for it, and not judged."""

from __future__ import annotations

import time
from contextlib import contextmanager
from typing import TYPE_CHECKING

import pytest

from tests.kubernetes.plane import HOSTS, Plane, eventually
from tests.kubernetes.shop import Shop
from tests.lab.certificates import expire_certificates

if TYPE_CHECKING:
    from collections.abc import Iterator

pytestmark = pytest.mark.lab


def answering(plane: Plane) -> list[str]:
    """Return the hosts whose API server reads from etcd."""
    ask = "kubectl --server https://{}:6443 --request-timeout 2s get namespace default"
    nodes = map(plane.lab.node, HOSTS)
    return [node.name for node in nodes if node.run(ask.format(node.address), check=False).returncode == 0]


def test_each_incident_of_the_readme_ends_with_an_api_that_answers(
    plane: Plane, request: pytest.FixtureRequest
) -> None:
    @contextmanager
    def measured(incident: str) -> Iterator[None]:
        began = time.monotonic()
        yield
        eventually(lambda: answering(plane) == list(HOSTS), "an answer of every API server")
        request.node.user_properties.append((f"seconds of {incident}", round(time.monotonic() - began)))

    plane.build(plane.next_release)
    expire_certificates(plane.lab)
    # For a moment, containerd still lists a killed container as running. So only other IDs show the restart.
    not_restarted = {"", *plane.containers("etcd").values()}
    plane.lab.each(lambda node: node.run("pkill -KILL -x etcd"))
    eventually(lambda: not_restarted.isdisjoint(plane.containers("etcd").values()), "a new container of each member")
    eventually(lambda: not answering(plane), "members that nobody trusts")
    with measured("expired certificates"):
        plane.adopt()
        plane.run("certs", "renew")
    plane.run("apiservers")

    shop = Shop(plane.lab, plane.directory)
    shop.fill(50)
    plane.run("backup", "create")
    before = shop.content()
    shop.delete()
    with plane.writing() as writer:
        with measured("a deleted namespace"):
            plane.run("undelete", "shop", "--confirm", "etcd")
        shop.await_bound("data")
        assert shop.content() == before
        plane.lose_data("node-3")
        with measured("lost data"):
            plane.run("members", "apply", "--yes", "--accept-no-margin")
        assert writer.lost() == set()

    plane.kubectl("create configmap too-late")
    with measured("a restore"):
        plane.run("restore", "--confirm", "etcd")
    assert "too-late" not in plane.kubectl("get configmaps")
