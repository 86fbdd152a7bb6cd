"""Upgrade etcd one member at a time, without losing quorum.

nornir-etcd run runbooks/upgrade.py --to 3.6.17-0 --dry-run
nornir-etcd run runbooks/upgrade.py --to 3.6.17-0 --pause
"""

import nornir_etcd
from nornir_etcd import Run, runbook
from nornir_etcd.cli import script


@runbook(options_of=nornir_etcd.upgrade)
def upgrade(run: Run) -> None:
    """Upgrade etcd one member at a time, without losing quorum."""
    # This call checks the upgrade path, the members and their data. A refusal ends the run here, before any change.
    plan = run.plan(nornir_etcd.upgrade)

    # The loop first locks the cluster, pulls the image, saves a backup, and starts the new release on a copy of each
    # member's data. Then it yields each member, the leader last.
    for member in plan.one_at_a_time():
        # Your own task before the restart goes here: `member.run(task=...)`.
        member.apply()  # runs the safety checks, upgrades the member and waits; rolls back a failure if etcd allows
        # Your own task after the restart goes here.

    # When the loop has ended, all checks have run.


if __name__ == "__main__":
    script(upgrade)
