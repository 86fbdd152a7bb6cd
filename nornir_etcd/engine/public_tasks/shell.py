"""The public `shell`. It is apart from `steps`, so that a runbook that only reads loads none of those."""

from collections.abc import Callable
from functools import wraps

from nornir.core.task import Result

from nornir_etcd.apply.hosts import shell as host_shell
from nornir_etcd.engine.log import hide_arguments
from nornir_etcd.engine.public_tasks.dry_run import public
from nornir_etcd.engine.scope import runbook_scope


def _following_reads[**P](function: Callable[P, Result]) -> Callable[P, Result]:
    """Let `changes` default to False under a runbook's `read`. A dry run would otherwise read empty output there."""

    @wraps(function)
    def task(*arguments: P.args, **keywords: P.kwargs) -> Result:
        if (scope := runbook_scope()) and scope.reads:
            keywords.setdefault("changes", False)
        return function(*arguments, **keywords)

    return task


shell = public(_following_reads(host_shell.shell))

# `nr.run` logs the arguments before it calls a task, so the task itself would be too late to prevent that.
hide_arguments(shell)
