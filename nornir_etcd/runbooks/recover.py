"""`recover`: rebuild a cluster that has lost its quorum."""

from collections.abc import Iterable
from typing import TYPE_CHECKING, Annotated

from nornir_etcd.runbooks.argument_values import parse_names
from nornir_etcd.runbooks.arguments import (
    AcceptRevert,
    Confirm,
    DryRun,
    EventListener,
    Hosts,
    Option,
    Overrides,
    ReviewedPlan,
)
from nornir_etcd.runbooks.calling import builtin_command, run
from nornir_etcd.runbooks.membership_options import Keep

if TYPE_CHECKING:
    from nornir.core import Nornir
    from nornir.core.inventory import Host

    from nornir_etcd.report.model import Report


@builtin_command("recover")
def recover(
    nr: "Nornir",
    *,
    hosts: Hosts = None,
    overrides: Overrides = None,
    dry_run: DryRun = None,
    plan: ReviewedPlan = None,
    accept_revert: AcceptRevert = False,
    lost: Annotated[
        "str | Host | Iterable[str | Host]",
        Option(
            "Hosts that are lost, are not ready to join, or whose disks must not be used.",
            "NAME,...",
            kind=str,
            read=parse_names,
        ),
    ] = (),
    keep: Keep = None,
    write_again: Annotated[
        bool, Option("Repeat the last writes in the log, which clients may have seen acknowledged.")
    ] = True,
    accept_loss: Annotated[bool, Option("Recover even if the keys of the v2 API would be lost.")] = False,
    confirm: Confirm = None,
    events: EventListener = None,
) -> "Report":
    """Rebuild a cluster that has permanently lost its quorum.

    Uses the newest disk that is left, to lose as little as possible. Damaged and divergent data is not used. Reads the
    raft log on every disk, prepares all hosts, stops all members, applies the log to a copy of the newest data, and
    starts that copy as a new cluster. The last writes in the log are repeated there, and the other hosts join it. The
    old data is kept. If the new cluster does not start, the previous state is put back. To continue an interrupted
    recovery, run the same command again.

    If enough members still have their data, start them instead: then nothing is lost.
    """
    return run(recover, locals())
