"""The hosts of the matrix: one lab at a time, of the kind that a scenario needs."""

from __future__ import annotations

from contextlib import ExitStack
from typing import TYPE_CHECKING

import pytest

from nornir_etcd.lab.reset import wipe_hosts
from nornir_etcd.testing import lab_for_tests, need_root
from tests.kubernetes.plane import Plane
from tests.lab.workspace import Workspace
from tests.needs import kubernetes_programs
from tests.steps.disks import move_to_memory
from tests.steps.scenarios import SCENARIOS
from tests.steps.stage import Stage
from tests.steps.trial import Trial

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator
    from pathlib import Path

    from nornir_etcd.lab import Lab
    from tests.steps.cases import Case

HOSTS = {"pods": {"hosts": 4}, "services": {"hosts": 3, "systemd": True}, "both": {"hosts": 5, "systemd": True}}
"""The arguments of each kind of lab. Hosts with systemd also have a kubelet."""


class Labs:
    """Keeps a lab until a case breaks off: nobody knows what is on its hosts then."""

    def __init__(self, stack: ExitStack) -> None:
        self._stack = stack
        self._kind = ""
        self.lab: Lab
        self._plane: Plane

    def stage(self, kind: str, directory: Path, folders: pytest.TempPathFactory) -> Stage:
        if kind != self._kind:
            self._create(kind, folders)
        if kind == "kubernetes":  # it takes minutes to build, so its cases follow each other in one cluster
            return Stage(self._plane.workspace, "etcd")
        return Stage(Workspace(wipe_hosts(self.lab), directory / "workspace"))

    def discard(self) -> None:
        self._kind = ""

    def _create(self, kind: str, folders: pytest.TempPathFactory) -> None:
        need_root()
        self.discard()
        self._stack.close()
        hosts = {"hosts": 3, "kubernetes": kubernetes_programs()} if kind == "kubernetes" else HOSTS[kind]
        self.lab = self._stack.enter_context(lab_for_tests("-steps", **hosts))
        self.lab.each(move_to_memory)
        if kind == "kubernetes":
            self._plane = Plane(self.lab, folders.mktemp("plane"))
            self._plane.build()
            self._plane.adopt()
        self._kind = kind


@pytest.fixture(scope="module")
def labs() -> Iterator[Labs]:
    with ExitStack() as stack:
        yield Labs(stack)


@pytest.fixture
def tried(
    labs: Labs, tmp_path: Path, tmp_path_factory: pytest.TempPathFactory, request: pytest.FixtureRequest
) -> Callable[..., Trial]:
    """Run a scenario, and fail with all that is wrong."""

    def run(name: str, case: Case | None = None) -> Trial:
        scenario = SCENARIOS[name]
        trial = Trial(scenario, labs.stage(scenario.hosts, tmp_path, tmp_path_factory), tmp_path, case)
        if case:
            trial.figures |= {"command": scenario.words, "scenario": name, "fault": case.fault}
        try:
            trial.run()
            assert not trial.wrong, "\n".join(trial.wrong)
        except BaseException:
            if not trial.is_whole:
                labs.discard()
            print(*trial.transcript, sep="\n\n")  # noqa: T201 - pytest adds it to the failure
            raise
        finally:
            request.node.user_properties += trial.figures.items()
        return trial

    return run
