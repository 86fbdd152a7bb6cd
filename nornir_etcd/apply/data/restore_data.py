"""Restores a snapshot on a host into a new data directory, beside the present one."""

import posixpath
import secrets
import shutil
from collections.abc import Callable
from pathlib import Path
from typing import NamedTuple

from nornir.core.task import Result, Task

from nornir_etcd.apply.data.unpacked import SnapshotUpload
from nornir_etcd.etcd.durations import seconds_to_read
from nornir_etcd.etcd.versions import BUMP_REVISION, has_feature, parse_version
from nornir_etcd.exceptions import BackupError
from nornir_etcd.images.provide import read_platform
from nornir_etcd.model.cluster import Cluster, Member
from nornir_etcd.model.paths import RESTORED_INFIX, layout
from nornir_etcd.plan.data.prerequisites import Commands, usual_commands
from nornir_etcd.plan.data.restoration import REVISION_BUMP, Restoration
from nornir_etcd.ssh.upload import upload, use_upload
from nornir_etcd.util.shell_scripts import PLACING, load_scripts, shell_call

TOOL_SECONDS = 600
"""Seconds for etcd's restore tool, in addition to the time for the size of the database."""
TOOL_PASSES = 3
"""How often that tool goes through the database: to copy it, to check it, and to find its newest revision."""
_BIG_ENDIAN = ("linux/s390x", "linux/ppc64", "linux/sparc64")
"""The big-endian platforms. Among them, etcd has releases only for s390x."""


def discard_earlier_download(cluster: Cluster) -> None:
    """Remove the decrypted copy of a backup that a killed restore of release 0.2.0 or earlier has left."""
    shutil.rmtree(Path(cluster.members[0].settings.generate_certs_dir, "restore"), ignore_errors=True)


def restore_snapshot(  # noqa: PLR0913, PLR0917 - host, data and the new cluster
    task: Task,
    cluster: Cluster,
    restoration: Restoration,
    source: SnapshotUpload,
    report_progress: Callable[[int, int], None],
    members: str,
    commands: Commands,
) -> Result:
    """Send the snapshot to the host, and restore it beside the present data. Interrupted uploads are resumed.

    Args:
        task: the Nornir task.
        cluster: the host's cluster.
        restoration: the data to restore.
        source: its database.
        report_progress: called with the bytes of the database that were sent, and their total.
        members: the value of --initial-cluster.
        commands: how the host runs etcd's tool.

    Raises:
        BackupError: the snapshot cannot be read, or has the wrong byte order for the host.
        RemoteError: the host has too little free space, or the tool cannot restore the snapshot.
    """
    host = task.host
    config = task.nornir.config
    member = cluster.member(host.name)
    purpose = "restore the snapshot"
    token = restoration.token
    check_byte_order(
        host.name, read_platform(host, config), restoration.name, is_big_endian=source.snapshot.is_big_endian
    )
    size = source.size
    path = upload(
        host, config, source, room=size, purpose=purpose, report_progress=lambda done: report_progress(done, size)
    )
    new = RestoreArguments(path, token, members, restoration.bump, checksum=bool(source.own_checksum))
    script = restore_script(member, new, commands)
    deadline = seconds_to_restore(size)
    use_upload(host, config, source, script, deadline=deadline, purpose=purpose, own_checksum=source.own_checksum)
    folder = restored_folder(member, token)
    return Result(task.host, changed=True, diff=f"+ {folder}\n", result=folder)


def check_byte_order(host: str, platform: str, name: str, *, is_big_endian: bool) -> None:
    """Refuse a database that a machine of the other byte order wrote: etcd would call it invalid.

    Args:
        host: name of the host that is to restore the database.
        platform: the platform of that host, such as linux/amd64.
        name: what messages call the database.
        is_big_endian: whether the database is big-endian.

    Raises:
        BackupError: the host has the other byte order.
    """
    if is_big_endian == (platform in _BIG_ENDIAN):
        return
    writer = "a big-endian host (s390x)" if is_big_endian else "a little-endian host (such as amd64)"
    raise BackupError(
        name,
        found=f"it was written on {writer}, so etcd cannot read it on {host} ({platform})",
        remedy="restore it on a host with its byte order, and copy its keys with `etcdctl make-mirror`",
    )


class RestoreArguments(NamedTuple):
    """The inputs from which `etcdutl snapshot restore` creates a new data directory.

    Attributes:
        snapshot: path of the file on the host. It is only read.
        token: the new cluster's token. Letters, digits and . _ - only, because the folder's name ends with it.
        initial_cluster: names and peer URLs of its members, such as `a=https://192.0.2.1:2380`.
        bump: by how much the revision is raised, if the release can do that.
        checksum: whether the file ends with its SHA-256, as snapshots do. The `db` file of a data directory does not:
            then the tool first checks all of its pages.
    """

    snapshot: str
    token: str
    initial_cluster: str
    bump: int = REVISION_BUMP
    checksum: bool = True


def seconds_to_restore(size: int) -> int:
    """Return the time limit for etcd's tool, which shows no progress, on a database of this many bytes."""
    return TOOL_SECONDS + seconds_to_read(TOOL_PASSES * size)


def restored_folder(member: Member, token: str) -> str:
    """Return the path of a member's restored data. It replaces the folder `member` of the data directory."""
    return f"{layout(member.settings).guard}{RESTORED_INFIX}{token}"


def restore_script(member: Member, new: RestoreArguments, commands: Commands | None = None) -> str:
    """Return the script that restores a snapshot into a new folder in the host's data directory.

    The present data and etcd are not touched. Without `commands`, the script runs the usual tool of the member's
    image. It does nothing if the folder is there already: it is only renamed to its final name when it is complete.
    """
    commands = commands or usual_commands(member)
    settings = member.settings
    version = parse_version(member.settings.etcd_version)
    name = f"restoring-{secrets.token_hex(4)}"
    staging = f"{settings.etcd_data_dir}/.{name}"
    tool = [commands.tool, "snapshot"]
    flags = [f"--data-dir={staging}/data", f"--name={member.etcd_name}", f"--initial-cluster={new.initial_cluster}"]
    entries = (entry.partition("=") for entry in new.initial_cluster.split(","))
    peer_urls = ",".join(url for etcd_name, _, url in entries if etcd_name == member.etcd_name)
    flags += [f"--initial-cluster-token={new.token}", f"--initial-advertise-peer-urls={peer_urls or member.peer_url}"]
    if not new.checksum:
        flags.append("--skip-hash-check")
    if has_feature(version, BUMP_REVISION):
        flags += [f"--bump-revision={new.bump}", "--mark-compacted"]
    image = commands.image
    folders = (posixpath.dirname(new.snapshot), staging)
    run = commands.runtime.run
    restore = run(image, name, folders, *tool, "restore", new.snapshot, *flags)
    check = "" if new.checksum else run(image, f"{name}-check", folders, *tool, "status", new.snapshot)
    paths = {"made": restored_folder(member, new.token), "staging": staging, "snapshot": new.snapshot}
    functions = load_scripts(
        *PLACING, "ssh/progress.sh", "apply/data/restore_data.sh", work="restore", token=new.token, **paths
    )
    return "\n".join([functions, shell_call("restore", restore, check)])
