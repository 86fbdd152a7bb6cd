"""Add, remove, replace or repair members to match the inventory.

`nornir-etcd members apply` and `members_apply(nr)` run this file. Put your own task before or after the plan:
`run.on_all_hosts(task=...)`.
"""

import nornir_etcd
from nornir_etcd import Run, runbook
from nornir_etcd.cli import script


@runbook(options_of=nornir_etcd.members_apply)
def members_apply(run: Run) -> None:
    """Add, remove, replace or repair members to match the inventory."""
    run.plan(nornir_etcd.members_apply).apply()


if __name__ == "__main__":
    script(members_apply)
