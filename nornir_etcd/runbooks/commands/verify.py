"""Describes `verify` to the engine."""

from nornir_etcd.checks import SUBJECTS
from nornir_etcd.engine.command import Command
from nornir_etcd.report.disk_counters import scrapes_in
from nornir_etcd.report.model import Report


def verify_command(*, last: Report | None) -> Command:
    """Return the `Command` that describes `verify` with these arguments."""
    return Command(
        implies={"scrapes": scrapes_in(last.members)} if last else {},
        hosts="with running former",
        checks=SUBJECTS,
        describes_backups=True,
    )
