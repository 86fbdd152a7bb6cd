"""The data that all clusters of a run share."""

from collections.abc import Callable, Mapping
from functools import cache
from importlib.metadata import version
from typing import NamedTuple

from nornir_etcd.checks.selection import Selection
from nornir_etcd.engine.backup_ages import StorePool
from nornir_etcd.engine.job_record import JobRecord
from nornir_etcd.engine.options import RunOptions
from nornir_etcd.engine.shared_reading import SharedReading
from nornir_etcd.exceptions import RemoteError
from nornir_etcd.model.cluster import Cluster
from nornir_etcd.report.events import Announcer
from nornir_etcd.report.reviewed_plan import Review


@cache
def tool_and_version() -> str:
    """Return the name and the version of this program."""
    return f"nornir-etcd {version('nornir-etcd')}"


def never_interrupted() -> bool:
    """Return False. This is the `interrupted` callback of a run that cannot be interrupted."""
    return False


class RunContext(NamedTuple):
    """The data that the clusters of one run share: the options, resolved against the inventory and the workspace.

    Attributes:
        name: the name of the command or the runbook, for events, locks and messages.
        options: the options that all commands have in common.
        scope: the names of the hosts that may change.
        dry_run: whether the run only plans.
        templates: the templates of manifests and units, by file name.
        selection: the findings to report.
        refused: the error of each host that has denied access. Each cluster adds its hosts when it ends.
        interrupted: a function that returns True once no further step may start. Call it only if work is left that
            True would prevent, because the run then counts as incomplete.
        changes_hosts: whether the run may change a host. A backup does not.
        stores: the pool of open backup stores.
        surveyed: the result of `Command.surveys`: an additional input for some clusters, by their names.
        clusters: all clusters of the inventory; empty on a worker.
        reviewed: what a reviewed plan allows, by cluster; empty without such a plan.
        salt: the salt of the digests in a plan: that of the reviewed plan, or a new one in a dry run; otherwise empty.
        id: a random value that identifies the run in the hosts' history.
        shared: the reading that the parts of a job share on one cluster; None for a single command.
        job: the record that the parts of a job share on one cluster; None for a single command.
    """

    name: str
    options: RunOptions
    scope: frozenset[str]
    dry_run: bool
    templates: Mapping[str, str]
    selection: Selection
    refused: dict[str, RemoteError]
    interrupted: Callable[[], bool] = never_interrupted
    changes_hosts: bool = False
    stores: StorePool | None = None
    surveyed: Mapping[str, object] = {}
    clusters: tuple[Cluster, ...] = ()
    reviewed: Mapping[str, Review] = {}
    salt: str = ""
    id: str = ""
    shared: SharedReading | None = None
    job: JobRecord | None = None

    def announcer(self, cluster: Cluster) -> Announcer:
        """Return the function that sends the progress events of a cluster."""
        return Announcer(self.options.events, self.name, cluster.name)
