"""Create or update etcd clusters to match the inventory.

`nornir-etcd deploy` and `deploy(nr)` run this file. Put your own task between any two: `run.on_all_hosts(task=...)`,
or `member.run(task=...)` in the loop. Try it with `nornir-etcd deploy --dry-run`.
"""

import nornir_etcd
from nornir_etcd import Run, runbook
from nornir_etcd.cli import script
from nornir_etcd.tasks import (
    await_member,
    check_cluster,
    create_ca,
    issue_apiserver,
    issue_certificate,
    issue_client,
    join_member,
    move_leader,
    place_apiserver_files,
    place_files,
    promote_member,
    pull_image,
    replace_manifest,
    write_manifest,
)


@runbook(options_of=nornir_etcd.deploy)
def deploy(run: Run) -> None:
    """Create or update etcd clusters to match the inventory."""
    plan = run.plan(nornir_etcd.deploy)  # Each task below runs only where this plan needs it.

    # Sign the certificates on this machine.
    plan.apply(create_ca)
    plan.apply(issue_client)
    plan.apply(issue_certificate)
    plan.apply(issue_apiserver)

    # Prepare the hosts.
    plan.apply(pull_image)
    plan.apply(place_files)
    plan.apply(place_apiserver_files)

    # Start the members that do not run, such as those of a new cluster, and finish an interrupted join.
    plan.apply(write_manifest)
    plan.apply(await_member)
    plan.apply(promote_member)

    # Restart the members whose settings differ, the leader last.
    for member in plan.one_at_a_time():
        member.apply(move_leader)
        member.apply(replace_manifest)

    # Add the hosts that are new to a running cluster, one at a time.
    plan.apply(join_member)

    plan.apply(check_cluster)


if __name__ == "__main__":
    script(deploy)
