"""Describes `verify` to the engine."""

from nornir_etcd.checks import SUBJECTS
from nornir_etcd.checks.members.data import HASH_CODE
from nornir_etcd.engine.command import Command
from nornir_etcd.engine.comparison import compare_snapshots
from nornir_etcd.engine.situation import Situation
from nornir_etcd.report.disk_counters import scrapes_in
from nornir_etcd.report.model import Report


def verify_command(*, last: Report | None) -> Command:
    """Return the `Command` that describes `verify` with these arguments."""
    return Command(
        implies={"scrapes": scrapes_in(last.members)} if last else {},
        hosts="with running former",
        reads=(compare_if_named,),
        checks=SUBJECTS,
        describes_backups=True,
    )


def compare_if_named(situation: Situation) -> Situation:
    """Compare the members' present data if the user has named that check, even if it takes their snapshots."""
    return compare_snapshots(situation) if HASH_CODE in situation.run.selection.check else situation
