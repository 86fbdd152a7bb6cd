"""CPU time of imports: of a whole program, and of the packages that `verify` needs beside our own modules."""

from __future__ import annotations

import re
import subprocess
import tempfile
from pathlib import Path
from statistics import median
from typing import TYPE_CHECKING

from benchmarks.cost import SECONDS, environment
from benchmarks.subject import PROGRAM, PYTHON
from benchmarks.tables import markdown, spread

if TYPE_CHECKING:
    from collections.abc import Sequence

RUNS = 30
HOSTS = "node-1: {hostname: 127.0.0.1, port: 9, groups: [etcd]}\n"  # Nothing listens there, so verify ends at once.
RARE_COLLECTIONS = "import gc; gc.set_threshold(300_000, 10, 10)"
"""Code that configures the garbage collector as nornir-etcd does."""
LOAD = """
import importlib, os, time
from contextlib import suppress
def load(names):
    began = time.process_time()
    for name in names:
        with suppress(ImportError):  # some modules exist only inside others
            importlib.import_module(name)
    return time.process_time() - began
"""
IN_TWO_STEPS = """
packages = load({packages})
from pydantic import BaseModel
type("First", (BaseModel,), {{}})  # with its first model, pydantic searches for plugins
print(packages, load({own}))
"""


def bare_start(command: Sequence[str], directory: Path, prelude: str = "") -> list[str]:
    """Run a Python program once, and return a command that only starts Python and imports the same modules."""
    python = str(Path(command[0]).with_name("python"))
    return [python, "-c", f"{prelude}{LOAD}load({_loaded(python, command, directory)})\nos._exit(0)"]


def measure() -> dict[str, list[float]]:
    """Return the CPU seconds of each run for the packages, and then for our own modules. It needs no lab."""
    with tempfile.TemporaryDirectory(prefix="bench-") as folder:
        directory = Path(folder)
        for name, content in {"config.yaml": "{}\n", "hosts.yaml": HOSTS, "groups.yaml": "etcd: {}\n"}.items():
            (directory / name).write_text(content, encoding="utf-8")
        modules = _loaded(str(PYTHON), [str(PROGRAM), "verify"], directory)
        own = [name for name in modules if name.split(".")[0] == "nornir_etcd"]
        steps = IN_TWO_STEPS.format(packages=[name for name in modules if name not in own], own=own)
        command = [str(PYTHON), "-c", RARE_COLLECTIONS + LOAD + steps]
        runs = [_run(command, directory).stdout.split() for _ in range(RUNS)]
    return {"packages": [float(run[0]) for run in runs], f"our own {len(own)} modules": [float(run[1]) for run in runs]}


def table(seconds: dict[str, list[float]]) -> str:
    """Return the figures as a table, with the median ratio to the packages in the same run."""
    rows = []
    for what, values in seconds.items():
        ratio = median(value / packages for value, packages in zip(values, seconds["packages"], strict=True))
        rows.append([what, spread(values), f"{ratio:.2f}"])
    return markdown(["imports", "CPU, s", "ratio to packages"], rows)


def _loaded(python: str, command: Sequence[str], directory: Path) -> list[str]:
    """Run a command, and return the modules that it loads, in the order of `-X importtime`."""
    log = _run([python, "-X", "importtime", *command], directory).stderr
    return re.findall(r"^import time: +\d+ \| +\d+ \| +(\S+)$", log, re.MULTILINE)


def _run(argv: Sequence[str], directory: Path) -> subprocess.CompletedProcess[str]:
    return subprocess.run(  # noqa: S603 - the programs under test
        argv, cwd=directory, env=environment(), capture_output=True, text=True, timeout=SECONDS, check=False
    )
