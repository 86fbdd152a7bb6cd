"""Each test gets a lab of its own, with the real programs of Kubernetes."""

from __future__ import annotations

from typing import TYPE_CHECKING

import pytest

from tests.kubernetes.plane import HOSTS, Plane
from tests.lab.conftest import lab_of, need_root
from tests.lab.processor import share_processor
from tests.needs import kubernetes_programs

if TYPE_CHECKING:
    from collections.abc import Iterator
    from pathlib import Path


@pytest.fixture
def plane(request: pytest.FixtureRequest, tmp_path: Path) -> Iterator[Plane]:
    """Three hosts, or as many as an indirect parameter says."""
    need_root()
    hosts = getattr(request, "param", len(HOSTS))
    with lab_of("-kubernetes", hosts=hosts, kubernetes=kubernetes_programs()) as lab:
        share_processor()
        releases = [tag.partition("-")[0] for tag in lab.versions]
        request.node.user_properties += [("kubernetes", [lab.kubernetes_version.removeprefix("v")]), ("etcd", releases)]
        yield Plane(lab, tmp_path)
