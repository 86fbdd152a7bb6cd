"""`verify`: check clusters. Changes nothing."""

from collections.abc import Sequence
from typing import TYPE_CHECKING, Annotated, Literal

from nornir_etcd.runbooks.argument_values import lower_case, parse_words
from nornir_etcd.runbooks.arguments import Builtin, EventListener, Hosts, OnExecutor, Option, Overrides, Results, Ssh
from nornir_etcd.runbooks.calling import builtin_command, run

if TYPE_CHECKING:
    from nornir.core import Nornir

    from nornir_etcd.report.model import Report


@builtin_command("verify", files={"verify.py": "verify"})
def verify(
    nr: "Nornir",
    *,
    hosts: Hosts = None,
    overrides: Overrides = None,
    ssh: Ssh = True,
    check: Annotated[
        str | Sequence[str],
        Option(
            "Run only these checks, such as cert, cert.* or cis. Repeatable.",
            "PATTERN",
            kind=list[str] | None,
            read=parse_words,
        ),
    ] = (),
    skip: Annotated[
        str | Sequence[str],
        Option("Skip these checks. Repeatable.", "PATTERN", kind=list[str] | None, read=parse_words),
    ] = (),
    min_severity: Annotated[
        Literal["warning", "critical"] | None,
        Option(
            "Hide less severe findings, except unknown ones. Metrics keep all.",
            "warning|critical",
            kind=str | None,
            read=lower_case,
        ),
    ] = None,
    last: Annotated[
        "Report | None", Option("", python="An earlier report. The disks are then measured from that run to this one.")
    ] = None,
    builtin: Builtin = False,
    executor: OnExecutor = None,
    results: Results = None,
    events: EventListener = None,
) -> "Report":
    """Check the health and configuration of etcd clusters. Changes nothing.

    Always checks whole clusters: --hosts and --filter select the clusters of these hosts.
    """
    return run(verify, locals())
