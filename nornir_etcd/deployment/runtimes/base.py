"""The scripts that query a container runtime, and the parsers of their output."""

from __future__ import annotations

import re
from collections.abc import Collection, Iterable, Mapping, Sequence
from typing import TYPE_CHECKING, NamedTuple, Protocol

from nornir_etcd.deployment.runtimes.identity import STATIC_PODS
from nornir_etcd.etcd.log import START_ERROR
from nornir_etcd.util.shell_scripts import load_scripts, shell_call

if TYPE_CHECKING:
    from nornir_etcd.deployment.runtimes.container import Container

CONTAINER_NAME = "io.kubernetes.container.name"
PULL_DEADLINE_SECONDS = 600.0
"""The seconds allowed for pulling an image, which has about 65 MB, over a slow connection."""
SYNC_IMAGES = "sync"
"""The command that follows a new image. A runtime records an image before the unpacked files are on the disk. After a
power cut, it would list an image with empty programs, and never pull it again."""
TRIAL_PREFIX = "nornir-etcd-trial-"
"""The prefix of the names of a trial start's container or unit, and of its folder in /run."""
_CONTAINER_ID = r"(?a)[^\W_][\w.-]{0,127}"
"""The pattern of a container ID. It is strict because IDs are inserted into later shell commands."""


def string_field(entry: Mapping[str, object], key: str, allowed: Collection[str] = ()) -> str:
    """Return a string field from a runtime's JSON about a container, and validate it.

    These fields decide whether etcd counts as running, so an unexpected value must not pass for a stopped etcd.

    Raises:
        KeyError: the field is missing.
        ValueError: the value is not a string, or is not in `allowed`.
    """
    value = entry[key]
    if not isinstance(value, str) or (allowed and value not in allowed):
        raise ValueError(f"expected the {key} of a container, found {str(value)[:60]!r}")
    return value


class TrialContainer(NamedTuple):
    """The container of a trial start. It has no network, and cannot write to the host's files."""

    image: str
    name: str
    words: Sequence[str]  # the program and its arguments
    environment_file: str  # the path of a file on the host, with one variable in each line
    directory: str
    user: str  # UID or UID:GID
    scratch: str  # the path of an empty folder in memory
    mounts: Mapping[str, str]  # the host path for each path in the container
    is_read_only: bool = False  # whether the files of the image are read-only too


class Runtime(Protocol):
    """Builds the POSIX sh commands for whatever runs etcd on a host, and parses their output."""

    name: str
    """The name that the runtime reports for itself."""
    client: str
    """The runtime's command-line program. It has the subcommands version, images, logs, rmi and stop."""
    tools: tuple[str, ...]
    """The programs that a host needs for this runtime's scripts."""
    ask_name: str
    """A command that prints the name of the runtime."""
    functions: str
    """The file with the shell functions that await.sh uses."""

    @property
    def version_command(self) -> str:
        """The command with which an operator sees whether the runtime answers."""
        return f"{self.client} version"

    def list_containers(self) -> str:
        """Return a script that lists the containers of etcd and of an API server, including exited ones.

        It needs the functions of `identity.IDENTITY`.
        """

    def list_images(self) -> str:
        """Return a command that lists the images on the host."""

    def pull(self, image: str) -> str:
        """Return a command that pulls an image and then lists the images on the host."""

    def load(self, path: str) -> str:
        """Return a command that imports an image from the archive at `path` on the host, under its archived name."""

    def run(self, image: str, name: str, folders: Sequence[str], *words: str, isolated: bool = False) -> str:
        """Return a command that runs a program from an image in a temporary container, in the host's network.

        The kubelet does not know this container. The command waits for the program, and has its output and exit code.

        Args:
            image: an image on the host.
            name: the container's name, which no running container may have.
            folders: folders of the host that the program sees at the same paths.
            words: the program and its arguments. The shell expands none of them.
            isolated: give the container a network of its own, with nothing but 127.0.0.1.
        """

    def sweep_trials(self) -> str:
        """Return a script that removes trial containers left by a power failure; empty if the runtime does that."""
        return ""

    def kill(self, name: str, signal: str = "SIGKILL") -> str:
        """Return a command that sends a signal to a container, given its ID or the name that was passed to `run`."""

    def await_container(self, known_ids: Sequence[str], seconds: int, name: str = "etcd") -> str:
        """Return a script that waits on the host for a container whose ID is not in `known_ids`.

        A container that has already exited also counts, because one that crashes at once is rarely seen running.
        The exit code is 0 if there is a container, and 1 if there was none within `seconds`.
        """
        return self._script("await_container", name, str(seconds), " ".join(known_ids))

    def await_stop(self, seconds: int, name: str = "etcd") -> str:
        """Return a script that waits on the host until no container with this name runs or can be started again.

        It is not enough that no container runs. A member that was removed from its cluster crashes, and the kubelet
        restarts it until it notices that the manifest is missing. Then it also stops the Pod's sandbox, so that no
        container can start in it.

        The exit code is 0 on success, 1 if it took longer than `seconds`, with the reason on stderr, and 2 if the
        runtime does not answer.
        """
        return self._script("await_stop", name, str(seconds))

    def _script(self, function: str, *arguments: str) -> str:
        """Return a script that calls a shell function from the runtime's own file or from await.sh."""
        functions = load_scripts(STATIC_PODS, self.functions, "deployment/runtimes/await.sh")
        return "\n".join([functions, shell_call(function, *arguments)])

    def log_command(self, container: str) -> str:
        """Return the command with which an operator reads a container's log."""
        return f"{self.client} logs {container[:13]}"

    def last_lines(self, container: str, lines: int) -> str:
        """Return a command that prints the last lines of a container's log (etcd writes them to stderr)."""

    def containers(self, text: str, name: str) -> Iterable[Container]:
        """Parse the containers called `name` from a listing. `parse_containers` sorts and validates the result."""

    def images(self, text: str) -> Iterable[tuple[str, str, frozenset[str]]]:
        """Parse the output of `list_images` into (tag, image ID, set of that ID and the registry digests).

        The ID is for one architecture. A registry's digest may be for the list of all architectures. Raises ValueError
        if the text is not such a list.
        """

    def parse_containers(self, text: str, name: str = "etcd") -> tuple[Container, ...]:
        """Return the containers called `name` in a listing, newest first. Raises ValueError for invalid output."""
        try:
            containers = sorted(self.containers(text, name), key=lambda container: container.created_ns, reverse=True)
        except (KeyError, TypeError, OverflowError) as error:
            raise ValueError(f"a container without {error}") from error
        for container in containers:
            if not re.fullmatch(_CONTAINER_ID, container.id):
                raise ValueError(f"expected the ID of a container, found {container.id[:60]!r}")
        return tuple(containers)

    def parse_name(self, text: str) -> str:
        """Return the name that the runtime reports. Raises ValueError if there is none."""

    def parse_images(self, text: str) -> dict[str, str]:
        """Return the image IDs by tag from the output of `list_images`. Raises ValueError for invalid output."""
        return {tag: image_id for tag, image_id, _ in self.images(text)}

    def parse_digests(self, text: str) -> dict[str, frozenset[str]]:
        """Return the image ID and its digests in registries, by tag. Raises ValueError like `images`."""
        return {tag: digests for tag, _, digests in self.images(text)}


class ContainerRuntime(Runtime, Protocol):
    """A runtime that runs real containers: containerd or Docker."""

    def run_trial(self, trial: TrialContainer) -> str:
        """Return a command that runs the container of a trial start, and has the container's output and exit code."""

    def start_error(self, container: str) -> str:
        """Return a command that prints why the runtime could not start a container; nothing if it could."""

    def last_lines(self, container: str, lines: int) -> str:
        """Return a command that prints the last lines of a container's log, or why it never ran and so has no log."""
        error = f"start_error=$({{ {self.start_error(container)}; }} 2>/dev/null)"
        show_error = f"printf '{START_ERROR}%s\\n' \"$start_error\""
        show_log = f"{self.client} logs --tail {lines} '{container}' 2>&1"
        return f'{{ {error}; if [ -n "$start_error" ]; then {show_error}; else {show_log}; fi; }}'
