"""systemd as a runtime: each invocation of etcd's service counts as a container, and each release as an image.

The Pods on the same host, such as an API server, are those of the host's container runtime.
"""

import shlex
from collections.abc import Iterable, Iterator, Mapping, Sequence
from datetime import UTC, datetime

from nornir_etcd.deployment.runtimes.base import TRIAL_PREFIX, Runtime
from nornir_etcd.deployment.runtimes.container import Container
from nornir_etcd.deployment.runtimes.identity import IDENTITY
from nornir_etcd.etcd.versions import parse_version
from nornir_etcd.util.shell_scripts import load_scripts, shell_call

ETCD = "etcd"
RELEASES_FOLDER = "/usr/local/lib/etcd"
"""The folder on a host with one subfolder for each etcd release: its binaries, and its image's name in `image`."""
_PODS_SEPARATOR = "\n### pods\n"
"""The line that separates the service from the Pods in the output of `list_containers`."""
_NO_ANSWER = "### silent"
"""The line that replaces the list of Pods if the container runtime does not answer. etcd's service does not need it."""
NO_APISERVER = "### no apiserver"
"""The line that follows `_NO_ANSWER` if no process is called kube-apiserver. Containers outlive a stopped runtime."""
_INVOCATION_ID_CHARS = 32
"""The length of a systemd invocation ID. It tells them from container IDs, whose full length is 64 digits."""


class Systemd(Runtime):
    """The runtime that asks systemd about etcd, and delegates Pods to the host's container runtime.

    Args:
        unit: name of the unit.
        pods: the container runtime.
    """

    name = "systemd"
    client = "systemctl"
    tools = ("systemctl", "systemd-run", "journalctl", "chown", "find", "gzip", "tar", "useradd", "unshare", "ip")
    ask_name = "systemctl --version"
    version_command = ask_name
    functions = "deployment/runtimes/systemd.sh"

    def __init__(self, unit: str, pods: Runtime) -> None:
        self.unit = unit
        self.pods = pods

    def list_containers(self) -> str:
        """Return a script that shows the service, and lists the containers of an API server."""
        silent = f"echo '{_NO_ANSWER}'; may_run kube-apiserver || echo '{NO_APISERVER}'"
        listing = f"(\n{self.pods.list_containers()}\n) || {{ {silent}; }}"
        pods = f"{{ ! command -v {self.pods.client} >/dev/null || {listing}; }}"
        return f"{self._query('show_run')} && printf '{_PODS_SEPARATOR.encode('unicode_escape').decode()}' && {pods}"

    def list_images(self) -> str:
        """Return a command that lists the etcd releases whose binaries are on the host."""
        return self._query("show_releases", RELEASES_FOLDER)

    def pull(self, image: str) -> str:
        """Return a command that only lists the releases, because `nornir_etcd.images.provide` uploads the binaries."""
        del image
        return self.list_images()

    def load(self, path: str) -> str:
        """Return a command that loads an image for the host's Pods."""
        return self.pods.load(path)

    def run(self, image: str, name: str, folders: Sequence[str], *words: str, isolated: bool = False) -> str:
        """Return a command that runs a binary of the image's release as a transient scope, in the last of `folders`.

        The first word is the binary's path, or a name to search for.
        """
        tag = image.rpartition(":")[2]
        values = {"releases": RELEASES_FOLDER, "tag": tag, "release": parse_version(tag), "unit": self.unit}
        find = load_scripts(*IDENTITY, "deployment/runtimes/program.sh", **values)
        network = "yes" if isolated else ""
        scope = load_scripts("deployment/runtimes/scope.sh", name=name, directory=folders[-1], isolated=network)
        if words[0].startswith("/"):
            return shlex.join(["sh", "-c", scope, "sh", *words])
        program = f"program=$({shlex.join(['sh', '-c', find, words[0]])})"
        return f'{program} && {shlex.join(["sh", "-c", scope, "sh"])} "$program" {shlex.join(words[1:])}'

    def kill(self, name: str, signal: str = "SIGKILL") -> str:
        """Return a command that signals the scope that `run` has started under this name, or a trial's service."""
        kind = "service" if name.startswith(TRIAL_PREFIX) else "scope"
        return shlex.join(["systemctl", "kill", f"--signal={signal}", f"{name}.{kind}"])

    def await_container(self, known_ids: Sequence[str], seconds: int, name: str = ETCD) -> str:
        """Return a script that waits for a new invocation of etcd's service or, for another `name`, a new container."""
        return (
            super().await_container(known_ids, seconds)
            if name == ETCD
            else self.pods.await_container(known_ids, seconds, name)
        )

    def await_stop(self, seconds: int, name: str = ETCD) -> str:
        """Return a script that waits until the service is stopped and disabled, or until no such container runs."""
        return super().await_stop(seconds) if name == ETCD else self.pods.await_stop(seconds, name)

    def log_command(self, container: str) -> str:
        """Return the command with which an operator reads the service's log."""
        del container
        return f"journalctl --unit={self.unit}"

    def last_lines(self, container: str, lines: int) -> str:
        """Return a command that prints the end of the log of a service invocation, or of a container."""
        if len(container) != _INVOCATION_ID_CHARS:
            return self.pods.last_lines(container, lines)
        return f"journalctl --quiet --output=cat --lines={lines} _SYSTEMD_INVOCATION_ID={container}"

    def containers(self, text: str, name: str) -> Iterable[Container]:
        """Parse the current invocation of etcd's service from a listing or, for another `name`, the containers."""
        service, _, pods = text.partition(_PODS_SEPARATOR)
        if name != ETCD:
            if _NO_ANSWER in pods.splitlines():
                runtime = self.pods.name
                raise ValueError(f"{runtime} does not answer; if it is stopped, run `systemctl start {runtime}`")
            return self.pods.containers(pods, name) if pods.strip() else ()
        properties = dict(line.partition("=")[::2] for line in service.splitlines() if "=" in line)
        if missing := [key for key in ("InvocationID", "ActiveState", "SubState") if key not in properties]:
            raise ValueError(f"a service without {missing[0]}")
        return [self._current_invocation(properties)] if properties["InvocationID"] else []

    def images(self, text: str) -> Iterator[tuple[str, str, frozenset[str]]]:
        """Yield each release on the host as (image name, SHA-256 of its `etcd` binary, set of its digests).

        The digest of the image's tag is the same for all architectures.
        """
        for line in text.splitlines():
            image, *digests = line.split() or [""]
            if not digests:
                raise ValueError(f"expected an image and its digests, found {line[:60]!r}")
            yield image, digests[-1], frozenset(digests)

    def parse_name(self, text: str) -> str:
        """Return the name that the runtime reports. Raises ValueError if there is none."""
        if not text.startswith("systemd "):
            raise ValueError(f"expected the version of systemd, found {text[:60]!r}")
        return "systemd"

    def _query(self, function: str, *arguments: str) -> str:
        """Return a script that calls one of the runtime's own functions."""
        return "\n".join([load_scripts(self.functions, unit=self.unit), shell_call(function, *arguments)])

    def _script(self, function: str, *arguments: str) -> str:
        return "\n".join([load_scripts("deployment/runtimes/await.sh"), self._query(function, *arguments)])

    def _current_invocation(self, properties: Mapping[str, str]) -> Container:
        """Convert the output of `systemctl show` for the service's current invocation to a `Container`."""
        if properties["SubState"] == "auto-restart":
            state = "CONTAINER_CREATED"
        else:
            state = "CONTAINER_EXITED" if properties["ActiveState"] in {"inactive", "failed"} else "CONTAINER_RUNNING"
        created_ns = 0
        if started := properties["ExecMainStartTimestamp"]:
            time = datetime.strptime(started, "%a %Y-%m-%d %H:%M:%S UTC").replace(tzinfo=UTC)
            created_ns = int(time.timestamp()) * 10**9
        return Container(
            id=properties["InvocationID"],
            state=state,
            pod="",
            attempt=int(properties["NRestarts"]),
            image_id=properties["Program"],
            created_ns=created_ns,
            image=f"etcd:{properties['Release']}" if properties.get("Release") else "",
            cgroup=self.unit,
        )
