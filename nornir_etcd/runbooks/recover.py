"""`recover`: rebuild a cluster that has lost its quorum."""

from collections.abc import Iterable
from typing import TYPE_CHECKING, Annotated

from nornir_etcd.runbooks.arguments import Confirm, DryRun, EventListener, Hosts, Option, Overrides, runbook

if TYPE_CHECKING:
    from nornir.core import Nornir
    from nornir.core.inventory import Host

    from nornir_etcd.report.model import Report


@runbook
def recover(
    nr: "Nornir",
    *,
    hosts: Hosts = None,
    overrides: Overrides = None,
    dry_run: DryRun = None,
    lost: Annotated[
        "str | Host | Iterable[str | Host]",
        Option("These hosts are gone for good, or their disks must not be used.", "NAME,...", kind=str),
    ] = (),
    write_again: Annotated[bool, Option("Repeat writes that may not have been committed.")] = False,
    confirm: Confirm = None,
    events: EventListener = None,
) -> "Report":
    """Rebuild a cluster that has lost its quorum for good from the newest disk that is left.

    Loses as little as possible: reads the raft log on every disk that is left, stops all members, brings the newest
    data up to its log on a copy, and starts it as a new cluster. The other hosts join it. The former data is kept. If
    the new cluster does not start, the former state is put back. To continue an interrupted recovery, run the same
    command again.

    If enough members still have their data, start them instead: then nothing is lost.
    """
    from nornir_etcd.checks import SUBJECTS
    from nornir_etcd.plan.desired import Recovery
    from nornir_etcd.run.all_clusters import run_clusters
    from nornir_etcd.run.inventory import host_names
    from nornir_etcd.run.runbook import ROUNDS, Confirmations, Options, Runbook

    rebuild = Runbook("recover", frozenset({"quorum"}), SUBJECTS, ROUNDS, unlisted=True)
    recovery = Recovery(frozenset(host_names(lost, "lost")), write_again)
    confirmations = Confirmations(True, confirm=confirm)
    options = Options(hosts, overrides, dry_run, events, confirmations=confirmations, recovery=recovery)
    return run_clusters(rebuild, nr, options)
