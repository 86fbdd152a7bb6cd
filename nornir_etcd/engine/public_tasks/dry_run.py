"""Makes a task follow the dry run of the code that calls it."""

from collections.abc import Callable
from copy import copy
from functools import wraps
from inspect import BoundArguments, signature

from nornir.core.task import Result

from nornir_etcd.engine.restraint import is_within_dry_run


def public[**P](function: Callable[P, Result]) -> Callable[P, Result]:
    """Return a task that changes nothing within a dry run, whichever Nornir object runs it."""

    @wraps(function)
    def public_task(*arguments: P.args, **keywords: P.kwargs) -> Result:
        if is_within_dry_run():
            return call_as_dry_run(function, signature(function).bind(*arguments, **keywords))
        return function(*arguments, **keywords)

    public_task.__module__ = "nornir_etcd.tasks"  # pickle finds a function by its module and its name.
    return public_task


def call_as_dry_run(function: Callable[..., Result], bound: BoundArguments) -> Result:
    """Call a task as a dry run, even if the caller has passed `dry_run=False`."""
    task = copy(bound.arguments["task"])
    task.global_dry_run = True
    bound.arguments["task"] = task
    bound.arguments.pop("dry_run", None)
    return function(*bound.args, **bound.kwargs)
