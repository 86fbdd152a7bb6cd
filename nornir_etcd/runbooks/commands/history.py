"""`history`: the runs that have changed the clusters, from the records on their hosts."""

from collections.abc import Iterable, Mapping, Sequence

from nornir.core import Nornir

from nornir_etcd.engine.inventory import check_selection, clusters_in, host_names, whole_inventory
from nornir_etcd.engine.isolation import isolated_nornir
from nornir_etcd.engine.machines import MAX_PARALLEL_CLUSTERS
from nornir_etcd.exceptions import InventoryError, argument
from nornir_etcd.model.cluster import Cluster
from nornir_etcd.model.history import PastRun
from nornir_etcd.observe.history import observe_history
from nornir_etcd.report.figures import plural
from nornir_etcd.report.table import Table
from nornir_etcd.util.threads import ThreadPool

COLUMNS = (
    "started_at",
    "finished_at",
    "cluster",
    "user",
    "machine",
    "command",
    "commit",
    "dirty",
    "reviewed",
    "outcome",
    "changes",
)
_COMMIT_CHARACTERS = 10


class RunHistory(Table):
    """The runs that have changed clusters, the newest last: a row for each run and cluster.

    Attributes:
        errors: why hosts could not be read, one line each.
        unread: the clusters of which no host could be read.
    """

    def __init__(self, runs: Sequence[PastRun], last: int | None, errors: Iterable[str], unread: Iterable[str]) -> None:
        self.errors = list(errors)
        self.unread = list(unread)
        shown = runs[-last:] if last else runs
        title = plural(len(runs), "run") if len(shown) == len(runs) else f"the last {len(shown)} of {len(runs)} runs"
        if self.errors:
            title += f"; {plural(len(self.errors), 'host')} could not be read"
        hidden = {"finished_at", "reviewed"} | (
            {"cluster"} if len({run.first.cluster for run in shown}) == 1 else set()
        )
        columns = [column for column in COLUMNS if column not in hidden]
        super().__init__(f"history: {title}", COLUMNS, map(_row, shown), columns)


def _row(run: PastRun) -> tuple[object, ...]:
    first = run.first
    actions: dict[tuple[str, ...], list[str]] = {}
    for action, hosts in run.changes.items():
        actions.setdefault(hosts, []).append(action)
    changes = (" on ".join(filter(None, (", ".join(names), ", ".join(hosts)))) for hosts, names in actions.items())
    return (
        first.at,
        None if run.outcome == "begun" else run.last_at,
        first.cluster,
        first.user,
        first.machine,
        first.command,
        first.commit[:_COMMIT_CHARACTERS] or None,
        first.dirty,
        first.reviewed,
        run.outcome,
        "; ".join(changes),
    )


def history(
    nr: Nornir, *, hosts: object = None, last: int | None = None, overrides: Mapping[str, str] | None = None
) -> RunHistory:
    """Return the runs that have changed the clusters, from any copy of the workspace. Changes nothing.

    A run that was killed, or still runs, has the outcome `begun`.

    Args:
        nr: Nornir with the inventory; if it is filtered, its hosts select the clusters.
        hosts: hosts whose clusters are selected, as for `verify`. None: all.
        last: how many of the newest runs to return. None: all that the hosts have kept.
        overrides: variables that override the inventory, by name.

    Returns:
        The table. It includes errors on hosts, which are not raised.

    Raises:
        InventoryError: an argument is wrong, or the inventory has problems.
    """
    if last is not None and last < 1:
        raise InventoryError(f"{argument('last')}: expected a number above 0, found {last!r}")
    inventory = whole_inventory(nr)
    clusters, _ = clusters_in(inventory, overrides)
    selection = set(nr.inventory.hosts if hosts is None else host_names(hosts))
    if hosts is not None:
        check_selection(inventory, host_names(hosts))
    selected = [cluster for cluster in clusters if selection & {host.name for host in cluster.hosts}]

    def read(cluster: Cluster) -> tuple[list[PastRun], list[str]]:
        names = [member.name for member in cluster.members]
        with isolated_nornir(nr, [inventory.hosts[name] for name in names]) as limited:
            return observe_history(limited, cluster, names)

    with ThreadPool(max_workers=MAX_PARALLEL_CLUSTERS, thread_name_prefix="history") as pool:
        results = dict(zip((cluster.name for cluster in selected), pool.map(read, selected), strict=True))
    runs = sorted((run for found, _ in results.values() for run in found), key=lambda run: run.first.at)
    unread = (cluster.name for cluster in selected if len(results[cluster.name][1]) == len(cluster.members))
    return RunHistory(runs, last, (error for _, errors in results.values() for error in errors), unread)
