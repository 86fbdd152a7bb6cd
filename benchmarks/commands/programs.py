"""The rows that need more than a command line. Each function returns its seconds."""

from __future__ import annotations

import shutil
from typing import TYPE_CHECKING

from benchmarks.cost import run
from benchmarks.imports import RARE_COLLECTIONS, bare_start
from benchmarks.subject import PROGRAM
from tests.contract.registries import registry

if TYPE_CHECKING:
    from collections.abc import Sequence

    from benchmarks.commands.site import Site


def command_line(site: Site, words: Sequence[str]) -> float:
    """Run nornir-etcd in the workspace."""
    return site.run(*words)


def only_imports(site: Site, words: Sequence[str]) -> float:
    """Start Python, import the modules that a command loads, and exit."""
    if not site.import_command:
        site.import_command = bare_start([str(PROGRAM), *words], site.directory, RARE_COLLECTIONS)
    return run(site.import_command, site.directory).wall


def with_registry(site: Site, words: Sequence[str]) -> float:
    """Run nornir-etcd with an empty registry on loopback, because that of the lab is read-only."""
    folder = site.directory / "registry"
    shutil.rmtree(folder, ignore_errors=True)
    with registry(folder) as server:
        return site.run(*words, "--set", f"registry={server.address}", "--ca", str(server.ca))
