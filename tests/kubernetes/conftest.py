"""Each test gets a lab of its own, with the real programs of Kubernetes."""

from __future__ import annotations

from contextlib import closing
from typing import TYPE_CHECKING

import pytest

from nornir_etcd.apply.undelete.api import KubernetesClient
from nornir_etcd.apply.undelete.search.control_plane import find_control_plane
from nornir_etcd.lab.kubernetes import control_plane
from nornir_etcd.lab.processes import share_processor
from nornir_etcd.ssh.tunnel import Tunnel
from nornir_etcd.testing import lab_for_tests, need_root
from tests.kubernetes.plane import HOSTS, Plane
from tests.kubernetes.shop import Shop, encrypt
from tests.needs import kubernetes_programs

if TYPE_CHECKING:
    from collections.abc import Iterator
    from pathlib import Path


@pytest.fixture
def plane(request: pytest.FixtureRequest, tmp_path: Path) -> Iterator[Plane]:
    """Three hosts, or as many as an indirect parameter says."""
    need_root()
    hosts = getattr(request, "param", len(HOSTS))
    with lab_for_tests("-kubernetes", hosts=hosts, kubernetes=kubernetes_programs()) as lab:
        share_processor()
        releases = [tag.partition("-")[0] for tag in lab.versions]
        request.node.user_properties += [("kubernetes", [lab.kubernetes_version.removeprefix("v")]), ("etcd", releases)]
        yield Plane(lab, tmp_path)


@pytest.fixture(scope="module")
def small(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Plane]:
    """One host, whose API server never compacts: the tests do that."""
    need_root()
    with lab_for_tests("-undelete", hosts=1, kubernetes=kubernetes_programs()) as lab:
        share_processor()
        plane = Plane(lab, tmp_path_factory.mktemp("undelete"))
        control_plane.build(lab, version=plane.release, size=1)
        encrypt(lab, HOSTS[:1], "key1", flags=["--etcd-compaction-interval=0"])
        plane.adopt()
        yield plane


@pytest.fixture
def shop(small: Plane, request: pytest.FixtureRequest) -> Shop:
    """A namespace with the name of the test."""
    made = Shop(small.lab, small.directory, request.node.name.replace("_", "-")[5:35].strip("-"))
    made.begin()
    return made


@pytest.fixture
def api(small: Plane, monkeypatch: pytest.MonkeyPatch) -> Iterator[KubernetesClient]:
    monkeypatch.chdir(small.workspace.directory)
    with small.workspace.nornir() as nr:
        found = find_control_plane([nr.inventory.hosts["node-1"]], nr.config, "/etc/kubernetes/admin.conf", 30)
        with (
            closing(Tunnel(found.host, nr.config)) as tunnel,
            closing(KubernetesClient(found.server(), tunnel)) as opened,
        ):
            yield opened
