"""Create or update etcd clusters to match the inventory.

nornir-etcd run runbooks/deploy.py --dry-run
nornir-etcd run runbooks/deploy.py --filter deploy_name=example --output report.json
"""

import nornir_etcd
from nornir_etcd import Run, runbook
from nornir_etcd.cli import script


@runbook(options_of=nornir_etcd.deploy)
def deploy(run: Run) -> None:
    """Create or update etcd clusters to match the inventory."""
    # This call compares the hosts with the inventory. A refusal ends the run here, before any change.
    plan = run.plan(nornir_etcd.deploy)

    # The loop first locks the cluster, issues certificates, pulls the image and starts new members. Then it yields each
    # running member whose settings differ, the leader last.
    for member in plan.one_at_a_time():
        # Your own task before the restart goes here: `member.run(task=...)`.
        member.apply()  # runs the safety checks, restarts the member and waits; rolls back if it does not start
        # Your own task after the restart goes here.

    # When the loop has ended, new hosts have joined and all checks have run.


if __name__ == "__main__":
    script(deploy)
