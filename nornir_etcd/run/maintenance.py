"""Maintains one cluster, and finds out what had filled its database."""

from collections.abc import Callable, Iterable
from dataclasses import replace
from functools import partial

from nornir.core import Nornir
from nornir.core.inventory import Inventory

from nornir_etcd.checks.facts import ClusterFacts
from nornir_etcd.model.cluster import Cluster
from nornir_etcd.plan.actions import Action
from nornir_etcd.report.model import ClusterReport, Finding
from nornir_etcd.report.usage.text import usage_sentence
from nornir_etcd.run.one_cluster import run_alone
from nornir_etcd.run.runbook import RestoreSource, Run, Runbook


def run_maintenance(nr: Nornir, inventory: Inventory, cluster: Cluster, run: Run) -> ClusterReport:
    """Run the plan. If the database was full or nearly so, count its keys afterwards, so that the repair is first.

    The backup of this run has all that was there. Without it, or without its key, only present keys are left to count.
    """
    checks = tuple(partial(_after_maintenance, check) for check in run.runbook.checks)
    report = run_alone(nr, inventory, cluster, run._replace(runbook=run.runbook._replace(checks=checks)))
    was_full = any(step.action in (Action.COMPACT, Action.DISARM_NOSPACE) for step in report.plan)
    if not was_full or run.dry_run or run.interrupted():
        return report
    counting = Runbook(run.runbook.name, frozenset(), checks=(), deep=False)
    for backup in [*([report.backup.id] if report.backup else []), None]:
        options = run.options._replace(usage=True, source=RestoreSource(backup))
        counted = run_alone(nr, inventory, cluster, run._replace(runbook=counting, options=options))
        if counted.usage:
            note = (
                f"{'the database was filled by' if backup else 'the database now has'}: {usage_sentence(counted.usage)}"
            )
            return report.model_copy(update={"usage": counted.usage, "notes": [*report.notes, note]})
    return report.model_copy(update={"notes": [*report.notes, f"what fills it is not known: {counted.error}"]})


def _after_maintenance(check: Callable[[ClusterFacts], Iterable[Finding]], facts: ClusterFacts) -> list[Finding]:
    """Return the findings of a check, without the advice to run the command that has just run."""
    return list(check(replace(facts, is_maintained=True)))
