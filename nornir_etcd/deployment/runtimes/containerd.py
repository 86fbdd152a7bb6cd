"""Queries containerd through crictl.

Containers are found by their names and by the kubelet's labels, and only those of static Pods count. The Pod's full
name is not used, because it ends with the node's name in Kubernetes. One call lists the containers of both etcd and an
API server, because a call of crictl takes longer than everything else in an observation.
"""

import json
import re
import shlex
from collections.abc import Iterator, Sequence
from typing import Any

from nornir_etcd.deployment.runtimes.base import (
    CONTAINER_NAME,
    SYNC_IMAGES,
    TRIAL_PREFIX,
    ContainerRuntime,
    TrialContainer,
    string_field,
)
from nornir_etcd.deployment.runtimes.container import Container
from nornir_etcd.util.shell_scripts import load_scripts

_NAME = r"(?m)^RuntimeName: *(\S+)"
_START_ERROR = r'/^    "message": /{s/^[^:]*: "//;s/",$//;s/\\"/"/g;h;};/^    "reason": "StartError"/{x;p;}'
"""The sed script that prints the message in a container's status, if its reason is StartError. Keys are sorted."""
_STATES = ("CONTAINER_CREATED", "CONTAINER_RUNNING", "CONTAINER_EXITED", "CONTAINER_UNKNOWN")
"""The values of ContainerState in api.proto of k8s.io/cri-api."""


class Containerd(ContainerRuntime):
    """The runtime `containerd`."""

    name = "containerd"
    client = "crictl"
    tools = ("crictl",)
    ask_name = "crictl version"
    functions = "deployment/runtimes/containerd.sh"

    def list_containers(self) -> str:
        """Return a script that lists the containers of etcd and of an API server, including exited ones."""
        return load_scripts("deployment/runtimes/containerd_containers.sh")

    def list_images(self) -> str:
        """Return a command that lists the images on the host."""
        return "crictl images -o json"

    def pull(self, image: str) -> str:
        """Return a command that pulls an image and then lists the images on the host."""
        return f"crictl pull {shlex.quote(image)} >&2 && {SYNC_IMAGES} && {self.list_images()}"

    def load(self, path: str) -> str:
        """Return a command that imports an image from the archive at `path` on the host, under its archived name.

        crictl cannot load images. ctr is part of containerd; the CRI's images are in its namespace k8s.io.
        """
        return f"ctr --namespace k8s.io images import '{path}' >&2 && {SYNC_IMAGES}"

    def run(self, image: str, name: str, folders: Sequence[str], *words: str, isolated: bool = False) -> str:
        """Return a command that runs a program of an image in the host's network, and removes its container at the end.

        crictl only runs containers in a Pod. ctr keeps the image's entrypoint, if it has one, before the words.
        """
        mounts = [f"--mount=type=bind,src={folder},dst={folder},options=rbind:rw" for folder in folders]
        options = ["--rm", *([] if isolated else ["--net-host"]), *mounts]
        return shlex.join(["ctr", "--namespace=k8s.io", "run", *options, image, name, *words])

    def run_trial(self, trial: TrialContainer) -> str:
        """Return a command that runs the container of a trial start. ctr has --user only since containerd 1.7."""
        options = ["--rm", f"--env-file={trial.environment_file}", f"--cwd={trial.directory}"]
        options += [] if trial.user.partition(":")[0] == "0" else [f"--user={trial.user}"]
        options += ["--read-only"] if trial.is_read_only else []
        options += [f"--mount=type=tmpfs,src=tmpfs,dst={trial.scratch},options=nosuid:nodev"]
        options += [
            f"--mount=type=bind,src={source},dst={path},options=rbind:ro" for path, source in trial.mounts.items()
        ]
        return shlex.join(["ctr", "--namespace=k8s.io", "run", *options, trial.image, trial.name, *trial.words])

    def sweep_trials(self) -> str:
        """Return a script that removes the containers of trial starts after a power failure."""
        return load_scripts("deployment/runtimes/sweep_trials.sh", prefix=TRIAL_PREFIX)

    def start_error(self, container: str) -> str:
        """Return a command that prints why containerd could not start a container; nothing if it could."""
        return f"crictl inspect '{container}' | {shlex.join(['sed', '-n', _START_ERROR])}"

    def kill(self, name: str, signal: str = "SIGKILL") -> str:
        """Return a command that signals the program that `run` has started under this name."""
        return shlex.join(["ctr", "--namespace=k8s.io", "tasks", "kill", f"--signal={signal}", name])

    def containers(self, text: str, name: str) -> list[Container]:
        """Parse the containers called `name` from crictl's listing, skipping those outside static Pods."""
        listing, *lines = text.split("\nstatic ")
        static_uids = {line.strip() for line in lines}
        named = [
            entry
            for entry in _parse_entries(listing, "containers")
            if string_field(entry["labels"], CONTAINER_NAME) == name
        ]
        return [_parse_container(entry) for entry in named if _is_static(entry, static_uids)]

    def images(self, text: str) -> Iterator[tuple[str, str, frozenset[str]]]:
        """Parse crictl's list of images into (tag, image ID, set of that ID and the registry digests)."""
        for entry in _parse_entries(text, "images"):
            image_id = str(entry.get("id", ""))
            digests = {str(digest).rpartition("@")[2] for digest in _list_field(entry, "repoDigests")}
            for tag in _list_field(entry, "repoTags"):
                yield str(tag), image_id, frozenset(digests | {image_id}) - {""}

    def parse_name(self, text: str) -> str:
        """Return the name that the runtime reports. Raises ValueError if there is none."""
        if name := re.search(_NAME, text):
            return name[1]
        raise ValueError(f"expected a line RuntimeName, found {text[:60]!r}")


def _is_static(entry: dict[str, Any], static_uids: set[str]) -> bool:
    """Whether a container is in a static Pod. Any other Pod has a UID with dashes: see static_pods.sh."""
    uid = string_field(entry["labels"], "io.kubernetes.pod.uid")
    return "-" not in uid or uid in static_uids


def _list_field(entry: dict[str, Any], key: str) -> list[Any]:
    values = entry.get(key) or []
    if not isinstance(values, list):
        raise ValueError(f"expected a list {key}, found {str(values)[:60]!r}")  # noqa: TRY004 - the answer is wrong, not the call
    return values


def _parse_entries(text: str, key: str) -> list[dict[str, Any]]:
    """Return the list of objects under `key` in a JSON document. Raises ValueError if there is no such list."""
    try:
        document = json.loads(text)
    except RecursionError as error:
        raise ValueError(f"expected JSON, found {text[:60]!r}") from error
    entries = document.get(key) if isinstance(document, dict) else None
    if not isinstance(entries, list) or not all(isinstance(entry, dict) for entry in entries):
        raise ValueError(f'expected an object with a list "{key}", found {text[:60]!r}')
    return entries


def _parse_container(entry: dict[str, Any]) -> Container:
    image = entry.get("image")
    return Container(
        id=string_field(entry, "id"),
        state=string_field(entry, "state", _STATES),
        pod=str(entry["labels"]["io.kubernetes.pod.name"]),
        attempt=int(entry["metadata"]["attempt"]),
        image_id=str(entry.get("imageId") or entry["imageRef"]),
        created_ns=int(entry["createdAt"]),
        # This is the tag that the container was started from. Runtimes before CRI 1.29 leave it empty.
        image=str(image.get("userSpecifiedImage") or "") if isinstance(image, dict) else "",
    )
