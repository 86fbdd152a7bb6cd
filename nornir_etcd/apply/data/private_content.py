"""Collects what a backup holds besides the database, and notes what it lacks."""

from collections.abc import Iterator, Mapping
from pathlib import PurePosixPath
from typing import NamedTuple

from nornir.core.inventory import Host
from nornir.core.task import Task

from nornir_etcd.apply.data.host_files import PrivateFile, is_token_key, read_controller_files, read_files_of_hosts
from nornir_etcd.apply.data.keyring import find_recipients
from nornir_etcd.backups.archive import SourceFile, pack_key_archive
from nornir_etcd.model.backup_manifest import NO_KEY, UNREAD_FILES, BackupManifest
from nornir_etcd.model.cluster import Cluster
from nornir_etcd.pki.store_content import CA_KEYS

_PRIVATE_FILES = "the CAs, the API servers' encryption keys and sa.key"


class PrivateContent(NamedTuple):
    """The files of a backup that are always encrypted.

    Attributes:
        files: the CAs, keys and manifests; none if the backup has only the database.
        recipients: the public keys for the key archive; none if the whole backup is encrypted.
        lacks: the entries for the manifest's field of this name.
        notes: what is missing and why, one line each.
    """

    files: tuple[PrivateFile, ...] = ()
    recipients: tuple[str, ...] = ()
    lacks: tuple[str, ...] = ()
    notes: tuple[str, ...] = ()


def read_private_content(task: Task, cluster: Cluster, hosts: Mapping[str, Host]) -> PrivateContent:
    """Read the files that a backup holds besides the database, if there is a key to encrypt them for.

    Raises:
        PkiError: the controller's CAs cannot be read.
    """
    settings = cluster.members[0].settings
    is_bare = f"{cluster.name}: the backup has only the database, without {_PRIVATE_FILES}"
    if not cluster.declared:
        return PrivateContent(notes=(f"{is_bare}; keep them elsewhere, or back up from a workspace",))
    if settings.etcd_backup_content == "database":
        return PrivateContent(notes=(f"{is_bare}, because etcd_backup_content is `database`",))
    recipients, problems = ((), ()) if settings.etcd_backup_recipients else find_recipients(task.nornir, cluster)
    if not recipients and not settings.etcd_backup_recipients:
        remedy = "run `nornir-etcd init . --yes`, which creates a key to encrypt them for"
        return PrivateContent(lacks=(NO_KEY,), notes=(*problems, is_bare if problems else f"{is_bare}; {remedy}"))
    files, notes, has_unreadable = read_files_of_hosts(hosts, task.nornir.config, cluster)
    files += read_controller_files(cluster)
    has_ca = any(host.tls(port) == "mutual" for host in cluster.members for port in ("client", "peer"))
    if has_ca and not any(PurePosixPath(file.name).name in CA_KEYS for file in files):
        reason = f"neither {settings.generate_certs_dir} nor the hosts have one"
        notes.append(f"{cluster.name}: the backup has no private key of a CA: {reason}")
    return PrivateContent(tuple(files), recipients, (UNREAD_FILES,) if has_unreadable else (), (*problems, *notes))


def with_private_content(manifest: BackupManifest, content: PrivateContent) -> tuple[BackupManifest, list[SourceFile]]:
    """Return the manifest of a backup with this content, and the files that follow the database in its archive."""
    sources = [SourceFile(file.name, file.mode, len(file.content), [file.content]) for file in content.files]
    if not sources or not content.recipients:
        return manifest, sources
    packed, entry = pack_key_archive(manifest, sources, content.recipients)
    return manifest.model_copy(update={"key_archive": entry}), [packed]


def kubernetes_notes(content: PrivateContent, cluster: str) -> Iterator[str]:
    """Yield a note if the backup of a Kubernetes cluster has files, but none of an API server's host."""
    if content.files and not any(is_token_key(file.name) for file in content.files):
        lack = "the backup lacks the API servers' encryption keys and sa.key: they were not found on the members' hosts"
        yield f"{cluster}: {lack}; keep a copy of them elsewhere"
