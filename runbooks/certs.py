"""Issue the certificates that are missing, due or flawed, and install them.

`nornir-etcd certs`, `certs renew`, `nightly` and their functions run this file. Put your own task between any two:
`run.on_all_hosts(task=...)`. `plan.steps` is empty if nothing is due.
"""

import nornir_etcd
from nornir_etcd import Run, runbook
from nornir_etcd.cli import script
from nornir_etcd.tasks import (
    check_certificates,
    create_ca,
    issue_apiserver,
    issue_certificate,
    issue_client,
    place_apiserver_files,
    place_files,
    restart_member,
)


@runbook(options_of=nornir_etcd.certs)
def certs(run: Run) -> None:
    """Issue the certificates that are missing, due or flawed, and install them."""
    plan = run.plan(nornir_etcd.certs)  # Each task below runs only where this plan needs it.

    # Sign on this machine: for nornir-etcd itself, for each member, and for each API server.
    plan.apply(create_ca)
    plan.apply(issue_client)
    plan.apply(issue_certificate)
    plan.apply(issue_apiserver)

    # Install on one host at a time. A running member must serve its new certificate before the next one gets it.
    plan.apply(place_files)
    plan.apply(place_apiserver_files)

    # Members only restart if their CA had expired, and if you confirm that.
    plan.apply(restart_member)

    plan.apply(check_certificates)


if __name__ == "__main__":
    script(certs)
