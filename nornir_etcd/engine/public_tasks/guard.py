"""Makes a task refuse to disturb a member without the gate's permission."""

from collections.abc import Callable, Mapping
from contextlib import AbstractContextManager, nullcontext
from copy import copy
from functools import wraps
from inspect import signature
from typing import Any, NamedTuple

from nornir.core.processor import Processors
from nornir.core.task import MultiResult, Result, Task

from nornir_etcd.apply.locks.cluster import cluster_locks
from nornir_etcd.engine.public_tasks.dry_run import call_as_dry_run, public
from nornir_etcd.engine.scope import runbook_scope
from nornir_etcd.exceptions import StepFailed
from nornir_etcd.model.cluster import Cluster


class Call(NamedTuple):
    """A user's call of a task on one host, with the task's arguments by name."""

    task: Task
    cluster: Cluster
    arguments: Mapping[str, Any]

    @property
    def is_in_turn(self) -> bool:
        """Whether the gate has allowed a runbook to disturb this host."""
        scope = runbook_scope()
        return scope is not None and scope.turn_of == self.task.host.name


def guarded[**P](function: Callable[P, Result], disturbs: Callable[[Call], str], remedy: str) -> Callable[P, Result]:
    """Return a public task that fails instead of disturbing anything without the gate's permission.

    Args:
        function: the task. It takes `cluster`, and its dry run reports whether it would change anything.
        disturbs: returns what the call would disturb without permission, as the end of "it would"; empty if nothing.
        remedy: how to do this work safely.
    """

    @wraps(function)
    def guarded_task(*arguments: P.args, **keywords: P.kwargs) -> Result:
        bound = signature(function).bind(*arguments, **keywords)
        call = Call(bound.arguments["task"], bound.arguments["cluster"], dict(bound.arguments))
        if call.task.is_dry_run(call.arguments.get("dry_run")):
            return function(*arguments, **keywords)
        if not call.is_in_turn:
            # A real call could still restart something if the host changes meanwhile, so the preview is the result.
            bound.arguments["task"] = _unobserved(call.task)
            preview = call_as_dry_run(function, bound)
            if not preview.changed:
                return preview
        with _host_lock(call):
            if disturbance := disturbs(call):
                raise StepFailed(
                    f"{function.__name__} changed nothing, because it would {disturbance} without the safety checks",
                    host=call.task.host.name,
                    remedy=remedy,
                )
            return function(*arguments, **keywords)

    return public(guarded_task)


def _unobserved(task: Task) -> Task:
    """Return a copy of a task whose subtasks reach neither its results nor its processors."""
    task = copy(task)
    task.results = MultiResult(task.name)
    task.processors = Processors()
    return task


def _host_lock(call: Call) -> AbstractContextManager[object]:
    """Return the lock of the task's host, unless a runbook holds it. A member may be down for another run's work."""
    if runbook_scope() is not None:
        return nullcontext()
    task = call.task
    return cluster_locks(task.nornir, call.cluster, runbook=task.name, etcd=False, hosts=(task.host.name,))
