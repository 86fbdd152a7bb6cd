"""Parses the manifest of a static Pod, and builds the CRI requests that run it. Rejects Pods that cannot run.

Names, labels, annotations and paths are those of a kubelet 1.36 (recorded with `crictl inspect` and `inspectp`).
CPU and memory requests have no effect, because all hosts share one machine.
"""

import hashlib
import json
import zlib
from typing import Any, NamedTuple

import yaml

LOG_ROOT = "/var/log/pods"
POD_ROOT = "/var/lib/kubelet/pods"
# The defaults that a kubelet adds to every Pod (pkg/apis/core/v1/defaults.go). Writing them into a manifest does not
# change the Pod's identity.
DEFAULTS = {"restartPolicy": "Always", "dnsPolicy": "ClusterFirst", "terminationGracePeriodSeconds": 30}
_MASKED = "asound acpi interrupts kcore keys latency_stats timer_list timer_stats sched_debug scsi"
MASKED_PATHS = [*(f"/proc/{name}" for name in _MASKED.split()), "/sys/firmware", "/sys/devices/virtual/powercap"]
READONLY_PATHS = ["/proc/bus", "/proc/fs", "/proc/irq", "/proc/sys", "/proc/sysrq-trigger"]
_NAMESPACES = {"network": "NODE", "pid": "CONTAINER"}


class PodError(Exception):
    """A manifest is not a Pod, or this kubelet cannot run it."""


class HostPod(NamedTuple):
    """A static Pod of this host, identified by its uid as in the kubelet."""

    name: str
    namespace: str
    uid: str
    labels: dict[str, str]
    annotations: dict[str, str]
    spec: dict[str, Any]

    @property
    def full_name(self) -> str:
        """The Pod's name as it appears in the kubelet's log."""
        return f"{self.name}_{self.namespace}({self.uid})"

    @property
    def directory(self) -> str:
        """The directory with the files that the kubelet mounts into the Pod."""
        return f"{POD_ROOT}/{self.uid}"

    @property
    def container(self) -> dict[str, Any]:
        """The Pod's only container, as the manifest defines it."""
        return dict(self.spec["containers"][0])

    @property
    def grace(self) -> int:
        """The Pod's grace period: the seconds between SIGTERM and SIGKILL."""
        return int(self.spec["terminationGracePeriodSeconds"])

    @property
    def host_paths(self) -> dict[str, dict[str, str]]:
        """Path and type of each hostPath volume, by the volume's name."""
        return {volume["name"]: volume["hostPath"] for volume in self.spec.get("volumes") or []}


def parse_pod(text: str, path: str, hostname: str, time: str) -> HostPod:
    """Parse the manifest of a static Pod.

    Args:
        text: YAML or JSON.
        path: path of the manifest; part of the Pod's identity.
        hostname: the host's name; the Pod's name ends with it.
        time: RFC 3339 time at which the kubelet first read the manifest.

    Returns:
        The Pod. Its uid is a hash of the decoded manifest, so one that differs only in its text is the same Pod.

    Raises:
        PodError: the text is not a Pod manifest, or uses a feature that the lab's kubelet does not support.
    """
    try:
        manifest = yaml.safe_load(text)
    except yaml.YAMLError as error:
        raise PodError(f"couldn't parse as pod: {' '.join(str(error).split())}") from None
    if not isinstance(manifest, dict) or manifest.get("kind") != "Pod":
        raise PodError("couldn't parse as pod: Object 'Kind' is missing or not Pod")
    metadata = manifest.get("metadata") or {}
    spec = DEFAULTS | (manifest.get("spec") or {})
    if not metadata.get("name") or not spec.get("containers"):
        raise PodError("invalid pod: metadata.name and spec.containers are required")
    _refuse_unsupported(spec)
    identity = json.dumps([hostname, path, manifest | {"spec": spec}], sort_keys=True, default=str)
    uid = hashlib.md5(identity.encode(), usedforsecurity=False).hexdigest()
    config = {"hash": uid, "seen": time, "source": "file"}
    annotations = (metadata.get("annotations") or {}) | {f"kubernetes.io/config.{key}": config[key] for key in config}
    return HostPod(
        name=f"{metadata['name']}-{hostname}",
        namespace=metadata.get("namespace") or "default",
        uid=uid,
        labels={name: str(label) for name, label in (metadata.get("labels") or {}).items()},
        annotations={name: str(annotation) for name, annotation in annotations.items()},
        spec=spec,
    )


def _refuse_unsupported(spec: dict[str, Any]) -> None:
    if not spec.get("hostNetwork"):
        raise PodError("network is not ready: this host has no CNI, only hostNetwork Pods run")
    for volume in spec.get("volumes") or []:
        if "hostPath" not in volume:
            raise PodError(f"volume {volume.get('name')}: the lab's kubelet mounts hostPath volumes only")
    if spec.get("initContainers") or len(spec["containers"]) > 1:
        raise PodError("initContainers, or more than one container: the lab's kubelet does not run them")
    container = spec["containers"][0]
    if container.get("imagePullPolicy", "IfNotPresent") != "IfNotPresent":
        raise PodError(f"container {container.get('name')}: the lab's kubelet pulls an image IfNotPresent only")
    if (container.get("resources") or {}).get("limits"):
        raise PodError(f"container {container.get('name')}: the lab's kubelet sets no limits")
    for name in ("startupProbe", "livenessProbe"):
        if name in container and "httpGet" not in container[name]:
            raise PodError(f"container {container.get('name')}: {name}: the lab's kubelet probes by httpGet only")


def sandbox_config(pod: HostPod, attempt: int, cgroup_parent: str) -> dict[str, Any]:
    """Build the PodSandboxConfig of a Pod, in protobuf's JSON form."""
    return {
        "metadata": {"name": pod.name, "uid": pod.uid, "namespace": pod.namespace, "attempt": attempt},
        "logDirectory": f"{LOG_ROOT}/{pod.namespace}_{pod.name}_{pod.uid}",
        "labels": pod.labels | _pod_labels(pod),
        "annotations": pod.annotations,
        "linux": {"cgroupParent": cgroup_parent, "securityContext": {"namespaceOptions": _NAMESPACES, "seccomp": {}}},
    }


def _pod_labels(pod: HostPod) -> dict[str, str]:
    return {f"io.kubernetes.pod.{field}": getattr(pod, field) for field in ("name", "namespace", "uid")}


def container_config(pod: HostPod, attempt: int, image_id: str) -> dict[str, Any]:
    """Build the ContainerConfig of a Pod's container, in protobuf's JSON form.

    Args:
        pod: the Pod.
        attempt: how often it has been restarted.
        image_id: the image's ID in the runtime.

    Raises:
        PodError: a mount has no volume.
    """
    container = pod.container
    canonical = json.dumps(container, sort_keys=True, default=str).encode()
    environment = container.get("env") or []
    mounts = []
    for mount in container.get("volumeMounts") or []:
        if mount["name"] not in pod.host_paths:
            raise PodError(f"container {container['name']}: volumeMounts: no volume named {mount['name']}")
        paths = {"containerPath": mount["mountPath"], "hostPath": pod.host_paths[mount["name"]]["path"]}
        mounts.append(paths | {"readonly": bool(mount.get("readOnly", False))})
    return {
        "metadata": {"name": container["name"], "attempt": attempt},
        "image": {"image": image_id},
        "command": [str(word) for word in container.get("command") or []],
        "args": [str(word) for word in container.get("args") or []],
        "workingDir": container.get("workingDir", ""),
        "envs": [{"key": variable["name"], "value": str(variable.get("value", ""))} for variable in environment],
        "mounts": [*mounts, {"containerPath": "/etc/hosts", "hostPath": f"{pod.directory}/etc-hosts"}],
        "labels": {"io.kubernetes.container.name": container["name"]} | _pod_labels(pod),
        "annotations": {
            "io.kubernetes.container.hash": f"{zlib.crc32(canonical):08x}",
            "io.kubernetes.container.restartCount": str(attempt),
            "io.kubernetes.container.terminationMessagePath": "/dev/termination-log",
            "io.kubernetes.container.terminationMessagePolicy": "File",
            "io.kubernetes.pod.terminationGracePeriod": str(pod.grace),
        },
        "logPath": f"{container['name']}/{attempt}.log",
        "linux": {"securityContext": _security_context(pod)},
    }


def _security_context(pod: HostPod) -> dict[str, Any]:
    context = pod.container.get("securityContext") or {}
    with_pod = (pod.spec.get("securityContext") or {}) | context
    capabilities = context.get("capabilities") or {}
    return {
        "namespaceOptions": _NAMESPACES,
        "runAsUser": {"value": int(with_pod.get("runAsUser", 0))},
        "runAsGroup": {"value": int(with_pod.get("runAsGroup", 0))},
        "capabilities": {f"{change}Capabilities": capabilities.get(change) or [] for change in ("add", "drop")},
        "privileged": bool(context.get("privileged", False)),
        "readonlyRootfs": bool(context.get("readOnlyRootFilesystem", False)),
        "noNewPrivs": context.get("allowPrivilegeEscalation") is False,
        "maskedPaths": MASKED_PATHS,
        "readonlyPaths": READONLY_PATHS,
        "seccomp": {"profileType": (with_pod.get("seccompProfile") or {}).get("type", "Unconfined")},
    }
