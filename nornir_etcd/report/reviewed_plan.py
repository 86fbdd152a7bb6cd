"""Reads a reviewed plan, which is the saved report of a dry run, and refuses changes that differ from it."""

from collections.abc import Collection, Iterable
from pathlib import Path

from nornir_etcd.exceptions import InventoryError, argument
from nornir_etcd.model.refusal import Refusal
from nornir_etcd.report.changes import Change, changes_in, differences
from nornir_etcd.report.model import Report
from nornir_etcd.report.saved import read_report

_APPLIED_BY = {"members plan": "members apply"}


def reviewed_changes(
    plan: Report | str | Path, command: str, selected: Collection[str]
) -> dict[str, frozenset[Change]]:
    """Return the changes of a reviewed plan for each selected cluster, by its name.

    Raises:
        InventoryError: this is not the plan of that command for these clusters.
    """
    option = argument("plan")
    try:
        report = plan if isinstance(plan, Report) else read_report(Path(plan).expanduser(), lambda _: None)
    except InventoryError as error:
        raise InventoryError(f"{option}: {error}") from error
    if not report.dry_run or _APPLIED_BY.get(report.runbook, report.runbook) != command:
        found = f"{'a dry run' if report.dry_run else 'a run'} of {report.runbook}"
        raise InventoryError(f"{option}: expected the report of a dry run of {command}, found {found}")
    if stopped := [cluster.name for cluster in report.clusters if cluster.stopped]:
        raise InventoryError(f"{option}: its dry run has failed or was refused for {stopped[0]}; make a new plan")
    changes = {cluster.name: changes_in(cluster.plan) for cluster in report.clusters}
    if missing := [name for name in changes if changes[name] and name not in selected]:
        raise InventoryError(f"{option}: it changes {missing[0]}, which is not selected; select the same hosts")
    return {name: changes.get(name, frozenset()) for name in selected}


def review_refusals(cluster: str, reviewed: Iterable[Change], present: Iterable[Change]) -> tuple[Refusal, ...]:
    """Return a refusal for each difference between the reviewed changes and those that would be made now."""
    remedy = f"make a new plan with {argument('dry_run', '=True')}, and review it"
    problems = differences(frozenset(reviewed), frozenset(present))
    return tuple(
        Refusal("plan.differs", cluster, problem, remedy=remedy if problem is problems[-1] else "")
        for problem in problems
    )


def unreviewed_refusals(cluster: str, reviewed: frozenset[Change], present: frozenset[Change]) -> tuple[Refusal, ...]:
    """Like `review_refusals`, for one command of a runbook. The plan may have the changes of its other commands."""
    relevant = (change for change in reviewed if str(change) in map(str, present))
    return () if present <= reviewed else review_refusals(cluster, relevant, present)
