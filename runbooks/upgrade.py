"""Upgrade etcd one member at a time, without losing quorum.

`nornir-etcd upgrade` and `upgrade(nr)` run this file. Put your own task between any two: `run.on_all_hosts(task=...)`,
or `member.run(task=...)` in the loop. Try it with `nornir-etcd upgrade --to 3.6.18-0 --dry-run`.
"""

import nornir_etcd
from nornir_etcd import Run, runbook
from nornir_etcd.cli import script
from nornir_etcd.tasks import check_cluster, move_leader, pull_image, rehearse_upgrade, save_backup, upgrade_member


@runbook(options_of=nornir_etcd.upgrade)
def upgrade(run: Run) -> None:
    """Upgrade etcd one member at a time, without losing quorum."""
    plan = run.plan(nornir_etcd.upgrade)  # This refuses an unsafe upgrade, before any change.

    # Prepare while all members keep running. The rehearsal starts the new release on a copy of each member's data.
    plan.apply(pull_image)
    plan.apply(save_backup)
    plan.apply(rehearse_upgrade)

    # Upgrade the leader last. A member that does not start is rolled back, if etcd allows it.
    for member in plan.one_at_a_time():
        member.apply(move_leader)
        member.apply(upgrade_member)

    plan.apply(check_cluster)


if __name__ == "__main__":
    script(upgrade)
