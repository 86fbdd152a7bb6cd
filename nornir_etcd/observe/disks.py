"""Reads the data on members' disks: the raft log if there is no quorum, and the v2 store before an upgrade to 3.6."""

import re
from collections.abc import Iterator, Mapping
from dataclasses import replace
from functools import cache, partial

from nornir.core import Nornir
from nornir.core.configuration import Config
from nornir.core.inventory import Host
from nornir.core.task import Task

from nornir_etcd.deployment.runtimes.identity import IDENTITY
from nornir_etcd.etcd.answers import DamagedDatabase, MemberInfo
from nornir_etcd.etcd.database import last_applied_entry, members_in_database, read_meta, stored_cluster_version
from nornir_etcd.etcd.membership import current_members
from nornir_etcd.etcd.raft_log import RaftLog, read_raft_log
from nornir_etcd.etcd.versions import V2_CHECK, WITHOUT_V2, parse_version
from nornir_etcd.exceptions import CommandFailed
from nornir_etcd.model.cluster import Cluster
from nornir_etcd.model.observation import ClusterObservation, Disk
from nornir_etcd.model.paths import REPLACED_INFIX, layout
from nornir_etcd.model.state import ClusterState, cluster_state
from nornir_etcd.observe.parallel import run_on_hosts
from nornir_etcd.plan.data.progress import RECOVERY_TOKEN_PREFIX
from nornir_etcd.plan.deployment.releases import running_releases
from nornir_etcd.ssh.download import read_file, read_part
from nornir_etcd.ssh.result import CompletedScript, last_lines
from nornir_etcd.ssh.run import run_script
from nornir_etcd.ssh.timeout import add_timeout_remedy
from nornir_etcd.unknown import Maybe, Unknown, read_or_unknown
from nornir_etcd.util.shell_scripts import load_scripts, shell_call

PURPOSE = "read the WAL"
V2_CHECK_SECONDS = 120.0
"""Time limit for `etcdutl check v2store`, which reads the whole WAL: five files of 64 MB or more."""
_LIST_FUNCTION = 'list() { stat -c "%s %Y %n" "$1"/*.wal; }'
_SIZES_FUNCTION = 'sizes() { cd "$1" && stat -c "%s %n" snap/*.snap wal/*.wal; }'
_SIZE_AND_NAME = r"(?m)^(\d+) (\w+/[0-9a-f]{16}-[0-9a-f]{16}\.\w+)$"
"""A raft snapshot is named by its term and index, a WAL file by a sequence number and the index of its first entry."""


def observe_raft_logs(nr: Nornir, cluster: Cluster, observation: ClusterObservation) -> dict[str, Maybe[Disk]]:
    """Read the end of the raft log on all hosts that have a member's data.

    Args:
        nr: Nornir with exactly the hosts of the cluster.
        cluster: the cluster.
        observation: an observation of the cluster.

    Returns:
        The end of the raft log and the stored member list, by host name.
    """
    data = {name: host.data for name, host in observation.hosts.items()}
    hosts = [name for name, disk in data.items() if not isinstance(disk, Unknown) and disk.state == "member"]
    return run_on_hosts(nr, _read_disk, hosts=hosts, cluster=cluster, observation=observation)


def _read_disk(task: Task, cluster: Cluster, observation: ClusterObservation) -> Maybe[Disk]:
    """Read the end of the raft log in the host's data directory. The member may be running.

    Args:
        task: the Nornir task.
        cluster: the host's cluster.
        observation: shows whether a recovery has replaced the data. Then the previous data is read.
    """
    settings = cluster.member(task.host.name).settings
    folder = layout(settings).guard
    data = observation.hosts[task.host.name].data
    if not isinstance(data, Unknown) and data.replaced and data.replaced[0].startswith(RECOVERY_TOKEN_PREFIX):
        folder += f"{REPLACED_INFIX}{data.replaced[0]}"
    try:
        return read_or_unknown(
            partial(read_wal_folder, task.host, task.nornir.config, f"{folder}/wal", settings.etcd_host_timeout)
        )
    except ValueError as error:
        return DamagedDatabase(f"{task.host.name}: {folder}: {error}")


def read_wal_folder(host: Host, config: Config, folder: str, timeout: float) -> Disk:
    """Read the end of the raft log from a folder of WAL files, going back only as many files as are needed.

    The files are never written to the controller's disk, because they contain the values of keys.

    Args:
        host: a host of the inventory.
        config: Nornir's configuration.
        folder: the folder `member/wal` of a data directory.
        timeout: seconds allowed for listing the folder.

    Raises:
        RemoteError: the folder could not be read.
        ValueError: the folder has no valid WAL, or the database beside it is damaged.
    """
    script = "\n".join([_LIST_FUNCTION, shell_call("list", folder)])
    with add_timeout_remedy():
        listed = run_script(host, config, script, deadline=timeout, purpose=PURPOSE)
    rows = [line.split(" ", 2) for line in listed.stdout.decode().splitlines()]
    read = partial(read_part, host, config, f"{folder.removesuffix('wal')}snap/db", purpose="read the database")
    if not read(read_meta(read).size - 1, 1):
        raise ValueError("its database is cut off")
    committed = last_applied_entry(read)  # Read the database before the WAL, which may still grow.
    files: dict[str, bytes] = {}
    log: RaftLog | None = None
    damage = ValueError("no WAL file")
    # The name of a WAL file begins with a sequence number, so the newest file comes first.
    for size, _, path in sorted(rows, key=lambda row: row[2], reverse=True):
        files = {path: read_file(host, config, path, int(size), purpose=PURPOSE), **files}
        try:
            log = read_raft_log(list(files.values()), committed)
        except ValueError as error:  # An earlier file may show whose log this is, and where the damage begins.
            damage = error
        if log is not None and log.complete:
            break
    if log is None:
        raise damage
    members = read_members_on_disk(host, config, folder.removesuffix("/wal"), timeout, files)
    return Disk(log, written_at=max(float(modified) for _, modified, _ in rows), members=members)


def read_members_on_disk(
    host: Host, config: Config, folder: str, timeout: float, cached: Mapping[str, bytes]
) -> tuple[MemberInfo, ...]:
    """Read the cluster's member list from the files in a data directory. etcd does not have to run.

    Args:
        host: a host of the inventory.
        config: Nornir's configuration.
        folder: the folder `member` of the data directory.
        timeout: seconds allowed for listing the folder.
        cached: the WAL files that have been read already, by path.

    Raises:
        RemoteError: the folder could not be read.
        ValueError: the folder has no etcd database.
    """
    purpose = "read the members"
    read = cache(partial(read_part, host, config, f"{folder}/snap/db", purpose=purpose))
    listed = members_in_database(read)
    _, applied = last_applied_entry(read)
    script = "\n".join([_SIZES_FUNCTION, shell_call("sizes", folder)])
    # stat fails if there is no raft snapshot yet.
    listing = run_script(host, config, script, deadline=timeout, purpose=purpose, check=False)
    rows = re.findall(_SIZE_AND_NAME, listing.stdout.decode(errors="replace"))
    sizes = {f"{folder}/{name}": int(size) for size, name in rows}

    def content(path: str) -> bytes:
        try:
            return cached.get(path) or read_file(host, config, path, sizes[path], purpose=PURPOSE)
        except CommandFailed:  # The data may be usable without this file.
            return b""

    def files_after(index: int) -> Iterator[bytes]:
        paths = sorted(path for path in sizes if path.endswith(".wal"))
        begun = sum(int(path.removesuffix(".wal")[-16:], 16) <= index for path in paths)
        return map(content, paths[max(0, begun - 1) :])

    newest = max((path for path in sizes if path.endswith(".snap")), default="")
    return current_members(listed, applied, content(newest) if newest else b"", files_after)


def with_stored_version(nr: Nornir, cluster: Cluster, observation: ClusterObservation) -> ClusterObservation:
    """Return the observation with the cluster's version from the database, if the only member does not answer.

    No other member can show whether a new minor release has raised that version, after which the old one cannot start.
    """
    (name, endpoint), *others = observation.endpoints.items()
    if others or not isinstance(endpoint.status, Unknown):
        return observation
    version = run_on_hosts(nr, read_stored_version, cluster=cluster)[name]
    return replace(observation, endpoints={name: endpoint._replace(cluster_version=version)})


def read_stored_version(task: Task, cluster: Cluster) -> Maybe[str]:
    """Read the cluster's version, such as 3.5.0, from the database on the task's host; empty if it has none."""
    database = layout(cluster.member(task.host.name).settings).database
    read = partial(read_part, task.host, task.nornir.config, database, purpose="read the database")
    try:
        return read_or_unknown(partial(stored_cluster_version, read))
    except ValueError as error:
        return Unknown(f"{task.host.name}: {database}: {error}")


def observe_database_bytes(nr: Nornir, state: ClusterState) -> int:
    """Return the size of the largest database on the members' disks, as etcd would report it; 0 if none is readable."""
    hosts = [member.name for member in state.members if member.has_data]
    sizes = run_on_hosts(nr, _read_database_bytes, hosts=hosts, cluster=state.cluster).values()
    return max((size for size in sizes if not isinstance(size, Unknown)), default=0)


def _read_database_bytes(task: Task, cluster: Cluster) -> Maybe[int]:
    """Read the size from the meta pages. The file is up to 16 MiB larger, which does not count for the quota."""
    database = layout(cluster.member(task.host.name).settings).database
    read = partial(read_part, task.host, task.nornir.config, database, purpose="read the database")
    try:
        return read_or_unknown(lambda: read_meta(read).size)
    except ValueError as error:
        return Unknown(f"{task.host.name}: {database}: {error}")


def observe_v2store(nr: Nornir, cluster: Cluster, observation: ClusterObservation) -> dict[str, Maybe[bool]]:
    """Check the v2 store of every member that will be upgraded from 3.5 to 3.6: one round trip to each host.

    Args:
        nr: Nornir with exactly the hosts of the cluster.
        cluster: the cluster, with the next expected version.
        observation: an observation of the cluster.

    Returns:
        Whether the store is free of custom data, by host name. Empty if no member will be upgraded to 3.6.
    """
    if parse_version(cluster.members[0].settings.etcd_version).series < WITHOUT_V2:
        return {}
    versions = running_releases(cluster_state(cluster, observation)).items()
    hosts = [
        name for name, version in versions if not isinstance(version, Unknown) and version.series == V2_CHECK.series
    ]
    return run_on_hosts(nr, check_v2store, hosts=hosts, cluster=cluster)


def check_v2store(task: Task, cluster: Cluster) -> Maybe[bool]:
    """Check the v2 store of the host's member, which may be running.

    Args:
        task: the Nornir task.
        cluster: the host's cluster.

    Returns:
        Whether the store is free of custom data; unknown, with the reason, if the check failed.
    """
    script = v2store_script(layout(cluster.member(task.host.name).settings).guard)
    run = partial(run_script, deadline=V2_CHECK_SECONDS, check=False, purpose="check the v2 store")
    done = read_or_unknown(lambda: run(task.host, task.nornir.config, script))
    return done if isinstance(done, Unknown) else v2store_verdict(done)


def v2store_script(data: str) -> str:
    """Return the script that runs `etcdutl check v2store` on a host.

    Args:
        data: the folder `member` of the data directory.
    """
    series = f"{V2_CHECK.major}.{V2_CHECK.minor}"
    return load_scripts(*IDENTITY, "observe/v2store.sh", data=data, line=series, least=V2_CHECK.patch)


def v2store_verdict(done: CompletedScript) -> Maybe[bool]:
    """Return whether the v2 store is free of custom data, from the output of `etcdutl check v2store`.

    The exit status is not enough, because it is 1 both for custom data and for any error.

    Args:
        done: the completed command (etcdutl/etcdutl/check_command.go in release-3.5).
    """
    if done.exit_status == 0 and b"No custom content found" in done.stdout:
        return True
    error = last_lines(done.stderr).rpartition(" | ")[2]
    if error.startswith("Error: detected custom "):
        return False
    return Unknown(error or f"etcdutl check v2store: exit code {done.exit_status}")
