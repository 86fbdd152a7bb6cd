"""The last lines of a member's log, for scripts and notebooks."""

from nornir.core import Nornir
from nornir.core.inventory import Host

from nornir_etcd.engine.inventory import clusters_in, host_names, whole_inventory
from nornir_etcd.engine.isolation import isolated_nornir
from nornir_etcd.etcd.log_entries import fold_repeats, parse_log
from nornir_etcd.exceptions import InventoryError
from nornir_etcd.model.cluster import Cluster
from nornir_etcd.observe.logs import read_last_lines
from nornir_etcd.observe.parallel import run_on_hosts
from nornir_etcd.report.figures import plural
from nornir_etcd.report.model import Finding
from nornir_etcd.report.table import Table
from nornir_etcd.unknown import Unknown

COLUMNS = ("time", "level", "count", "message", "error", "details")


class MemberLog(Table):
    """The end of a member's log: a row for each message, with its last time and how often it was logged.

    Attributes:
        member: the name of the member's host.
        lines: the lines that were read, as etcd wrote them.
        error: why the log could not be read; empty if it was.
    """

    def __init__(self, member: str, lines: list[str] | Unknown, last: int, reason: str = "") -> None:
        self.member = member
        self.lines, self.error = ([], lines.reason) if isinstance(lines, Unknown) else (lines, "")
        messages = fold_repeats(parse_log(self.lines))[-last:]
        rows = [
            (entry.time, entry.level, count, entry.message, entry.error, entry.details) for entry, count in messages
        ]
        read = f"the last {plural(len(rows), 'distinct message')} in {plural(len(self.lines), 'line')}"
        super().__init__(self.error or f"log of {member}{reason}: {read}", COLUMNS, rows, COLUMNS[:-1])


def member_log(nr: Nornir, member: str | Host | Finding, *, last: int = 15) -> MemberLog:
    """Return the end of a member's log, even if its etcd has crashed. Changes nothing.

    Args:
        nr: Nornir with the inventory.
        member: a host or its name, or a finding. If the finding is about the whole cluster, or if its member's log
            cannot be read, the result is the log of another member.
        last: the number of distinct messages to return.

    Returns:
        The log. It includes an error on the host, which is not raised.

    Raises:
        InventoryError: there is no such member, or the inventory has problems.
    """
    if last < 1:
        raise InventoryError(f"last: expected a number above 0, found {last!r}")
    inventory = whole_inventory(nr)
    if isinstance(member, Finding):
        subject = member.raised_on or member.subject
    else:
        subject = ",".join(host_names(member, "member"))
    cluster = _cluster_of(subject, clusters_in(inventory)[0], or_cluster=isinstance(member, Finding))
    names = [subject]
    if isinstance(member, Finding):
        itself = [host.name for host in cluster.hosts if host.name == subject]
        peers = [host.name for host in cluster.members if host.name != subject]
        names = [*peers, *itself] if member.code == "host.unreachable" else [*itself, *peers]
    failed = []
    for name in names:
        with isolated_nornir(nr, [inventory.hosts[name]]) as alone:
            lines = run_on_hosts(alone, read_last_lines, cluster=cluster)[name]
        if not isinstance(lines, Unknown):
            return MemberLog(name, lines, last, "" if subject in (name, cluster.name) else f", a peer of {subject}")
        failed.append(MemberLog(name, lines, last))
    return failed[0]


def _cluster_of(name: str, clusters: tuple[Cluster, ...], *, or_cluster: bool) -> Cluster:
    """Return the cluster that has a host of this name. With `or_cluster`, the cluster's own name matches too."""
    by_name = {cluster.name: cluster for cluster in clusters if or_cluster}
    by_host = {host.name: cluster for cluster in clusters for host in cluster.hosts}
    if (cluster := by_host.get(name) or by_name.get(name)) is None:
        raise InventoryError(f"member: expected one of {', '.join(by_host)}, found {name or 'none'}")
    return cluster
