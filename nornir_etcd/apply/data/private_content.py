"""Collects what a backup holds besides the database, and notes what it lacks."""

from collections.abc import Iterator, Mapping
from typing import NamedTuple

from nornir.core.inventory import Host
from nornir.core.task import Task

from nornir_etcd.apply.data.host_files import PrivateFile, read_controller_files, read_files_of_hosts, saves_ca_keys
from nornir_etcd.apply.data.keyring import find_recipients
from nornir_etcd.backups.archive import SourceFile, pack_key_archive
from nornir_etcd.backups.encryption import recipient_name
from nornir_etcd.model.backup_keys import has_ca_key, is_token_key
from nornir_etcd.model.backup_manifest import NO_KEY, UNREAD_FILES, BackupManifest, Ca
from nornir_etcd.model.cluster import Cluster
from nornir_etcd.plan.data.saved_cas import cas_with_keys
from nornir_etcd.settings import Settings

_PRIVATE_FILES = "the CAs, the API servers' encryption keys and sa.key"


class PrivateContent(NamedTuple):
    """The files of a backup that are always encrypted.

    Attributes:
        files: the CAs, keys and manifests; none if the backup has only the database.
        recipients: the names of the public keys for the key archive, by key; none if the whole backup is encrypted.
        lacks: the entries for the manifest's field of this name.
        notes: what is missing and why, one line each.
        ca_keys: the CAs whose private keys are among the files.
    """

    files: tuple[PrivateFile, ...] = ()
    recipients: Mapping[str, str] = {}
    lacks: tuple[str, ...] = ()
    notes: tuple[str, ...] = ()
    ca_keys: tuple[Ca, ...] = ()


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
    recipients, problems = ({}, ()) if settings.etcd_backup_recipients else find_recipients(task.nornir, cluster)
    if not recipients and not settings.etcd_backup_recipients:
        remedy = "run `nornir-etcd init . --yes`, which creates a key to encrypt them for"
        return PrivateContent(lacks=(NO_KEY,), notes=(*problems, is_bare if problems else f"{is_bare}; {remedy}"))
    files, notes, has_unreadable = read_files_of_hosts(hosts, task.nornir.config, cluster)
    files += read_controller_files(cluster)
    ca_keys = tuple(cas_with_keys({file.name: file.content for file in files}))
    lacks = (UNREAD_FILES,) if has_unreadable else ()
    return PrivateContent(tuple(files), recipients, lacks, (*problems, *notes), ca_keys)


def with_private_content(manifest: BackupManifest, content: PrivateContent) -> tuple[BackupManifest, list[SourceFile]]:
    """Return the manifest of a backup with this content, and the files that follow the database in its archive."""
    manifest = manifest.model_copy(update={"ca_keys": content.ca_keys})
    sources = [SourceFile(file.name, file.mode, len(file.content), [file.content]) for file in content.files]
    if not sources or not content.recipients:
        return manifest, sources
    packed, entry = pack_key_archive(manifest, sources, tuple(content.recipients))
    return manifest.model_copy(update={"key_archive": entry}), [packed]


def access_note(manifest: BackupManifest, content: PrivateContent) -> str:
    """Return who can decrypt a new backup, and whether its database needs a key."""
    if manifest.recipients:
        keys = ", ".join(map(recipient_name, manifest.recipients))
        return f"{manifest.cluster}: the whole backup, including its database, is encrypted for {keys}"
    note = f"{manifest.cluster}: the backup's database is readable without a key"
    if manifest.key_archive is None:
        return note
    return f"{note}; its CAs and keys are encrypted for {', '.join(content.recipients.values())}"


def ca_key_notes(manifest: BackupManifest, content: PrivateContent, settings: Settings) -> Iterator[str]:
    """Yield a note if a backup has files, but lacks the key of a CA that etcd uses."""
    missing = " and ".join(repr(ca.subject) for ca in manifest.cas if not has_ca_key(manifest, ca))
    if content.files and missing:
        reason = f"neither {settings.generate_certs_dir} nor the hosts have it"
        if not saves_ca_keys(settings):
            reason = f"etcd_backup_content is `{settings.etcd_backup_content}`"
        yield f"{manifest.cluster}: the backup lacks the private key of the CA {missing}: {reason}"


def kubernetes_notes(content: PrivateContent, cluster: str) -> Iterator[str]:
    """Yield a note if the backup of a Kubernetes cluster has files, but none of an API server's host."""
    if content.files and not any(is_token_key(file.name) for file in content.files):
        lack = "the backup lacks the API servers' encryption keys and sa.key: they were not found on the members' hosts"
        yield f"{cluster}: {lack}; keep a copy of them elsewhere"
