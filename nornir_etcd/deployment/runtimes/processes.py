"""The runtime for an etcd that is a plain process: nothing lists its instances, keeps its logs or has its images.

The Pods on the same host, such as an API server, are those of the host's container runtime.
"""

import re
from collections.abc import Iterable, Sequence

from nornir_etcd.deployment.runtimes.base import Runtime
from nornir_etcd.deployment.runtimes.container import Container


class Processes(Runtime):
    """A stand-in runtime that lists nothing for etcd, and delegates Pods to the host's container runtime.

    Args:
        pods: the container runtime.
    """

    name = "processes"
    client = "ps"
    tools = ()
    ask_name = ":"

    def __init__(self, pods: Runtime) -> None:
        self.pods = pods
        self.functions = pods.functions

    def list_containers(self) -> str:
        """Return a script that lists the containers of an API server, if the host has a runtime that answers."""
        return f"(\n{self.pods.list_containers()}\n) 2>/dev/null || :"

    def list_images(self) -> str:
        """Return a command that prints nothing."""
        return ":"

    def pull(self, image: str) -> str:
        """Return a command that pulls an image for the host's Pods."""
        return self.pods.pull(image)

    def load(self, path: str) -> str:
        """Return a command that loads an image for the host's Pods."""
        return self.pods.load(path)

    def run(self, image: str, name: str, folders: Sequence[str], *words: str, isolated: bool = False) -> str:
        """Return a command that runs a program of an image with the host's container runtime."""
        return self.pods.run(image, name, folders, *words, isolated=isolated)

    def kill(self, name: str, signal: str = "SIGKILL") -> str:
        """Return a command that signals a container."""
        return self.pods.kill(name, signal)

    def log_command(self, container: str) -> str:
        """Return the command that shows where a process writes its log."""
        return f"ls -l /proc/{container or 'PID'}/fd/2"

    def last_lines(self, container: str, lines: int) -> str:
        """Return a command that prints the end of a container's log or, for a process ID, of its stderr file."""
        if not re.fullmatch(r"[0-9]{1,10}", container):
            return self.pods.last_lines(container, lines)
        log = f"/proc/{container}/fd/2"
        return f"[ ! -f {log} ] || tail -n {lines} {log}"

    def containers(self, text: str, name: str) -> Iterable[Container]:
        """Return the containers with this name, except those of etcd."""
        return self.pods.containers(text, name) if text.strip() and name != "etcd" else ()

    def images(self, text: str) -> Iterable[tuple[str, str, frozenset[str]]]:
        """Return no images."""
        del text
        return ()

    def parse_name(self, text: str) -> str:
        """Return the runtime's name."""
        del text
        return self.name
