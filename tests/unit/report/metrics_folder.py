"""These helpers describe the metrics files that the commands write into one folder of the node exporter."""

from __future__ import annotations

from typing import TYPE_CHECKING

from typer.main import get_command

from nornir_etcd.cli.main import app
from nornir_etcd.report.aborted import NO_CLUSTER
from nornir_etcd.report.model import ClusterReport, Outcome, Report
from tests.unit.reference.offered import commands
from tests.unit.report import samples
from tests.unit.report.metrics import full
from tests.unit.report.usage import counted, objects

if TYPE_CHECKING:
    from pathlib import Path

COMMANDS = [
    name.removeprefix("nornir-etcd ")
    for name, options in commands(get_command(app), "nornir-etcd")
    if "--output" in options
]
OFFLINE = "usage --from"
WRITERS = [*COMMANDS, OFFLINE]


def written_by(writer: str, name: str = "example") -> Report:
    """A report of a command with everything that any report can have."""
    usage = counted(objects("secrets/team/", 2, 10, revisions=2), live=writer != OFFLINE)
    return samples.report(writer.removesuffix(" --from"), full().model_copy(update={"usage": usage, "name": name}))


def aborted(writer: str) -> Report:
    """The report of an aborted run of a command."""
    cluster = ClusterReport(name=NO_CLUSTER, outcome=Outcome.FAILED, members=[], error="a broken inventory")
    return samples.report(writer.removesuffix(" --from"), cluster)


def file_of(writer: str, folder: Path) -> Path:
    return folder / f"{writer.replace(' ', '_')}.prom"


def collected(folder: Path) -> str:
    return "".join(path.read_text(encoding="utf-8") for path in folder.glob("*.prom"))
