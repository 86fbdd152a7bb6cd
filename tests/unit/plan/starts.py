"""What a host in memory shows about the start of its member."""

from __future__ import annotations

from dataclasses import replace
from typing import TYPE_CHECKING

from nornir_etcd.deployment.files.invocation import files_read_at_start
from nornir_etcd.model.definition import command_flags
from nornir_etcd.model.state import ClusterState, cluster_state
from nornir_etcd.observe.scripts.start import parse_start
from tests.unit.builders import deployed
from tests.unit.plan.gate.situations import observed

if TYPE_CHECKING:
    from tests.unit.builders import World

HOST = "master-1"
PROGRAM = "/usr/local/bin/etcd"
LONG_AGO = 1000


class Started:
    """A healthy cluster whose first member runs with exactly its files. Tests then change these."""

    def __init__(self, mode: str = "systemd", size: int = 3) -> None:
        self.world: World = deployed(size, etcd_version="3.5.30-0", etcd_deploy_mode=mode)
        self.seen = observed(self.world)
        member = cluster_state(self.world.cluster, self.seen).member(HOST)
        self.paths = member.paths
        self.definition = member.definition
        flags = command_flags(self.definition)
        self.rows = ["LoadState loaded", "ActiveState active", "ids 99:99", "directory /", f"word {PROGRAM}"]
        self.rows += [f"word --{name}={value}" for name, value in flags.items()]
        self.rows += ["contained yes"] if mode == "manifest" else []
        paths = (self.paths.definition, self.paths.data, *files_read_at_start(flags))
        self.files = {path: (inode, 100, LONG_AGO) for inode, path in enumerate(paths, 2)}
        self.files |= dict.fromkeys((PROGRAM, "/proc/7/exe"), (1, 100, LONG_AGO))

    def show(self, row: str) -> None:
        self.rows.insert(0, row)

    def write(self, path: str, text: str | None = None, size: int = 100) -> None:
        self.files[path] = (len(self.files) + 10, size, int(self.seen.hosts[HOST].clock))
        if text is not None:
            self.set(texts=self.seen.hosts[HOST].texts | {path: text})

    def edit(self, old: str, new: str) -> None:
        assert old in self.definition
        self.write(self.paths.definition, self.definition.replace(old, new, 1))

    def remove(self, path: str) -> None:
        self.files.pop(path, None)
        self.show(f"stat: cannot statx '{path}': No such file or directory")

    def set(self, **fields: object) -> None:
        self.seen.hosts[HOST] = replace(self.seen.hosts[HOST], **fields)

    @property
    def state(self) -> ClusterState:
        stamps = [
            f"1:{inode}|{size}|{time}|12:00:00.5 +0000|{path}" for path, (inode, size, time) in self.files.items()
        ]
        started = f"started {self.seen.hosts[HOST].clock} 500.00 100 100"
        lines = [
            "process 7",
            started,
            *self.rows,
            *(f"{kind} {stamp}" for kind in ("file", "link") for stamp in stamps),
        ]
        self.set(last_start=parse_start("\n".join(lines)))
        return cluster_state(self.world.cluster, self.seen)
