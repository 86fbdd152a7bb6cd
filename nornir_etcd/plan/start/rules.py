"""Checks the next start in every deploy mode: the member's data, its peer URL, and missing or unusable files."""

from __future__ import annotations

import posixpath
import re
from typing import TYPE_CHECKING

from nornir_etcd.deployment.files.arguments import HiddenFlagsError
from nornir_etcd.etcd.flags import is_on
from nornir_etcd.etcd.urls import host_in, urls_in
from nornir_etcd.etcd.versions import version_or_none
from nornir_etcd.model.definition import command_flags
from nornir_etcd.model.fault import Fault
from nornir_etcd.model.host_paths import with_host_paths
from nornir_etcd.model.start import LastStart
from nornir_etcd.plan.start.next_start import NextStart
from nornir_etcd.settings.addresses import is_loopback
from nornir_etcd.unknown import Unknown

if TYPE_CHECKING:
    from collections.abc import Iterator, Sequence

    from nornir_etcd.model.member_state import MemberState
    from nornir_etcd.model.state import ClusterState

FORCE_FLAG = "force-new-cluster"
KEPT_WAL_FILES = 5  # the default of --max-wals
_FORCED_IN_A_SCRIPT = rf"""(?m)^[^#\n]*(?:-{FORCE_FLAG}(?!=["']?[0fF$])|ETCD_FORCE_NEW_CLUSTER=["']?[1tT])"""


def force_new_cluster_fault(member: MemberState, state: ClusterState, planned: str = "") -> Fault | None:
    """Return a fault if a member would start with --force-new-cluster, even if it is down now.

    The flag acts at every start, and not only at the first one after a rescue (etcd#8169, etcd#14009).
    """
    if len(state.members) == 1 and len(state.listed) <= 1:
        return None
    last = member.host.last_start
    reload = ", and run `systemctl daemon-reload`" if member.deploy_mode.unit else ""
    problem = f"it would start with --{FORCE_FLAG}, which removes all other members"
    if _is_forced(member, planned):
        parts = member.deploy_mode.parts(planned or member.active_definition or "", member.starting_file)
        paths = [path for path, content in parts.items() if re.search("(?im)^[^#\n]*force.new.cluster", content)]
        place = " and ".join(paths) or member.flag("config-file")
        if not place:
            return Fault(problem, "remove that flag from what starts etcd, and only then restart it")
        return Fault(problem, f"first remove that flag from {place}{reload}")
    is_stale = (
        isinstance(last, LastStart) and last.rows.first("forced") and last.rows.first("NeedDaemonReload") == "yes"
    )
    if is_stale and not planned:
        return Fault(problem, "systemd still has the former unit: run `systemctl daemon-reload` on the host")
    return None


def _is_forced(member: MemberState, planned: str) -> bool:
    text = planned or member.active_definition or ""
    try:
        return is_on(command_flags(text), FORCE_FLAG)
    except ValueError:
        last = member.host.last_start
        flags = NextStart(member, last, planned).flags if isinstance(last, LastStart) else {}
    return is_on(flags, FORCE_FLAG) if flags else bool(re.search(_FORCED_IN_A_SCRIPT, text))


def incompatible_release_fault(member: MemberState, release: str) -> Fault | None:
    """Return a fault if `release` may not start on the data that the running release has written.

    See mustDetectDowngrade in server/etcdserver/api/membership/downgrade.go. An older patch release may lack a fix that
    the data needs, and a cluster accepts no member that is two minor versions ahead.
    """
    running = version_or_none(member.other_release or (member.status.version if member.status else ""))
    next_release = version_or_none(release)
    if running is None or next_release is None:
        return None
    if running <= next_release and next_release.series <= (running.major, running.minor + 1):
        return None
    problem = f"it would start as etcd {next_release}, which may not work with the data of {running}"
    return Fault(problem, f"put etcd {running} back on the host")


def faults(start: NextStart) -> Iterator[Fault]:
    """Yield why a member would not start, or would start without its data or its peer URL."""
    yield from _file_faults(start)
    yield from _definition_faults(start)
    lost = [flag for flag in ("listen-peer-urls", "wal-dir") if flag in start.running_flags and flag not in start.flags]
    if lost and start.flags and start.removed_sources:
        yield Fault(f"{start.removed_sources[0]} is missing, and no other file sets --{lost[0]}", "put it back")
    yield from _data_faults(start)
    if start.changes_flag("listen-peer-urls") and not _listens_for_peers(start):
        yield Fault(f"it would not listen for its peers at {start.member.peer_url}", "correct --listen-peer-urls")


def _file_faults(start: NextStart) -> Iterator[Fault]:
    last = start.last
    if start.binary and not start.planned and last.lacks(start.binary):
        yield Fault(f"{start.binary} is missing", "put it back")
    for path, stamped_as in (file for file in start.files if file.stamped_as):
        stamp = last.stamps[stamped_as]
        # An absolute link in a container cannot be followed from the host.
        if stamp is None or (not stamp.inode and not last.is_contained):
            yield Fault(f"{path} is missing", "put it back")
        elif stamp.inode and not stamp.size:
            yield Fault(f"{path} is empty", "put its content back")
        elif path in last.rows.all("denied") and not last.lacks(path) and _keeps_its_user(start):
            yield Fault(f"etcd's user can no longer open {path}", "correct its owner or mode")


def _keeps_its_user(start: NextStart) -> bool:
    return not start.planned and not start.changed_sources


def _definition_faults(start: NextStart) -> Iterator[Fault]:
    """Yield a fault if the definition or the configuration file has changed and is now invalid.

    An unchanged file needs no check, because the running process was started from it.
    """
    error = start.parsed_invocation
    is_invalid = isinstance(error, ValueError) and not isinstance(error, HiddenFlagsError)
    if is_invalid and start.changed_sources:
        yield Fault(f"{start.member.paths.definition}: {error}", "correct it")
    elif not isinstance(start.invocation, Unknown) and (path := start.invocation.config_path):
        try:
            start.invocation.flags()
        except ValueError as cause:
            if start.last.has_changed(start.file(path).stamped_as):
                yield Fault(str(cause), "correct it")


def _data_faults(start: NextStart) -> Iterator[Fault]:
    last = start.last
    paths = start.member.paths
    flags = with_host_paths(start.flags, start.mounts)
    data = flags.get("data-dir", "")
    is_its_data = last.is_same_file(data, paths.data)
    if start.changes_flag("data-dir") and not is_its_data:
        yield Fault(f"its data is in {paths.data}, and it would start on {data or 'none'}", "correct --data-dir")
    logs = last.rows.all("wal")
    folder = posixpath.dirname(logs[0]) if logs else ""
    expected = start.flags.get("wal-dir")
    is_its_log = last.is_same_file(expected, folder) if expected else folder.endswith("/member/wal")
    if folder and start.changes_flag("wal-dir") and not is_its_log:
        yield Fault(f"its WAL is in {folder}, and it would start without that", "correct --wal-dir")
    repair = "save a backup; then stop it, and run `nornir-etcd members apply`, which rebuilds it"
    if _has_deleted_wal_file(logs):
        yield Fault(f"a file of its WAL in {folder} was deleted", repair)
    if is_its_data and last.rows.first("unlocked"):
        yield Fault(f"{paths.database} is no longer the database that it works on", f"put that file back, or {repair}")
    for path in (paths.data, paths.guard, f"{paths.guard}/snap", paths.database, folder, *logs):
        if path in last.rows.all("readonly") and last.stamps.get(path) and _keeps_its_user(start):
            yield Fault(f"etcd's user can no longer write to {path}", "correct its owner or mode")


def _has_deleted_wal_file(logs: Sequence[str]) -> bool:
    """Whether a recent WAL file that etcd has open was deleted. Older files do not count: etcd may be purging them."""
    names = filter(None, (re.search(r"/([0-9a-f]{16})-[0-9a-f]{16}\.wal( \(deleted\))?$", path) for path in logs))
    is_deleted = {int(name[1], 16): bool(name[2]) for name in names}
    return any(is_deleted[number] for number in is_deleted if number > max(is_deleted) - KEPT_WAL_FILES)


def _listens_for_peers(start: NextStart) -> bool:
    """Whether the member would listen with its peer URL's scheme and port. The address may differ, as behind NAT."""
    member = start.member
    scheme = member.peer_url.partition(":")[0]
    urls = urls_in(start.flags.get("listen-peer-urls", "http://localhost:2380"))
    hosts = [host_in(url) for url in urls if url.startswith(f"{scheme}:") and url.endswith(f":{member.peer_port}")]
    return any(is_loopback(member.address) or not is_loopback(host) for host in hosts)
