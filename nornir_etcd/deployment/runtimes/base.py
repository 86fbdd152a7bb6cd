"""The scripts that query a container runtime, and the parsers of their output."""

from __future__ import annotations

import re
from collections.abc import Collection, Iterable, Mapping, Sequence
from typing import TYPE_CHECKING, NamedTuple, Protocol

from nornir_etcd.deployment.runtimes.identity import STATIC_PODS
from nornir_etcd.util.shell_scripts import load_scripts, shell_call

if TYPE_CHECKING:
    from nornir_etcd.deployment.runtimes.container import Container

CONTAINER_NAME = "io.kubernetes.container.name"
PULL_DEADLINE = 600.0
"""Seconds to pull an image of about 65 MB over a slow line."""
TRIAL_PREFIX = "nornir-etcd-trial-"
"""The name of a trial start begins with this: that of its container or unit, and of its folder in /run."""
_ID = r"(?a)[^\W_][\w.-]{0,127}"
"""An ID becomes a word of later commands."""


def text_in(entry: Mapping[str, object], key: str, allowed: Collection[str] = ()) -> str:
    """Return a field that decides whether etcd runs. If any other value were accepted, it would mean that it does not.

    Raises:
        KeyError: it is missing.
        ValueError: it is no text, or not one of those that are allowed.
    """
    value = entry[key]
    if not isinstance(value, str) or (allowed and value not in allowed):
        raise ValueError(f"expected the {key} of a container, found {str(value)[:60]!r}")
    return value


class TrialContainer(NamedTuple):
    """The container of a trial start. It has no network, and can write to nothing of the host."""

    image: str
    name: str
    words: Sequence[str]  # the program and its arguments
    environment_file: str  # on the host, with one variable in each line
    directory: str
    user: str  # UID or UID:GID
    scratch: str  # the path of an empty folder in memory
    mounts: Mapping[str, str]  # the host's paths by those in the container


class Runtime(Protocol):
    """A container runtime. Scripts are POSIX sh. Parsers read their output."""

    name: str
    """What the runtime calls itself."""
    client: str
    """The runtime's command-line program. It has the subcommands version, images, logs, rmi and stop."""
    tools: tuple[str, ...]
    """The programs that its scripts use on a host."""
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
        """Return a command that loads an image under the name in its archive, a file on the host."""

    def run(self, image: str, name: str, folders: Sequence[str], *words: str, isolated: bool = False) -> str:
        """Return a command that runs a program of an image in the host's network, and removes its container at the end.

        The kubelet does not know this container. The command ends with the program, and has its output and exit code.

        Args:
            image: an image on the host.
            name: of the container: unique among those that run.
            folders: folders of the host that the program sees at the same paths.
            words: the program and its arguments. The shell expands none of them.
            isolated: give it a network of its own, with nothing but 127.0.0.1.
        """

    def sweep_trials(self) -> str:
        """Return a script that removes such containers after a power failure; empty if the runtime does that itself."""
        return ""

    def kill(self, name: str, signal: str = "SIGKILL") -> str:
        """Return a command that signals what `run` has started under this name, or a container by its ID."""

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
        """Return a script that calls one of the runtime's functions, or of await.sh."""
        functions = load_scripts(STATIC_PODS, self.functions, "deployment/runtimes/await.sh")
        return "\n".join([functions, shell_call(function, *arguments)])

    def log_command(self, container: str) -> str:
        """Return the command with which an operator reads a container's log."""
        return f"{self.client} logs {container[:13]}"

    def last_lines(self, container: str, lines: int) -> str:
        """Return a command that prints the last lines of a container's log (etcd writes them to stderr)."""
        return f"{self.client} logs --tail {lines} '{container}' 2>&1"

    def containers(self, text: str, name: str) -> Iterable[Container]:
        """Return the containers with this name in any order. `parse_containers` explains errors."""

    def images(self, text: str) -> Iterable[tuple[str, str, frozenset[str]]]:
        """Return each tag, its image ID, and a set with this ID and the image's digests in registries.

        The ID is for one architecture. A registry's digest may be for the list of all architectures. Raises ValueError
        if the text is not such a list.
        """

    def parse_containers(self, text: str, name: str = "etcd") -> tuple[Container, ...]:
        """Return the containers with this name, newest first. Raises ValueError if the text is not such a list."""
        try:
            containers = sorted(self.containers(text, name), key=lambda container: container.created_ns, reverse=True)
        except (KeyError, TypeError, OverflowError) as error:
            raise ValueError(f"a container without {error}") from error
        for container in containers:
            if not re.fullmatch(_ID, container.id):
                raise ValueError(f"expected the ID of a container, found {container.id[:60]!r}")
        return tuple(containers)

    def parse_name(self, text: str) -> str:
        """Return the name that the runtime reports. Raises ValueError if there is none."""

    def parse_images(self, text: str) -> dict[str, str]:
        """Return image IDs by tag. Raises ValueError if the text is not such a list."""
        return {tag: image_id for tag, image_id, _ in self.images(text)}

    def parse_digests(self, text: str) -> dict[str, frozenset[str]]:
        """Return the image ID and its digests in registries, by tag. Raises ValueError like `images`."""
        return {tag: digests for tag, _, digests in self.images(text)}


class ContainerRuntime(Runtime, Protocol):
    """A runtime that runs real containers: containerd or Docker."""

    def run_trial(self, trial: TrialContainer) -> str:
        """Return a command that runs the container of a trial start. It ends like the command of `run`."""
