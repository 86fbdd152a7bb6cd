"""Issue missing and expiring certificates and install them on the hosts. No member is restarted.

python runbooks/certs.py --dry-run
python runbooks/certs.py --hosts master-1
"""

import nornir_etcd
from nornir_etcd import Run, runbook
from nornir_etcd.cli import script


@runbook(options_of=nornir_etcd.certs)
def certs(run: Run) -> None:
    """Issue missing and expiring certificates and install them on the hosts. No member is restarted."""
    # Reads the hosts and this machine's folder. A refusal ends the run here, before any change.
    plan = run.plan(nornir_etcd.certs)

    # Locks the cluster, creates a CA if there is none, issues what is missing or due, places it on one host after
    # the other, and checks what each port serves.
    plan.apply()

    # Your own task for afterwards goes here, such as the reload of a proxy: `run.on_all_hosts(task=...)`.


if __name__ == "__main__":
    script(certs)
