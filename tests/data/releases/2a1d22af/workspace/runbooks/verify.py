"""Check the health and configuration of etcd clusters. Changes nothing.

nornir-etcd run runbooks/verify.py
nornir-etcd run runbooks/verify.py --check cert --output report.json --output report.html || echo "exit code $?"
"""

import nornir_etcd
from nornir_etcd import Run, runbook
from nornir_etcd.cli import script


@runbook(options_of=nornir_etcd.verify)
def verify(run: Run) -> None:
    """Check the health and configuration of etcd clusters. Changes nothing."""
    # Your own task goes here, and its results go into the same report: `run.read(task=...)`, as in kernels.py.

    # This call reads hosts and members once, and runs the checks that `nornir-etcd checks` lists.
    run.verify()


if __name__ == "__main__":
    script(verify)
