"""Reads a reviewed plan, which is the saved report of a dry run, and refuses changes that differ from it."""

from collections.abc import Collection, Iterable, Sequence
from functools import lru_cache
from hashlib import scrypt
from pathlib import Path
from typing import NamedTuple

from nornir_etcd.exceptions import InventoryError, argument
from nornir_etcd.model.refusal import Refusal
from nornir_etcd.report.changes import Change, change_of, changes_in, differences
from nornir_etcd.report.data.run import OptionReport
from nornir_etcd.report.model import REBOOT, TASK, Report, StepReport, StepStatus
from nornir_etcd.report.saved import read_report

_APPLIED_BY = {"members plan": "members apply"}


class Review(NamedTuple):
    """What a reviewed plan has for one cluster.

    Attributes:
        changes: the changes that it makes.
        left: the changes that were due, and that its runbook has left undone.
        tasks: the calls of users' tasks, including those that would have changed nothing then. They have no diffs.
    """

    changes: frozenset[Change] = frozenset()
    left: frozenset[Change] = frozenset()
    tasks: frozenset[Change] = frozenset()

    @classmethod
    def of(cls, steps: Sequence[StepReport]) -> Review:
        """Return what the steps of a dry run allow."""
        left = [step for step in steps if step.status is StepStatus.SKIPPED]
        calls = [step for step in steps if step.action in {TASK, REBOOT} and step.status is not StepStatus.SKIPPED]
        tasks = (change_of(step)._replace(diff="", content_digest="") for step in calls)
        return cls(changes_in(steps), frozenset(map(change_of, left)), frozenset(tasks))


@lru_cache(maxsize=1024)
def slow_digest(text: str, salt: str) -> str:
    """Return the digest of a text that may be secret, for a plan that is committed and posted.

    Each guess at the text takes 32 MiB and about a tenth of a second, and serves for only one plan.
    """
    password = text.encode(errors="backslashreplace")
    return scrypt(password, salt=salt.encode(), n=2**15, r=8, p=1, maxmem=2**26, dklen=16).hex()


def read_plan(plan: Report | str | Path, command: str) -> Report:
    """Return the report of a reviewed plan.

    Raises:
        InventoryError: this is not a plan of that command.
    """
    option = argument("plan")
    try:
        report = plan if isinstance(plan, Report) else read_report(Path(plan).expanduser(), lambda _: None)
    except InventoryError as error:
        raise InventoryError(f"{option}: {error}") from error
    if not report.dry_run or _APPLIED_BY.get(report.runbook, report.runbook) != command:
        found = f"{'a dry run' if report.dry_run else 'a run'} of {report.runbook}"
        raise InventoryError(f"{option}: expected the report of a dry run of {command}, found {found}")
    if aborted := [cluster.name for cluster in report.clusters if cluster.is_aborted]:
        raise InventoryError(f"{option}: its dry run has failed or was refused for {aborted[0]}; make a new plan")
    return report


def reviews_in(plan: Report, selected: Collection[str]) -> dict[str, Review]:
    """Return what a reviewed plan allows for each selected cluster, by its name.

    Raises:
        InventoryError: the plan changes a cluster that is not selected.
    """
    reviews = {cluster.name: Review.of(cluster.plan) for cluster in plan.clusters}
    if missing := [name for name, review in reviews.items() if review.changes and name not in selected]:
        problem = f"it changes {missing[0]}, which is not selected"
        raise InventoryError(f"{argument('plan')}: {problem}; select the same hosts")
    return {name: reviews.get(name, Review()) for name in selected}


def option_differences(reviewed: Iterable[OptionReport], present: Iterable[OptionReport]) -> list[str]:
    """Return a phrase for each of a runbook's own options that differs from the plan."""
    former, latest = (
        {option.option.removesuffix(" ..."): option.digest for option in options if option.digest}
        for options in (reviewed, present)
    )
    return [
        *(f"the plan was made with {name}" for name in former if name not in latest),
        *(f"the plan was made without {name}" for name in latest if name not in former),
        *(
            f"{name} has another value than in the plan"
            for name in former
            if latest.get(name) not in {None, former[name]}
        ),
    ]


def review_refusals(cluster: str, problems: Sequence[str]) -> tuple[Refusal, ...]:
    """Return a refusal for each difference between a reviewed plan and this run."""
    remedy = f"make a new plan with {argument('dry_run', '=True')}, and review it"
    return tuple(
        Refusal("plan.differs", cluster, problem, remedy=remedy if problem is problems[-1] else "")
        for problem in problems
    )


def unreviewed_refusals(cluster: str, reviewed: frozenset[Change], present: frozenset[Change]) -> tuple[Refusal, ...]:
    """Return the refusals for a part of a runbook. The plan may also have the changes of its other parts."""
    if present <= reviewed:
        return ()
    relevant = {change for change in reviewed if str(change) in map(str, present)}
    return review_refusals(cluster, differences(relevant, present))
