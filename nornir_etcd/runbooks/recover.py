"""`recover`: rebuild a cluster that has lost its quorum."""

from collections.abc import Iterable
from functools import partial
from typing import TYPE_CHECKING, Annotated

from nornir_etcd.runbooks.arguments import Confirm, DryRun, EventListener, Hosts, Option, Overrides
from nornir_etcd.runbooks.calling import command

if TYPE_CHECKING:
    from nornir.core import Nornir
    from nornir.core.inventory import Host

    from nornir_etcd.engine.command import Command


@command
def recover(
    nr: "Nornir",
    *,
    hosts: Hosts = None,
    overrides: Overrides = None,
    dry_run: DryRun = None,
    lost: Annotated[
        "str | Host | Iterable[str | Host]",
        Option("Hosts that are permanently lost, or whose disks must not be used.", "NAME,...", kind=str),
    ] = (),
    write_again: Annotated[bool, Option("Repeat writes that may not have been committed.")] = False,
    confirm: Confirm = None,
    events: EventListener = None,
) -> "Command":
    """Rebuild a cluster that has permanently lost its quorum.

    Uses the newest disk that is left, to lose as little as possible. Reads the raft log on every disk, stops all
    members, applies the log to a copy of the newest data, and starts that copy as a new cluster. The other hosts join
    it. The old data is kept. If the new cluster does not start, the previous state is put back. To continue an
    interrupted recovery, run the same command again.

    If enough members still have their data, start them instead: then nothing is lost.
    """
    from nornir_etcd.checks import SUBJECTS
    from nornir_etcd.engine.command import Command, Locks
    from nornir_etcd.engine.inventory import host_names
    from nornir_etcd.engine.preflight import Preflight
    from nornir_etcd.plan import guards
    from nornir_etcd.plan.access import access_refusal
    from nornir_etcd.plan.data.recovery import Recovery, plan_recovery
    from nornir_etcd.plan.instructions.data import recover_quorum
    from nornir_etcd.plan.planner import MANY_ROUNDS, Planner
    from nornir_etcd.runbooks.commands.recover import raft_logs

    return Command(
        "recover",
        implies={"accept_no_margin": True},  # the new cluster grows from one member
        inputs=(Recovery(frozenset(host_names(lost, "lost")), write_again),),
        hosts="with former",
        deep="always",
        reads=(raft_logs,),
        plans=Planner(
            refuses=(
                guards.unknown_start,
                guards.only_endpoints,
                guards.differing_lists,
                guards.unfinished_restore,
                guards.newer_data,
            ),
            decides=plan_recovery,
            needs_hosts=False,
            covers_cluster=True,
            rounds=MANY_ROUNDS,
        ),
        preflight=Preflight(access=partial(access_refusal, replaces_data=True)),
        locks=Locks(respects_hold=False),
        checks=SUBJECTS,
        instead=recover_quorum,
    )
