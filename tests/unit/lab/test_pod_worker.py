from __future__ import annotations

import json
import time
from itertools import accumulate, count
from typing import TYPE_CHECKING, Any

import pytest

from nornir_etcd.lab.host import pod_worker, static_pod
from nornir_etcd.lab.host.mirror_pods import MirrorPods
from nornir_etcd.lab.host.pod_worker import PodWorker, check_volume, next_backoff
from nornir_etcd.lab.machine import attempts

if TYPE_CHECKING:
    from collections.abc import Iterator
    from pathlib import Path


@pytest.mark.parametrize("kind", ["Directory", "File"])
def test_what_is_missing_is_complained_of_and_not_made(tmp_path: Path, kind: str) -> None:
    target = tmp_path / "member"
    assert str(check_volume(str(target), kind)).startswith(f"hostPath type check failed: {target} is not a ")
    assert not target.exists()


def test_a_directory_is_made_with_its_parents(tmp_path: Path) -> None:
    assert check_volume(str(tmp_path / "a/b"), "DirectoryOrCreate") is None
    assert (tmp_path / "a/b").stat().st_mode & 0o777 == 0o755


def test_the_right_kind_passes_and_another_does_not(tmp_path: Path) -> None:
    (tmp_path / "file").touch()
    assert check_volume(str(tmp_path), "Directory") is check_volume(str(tmp_path / "file"), "File") is None
    assert str(check_volume(str(tmp_path), "File")).endswith(f"{tmp_path} is not a file")
    assert str(check_volume(str(tmp_path / "file"), "Directory")).endswith("file is not a directory")


def test_no_type_checks_nothing_and_an_unknown_one_is_refused(tmp_path: Path) -> None:
    assert check_volume(str(tmp_path / "nosuch"), "") is None
    assert str(check_volume(str(tmp_path), "Folder")).endswith("does not check the type Folder")


def test_pauses_double_up_to_the_largest() -> None:
    pauses = accumulate(range(7), lambda former, _: next_backoff(former))
    assert list(pauses) == [0, 10, 20, 40, 80, 160, 300]


class Runtime:
    """A runtime in memory that knows the calls of a Pod's worker."""

    def __init__(self) -> None:
        self.containers: list[dict[str, Any]] = []
        self.sandboxes: list[dict[str, Any]] = []
        self._clock = count(1)

    def call(self, method: str, request: dict[str, Any], **_: object) -> dict[str, Any]:
        answer: dict[str, Any] = {}
        match method:
            case "ListContainers":
                answer["containers"] = self.containers
            case "ListPodSandbox":
                answer["items"] = self.sandboxes
            case "RunPodSandbox":
                answer["podSandboxId"] = self._add(self.sandboxes, request["config"], "SANDBOX_READY")
            case "StopPodSandbox":
                self.sandboxes[-1]["state"] = "SANDBOX_NOTREADY"
            case "CreateContainer":
                answer["containerId"] = self._add(self.containers, request["config"], "CONTAINER_CREATED")
            case "StartContainer":
                self.containers[-1]["state"] = "CONTAINER_RUNNING"
            case "StopContainer":
                self.containers[-1]["state"] = "CONTAINER_EXITED"
            case "ContainerStatus":
                answer["status"] = {"finishedAt": str(time.time_ns())}
            case "ImageStatus":
                answer["image"] = {"id": "sha256:1"}
            case _:
                raise AssertionError(method)
        return answer

    def _add(self, items: list[dict[str, Any]], config: dict[str, Any], state: str) -> str:
        created = str(next(self._clock))
        items.append({"id": created, "createdAt": created, "state": state, "metadata": config["metadata"]})
        return created


@pytest.fixture
def runtime(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Runtime:
    found = Runtime()
    monkeypatch.setattr(pod_worker, "call_cri", found.call)
    monkeypatch.setattr(pod_worker, "SYNC_SECONDS", 0.01)
    monkeypatch.setattr(static_pod, "LOG_ROOT", str(tmp_path / "log"))
    monkeypatch.setattr(static_pod, "POD_ROOT", str(tmp_path / "pods"))
    return found


@pytest.fixture
def worker(runtime: Runtime, tmp_path: Path) -> Iterator[PodWorker]:
    """The worker of a Pod whose hostPath volume does not exist yet."""
    volume = {"name": "data", "hostPath": {"path": str(tmp_path / "data"), "type": "Directory"}}
    spec = {"hostNetwork": True, "containers": [{"name": "etcd", "image": "x"}], "volumes": [volume]}
    manifest = json.dumps({"kind": "Pod", "metadata": {"name": "etcd"}, "spec": spec})
    made = PodWorker(static_pod.parse_pod(manifest, "/etcd.yaml", "node-1", "now"), "/lab", 0, MirrorPods())
    made.start()
    yield made
    made.stopping.set()
    made.join(10)
    assert [one["state"] for one in runtime.containers if one["state"] != "CONTAINER_EXITED"] == []


@pytest.mark.costly
def test_a_pod_starts_with_its_volume_restarts_after_a_crash_and_is_stopped(
    worker: PodWorker, runtime: Runtime, tmp_path: Path
) -> None:
    time.sleep(0.05)
    assert runtime.sandboxes == []
    (tmp_path / "data").mkdir()

    def running(attempt: int) -> bool:
        states = [(one["metadata"]["attempt"], one["state"]) for one in runtime.containers]
        return (attempt, "CONTAINER_RUNNING") in states

    for attempt in (0, 1):
        assert any(running(attempt) for _ in attempts(10))
        time.sleep(0.05)
        assert len(runtime.containers) == attempt + 1, "a container that runs is left alone"
        if attempt == 0:
            runtime.call("StopContainer", {})
    worker.stopping.set()
    worker.join(10)
    assert [one["state"] for one in runtime.sandboxes] == ["SANDBOX_NOTREADY"]
