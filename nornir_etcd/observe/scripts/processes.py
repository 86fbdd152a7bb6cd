"""The script that lists a host's etcd processes, and the parser for its output."""

import re
from collections import defaultdict
from collections.abc import Iterable, Mapping
from typing import NamedTuple

from nornir_etcd.deployment.files.pod import Mount
from nornir_etcd.deployment.files.process import process_flags, process_mounts
from nornir_etcd.deployment.runtimes.identity import IDENTITY
from nornir_etcd.etcd.urls import CLIENT_PORT, PEER_PORT
from nornir_etcd.model.machine import Starter
from nornir_etcd.model.observation import Listener, Process
from nornir_etcd.observe.scripts import boot
from nornir_etcd.settings.addresses import parse_ip
from nornir_etcd.unknown import Unknown
from nornir_etcd.util.shell_scripts import load_scripts

FUNCTIONS = "observe/scripts/processes.sh"
ANY_ETCD = (*IDENTITY, FUNCTIONS, "observe/scripts/any_etcd.sh")
"""The files with the functions that show all etcds of a host."""
MEMBER_FLAGS = frozenset({"initial-advertise-peer-urls", "listen-peer-urls"})
"""With one of these flags, a program such as etcd-events or etcd3 is an etcd, and not a tool for it."""


class ObservedProcess(NamedTuple):
    """A running etcd process that is a member of any cluster, whether that is in the inventory or not."""

    pid: int
    # The flags by name without dashes, including those from the environment or the configuration file.
    flags: Mapping[str, str]
    starter: Starter | None  # The systemd service that runs the process, if there is one.
    mounts: tuple[Mount, ...]
    problem: str  # The reason why the configuration file cannot be read. If it is set, `flags` is empty.
    # Whether the process has its own network, to which another process forwards the host's ports.
    is_published: bool = False
    started: str = ""  # The start time in ticks since boot, which tells it from a later process with the same ID.

    @property
    def label(self) -> str:
        """The name of the process in messages: its unit or member name, and its process ID."""
        name = self.starter.unit if self.starter else f"the etcd {self.flags.get('name', 'default')}"
        return f"{name} (pid {self.pid})"

    @property
    def peer_urls(self) -> list[str]:
        """The URLs at which the process answers its peers."""
        urls = self.flags.get("initial-advertise-peer-urls") or self.flags.get("listen-peer-urls")
        return (urls or "http://localhost:2380").split(",")

    def credentials(self, *prefixes: str) -> list[tuple[str, str]]:
        """Return the paths of certificate and key for each flag prefix (such as `peer-`), as the process sees them."""
        pairs = [(self.flags.get(f"{prefix}cert-file"), self.flags.get(f"{prefix}key-file")) for prefix in prefixes]
        return [(certificate, key) for certificate, key in pairs if certificate and key]


def processes_script() -> str:
    """Return the script that prints all etcd processes of a host, with their systemd services."""
    return f"{load_scripts(*ANY_ETCD, boot.FUNCTIONS)}\nshow_etcds"


def parse_processes(text: str) -> list[ObservedProcess]:
    """Parse the etcd processes in a script's output. Skip proxies and gateways, which have no vote and no data."""
    _, *pieces = re.split(r"(?m)^process (\d{1,10})\n", text)
    processes = (_parse_process(int(pid), block) for pid, block in zip(pieces[::2], pieces[1::2], strict=True))
    return [process for process in processes if process is not None]


def _parse_process(pid: int, block: str) -> ObservedProcess | None:
    lines = defaultdict[str, list[str]](list)
    for line in block.split("\n"):
        kind, _, value = line.partition(" ")
        lines[kind].append(value)
    binary = "".join(lines["program"]).removesuffix(" (deleted)")
    arguments = lines["word"][1:]
    flags: dict[str, str] = {}
    problem = ""
    try:
        flags = process_flags(arguments, lines["variable"], "\n".join(lines["config"]), "".join(lines["directory"]))
    except ValueError as error:
        problem = str(error)
    is_proxy = arguments[:1] in (["gateway"], ["grpc-proxy"]) or flags.get("proxy", "off") != "off"
    is_etcd = binary == "etcd" or not MEMBER_FLAGS.isdisjoint(flags)
    if not is_etcd or is_proxy or "version" in flags or binary.startswith(("etcdctl", "etcdutl")):
        return None
    starter = next(iter(boot.parse_starters(block)), None)
    mounts = process_mounts(lines["own"], lines["host"])
    return ObservedProcess(pid, flags, starter, mounts, problem, bool(lines["network"]), "".join(lines["started"]))


def with_published(listeners: Iterable[Listener], processes: Iterable[ObservedProcess]) -> tuple[Listener, ...]:
    """Return the listeners, with the ports that a proxy publishes for a container attributed to the etcd in it."""
    published = [
        process
        for process in processes
        if process.is_published and any(url.rstrip("/").endswith(f":{PEER_PORT}") for url in process.peer_urls)
    ]
    if len(published) != 1:
        return tuple(listeners)
    return tuple(
        Listener(listener.port, listener.address, published[0].pid, "etcd")
        if listener.port in {CLIENT_PORT, PEER_PORT} and listener.process != "etcd"
        else listener
        for listener in listeners
    )


def process_at(address: str, processes: Iterable[ObservedProcess], listeners: Iterable[Listener]) -> Process | None:
    """Return the etcd that listens at a member's address; None if there is none, or it is unclear which one does.

    Members of other clusters may use the same ports at other addresses of the host, and on loopback.
    """
    holders = holders_at(address, listeners)
    candidates = [process for process in processes if process.pid in holders]
    if len(candidates) != 1:
        return None
    (process,) = candidates
    return Process(process.pid, Unknown(process.problem) if process.problem else process.flags, process.mounts)


def holders_at(address: str, listeners: Iterable[Listener]) -> set[int]:
    """Return the IDs of the processes that have etcd's client or peer port at an address."""
    return {
        listener.pid
        for listener in listeners
        if listener.port in {CLIENT_PORT, PEER_PORT} and _answers_at(address, listener)
    }


def _answers_at(address: str, listener: Listener) -> bool:
    bound = parse_ip(listener.address)
    bound = getattr(bound, "ipv4_mapped", None) or bound
    if bound is None:
        return False
    return bound.is_unspecified or (bound == parse_ip(address) if parse_ip(address) else not bound.is_loopback)
