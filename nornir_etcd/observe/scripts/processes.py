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
from nornir_etcd.settings.addresses import ip
from nornir_etcd.unknown import Unknown
from nornir_etcd.util.shell_scripts import load_scripts

FUNCTIONS = "observe/scripts/processes.sh"
ANY_ETCD = (*IDENTITY, FUNCTIONS, "observe/scripts/any_etcd.sh")
"""The files with the functions that show all etcds of a host."""
OF_A_MEMBER = frozenset({"initial-advertise-peer-urls", "listen-peer-urls"})
"""With one of these flags, a program such as etcd-events or etcd3 is an etcd, and not a tool for it."""


class EtcdProcess(NamedTuple):
    """An etcd that is a member of some cluster."""

    pid: int
    flags: Mapping[str, str]  # by name without dashes, also those from its environment or its configuration file
    starter: Starter | None  # None if no service runs it
    mounts: tuple[Mount, ...]
    problem: str  # why its configuration file cannot be read, so that it has no flags
    is_published: bool = False  # it has a network of its own, and another process passes the host's ports on to it
    started: str = ""  # ticks since boot, in which a later process with the same ID differs

    @property
    def label(self) -> str:
        """What an operator finds it by."""
        name = self.starter.unit if self.starter else f"the etcd {self.flags.get('name', 'default')}"
        return f"{name} (pid {self.pid})"

    @property
    def peer_urls(self) -> list[str]:
        """The URLs at which it answers its peers."""
        urls = self.flags.get("initial-advertise-peer-urls") or self.flags.get("listen-peer-urls")
        return (urls or "http://localhost:2380").split(",")

    def credentials(self, *prefixes: str) -> list[tuple[str, str]]:
        """Return its certificates and keys as it sees them, by the prefix of their flags."""
        pairs = [(self.flags.get(f"{prefix}cert-file"), self.flags.get(f"{prefix}key-file")) for prefix in prefixes]
        return [(certificate, key) for certificate, key in pairs if certificate and key]


def processes_script() -> str:
    """Return the script that shows the processes with their services."""
    return f"{load_scripts(*ANY_ETCD, boot.FUNCTIONS)}\nshow_etcds"


def parse_processes(text: str) -> list[EtcdProcess]:
    """Return the processes, without proxies and gateways, which have no vote and no data."""
    _, *pieces = re.split(r"(?m)^process (\d{1,10})\n", text)
    processes = (_process(int(pid), block) for pid, block in zip(pieces[::2], pieces[1::2], strict=True))
    return [process for process in processes if process is not None]


def _process(pid: int, block: str) -> EtcdProcess | None:
    lines = defaultdict[str, list[str]](list)
    for line in block.split("\n"):
        kind, _, value = line.partition(" ")
        lines[kind].append(value)
    program = "".join(lines["program"]).removesuffix(" (deleted)")
    arguments = lines["word"][1:]
    flags: dict[str, str] = {}
    problem = ""
    try:
        flags = process_flags(arguments, lines["variable"], "\n".join(lines["config"]), "".join(lines["directory"]))
    except ValueError as error:
        problem = str(error)
    is_proxy = arguments[:1] in (["gateway"], ["grpc-proxy"]) or flags.get("proxy", "off") != "off"
    is_etcd = program == "etcd" or not OF_A_MEMBER.isdisjoint(flags)
    if not is_etcd or is_proxy or "version" in flags or program.startswith(("etcdctl", "etcdutl")):
        return None
    starter = next(iter(boot.parse_starters(block)), None)
    mounts = process_mounts(lines["own"], lines["host"])
    return EtcdProcess(pid, flags, starter, mounts, problem, bool(lines["network"]), "".join(lines["started"]))


def with_published(listeners: Iterable[Listener], processes: Iterable[EtcdProcess]) -> tuple[Listener, ...]:
    """Return the listeners, with an etcd in place of the proxy that holds its ports for it."""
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


def process_at(address: str, processes: Iterable[EtcdProcess], listeners: Iterable[Listener]) -> Process | None:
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
    bound = ip(listener.address)
    bound = getattr(bound, "ipv4_mapped", None) or bound
    if bound is None:
        return False
    return bound.is_unspecified or (bound == ip(address) if ip(address) else not bound.is_loopback)
