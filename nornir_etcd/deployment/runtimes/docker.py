"""Queries Docker through its own command line.

A kubelet uses it through cri-dockerd, which names a container k8s_CONTAINER_POD_NAMESPACE_UID_ATTEMPT and adds the
kubelet's labels (core/naming.go and container_create.go, https://github.com/Mirantis/cri-dockerd). Kubelets up to 1.23
did the same themselves. `docker ps` shows only the reference that a container was created from, which may be a digest
in a registry. `docker inspect` shows the image ID.
"""

import json
import re
import shlex
from collections import defaultdict
from collections.abc import Sequence
from datetime import datetime
from typing import Any

from nornir_etcd.deployment.runtimes.base import SYNC_IMAGES, ContainerRuntime, TrialContainer, string_field
from nornir_etcd.deployment.runtimes.container import Container
from nornir_etcd.util.shell_scripts import load_scripts

_TIME = r"(\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d)(?:\.(\d{1,9}))?Z"
_ATTEMPT = r"/?k8s_[^_]+_[^_]+_[^_]+_[^_]+_(\d{1,9})(?:_[0-9a-f]+)?"
"""The pattern that finds the restart count in a container's name. cri-dockerd adds the last part if the name was
already in use (randomizeName in its core/naming.go).
"""
_UNCONFINED = "--security-opt=label=disable"
"""Without this option, SELinux keeps a container from the host's folders that it mounts."""
_NONE = "<none>"
_STATES = ("created", "running", "paused", "restarting", "removing", "exited", "dead")
"""The values of State.Status in the API of Docker Engine."""


class Docker(ContainerRuntime):
    """The runtime `docker`."""

    name = "docker"
    client = "docker"
    tools = ("docker",)
    ask_name = "docker version --format '{{json .Server}}'"
    functions = "deployment/runtimes/docker.sh"

    def list_containers(self) -> str:
        """Return a script that lists the containers of etcd and of an API server, including exited ones."""
        return load_scripts("deployment/runtimes/docker_containers.sh")

    def list_images(self) -> str:
        """Return a command that lists the images on the host."""
        return "docker image ls --no-trunc --digests --format '{{json .}}'"

    def pull(self, image: str) -> str:
        """Return a command that pulls an image and then lists the images on the host."""
        return f"docker pull --quiet {shlex.quote(image)} >&2 && {SYNC_IMAGES} && {self.list_images()}"

    def load(self, path: str) -> str:
        """Return a command that imports an image from the archive at `path` on the host, under its archived name."""
        return f"docker load --quiet --input '{path}' >&2 && {SYNC_IMAGES}"

    def run(self, image: str, name: str, folders: Sequence[str], *words: str, isolated: bool = False) -> str:
        """Return a command that runs a program of an image in the host's network and then removes its container."""
        mounts = [f"--volume={folder}:{folder}" for folder in folders]
        options = ["--rm", f"--network={'none' if isolated else 'host'}", f"--name={name}", f"--entrypoint={words[0]}"]
        options += [_UNCONFINED]
        return shlex.join(["docker", "run", *options, *mounts, image, *words[1:]])

    def run_trial(self, trial: TrialContainer) -> str:
        """Return a command that runs the container of a trial start. Unlike --volume, --mount creates no folder."""
        options = ["--rm", "--pull=never", "--network=none", f"--name={trial.name}", f"--entrypoint={trial.words[0]}"]
        options += [f"--env-file={trial.environment_file}", f"--workdir={trial.directory}", f"--user={trial.user}"]
        options += [f"--tmpfs={trial.scratch}:mode=1777", _UNCONFINED, *(["--read-only"] if trial.is_read_only else [])]
        options += [f"--mount=type=bind,src={source},dst={path},readonly" for path, source in trial.mounts.items()]
        return shlex.join(["docker", "run", *options, trial.image, *trial.words[1:]])

    def start_error(self, container: str) -> str:
        """Return a command that prints why Docker could not start a container; nothing if it could."""
        return f"docker inspect --format '{{{{.State.Error}}}}' '{container}'"

    def kill(self, name: str, signal: str = "SIGKILL") -> str:
        """Return a command that signals the program that `run` has started under this name."""
        return shlex.join(["docker", "kill", f"--signal={signal}", name])

    def containers(self, text: str, name: str) -> list[Container]:
        """Parse the containers called `name` from the output of docker_containers.sh."""
        count, _, lines = text.partition("\n")
        entries = _parse_json_lines(lines)
        if count != str(len(entries)):
            raise ValueError(f"expected a number of containers and as many lines, found {text[:60]!r}")
        return [_parse_container(entry) for entry in entries if string_field(entry, "container") == name]

    def images(self, text: str) -> list[tuple[str, str, frozenset[str]]]:
        """Parse Docker's list of images into (tag, image ID, set of that ID and the registry digests).

        An image with several tags or digests has several lines, but not every combination of them.
        """
        try:
            rows = [
                [str(entry[key]) for key in ("Repository", "Tag", "ID", "Digest")] for entry in _parse_json_lines(text)
            ]
        except KeyError as error:
            raise ValueError(f"an image without {error}") from error
        digests = defaultdict[str, set[str]](set)
        for _, _, image_id, digest in rows:
            digests[image_id] |= {image_id, digest} - {_NONE, ""}
        return [
            (f"{repository}:{tag}", image_id, frozenset(digests[image_id]))
            for repository, tag, image_id, _ in rows
            if _NONE not in {repository, tag}
        ]

    def parse_name(self, text: str) -> str:
        """Return the name that the runtime reports. Raises ValueError if there is none.

        The command `docker` is not always Docker: podman-docker has it too, but without the component Engine.
        """
        lists = [entry.get("Components") for entry in _parse_json_lines(text)]
        components = [component for components in lists if isinstance(components, list) for component in components]
        names = [component.get("Name") for component in components if isinstance(component, dict)]
        if not names:
            raise ValueError(f"expected a server with its components, found {text[:60]!r}")
        return "docker" if "Engine" in names else str(names[0])


def _parse_json_lines(text: str) -> list[dict[str, Any]]:
    """Parse one JSON object from each line. Raises ValueError if a line has anything else."""
    try:
        entries = [json.loads(line) for line in text.splitlines() if line]
    except RecursionError as error:
        raise ValueError(f"expected lines of JSON, found {text[:60]!r}") from error
    if not all(isinstance(entry, dict) for entry in entries):
        raise ValueError(f"expected a JSON object in each line, found {text[:60]!r}")
    return entries


def _parse_container(entry: dict[str, Any]) -> Container:
    name, created, image = (str(entry[key]) for key in ("name", "created", "image"))
    attempt = re.fullmatch(_ATTEMPT, name)
    time = re.fullmatch(_TIME, created)
    if attempt is None:
        raise ValueError(f"expected a container's name as a kubelet gives it, found {name[:60]!r}")
    if time is None:
        raise ValueError(f"expected a time in UTC, found {created[:60]!r}")
    seconds = datetime.fromisoformat(f"{time[1]}+00:00").timestamp()
    return Container(
        id=string_field(entry, "id"),
        state=f"CONTAINER_{string_field(entry, 'state', _STATES)}".upper(),  # The CRI names states like this.
        pod=str(entry["pod"]),
        attempt=int(attempt[1]),
        image_id=str(entry["imageId"]),
        created_ns=int(seconds) * 10**9 + int((time[2] or "").ljust(9, "0")),
        # Only a tag is reported. A kubelet creates containers from the image's ID or digest instead.
        image="" if image.startswith("sha256:") or "@" in image else image,
    )
