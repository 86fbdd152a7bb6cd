"""The script that lists a host's etcd processes, and the parser for its output. Pure: no I/O."""

from itertools import pairwise
from typing import NamedTuple

from nornir_etcd.model.machine import Starter
from nornir_etcd.observe.scripts import boot
from nornir_etcd.ssh.script import load_scripts

OF_A_MEMBER = frozenset({"initial-advertise-peer-urls", "listen-peer-urls"})
"""With one of these flags, a program such as etcd-events or etcd3 is an etcd, and not a tool for it."""


class EtcdProcess(NamedTuple):
    """An etcd that is a member of some cluster."""

    pid: int
    flags: dict[str, str]  # by name without dashes, also those from its environment
    starter: Starter | None  # None if no service runs it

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
        """Return its certificates and keys as the host sees them, by the prefix of their flags."""
        pairs = [(self.flags.get(f"{prefix}cert-file"), self.flags.get(f"{prefix}key-file")) for prefix in prefixes]
        return [(self._on_host(certificate), self._on_host(key)) for certificate, key in pairs if certificate and key]

    def _on_host(self, path: str) -> str:
        return f"/proc/{self.pid}/root{path}" if path.startswith("/") else f"/proc/{self.pid}/cwd/{path}"


def processes_script(token: str) -> str:
    """Return the script. `token` is random letters and digits."""
    return load_scripts(boot.FUNCTIONS, "observe/scripts/processes.sh", token=token)


def parse_processes(text: str, token: str) -> list[EtcdProcess]:
    """Return the processes, without proxies and gateways, which have no vote and no data."""
    processes = []
    for block in text.split(f"{token} ")[1:]:
        pid, program, *lines = block.splitlines()
        words = [line.removeprefix("word ") for line in lines if line.startswith("word ")][1:]
        variables = [line.removeprefix("variable ETCD_") for line in lines if line.startswith("variable ")]
        flags = _variable_flags(variables) | _argument_flags(words)
        is_proxy = words[:1] in (["gateway"], ["grpc-proxy"]) or flags.get("proxy", "off") != "off"
        is_etcd = program.removesuffix(" (deleted)") == "etcd" or not OF_A_MEMBER.isdisjoint(flags)
        if is_etcd and not is_proxy and "version" not in flags and not program.startswith(("etcdctl", "etcdutl")):
            processes.append(EtcdProcess(int(pid), flags, next(iter(boot.parse_starters(block)), None)))
    return processes


def _variable_flags(variables: list[str]) -> dict[str, str]:
    assignments = (variable.partition("=") for variable in variables)
    return {name.lower().replace("_", "-"): value for name, _, value in assignments}


def _argument_flags(words: list[str]) -> dict[str, str]:
    """Return the flags in arguments. Go accepts one dash or two, and the value after = or as the next word."""
    flags = {}
    for word, following in pairwise([*words, "-"]):
        if word.startswith("-"):
            name, equals, value = word.lstrip("-").partition("=")
            flags[name] = value if equals or following.startswith("-") else following
    return flags
