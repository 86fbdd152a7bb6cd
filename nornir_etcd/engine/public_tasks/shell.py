"""The public `shell`. It is apart from `steps`, so that a runbook that only reads loads none of those."""

from nornir_etcd.apply.hosts import shell as host_shell
from nornir_etcd.engine.log import hide_arguments
from nornir_etcd.engine.public_tasks.dry_run import public

shell = public(host_shell.shell)

# `nr.run` logs the arguments before it calls a task, so the task itself would be too late to prevent that.
hide_arguments(shell)
