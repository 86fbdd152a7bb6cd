"""Check the health and configuration of etcd clusters. Changes nothing.

`nornir-etcd verify` and `verify(nr)` run this file. Put your own task between any two: `run.read(task=...)`, as in
kernels.py. Its results go into the same report. `nornir-etcd checks` lists each check.
"""

import nornir_etcd
from nornir_etcd import Run, runbook
from nornir_etcd.cli import script
from nornir_etcd.readings import read_backups, read_cluster, read_encryption
from nornir_etcd.tasks import check_certificates, check_data, check_deployment, check_hosts, check_members


@runbook(options_of=nornir_etcd.verify)
def verify(run: Run) -> None:
    """Check the health and configuration of etcd clusters. Changes nothing."""
    plan = run.plan(nornir_etcd.verify)

    # Read the backup store, all hosts and members at once, and how the API servers encrypt Secrets.
    plan.apply(read_backups)
    plan.apply(read_cluster)
    plan.apply(read_encryption)

    # Judge what was read. A finding does not end the run.
    plan.apply(check_hosts)
    plan.apply(check_deployment)
    plan.apply(check_members)
    plan.apply(check_certificates)
    plan.apply(check_data)


if __name__ == "__main__":
    script(verify)
