"""The facts that adoption reads from a host, with the script that prints them and its parser.

If several etcd processes on a host use port 2379, the static Pod is the member. Without one, it is the process that
root or a unit for etcd has started. If several candidates remain, `adopt` refuses, unless only one of them serves other
hosts or is `etcd.service`. Another user's process is only selected if it is the only etcd, and the host has no
`etcd.yaml` and no enabled `etcd.service`.
"""

import base64
import posixpath
import re
from collections import defaultdict
from collections.abc import Mapping, Sequence
from contextlib import suppress
from typing import NamedTuple

from nornir_etcd.deployment.files.config_file import config_flags
from nornir_etcd.deployment.files.pod import MAX_FILE_BYTES
from nornir_etcd.deployment.files.process import HOST_MOUNTS
from nornir_etcd.deployment.files.service import WRAPPERS, docker_options, release_of
from nornir_etcd.etcd.transport import listen_urls
from nornir_etcd.etcd.urls import CLIENT_PORT
from nornir_etcd.model.definition import command_flags, hidden_flags_reason
from nornir_etcd.model.host_paths import known_mounts, with_host_paths
from nornir_etcd.observe.scripts.processes import ANY_ETCD, parse_processes
from nornir_etcd.util.shell_scripts import load_scripts, shell_call

POD = "/etc/kubernetes/manifests/etcd.yaml"
APISERVER = "/etc/kubernetes/manifests/kube-apiserver.yaml"
UNIT = "/etc/systemd/system/etcd.service"
KUBELET = "/etc/kubernetes/kubelet.conf"
TEXTS = (POD, APISERVER, UNIT, KUBELET)
K3S_SERVER = "/var/lib/rancher/k3s/server"


class EtcdProcess(NamedTuple):
    """An etcd process that adoption has found on a host.

    Attributes:
        flags: its flags by name without dashes, from its command, its environment or its configuration file. Paths are
            those on the host.
        user: the name of its user on the host.
        unit: the path of its unit; empty if it runs in a container, or if something else has started it.
        release: the release of its binary; empty if the binary cannot be run.
        packages: the packages that its unit and its binary belong to, if any, by path.
        text: its definition (manifest or unit), as `nornir_etcd.deployment.modes` reads it; empty if there is none.
        problem: the reason why its configuration file cannot be read.
        is_chosen: whether choice.sh has identified it as the host's member. For other processes, only the name is kept.
    """

    flags: Mapping[str, str]
    user: str = ""
    unit: str = ""
    release: str = ""
    packages: Mapping[str, str] = {}
    text: str = ""
    problem: str = ""
    is_chosen: bool = True

    @property
    def is_main(self) -> bool:
        """Whether this is the host's member on the usual client port, unlike Kubespray's second etcd for events."""
        return self.is_chosen and any(f":{CLIENT_PORT}" in url for url in listen_urls(self.flags, "client"))


class HostFacts(NamedTuple):
    """The facts that adoption has read from a host. If the host cannot be read, all fields are empty.

    Attributes:
        places: those of the requested files and folders that exist.
        texts: the content of files, by path.
        docker: the image of the member's Docker container, if it has one, by the container's name.
        certificates: content by path; it may contain a private key.
        keys: paths of private keys.
        unproven: the IDs of the etcds on the client port, if none of them is known to be the host's member.
        k3s_flags: the flags of the etcd that runs inside the process of k3s; empty if there is none.
    """

    hostname: str = ""
    addresses: frozenset[str] = frozenset()
    places: frozenset[str] = frozenset()
    texts: Mapping[str, str] = {}
    docker: Mapping[str, str] = {}
    processes: tuple[EtcdProcess, ...] = ()
    certificates: Mapping[str, bytes] = {}
    keys: frozenset[str] = frozenset()
    unproven: tuple[str, ...] = ()
    k3s_flags: Mapping[str, str] = {}

    @property
    def etcd(self) -> EtcdProcess:
        """The host's main etcd process (see `is_main`), or a placeholder without flags if none runs."""
        return next((process for process in self.processes if process.is_main), EtcdProcess({}))

    @property
    def flags(self) -> Mapping[str, str]:
        """The flags of the host's main etcd; empty if none runs."""
        return self.etcd.flags


FactRows = Mapping[str, Mapping[str, bytes]]
"""The decoded output of host_facts.sh: the value of each row, by the row's kind and name."""


def host_script(function: str, *arguments: str, places: Sequence[str] = ()) -> str:
    """Return a script that calls one of the functions in host_facts.sh.

    Args:
        function: the name of the shell function.
        arguments: the function's arguments.
        places: files and folders to look for.
    """
    shared = (f"observe/scripts/{name}.sh" for name in ("packages", "service"))
    values = {"places": " ".join(places), "texts": " ".join(TEXTS), "limit": MAX_FILE_BYTES, "usual_unit": UNIT}
    values |= {"manifest": POD, "port": f"{CLIENT_PORT:04X}", "wrappers": " ".join(WRAPPERS), "k3s_server": K3S_SERVER}
    functions = load_scripts(*ANY_ETCD, *shared, "adoption/choice.sh", "adoption/host_facts.sh", **values)
    return f"{functions}\n{shell_call(function, *arguments)}"


def parse_rows(output: bytes) -> FactRows:
    """Parse the rows `KIND NAME BASE64` that a script has printed. Ignore other lines, such as a program's messages."""
    rows: defaultdict[str, dict[str, bytes]] = defaultdict(dict)
    for kind, name, value in re.findall(r"(?m)^([a-z]+) (\S+) ([A-Za-z0-9+/=]*)$", output.decode(errors="replace")):
        rows[kind][name] = base64.b64decode(value)
    return rows


def parse_facts(rows: FactRows) -> HostFacts:
    """Return a host's facts from the rows that the shell function `describe` has printed."""

    def text(kind: str, name: str) -> str:
        return rows.get(kind, {}).get(name, b"").decode(errors="replace").strip()

    texts = {path: content.decode(errors="replace") for path, content in rows.get("text", {}).items()}
    services = {path: content.decode(errors="replace") for path, content in rows.get("service", {}).items()}
    processes = []
    for process in parse_processes(b"".join(rows.get("process", {}).values()).decode(errors="replace")):
        pid = str(process.pid)
        unit = text("unit", pid) if _is_etcd_unit(text("unit", pid), services) else ""
        is_contained = process.mounts != HOST_MOUNTS
        definition = services.get(unit, "") or (
            _container_definition(process.flags, texts, services) if is_contained else ""
        )
        processes.append(
            EtcdProcess(
                with_host_paths(process.flags, known_mounts(definition, process.mounts)),
                user=text("user", pid),
                unit=unit,
                release="".join(re.findall(r"etcd Version: (\S+)", text("release", pid))[:1]),
                packages=dict(line.partition("|")[::2] for line in text("package", pid).splitlines()) if unit else {},
                text=definition,
                problem=process.problem,
            )
        )
    unchosen = parse_processes(b"\n".join(rows.get("other", {}).values()).decode(errors="replace"))
    processes += [EtcdProcess({"name": other.flags.get("name", "default")}, is_chosen=False) for other in unchosen]
    k3s_flags: Mapping[str, str] = {}
    if k3s_config := text("fact", "k3s"):
        with suppress(ValueError):
            k3s_flags = config_flags(k3s_config)
    return HostFacts(
        hostname=text("fact", "hostname"),
        addresses=frozenset(text("fact", "addresses").split()),
        places=frozenset(rows.get("place", {})),
        texts=texts,
        docker=dict(line.partition(" ")[::2] for line in text("fact", "docker").splitlines()),
        processes=tuple(processes),
        unproven=tuple(text("fact", "unproven").split()),
        k3s_flags=k3s_flags,
    )


def _is_etcd_unit(unit: str, services: Mapping[str, str]) -> bool:
    """Return whether a unit is etcd's own, so that stopping it stops nothing else, such as cron or a supervisor.

    A unit below /run does not count: it is gone after a boot, or is generated from another file.
    """
    has_etcd = "etcd" in posixpath.basename(unit) or bool(release_of(services.get(unit, "")))
    return has_etcd and not unit.startswith("/run/")


def _container_definition(flags: Mapping[str, str], texts: Mapping[str, str], services: Mapping[str, str]) -> str:
    """Return the manifest, or the unit with `docker run`, that started an etcd container; empty if there is none."""
    manifest = texts.get(POD, "")
    with suppress(ValueError):
        written = flags if hidden_flags_reason(manifest) else command_flags(manifest)
        if written.get("name") == flags.get("name") or "$(" in written.get("name", "$("):
            return manifest
    return services[UNIT] if docker_options(services.get(UNIT, "")) else ""
