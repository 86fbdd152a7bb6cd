"""Decides what it means that a cluster's hosts have no etcd: the cluster does not exist yet, or it is lost.

The hosts look the same in both cases, but the remedies are opposites: `deploy` starts an empty cluster, and `restore`
brings the data back. Only the controller knows the difference. A cluster has existed if it has backups, or if the
inventory describes one that another tool built. It may have existed if the controller has issued certificates that the
hosts lack, although a first `deploy` that failed early leaves the same trace.

If the inventory has all members as absent, the cluster is retired instead.
"""

from collections.abc import Container, Sequence

from nornir_etcd.model.fault import Fault
from nornir_etcd.model.lineage import NewestBackups
from nornir_etcd.model.member_state import MemberState
from nornir_etcd.model.paths import CA, CERTIFICATE, KEY
from nornir_etcd.model.refusal import Refusal
from nornir_etcd.model.state import ClusterState
from nornir_etcd.plan.apiserver.reliance import etcd_files_in_use
from nornir_etcd.plan.deployment.origin import origin_refusals
from nornir_etcd.plan.members.retired_data import retired_folders
from nornir_etcd.plan.mounts import unmounted_data
from nornir_etcd.unknown import Maybe, Unknown

NO_CLUSTER_CODES = ("quorum.none", "etcd.unreachable", "recover.no_data")
"""The codes with which commands refuse because they find no cluster to work on."""
_DEPLOY = "run `nornir-etcd deploy`"
_RESTORE = "run `nornir-etcd restore`"
_FIND_BACKUPS = f"set etcd_backup_store to its backups, and {_RESTORE}"
_FROM_RETIRED_DATA = (
    f"{_FIND_BACKUPS}; if it has none, copy member/snap/db from the retired data to this machine, and pass it to "
    "`nornir-etcd restore --file`; to start empty, run `nornir-etcd deploy --accept-empty`"
)


def empty_members(state: ClusterState) -> list[MemberState]:
    """Return the members whose hosts could be read, if there is no sign of etcd on any host; otherwise none."""
    if any(host.status or True in (host.endpoint.client_port, host.endpoint.peer_port) for host in state.hosts):
        return []
    retired = retired_folders(state)
    readable = [host for host in state.hosts if host.host.error is None]
    if not all(_is_empty(host, is_retired_host=host.name in retired) for host in readable) or origin_refusals(state):
        return []
    return [member for member in state.members if member.host.error is None]


def _is_empty(member: MemberState, *, is_retired_host: bool) -> bool:
    """Return whether a host certainly has no member, no data that was set aside, and no unmounted data disk.

    What a retirement leaves does not count: the retired data, and an exited container until the kubelet removes it.
    """
    data = member.data
    if isinstance(data, Unknown) or data.state not in {"absent", "empty", "guard"}:
        return False
    if data.restored or data.replaced or (data.former and not is_retired_host):
        return False
    lacks_container = member.host.container is None or (is_retired_host and member.host.is_idle)
    return member.lacks_definition and lacks_container and unmounted_data(member) is None


def absence(state: ClusterState, backups: Maybe[NewestBackups] | None, issued: Container[str]) -> Fault | None:
    """Return the one problem of a cluster whose hosts have no etcd, with its remedy; None for any other cluster.

    Args:
        state: the cluster's state.
        backups: the newest backups in its store.
        issued: the hosts for which the controller has a certificate.
    """
    empty = empty_members(state)
    if not empty:
        return None
    restore = restore_remedy(state, backups)
    lacks_issued = any(member.name in issued and member.host.lacks(member.paths.certificate) for member in empty)
    if len(empty) < len(state.members):
        return _partial_absence(
            state, empty, may_have_existed=bool(restore) or lacks_issued or not state.cluster.managed
        )
    retired = retired_folders(state)
    if restore or (retired and state.cluster.managed):
        problem = "no host has etcd, and only retired data is left" if retired else "no host has etcd or its data"
        return Fault(problem, restore or _FROM_RETIRED_DATA)
    if not state.cluster.managed:
        remedy = f"check the addresses and paths in the inventory; if the cluster is lost, {_FIND_BACKUPS}"
        return Fault("no host has the etcd that the inventory describes", remedy)
    if lacks_issued:
        return Fault(
            "no host has etcd or its data", f"if the cluster had data, {_FIND_BACKUPS}; if it is new, {_DEPLOY}"
        )
    return Fault("the cluster is not deployed yet", _DEPLOY)


def _partial_absence(state: ClusterState, empty: Sequence[MemberState], *, may_have_existed: bool) -> Fault | None:
    """Return the problem if some hosts cannot be read, and all others have no etcd."""
    names = ", ".join(member.name for member in empty)
    unread = [member.name for member in state.members if member.host.error is not None]
    if not may_have_existed:
        return Fault(f"nothing is deployed on {names}", f"when all hosts answer, {_DEPLOY}")
    if len(unread) >= state.cluster.quorum:  # These hosts may still run the cluster.
        return None
    remedy = (
        f"{', '.join(unread)} may have the only data: when all hosts answer, run `nornir-etcd verify`; "
        f"only if that data is gone for good, replace the hosts that do not answer, and {_RESTORE}"
    )
    return Fault(f"there is neither etcd nor data on {names}", remedy)


def restore_remedy(state: ClusterState, backups: Maybe[NewestBackups] | None) -> str:
    """Return how a cluster without data gets it back from its backups; empty if it certainly has none."""
    restore = _RESTORE
    # A restore starts the members with the files of the tool that built the cluster.
    if not state.cluster.managed:
        take_over = "set etcd_preset to cfssl and remove that tool's paths from the inventory"
        restore = f"build the cluster again with the tool that built it, or {take_over}; then {restore}"
    if isinstance(backups, Unknown):
        repair = f"if the cluster had data, repair the store of its backups ({backups.reason}) and {restore}"
        return f"{repair}; only if it is new, run `nornir-etcd deploy --accept-empty`"
    return f"{restore}: the cluster has backups" if backups is not None and backups.begun else ""


def refusals_for_absence(refusals: Sequence[Refusal], fault: Fault, cluster: str) -> tuple[Refusal, ...]:
    """Return one refusal with `fault` if a command has found no cluster. Its other refusals do not matter then."""
    for refusal in refusals:
        if refusal.code in NO_CLUSTER_CODES:
            return (fault.refusal(refusal.code, cluster),)
    return tuple(refusals)


def has_remains(member: MemberState) -> bool:
    """Whether a host still has a member or its files. If the host was not read, only an answer of etcd counts."""
    if member.host.error is not None:
        return member.status is not None or member.endpoint.client_port is True
    paths = member.paths
    unused = () if paths.foreign else {CERTIFICATE, KEY, CA} - etcd_files_in_use(member)
    has_definition = member.has_definition or member.is_stopped
    has_files = has_definition or any(member.host.has(f"{paths.etcd}/{name}") for name in unused)
    return (
        has_files
        or is_running(member)
        or isinstance(member.data, Unknown)
        or member.data.state not in {"absent", "empty"}
    )


def is_retired(state: ClusterState) -> bool:
    """Whether all members are absent, and nothing shows that one is left."""
    return state.cluster.is_retiring and not any(map(has_remains, state.members))


def is_running(member: MemberState) -> bool:
    """Whether the host shows a running etcd."""
    return member.host.container is not None and member.host.container.running
