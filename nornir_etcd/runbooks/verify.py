"""`verify`: check clusters. Changes nothing."""

from collections.abc import Sequence
from typing import TYPE_CHECKING, Annotated, Literal

from nornir_etcd.engine.options import FindingFilter, FleetOptions, RunOptions
from nornir_etcd.runbooks.arguments import EventListener, Hosts, OnExecutor, Option, Overrides, Results, Ssh
from nornir_etcd.runbooks.calling import builtin_command, run

if TYPE_CHECKING:
    from nornir.core import Nornir

    from nornir_etcd.report.model import Report


@builtin_command
def verify(
    nr: "Nornir",
    *,
    hosts: Hosts = None,
    overrides: Overrides = None,
    ssh: Ssh = True,
    check: Annotated[
        str | Sequence[str],
        Option("Run only these checks, such as cert, cert.* or cis. Repeatable.", "PATTERN", kind=list[str] | None),
    ] = (),
    skip: Annotated[
        str | Sequence[str], Option("Skip these checks. Repeatable.", "PATTERN", kind=list[str] | None)
    ] = (),
    min_severity: Annotated[
        Literal["warning", "critical"] | None,
        Option(
            "Hide less severe findings, except unknown ones. Metrics keep all.", "warning|critical", kind=str | None
        ),
    ] = None,
    last: Annotated[
        "Report | None", Option("", python="An earlier report. The disks are then measured from that run to this one.")
    ] = None,
    executor: OnExecutor = None,
    results: Results = None,
    events: EventListener = None,
) -> "Report":
    """Check the health and configuration of etcd clusters. Changes nothing.

    Always checks whole clusters: --hosts and --filter select the clusters of these hosts.
    """
    from nornir_etcd.runbooks.commands.verify import verify_command  # noqa: PLC0415 - loads Nornir

    command = verify_command(last=last)
    options = RunOptions(
        hosts=hosts,
        overrides=overrides,
        ssh=ssh,
        events=events,
        findings=FindingFilter(check=check, skip=skip, min_severity=min_severity),
        fleet=FleetOptions(executor=executor, results=results),
    )
    return run(command, nr, options)
