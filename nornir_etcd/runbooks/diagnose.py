"""`diagnose`: find out why etcd is slow."""

from datetime import datetime, timedelta
from typing import TYPE_CHECKING, Annotated

from nornir_etcd.runbooks.arguments import EventListener, Hosts, OnExecutor, Option, Overrides, Results, Ssh
from nornir_etcd.runbooks.calling import builtin_command, run

if TYPE_CHECKING:
    from nornir.core import Nornir

    from nornir_etcd.report.model import Report


@builtin_command("diagnose")
def diagnose(
    nr: "Nornir",
    *,
    hosts: Hosts = None,
    overrides: Overrides = None,
    ssh: Ssh = True,
    duration: Annotated[
        float | str | timedelta | None,
        Option("How long to watch, from 5s to 10min. The default is 20s.", "TIME", kind=str | None, is_shared=False),
    ] = None,
    since: Annotated[
        str | timedelta | datetime | None,
        Option(
            "Also look for earlier causes in the logs: 12h, or a time such as 2027-01-02T01:30Z.",
            "TIME",
            kind=str | None,
            is_shared=False,
        ),
    ] = None,
    write: Annotated[
        bool,
        Option("Measure an idle cluster with a few writes a second, to a temporary key.", is_shared=False),
    ] = False,
    executor: OnExecutor = None,
    results: Results = None,
    events: EventListener = None,
) -> "Report":
    """Find out why etcd is slow. Changes nothing.

    Watches all members and hosts, reads their logs, and names the cause: a disk, the network, CPU or memory, a client,
    or etcd's own maintenance. Only --write writes to etcd. Shows the names of keys, never their values.
    """
    return run(diagnose, locals())
