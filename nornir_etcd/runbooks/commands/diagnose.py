"""Describes `diagnose` to the engine: observe, watch, and find the causes."""

import time
from datetime import datetime, timedelta
from fractions import Fraction

from nornir.core import Nornir
from nornir.core.inventory import Inventory

from nornir_etcd.checks.slowness.diagnosis import diagnose_activity
from nornir_etcd.engine.absence import read_absence
from nornir_etcd.engine.command import Command
from nornir_etcd.engine.context import RunContext
from nornir_etcd.engine.one_cluster import nornir_of
from nornir_etcd.engine.outcome import cluster_report
from nornir_etcd.engine.reading import read_cluster
from nornir_etcd.engine.situation import ClusterProgress
from nornir_etcd.exceptions import EtcdUnreachable, InventoryError, StepFailed, argument
from nornir_etcd.model.activity.cluster import WatchOptions
from nornir_etcd.model.cluster import Cluster
from nornir_etcd.model.facts import Fact
from nornir_etcd.observe.activity.cluster import watch_cluster
from nornir_etcd.report.model import ClusterReport, Outcome
from nornir_etcd.settings.problems import short_repr
from nornir_etcd.util.quantities import DAY, parse_seconds
from nornir_etcd.util.times import parse_timestamp

DEFAULT_WATCH_SECONDS = 20
MIN_WATCH_SECONDS = 5
MAX_WATCH_SECONDS = 600
MAX_LOG_DAYS = 90


def diagnose_command(
    *, duration: float | str | timedelta | None, since: str | timedelta | datetime | None, write: bool
) -> Command:
    """Return the `Command` that describes `diagnose` with these arguments.

    Raises:
        InventoryError: an argument is invalid.
    """
    options = WatchOptions(_watch_seconds(duration), _log_start(since, time.time()), write)
    return Command(inputs=(options,), locks=None, sequence=watch_and_diagnose)


def watch_and_diagnose(
    command: Command, nr: Nornir, inventory: Inventory, cluster: Cluster, run: RunContext
) -> ClusterReport:
    """Watch one cluster, and return its report with the causes as findings.

    Raises:
        StepFailed: the run was interrupted.
    """
    with nornir_of(command, nr, inventory, cluster, run) as limited:
        situation = read_cluster(command, limited, cluster, run, Fact.GATE)
        report = cluster_report(command, ClusterProgress(situation))
        if absence := read_absence(situation.state):
            error = EtcdUnreachable(absence.problem, host=cluster.name, remedy=absence.remedy)
            return report.model_copy(update={"outcome": Outcome.FAILED, "error": str(error)})
        options = situation.desired.get(WatchOptions)
        notes = []
        if options.write and run.dry_run:
            options = options._replace(write=False)
            notes.append("diagnose has not written, because this is a dry run")
        activity = watch_cluster(limited, situation.state, options, run.interrupted)
    if run.interrupted():
        raise StepFailed("interrupted while it was watched", host=cluster.name, remedy="run the same command again")
    findings, diagnosis = diagnose_activity(activity, situation.evidence)
    return report.model_copy(update={"findings": [*report.findings, *findings], "diagnosis": diagnosis, "notes": notes})


def _watch_seconds(duration: float | str | timedelta | None) -> float:
    if duration is None:
        return DEFAULT_WATCH_SECONDS
    seconds = parse_seconds(duration, Fraction(1))
    if seconds is None or not MIN_WATCH_SECONDS <= seconds <= MAX_WATCH_SECONDS:
        expected = f"{MIN_WATCH_SECONDS}s to {MAX_WATCH_SECONDS // 60}min"
        raise InventoryError(f"{argument('duration')}: expected {expected}, found {short_repr(str(duration))}")
    return float(seconds)


def _log_start(since: str | timedelta | datetime | None, now: float) -> float | None:
    """Return the time from which the logs are read. "2h ago" and "-2h" work as they do for journalctl."""
    if since is None:
        return None
    text = str(since).strip()
    age: Fraction | float | None
    if start := parse_timestamp(text) or parse_timestamp(f"{text}T00:00"):
        age = now - start.timestamp()
    else:
        age = parse_seconds(since if isinstance(since, timedelta) else text.removeprefix("-").removesuffix("ago"))
    if age is None:
        expected = "a duration such as 12h, or a time such as 2027-01-02T01:30Z"
    elif not 0 < age <= MAX_LOG_DAYS * DAY:
        expected = f"a time in the last {MAX_LOG_DAYS} days (without a zone, it is in UTC)"
    else:
        return now - float(age)
    raise InventoryError(f"{argument('since')}: expected {expected}, found {short_repr(text)}")
