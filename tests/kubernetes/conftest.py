"""Each test gets a lab of its own, with the real programs of Kubernetes."""

from __future__ import annotations

from typing import TYPE_CHECKING

import pytest

from nornir_etcd.lab.processes import CGROUPS, TOP_CGROUP
from tests.kubernetes.plane import HOSTS, Plane
from tests.lab.conftest import lab_of, need_root
from tests.needs import kubernetes_programs

if TYPE_CHECKING:
    from collections.abc import Iterator
    from pathlib import Path

SHARES = 6
DEFAULT_WEIGHTS = {CGROUPS / "cpu" / TOP_CGROUP / "cpu.shares": 1024, CGROUPS / TOP_CGROUP / "cpu.weight": 100}
"""The weight of one share of the processor, in cgroup v1 and v2."""


def share_processor() -> None:
    """Give the hosts more than one share of a busy processor. The weight goes with the cgroup, after the last lab.

    All hosts together are one cgroup, while each session of another test gets a share of its own, whatever its nice
    value (sched(7), "The autogroup feature"). With one share, a healthy member took more than 3 s for a read.
    """
    for path, weight in DEFAULT_WEIGHTS.items():
        if path.exists():
            path.write_text(str(SHARES * weight), encoding="ascii")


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
