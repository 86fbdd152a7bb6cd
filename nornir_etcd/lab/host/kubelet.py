"""Replaces a kubelet on lab hosts. It reacts in 0.2 s; `lab up --kubernetes` has the real one.

It runs the static Pods in the directory from its configuration, and behaves like a kubelet 1.36:

- Every file whose name does not start with a dot is a Pod.
- A file with another Pod: the old one is stopped, and after a delay the new one starts (new container, restart count
  0). A file that was touched, renamed over the old one or only formatted differently changes nothing.
- A removed file stops its Pod.
- If an API server runs on the host, each Pod gets a mirror Pod there. The kubelet waits until it is deleted, or until
  that fails, before it starts another Pod of that name.
- A crashed container is restarted with back-off. Probes and hostPath types are checked.

It rejects any other feature of a manifest, with a message in its log. The delay simulates the 7 to 17 s that a real
kubelet takes to act on a changed manifest. It is read from a file of the lab each time.
"""

import contextlib
import datetime as dt
import functools
import random
import socket
import sys
import threading
import time
from pathlib import Path

import yaml

from nornir_etcd.lab.host.cri_client import DELAY_FILE, LAB_RUN, RuntimeCallError, call_cri, go_quote, klog
from nornir_etcd.lab.host.mirror_pods import MirrorPods
from nornir_etcd.lab.host.pod_worker import PodWorker
from nornir_etcd.lab.host.static_pod import HostPod, PodError, parse_pod

# The lab creates this file to remove all Pods at once. The kubelet deletes it when that is done.
WIPE_FILE = Path(LAB_RUN) / "wipe"
SYNC_SECONDS = 0.25
MIRROR_SYNC_SECONDS = 1.0
# Seconds between removals of containers without a Pod (a real kubelet removes them every minute).
CLEANUP_SECONDS = 60.0


def main() -> None:
    """Run with --config=FILE, of which only staticPodPath is used, and --cgroup-root=PARENT for the Pods' cgroups."""
    options = dict(word.split("=", 1) for word in sys.argv[1:])
    config = yaml.safe_load(Path(options["--config"]).read_text(encoding="utf-8"))
    LabKubelet(Path(config["staticPodPath"]), options["--cgroup-root"]).run()


class LabKubelet:
    """Runs the static Pods of one manifest directory, with a worker thread for each Pod."""

    def __init__(self, directory: Path, cgroup_parent: str) -> None:
        self._directory = directory
        self._cgroup_parent = cgroup_parent
        self._workers: dict[str, PodWorker] = {}
        self._replacing_uids: set[str] = set()
        self._mirrors = MirrorPods()
        self._last_cleanup = time.monotonic()

    def run(self) -> None:
        """Keep the running Pods in sync with the manifests, until the process is killed."""
        threading.Thread(target=self._create_mirrors, daemon=True).start()
        while True:
            try:
                if WIPE_FILE.exists():
                    self._wipe()
                self._sync()
                if time.monotonic() >= self._last_cleanup + CLEANUP_SECONDS:
                    self._remove_old_sandboxes()
            except (RuntimeCallError, OSError) as error:
                klog("kubelet.go:2500", f'"Skipping pod synchronization" err={go_quote(str(error))}')
                time.sleep(1)
            time.sleep(SYNC_SECONDS)

    def _create_mirrors(self) -> None:
        while True:
            time.sleep(MIRROR_SYNC_SECONDS)
            for worker in self._workers.copy().values():
                if worker.has_begun and not worker.stopping.is_set():
                    self._mirrors.create(worker.pod)

    def _sync(self) -> None:
        """Stop Pods whose manifest is gone or changed, and start new Pods. Two Pods with one name never overlap."""
        expected = self._read_manifests()
        for uid, worker in list(self._workers.items()):
            if not worker.is_alive():
                del self._workers[uid]
            elif uid not in expected:
                worker.stopping.set()
        for uid, pod in expected.items():
            if uid in self._workers and not self._workers[uid].stopping.is_set():
                continue
            names = {(worker.pod.namespace, worker.pod.name) for worker in self._workers.values()}
            if (pod.namespace, pod.name) in names:
                self._replacing_uids.add(uid)
                continue
            delay = _read_delay() if uid in self._replacing_uids else 0.0
            self._replacing_uids.discard(uid)
            self._workers[uid] = PodWorker(pod, self._cgroup_parent, delay, self._mirrors)
            self._workers[uid].start()
        self._mirrors.delete_orphans([*expected.values(), *(worker.pod for worker in self._workers.values())])

    def _read_manifests(self) -> dict[str, HostPod]:
        """Return the Pods in the manifest directory, by uid."""
        pods = {}
        for path in sorted(self._directory.glob("[!.]*")):
            # The file was renamed or removed in the meantime, or is a directory. Kubelets skip these too.
            with contextlib.suppress(OSError):
                if pod := _read_pod(path, path.read_bytes()):
                    pods[pod.uid] = pod
        return pods

    def _remove_old_sandboxes(self) -> None:
        """Remove the sandboxes of Pods that no longer exist, with their containers."""
        self._last_cleanup = time.monotonic()
        for sandbox in call_cri("ListPodSandbox")["items"]:
            if sandbox["metadata"]["uid"] not in self._workers:
                for method in ("StopPodSandbox", "RemovePodSandbox"):
                    call_cri(method, {"podSandboxId": sandbox["id"]}, timeout=60)

    def _wipe(self) -> None:
        """Stop every Pod without a grace period, and remove all of them from the runtime."""
        for worker in self._workers.values():
            worker.grace = 0
            worker.stopping.set()
        for container in call_cri("ListContainers")["containers"]:
            # A worker may be waiting for a container that is stopping with a grace period.
            call_cri("StopContainer", {"containerId": container["id"], "timeout": 0})
        for worker in self._workers.values():
            worker.join(timeout=30)
        self._workers.clear()
        self._mirrors.forget()
        self._replacing_uids.clear()
        _read_pod.cache_clear()
        self._remove_old_sandboxes()
        WIPE_FILE.unlink()


@functools.lru_cache
def _read_pod(path: Path, content: bytes) -> HostPod | None:
    """Parse a manifest; return None if it is invalid. An unchanged file is parsed and reported only once."""
    time_read = dt.datetime.now(dt.UTC).isoformat()
    try:
        return parse_pod(content.decode(), str(path), socket.gethostname(), time_read)
    except (PodError, UnicodeDecodeError) as error:
        klog("file.go:108", f'"Unable to process manifest" path="{path}" err={go_quote(str(error))}')
        return None


def _read_delay() -> float:
    """Return a random delay in seconds from the range in `DELAY_FILE`, such as "0.2" or "7-17"."""
    low, _, high = Path(DELAY_FILE).read_text(encoding="ascii").strip().partition("-")
    return random.uniform(float(low), float(high or low))  # noqa: S311 - a delay is no secret
