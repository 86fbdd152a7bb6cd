"""What all clusters of a run share."""

from collections.abc import Callable, Mapping
from functools import cache
from importlib.metadata import version
from typing import NamedTuple

from nornir_etcd.checks.selection import Selection
from nornir_etcd.engine.backup_ages import IdleStores
from nornir_etcd.engine.options import Options
from nornir_etcd.exceptions import RemoteError
from nornir_etcd.model.cluster import Cluster
from nornir_etcd.report.events import Announcer


@cache
def tool() -> str:
    """Return the name and the version of this program."""
    return f"nornir-etcd {version('nornir-etcd')}"


def never() -> bool:
    """Return False: nothing interrupts."""
    return False


class RunContext(NamedTuple):
    """The data that the clusters of one run share.

    Attributes:
        name: of the command or the runbook, for events, locks and messages.
        options: those that every command may have.
        scope: the hosts that may change.
        dry_run: whether it only plans.
        templates: of manifests and units, by file name.
        selection: the findings to report.
        refused: why hosts refuse the operator, as the clusters find out.
        interrupted: whether no further step may start.
        changes_hosts: whether it may change a host. A backup does not.
        stores: of backups.
        surveyed: one more input for some clusters, by their names: see `Command.surveys`.
        clusters: all clusters of the inventory; empty on a worker.
    """

    name: str
    options: Options
    scope: frozenset[str]
    dry_run: bool
    templates: Mapping[str, str]
    selection: Selection
    refused: dict[str, RemoteError]
    interrupted: Callable[[], bool] = never
    changes_hosts: bool = False
    stores: IdleStores | None = None
    surveyed: Mapping[str, object] = {}
    clusters: tuple[Cluster, ...] = ()

    def announcer(self, cluster: Cluster) -> Announcer:
        """Return the function that reports the stages of a cluster's run."""
        return Announcer(self.options.events, self.name, cluster.name)
