"""These helpers stand in for a host: they build a tree of files for the scripts to read, or the scripts' output."""

from __future__ import annotations

import shutil
import subprocess
import time
from dataclasses import dataclass
from pathlib import Path
from typing import TYPE_CHECKING

import pytest

from nornir_etcd.deployment.runtimes import runtime
from nornir_etcd.model.facts import Fact
from nornir_etcd.model.observation import HostDetails, HostObservation
from nornir_etcd.observe.scripts.survey import Survey
from tests.unit.builders import make_layout
from tests.unit.etcd.wal_files import wal

if TYPE_CHECKING:
    from collections.abc import Collection, Mapping, Sequence

    from nornir_etcd.model.paths import Layout

OWN = ("df", "grep", "sed", "timeout", "tr")
RECORDED = Path(__file__).parents[3] / "data" / "crictl"
CONTAINERD = runtime("containerd")
TOKEN = "0123456789abcdef"  # noqa: S105 - a mark between parts
TOOLS = ("id", "uname", "date", "stat", "sha256sum", "readlink", "cat", "head", "ls", "od", "dd")
NODE_ID = 0xEB9D09678A271E33
CLUSTER_ID = 0x1C95EE24BA881A25
IMAGE = "sha256:9747768c9be01a94e45125d9493e74bfb5743261c894bb855c039b9eab6e4c90"


def host_details(tree: Tree) -> HostDetails:
    found = tree.survey().host_details
    assert isinstance(found, HostDetails)
    return found


def listing(*words: str, more: str = "", program: str = "etcd") -> str:
    return (
        f"process 41\nprogram {program}\n"
        + "".join(f"word {word}\n" for word in ("/usr/local/bin/etcd", *words))
        + more
    )


@dataclass
class Tree:
    """A host's files, below a folder of the test's own."""

    root: Path
    shell: str = "dash"
    tools: Collection[str] = TOOLS
    containers: str = "cat ps-all.json"
    images: str = "cat images.json"
    crictl: bool = True
    version: str = "cat version.txt"
    address: str = ""
    peers: Sequence[str] = ()
    facts: Fact = Fact.INSTALLED
    before: str = "/nowhere"  # a folder of commands that are found first

    @property
    def paths(self) -> Layout:
        """Where etcd's files lie."""
        base = f"{self.root}/kubernetes"
        return make_layout(ca_dir=f"{base}/pki", kube_base_dir=base, data=f"{self.root}/lib/etcd")

    @property
    def asked(self) -> Survey:
        """What the host is asked."""
        return Survey(self.paths, CONTAINERD, TOKEN, self.address, self.peers, self.facts)

    def write(self, path: str, content: bytes, mode: int = 0o644) -> None:
        """Write a file and the folders above it."""
        at = Path(path)
        at.parent.mkdir(parents=True, exist_ok=True)
        at.write_bytes(content)
        at.chmod(mode)

    def link(self, path: str, target: str) -> None:
        """Make a symbolic link and the folders above it."""
        at = Path(path)
        at.parent.mkdir(parents=True, exist_ok=True)
        at.symlink_to(target)

    def deploy(self) -> None:
        """Leave what a deploy leaves."""
        paths = self.paths
        data = f"{paths.etcd}/..20261122"
        for name, mode in (("etcd.pem", 0o644), ("etcd-key.pem", 0o600), ("ca.pem", 0o644)):
            self.write(f"{data}/{name}", f"content of {name}\n".encode(), mode)
            self.link(f"{paths.etcd}/{name}", f"..data/{name}")
        self.link(f"{paths.etcd}/..data", "..20261122")
        Path(paths.etcd).chmod(0o700)
        for path, target in paths.links.items():
            self.link(path, target)
        self.write(paths.ca, b"content of ca.pem\n")
        self.write(paths.definition, b"kind: Pod\n\n", 0o600)
        self.write(f"{paths.guard}/wal/0000000000000000-0000000000000000.wal", wal(NODE_ID, CLUSTER_ID) + bytes(65536))
        (Path(paths.guard) / "snap").mkdir()

    def output(self) -> bytes:
        """Run the script and return what it wrote; it must have succeeded in the shell's eyes."""
        tools = self.root / "bin"
        shutil.rmtree(tools, ignore_errors=True)
        tools.mkdir()
        for name in self.tools:
            found = shutil.which("busybox" if self.shell == "busybox" else name)
            assert found, f"{name} is missing on this machine"
            (tools / name).symlink_to(found)
        if self.crictl:
            cat = shutil.which("cat")
            answers = "\n".join(
                f"*' {name} '*) {command.replace('cat ', f'{cat} {RECORDED}/')};;"
                for name, command in (("ps", self.containers), ("images", self.images), ("version", self.version))
            )
            self.write(f"{tools}/crictl", f'#!/bin/sh\ncase " $* " in\n{answers}\nesac\n'.encode(), 0o755)
        script = self.asked.script()
        done = subprocess.run(  # noqa: S603 - shells of this machine
            [*command_of(self.shell), script],
            capture_output=True,
            timeout=30,
            check=False,
            env={"PATH": f"{self.before}:{tools}", "LC_ALL": "C"},
        )
        assert done.stderr == b""
        return done.stdout

    def survey(self) -> HostObservation:
        """Return what the host said."""
        began = time.time()
        output = self.output()
        return self.asked.parse("node-1", output, (began, time.time()))


def command_of(shell: str) -> list[str]:
    """Return how a script is given to a shell, by its whole path; a shell that is not here skips the test."""
    found = shutil.which(shell)
    if not found:
        pytest.skip(f"{shell} is not on this machine (Debian: apt-get install busybox-static)")
    return [found, "sh", "-c"] if shell == "busybox" else [found, "-c"]


def answer(parts: Mapping[str, tuple[int, str, str]]) -> bytes:
    """Return an answer made of parts: exit code, stdout and stderr of each."""
    return "".join(
        f"\n{TOKEN} begin {name}\n{out}\n{TOKEN} end {name} {code}\n{said}\n"
        for name, (code, out, said) in parts.items()
    ).encode(errors="replace")
