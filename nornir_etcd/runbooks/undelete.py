"""`undelete`: bring back deleted objects of Kubernetes, while the cluster keeps running."""

from collections.abc import Iterable
from datetime import datetime
from pathlib import Path
from typing import TYPE_CHECKING, Annotated

from nornir_etcd.runbooks.arguments import Confirm, DryRun, EventListener, Hosts, Option, Overrides, ReviewedPlan
from nornir_etcd.runbooks.calling import builtin_command, run

if TYPE_CHECKING:
    from nornir.core import Nornir

    from nornir_etcd.report.model import Report


@builtin_command("undelete")
def undelete(
    nr: "Nornir",
    objects: Annotated[
        str | Iterable[str] | None,
        Option(
            "A namespace such as shop, or an object such as secret/db. With --namespace, also a whole resource.",
            "OBJECT",
            kind=list[str] | None,
            python='A namespace such as "shop", an object such as "secret/db", or a list of these. With `namespace`, '
            "also a whole resource. None: only list what was deleted.",
            is_operand=True,
            is_shared=False,
        ),
    ] = None,
    *,
    namespace: Annotated[str, Option("The namespace of the objects.", "NAME", "-n", is_shared=False)] = "",
    hosts: Hosts = None,
    overrides: Overrides = None,
    dry_run: DryRun = None,
    plan: ReviewedPlan = None,
    source: Annotated[
        str | Path | None,
        Option(
            "Only read this backup: its ID, newest, or a snapshot (plain, compressed, in an archive or folder).",
            "BACKUP",
            "--from",
            str | None,
            'Only read this backup: its ID, "newest", or the path of a snapshot.',
            is_shared=False,
        ),
    ] = None,
    at: Annotated[
        str | datetime | None,
        Option(
            "Bring back what existed at this time, such as 2027-01-02T09:30:00Z. Without a zone, it is in UTC.",
            "TIME",
            kind=str | None,
            is_shared=False,
        ),
    ] = None,
    exclude: Annotated[
        str | Iterable[str] | None,
        Option(
            "Skip an object such as rolebinding/guest, or a whole resource. Can be repeated.",
            "OBJECT",
            kind=list[str] | None,
            python='What to skip: an object such as "rolebinding/guest", a whole resource, or a list of these.',
            is_shared=False,
        ),
    ] = None,
    to_folder: Annotated[
        str | Path | None,
        Option("Write the objects as YAML for kubectl, and create nothing.", "DIR", kind=Path | None, is_shared=False),
    ] = None,
    via: Annotated[
        str,
        Option("Use the API server on this host of the inventory. Default: that of a member.", "HOST", is_shared=False),
    ] = "",
    confirm: Confirm = None,
    events: EventListener = None,
) -> "Report":
    """Bring back deleted objects of Kubernetes. The cluster keeps running, and keeps all later writes.

    Takes them from etcd's history and the backups, as they were before their deletion began, and creates them through
    the API. Overwrites nothing. Names what differs or is still missing afterwards, with what to do. If an object is
    refused, run the same command again to continue. Without objects, only lists what was deleted.
    """
    return run(undelete, locals())
