"""What a host shows about its etcd, and the scripts that read it. Pure: no I/O."""

import base64
import re
from collections import defaultdict
from collections.abc import Mapping, Sequence
from typing import NamedTuple

import yaml

from nornir_etcd.etcd.urls import CLIENT_PORT
from nornir_etcd.model import unit
from nornir_etcd.model.pod import SIZE_LIMIT
from nornir_etcd.ssh.script import load_scripts, shell_call

POD = "/etc/kubernetes/manifests/etcd.yaml"
APISERVER = "/etc/kubernetes/manifests/kube-apiserver.yaml"
UNIT = "/etc/systemd/system/etcd.service"
KUBELET = "/etc/kubernetes/kubelet.conf"
TEXTS = (POD, APISERVER, UNIT, KUBELET)
_SECTIONS = {"client-transport-security": "", "peer-transport-security": "peer-"}
"""Sections of etcd's configuration file, and the prefix of their flags (etcd.conf.yml.sample)."""


class EtcdProcess(NamedTuple):
    """A running etcd.

    Attributes:
        flags: its flags by name without dashes, from its command, its environment or its configuration file. Paths are
            those on the host.
        user: the name of its user on the host.
        unit: the path of its unit; empty if it runs in a container, or if a user started it.
        release: the release of its program; empty if it runs in a container.
        packages: the package of its unit and its program by path, if they belong to one.
    """

    flags: Mapping[str, str]
    user: str = ""
    unit: str = ""
    release: str = ""
    packages: Mapping[str, str] = {}

    @property
    def is_main(self) -> bool:
        """Whether clients use etcd's usual port. Kubespray runs a second etcd for events on another one."""
        return f":{CLIENT_PORT}" in self.flags.get("listen-client-urls", "")


class HostFacts(NamedTuple):
    """What a host shows. Without values, it is a host that cannot be read.

    Attributes:
        places: those of the requested files and folders that exist.
        texts: the content of files, by path.
        docker: the image of each running Docker container, by the container's name.
        certificates: content by path; it may contain a private key.
        keys: paths of private keys.
    """

    hostname: str = ""
    addresses: frozenset[str] = frozenset()
    places: frozenset[str] = frozenset()
    texts: Mapping[str, str] = {}
    docker: Mapping[str, str] = {}
    processes: tuple[EtcdProcess, ...] = ()
    certificates: Mapping[str, bytes] = {}
    keys: frozenset[str] = frozenset()

    @property
    def etcd(self) -> EtcdProcess:
        """The running etcd that Kubernetes uses for all but events; without flags if there is none."""
        return next((process for process in self.processes if process.is_main), EtcdProcess({}))

    @property
    def flags(self) -> Mapping[str, str]:
        """The flags of this etcd; none if there is none."""
        return self.etcd.flags


Rows = Mapping[str, Mapping[str, bytes]]
"""Values by kind and name."""


def host_script(function: str, *arguments: str, places: Sequence[str] = ()) -> str:
    """Return a script that calls one of the functions in host.sh.

    Args:
        function: its name.
        arguments: its arguments.
        places: files and folders to look for.
    """
    files = ("observe/scripts/packages.sh", "adoption/host_facts.sh")
    functions = load_scripts(*files, places=" ".join(places), texts=" ".join(TEXTS), limit=SIZE_LIMIT)
    return f"{functions}\n{shell_call(function, *arguments)}"


def parse_rows(output: bytes) -> Rows:
    """Return the rows that a script has printed. Others, for example of a program's own, are ignored."""
    rows: defaultdict[str, dict[str, bytes]] = defaultdict(dict)
    for kind, name, value in re.findall(r"(?m)^([a-z]+) (\S+) ([A-Za-z0-9+/=]*)$", output.decode(errors="replace")):
        rows[kind][name] = base64.b64decode(value)
    return rows


def parse_facts(rows: Rows) -> HostFacts:
    """Return what a host shows, from the rows of `describe`."""

    def text(kind: str, name: str) -> str:
        return rows.get(kind, {}).get(name, b"").decode(errors="replace").strip()

    processes = []
    for pid, command in rows.get("command", {}).items():
        flags = _flags(command.decode(errors="replace").rstrip("\0").split("\0"), text("environment", pid))
        release = "".join(re.findall(r"etcd Version: (\S+)", text("release", pid))[:1])
        packages = dict(line.partition("|")[::2] for line in text("package", pid).splitlines())
        processes.append(EtcdProcess(flags, text("user", pid), text("unit", pid), release, packages))
    return HostFacts(
        hostname=text("fact", "hostname"),
        addresses=frozenset(text("fact", "addresses").split()),
        places=frozenset(rows.get("place", {})),
        texts={path: content.decode(errors="replace") for path, content in rows.get("text", {}).items()},
        docker=dict(line.partition(" ")[::2] for line in text("fact", "docker").splitlines()),
        processes=tuple(processes),
    )


def config_file_flags(content: str) -> dict[str, str]:
    """Return the flags in etcd's configuration file. etcd then ignores its command and its environment.

    Raises:
        ValueError: it cannot be read; the message has one line.
    """
    try:
        settings = dict(yaml.safe_load(content))
    except (yaml.YAMLError, TypeError, ValueError):
        raise ValueError("expected etcd's configuration as YAML, found something else") from None
    for section, prefix in _SECTIONS.items():
        if isinstance(settings.get(section), dict):
            settings |= {f"{prefix}{name}": value for name, value in settings.pop(section).items()}
    values = {str(name): value for name, value in settings.items() if not isinstance(value, dict | list)}
    return {name: str(value).lower() if isinstance(value, bool) else str(value) for name, value in values.items()}


def _flags(words: Sequence[str], environment: str) -> dict[str, str]:
    """Return the flags of a process, which are read like those of a unit with this command and environment."""
    command = " ".join(map(unit.word, words))
    pairs = (line.partition("=") for line in environment.splitlines())
    variables = "".join(f"{name}={unit.assigned(value)}\n" for name, _, value in pairs)
    return unit.unit_flags(unit.joined({"/unit": f"ExecStart={command}\n", "/environment": variables}))
