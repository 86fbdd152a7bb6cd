"""Restores a snapshot on a host into a new data directory, beside the present one.

The snapshot is in a backup, which is fetched from the store and verified, or in a file on the controller.
"""

import posixpath
import secrets
import shutil
from collections.abc import Callable
from contextlib import suppress
from pathlib import Path
from typing import NamedTuple

from nornir.core.task import Result, Task

from nornir_etcd.apply.data.host_files import is_ca_file
from nornir_etcd.backups.archive import fetch
from nornir_etcd.backups.folder import file_errors
from nornir_etcd.backups.store import backup_store
from nornir_etcd.deployment.modes import deploy_mode_of
from nornir_etcd.etcd.database import file_reader, read_meta
from nornir_etcd.etcd.versions import BUMP_REVISION, ETCDUTL, has_feature, parse_version
from nornir_etcd.exceptions import BackupError
from nornir_etcd.images.blob import local_file
from nornir_etcd.images.provide import read_platform
from nornir_etcd.model.backup_manifest import CONTROLLER, DATABASE
from nornir_etcd.model.cluster import Cluster, Member
from nornir_etcd.model.paths import RESTORED_INFIX, layout
from nornir_etcd.plan.data.restoration import REVISION_BUMP, Restoration
from nornir_etcd.settings.problems import short_repr
from nornir_etcd.signers import private_files
from nornir_etcd.ssh.upload import upload, upload_path, use_upload
from nornir_etcd.util.shell_scripts import load_scripts, shell_call

RESTORE_DEADLINE_SECONDS = 1800.0
"""Time limit for restoring a snapshot on a host: enough to copy 8 GiB at 5 MB/s."""
_BIG_ENDIAN = ("linux/s390x", "linux/ppc64", "linux/sparc64")
"""The big-endian platforms. Among them, etcd has releases only for s390x."""


def fetch_backup(cluster: Cluster, restoration: Restoration, report_progress: Callable[[int, int], None]) -> None:
    """Download a backup into a private folder on the controller, and verify its whole content.

    Args:
        cluster: the cluster to restore.
        restoration: the data to restore.
        report_progress: called with the bytes of the archive that were read, and their total.

    Raises:
        BackupError: the backup is damaged, the private key is wrong, or the store or the folder does not work.
    """
    if restoration.manifest is None:  # The source is a snapshot file that is already on the controller.
        return
    settings = cluster.members[0].settings
    folder = _download_folder(cluster)
    database = folder / DATABASE
    # An interrupted run has already fetched this backup.
    if database.is_file() and local_file(database).sha256 == restoration.sha256:
        return
    discard_backup(cluster)
    identity = Path(settings.etcd_backup_identity) if settings.etcd_backup_identity else None
    total = restoration.manifest.archive.size if restoration.manifest.archive else 0
    with private_files.lock_for_writing(folder.parent):
        fetch(backup_store(settings), restoration.manifest, identity, folder, lambda done: report_progress(done, total))


def restore_cas(cluster: Cluster) -> None:
    """Copy the CAs of the fetched backup into the controller's certificate folder, which has no CA yet.

    Raises:
        BackupError: the CAs cannot be read, or the backup has other files for that folder. Nothing is written.
        PkiError: the folder cannot be written.
    """
    source = _download_folder(cluster) / CONTROLLER
    directory = Path(cluster.members[0].settings.generate_certs_dir)
    try:
        paths = [path for path in sorted(source.rglob("*")) if path.is_file()]
        files = {directory / path.relative_to(source): path.read_bytes() for path in paths}
    except OSError as error:
        raise BackupError(f"the backup's CAs in {source} cannot be read", found=error.strerror or "") from error
    # Only CA files are accepted, because the folder also holds cfssl and the rules that keep its keys out of Git.
    for path in paths:
        name = str(path.relative_to(source))
        if not is_ca_file(name):
            raise BackupError(
                f"the backup's files for {directory}",
                expected="only CAs",
                found=short_repr(name),
                remedy="use another backup, and check who can write to the store",
            )
    with private_files.lock_for_writing(*dict.fromkeys((directory, *(path.parent for path in files)))):
        private_files.write_private_files(*files.items())


def discard_backup(cluster: Cluster) -> None:
    """Remove the controller's temporary copy of the backup that was fetched for a restore."""
    shutil.rmtree(_download_folder(cluster), ignore_errors=True)


def _download_folder(cluster: Cluster) -> Path:
    """Return the folder for a fetched backup. Like the certificate folder around it, it may hold private CA keys."""
    return Path(cluster.members[0].settings.generate_certs_dir) / "restore"


def restore_snapshot(
    task: Task,
    cluster: Cluster,
    restoration: Restoration,
    report_progress: Callable[[int, int], None],
    members: str = "",
) -> Result:
    """Send the snapshot to the host, and restore it beside the present data. Interrupted uploads are resumed.

    Args:
        task: the Nornir task.
        cluster: the host's cluster.
        restoration: the data to restore.
        report_progress: called with the bytes that the host has, and their total.
        members: the value of --initial-cluster; by default, with the one peer URL of each member in the inventory.

    Raises:
        BackupError: the fetched snapshot is gone.
        RemoteError: the host has too little free space, or the tool cannot restore the snapshot.
    """
    member = cluster.member(task.host.name)
    purpose = "restore the snapshot"
    path = _download_folder(cluster) / DATABASE if restoration.manifest is not None else Path(restoration.file)
    if not path.is_file():
        raise BackupError(f"the fetched snapshot {path} is missing", remedy="run the same command again")
    source = local_file(path)
    config = task.nornir.config
    token = restoration.token
    # If the file is not a database, etcd's restore tool reports that later.
    with file_errors(path), path.open("rb") as file, suppress(ValueError):
        is_big_endian = read_meta(file_reader(file)).layout.is_big_endian
        check_byte_order(member.name, read_platform(task.host, config), restoration.name, is_big_endian=is_big_endian)
    upload(
        task.host,
        config,
        source,
        room=source.size,
        purpose=purpose,
        report_progress=lambda done: report_progress(done, source.size),
    )
    members = members or cluster.initial_cluster
    new = RestoreArguments(upload_path(source.sha256), token, members, restoration.bump, restoration.checksum)
    script = restore_script(member, new)
    use_upload(task.host, config, source, script, deadline=RESTORE_DEADLINE_SECONDS, purpose=purpose)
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


def restored_folder(member: Member, token: str) -> str:
    """Return the path of a member's restored data. It replaces the folder `member` of the data directory."""
    return f"{layout(member.settings).guard}{RESTORED_INFIX}{token}"


def restore_script(member: Member, new: RestoreArguments) -> str:
    """Return the script that restores a snapshot into a new folder in the host's data directory.

    The present data and etcd are not touched. The script runs the tool of the member's image, which must be on the
    host. It does nothing if the folder is there already: it is only renamed to its final name when it is complete.
    """
    settings = member.settings
    version = parse_version(member.settings.etcd_version)
    name = f"restoring-{secrets.token_hex(4)}"
    staging = f"{settings.etcd_data_dir}/.{name}"
    tool = ["etcdutl" if has_feature(version, ETCDUTL) else "etcdctl", "snapshot"]
    flags = [f"--data-dir={staging}/data", f"--name={member.etcd_name}", f"--initial-cluster={new.initial_cluster}"]
    entries = (entry.partition("=") for entry in new.initial_cluster.split(","))
    peer_urls = ",".join(url for etcd_name, _, url in entries if etcd_name == member.etcd_name)
    flags += [f"--initial-cluster-token={new.token}", f"--initial-advertise-peer-urls={peer_urls or member.peer_url}"]
    if not new.checksum:
        flags.append("--skip-hash-check")
    if has_feature(version, BUMP_REVISION):
        flags += [f"--bump-revision={new.bump}", "--mark-compacted"]
    image = settings.etcd_image
    folders = (posixpath.dirname(new.snapshot), staging)
    run = deploy_mode_of(settings).runtime.run
    restore = run(image, name, folders, *tool, "restore", new.snapshot, *flags)
    check = "" if new.checksum else run(image, f"{name}-check", folders, *tool, "status", new.snapshot)
    paths = {"made": restored_folder(member, new.token), "staging": staging, "snapshot": new.snapshot}
    functions = load_scripts("ssh/failing.sh", "apply/data/restore_data.sh", work="restore", token=new.token, **paths)
    return "\n".join([functions, shell_call("restore", restore, check)])
