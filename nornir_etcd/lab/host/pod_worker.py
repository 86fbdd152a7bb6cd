"""Runs one Pod on this host: a thread that keeps it running, and stops it at the end.

It keeps almost no state, and asks the runtime each time. So it also works after a restart of the kubelet or the host.
"""

import threading
import time
from pathlib import Path
from typing import Any

from nornir_etcd.lab.host.cri_client import RuntimeCallError, call_cri, go_quote, klog, pull_cri_image
from nornir_etcd.lab.host.mirror_pods import MirrorPods
from nornir_etcd.lab.host.probes import Prober
from nornir_etcd.lab.host.static_pod import HostPod, PodError, container_config, sandbox_config

# A real kubelet lists the runtime's containers once a second; this one does so twice.
SYNC_SECONDS = 0.5
# The back-off for crash loops and image pulls starts at 10 s and doubles up to 5 min (pkg/kubelet/kubelet.go). The
# first restart is not delayed.
BACKOFF_SECONDS = 10.0
MAX_BACKOFF_SECONDS = 300.0
# The pause after a failed mount or CRI call. A real kubelet waits for up to 2 min.
RETRY_SECONDS = 1.0
START_SECONDS = 60.0


def next_backoff(pause: float) -> float:
    """Return the next back-off in seconds: the initial value after 0, then twice `pause`, up to the maximum."""
    return min(MAX_BACKOFF_SECONDS, pause * 2 or BACKOFF_SECONDS)


def check_volume(path: str, volume_type: str) -> str | None:
    """Check a hostPath volume, and create it if its type is DirectoryOrCreate (pkg/volume).

    Args:
        path: path on the host.
        volume_type: the volume's type; if empty, nothing is checked.

    Returns:
        Why the Pod must not start, as the kubelet reports it, or None.
    """
    target = Path(path)
    if volume_type not in {"", "Directory", "DirectoryOrCreate", "File"}:
        return f"hostPath type check failed: the lab's kubelet does not check the type {volume_type}"
    if volume_type == "DirectoryOrCreate" and not target.exists():
        target.mkdir(mode=0o755, parents=True)
    if volume_type == "File" and not target.is_file():
        return f"hostPath type check failed: {path} is not a file"
    if volume_type.startswith("Directory") and not target.is_dir():
        return f"hostPath type check failed: {path} is not a directory"
    return None


class DelayedError(PodError):
    """A container does not start now. The next attempt is after `pause` seconds."""

    def __init__(self, problem: str, pause: float) -> None:
        super().__init__(problem)
        self.pause = pause


class PodWorker(threading.Thread):
    """Runs one Pod until `stopping` is set. It waits `delay` seconds before it starts anything."""

    def __init__(self, pod: HostPod, cgroup_parent: str, delay: float, mirrors: MirrorPods) -> None:
        super().__init__(daemon=True, name=pod.name)
        self.pod = pod
        self.stopping = threading.Event()
        self.grace = pod.grace
        self.has_begun = False
        self._mirrors = mirrors
        self._cgroup_parent = cgroup_parent
        self._delay = delay
        self._pull_pause = 0.0
        self._crash_pause = 0.0
        self._prober: Prober | None = None

    def run(self) -> None:
        """Keep the Pod running until `stopping` is set, then stop the Pod."""
        self.stopping.wait(self._delay)
        self._mirrors.delete_outdated(self.pod)
        self.has_begun = True
        while not self.stopping.is_set():
            pause = SYNC_SECONDS
            try:
                self._sync()
            except (RuntimeCallError, PodError) as error:
                self._log_problem(error)
                pause = error.pause if isinstance(error, DelayedError) else RETRY_SECONDS
            self.stopping.wait(pause)
        self._terminate()

    def _log_problem(self, problem: Exception) -> None:
        pod = f"{self.pod.namespace}/{self.pod.name}"
        message = f'"Error syncing pod, skipping" err={go_quote(str(problem))} pod="{pod}" podUID="{self.pod.uid}"'
        klog("pod_workers.go:1324", message)

    def _sync(self) -> None:
        """Probe the Pod's container if it is running. Otherwise start a new container, once the back-off is over."""
        containers = self._list_newest_first("ListContainers", "containers")
        latest = containers[0] if containers else None
        if latest and latest["state"] == "CONTAINER_RUNNING":
            self._start_sandbox()
            self._probe_container(latest["id"])
            return
        # Volumes are checked before a start, not while the Pod runs.
        for name, host_path in self.pod.host_paths.items():
            if problem := check_volume(host_path["path"], host_path.get("type") or ""):
                raise PodError(f'MountVolume.SetUp failed for volume "{name}" : {problem}')
        sandbox_id, sandbox = self._start_sandbox()
        self._stop_prober()
        if latest:
            self._back_off(latest["id"])
        for dead in containers[1:]:
            # One dead container is kept (the kubelet's MaxPerPodContainerCount).
            call_cri("RemoveContainer", {"containerId": dead["id"]})
        image_id = self._find_or_pull_image()
        if not self.stopping.is_set():
            config = container_config(self.pod, latest["metadata"]["attempt"] + 1 if latest else 0, image_id)
            request = {"podSandboxId": sandbox_id, "config": config, "sandboxConfig": sandbox}
            container_id = call_cri("CreateContainer", request, timeout=START_SECONDS)["containerId"]
            call_cri("StartContainer", {"containerId": container_id}, timeout=START_SECONDS)

    def _list_newest_first(self, method: str, key: str) -> list[dict[str, Any]]:
        """List the containers or sandboxes of this Pod, newest first."""
        selector = {"labelSelector": {"io.kubernetes.pod.uid": self.pod.uid}}
        resources: list[dict[str, Any]] = call_cri(method, {"filter": selector})[key]
        return sorted(resources, key=lambda resource: int(resource["createdAt"]), reverse=True)

    def _start_sandbox(self) -> tuple[str, dict[str, Any]]:
        """Return the ID and the config of the Pod's sandbox. If none is ready, a new one is started."""
        sandboxes = self._list_newest_first("ListPodSandbox", "items")
        attempt = sandboxes[0]["metadata"]["attempt"] if sandboxes else -1
        if sandboxes and sandboxes[0]["state"] == "SANDBOX_READY":
            return sandboxes[0]["id"], sandbox_config(self.pod, attempt, self._cgroup_parent)
        self._stop_sandboxes(sandboxes)
        config = sandbox_config(self.pod, attempt + 1, self._cgroup_parent)
        Path(config["logDirectory"]).mkdir(mode=0o755, parents=True, exist_ok=True)
        Path(self.pod.directory).mkdir(mode=0o750, parents=True, exist_ok=True)
        hosts = "# Kubernetes-managed hosts file (host network).\n" + Path("/etc/hosts").read_text(encoding="utf-8")
        Path(self.pod.directory, "etc-hosts").write_text(hosts, encoding="utf-8")
        return call_cri("RunPodSandbox", {"config": config}, timeout=START_SECONDS)["podSandboxId"], config

    def _stop_sandboxes(self, sandboxes: list[dict[str, Any]]) -> None:
        for sandbox in sandboxes:
            call_cri("StopPodSandbox", {"podSandboxId": sandbox["id"]}, timeout=START_SECONDS)

    def _back_off(self, container_id: str) -> None:
        """Raise DelayedError if the pause after the last crash is not over."""
        pause = self._crash_pause
        name = self.pod.container["name"]
        finished = int(call_cri("ContainerStatus", {"containerId": container_id})["status"]["finishedAt"]) / 1e9
        remaining = finished + pause - time.time()
        if remaining > 0:
            raise DelayedError(
                f'failed to "StartContainer" for "{name}" with CrashLoopBackOff: "back-off {pause:.0f}s restarting '
                f'failed container={name} pod={self.pod.full_name}"',
                remaining,
            )
        self._crash_pause = next_backoff(pause)

    def _probe_container(self, container_id: str) -> None:
        """Probe the running container, and stop it when a probe has failed."""
        if self._prober is None:
            self._prober = Prober(self.pod.container)
            self._prober.start()
        if self._prober.problem:
            klog("kuberuntime_container.go:800", f'"{self._prober.problem}" pod={go_quote(self.pod.full_name)}')
            self._stop_container(container_id)

    def _stop_prober(self) -> None:
        if self._prober:
            self._prober.stopping.set()
            self._prober = None

    def _stop_container(self, container_id: str) -> None:
        call_cri("StopContainer", {"containerId": container_id, "timeout": self.grace}, timeout=self.grace + 15)

    def _find_or_pull_image(self) -> str:
        """Return the ID of the container's image. Pulls it first if the host does not have it."""
        image = self.pod.container["image"]
        name = self.pod.container["name"]
        if present := call_cri("ImageStatus", {"image": {"image": image}}).get("image"):
            return str(present["id"])
        try:
            return pull_cri_image(image)
        except RuntimeCallError as error:
            reason = f"container {name} start failed in pod {self.pod.full_name}: ErrImagePull: {error.description}"
            klog("kuberuntime_manager.go:1727", f'"Unhandled Error" err={go_quote(reason)} logger="UnhandledError"')
            self._pull_pause = next_backoff(self._pull_pause)
            problem = f'failed to "StartContainer" for "{name}" with ErrImagePull: {go_quote(error.description)}'
            raise DelayedError(problem, self._pull_pause) from None

    def _terminate(self) -> None:
        """Stop the containers with their grace period, then the sandbox. They stay listed until removed later."""
        self._stop_prober()
        for _ in range(5):
            try:
                for container in self._list_newest_first("ListContainers", "containers"):
                    self._stop_container(container["id"])
                self._stop_sandboxes(self._list_newest_first("ListPodSandbox", "items"))
            except RuntimeCallError as error:
                self._log_problem(error)
                time.sleep(1)
            else:
                return
