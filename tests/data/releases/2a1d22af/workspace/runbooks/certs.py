"""Issue missing and expiring certificates and install them on the hosts. No member is restarted.

nornir-etcd run runbooks/certs.py --dry-run
nornir-etcd run runbooks/certs.py --hosts master-1
"""

import nornir_etcd
from nornir_etcd import Run, runbook
from nornir_etcd.cli import script


@runbook(options_of=nornir_etcd.certs)
def certs(run: Run) -> None:
    """Issue missing and expiring certificates and install them on the hosts. No member is restarted."""
    # This call reads the certificates on the hosts and in the workspace. A refusal ends the run here, before any
    # change.
    plan = run.plan(nornir_etcd.certs)

    # This call locks the cluster, creates a CA if there is none, and issues the certificates that are missing or due.
    # It installs them on one host at a time, and checks that each port serves the new certificate.
    plan.apply()

    # Your own task for afterwards goes here, such as the reload of a proxy: `run.on_all_hosts(task=...)`.


if __name__ == "__main__":
    script(certs)
