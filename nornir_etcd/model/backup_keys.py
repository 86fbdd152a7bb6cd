"""Which keys a backup has, judged by its manifest, and which backups must stay because the others lack these keys.

A clone of a workspace has no key of a CA, and a job may save only the database. Their backups can only be restored
with their clients' CA as long as another backup has its key.
"""

import posixpath
import re
from collections.abc import Callable, Collection, Sequence
from functools import partial

from nornir_etcd.model.backup_manifest import CONTROLLER, Backup, BackupManifest, Ca, File
from nornir_etcd.pki.store_content import CA_CERTIFICATES, CA_KEYS, TRUST
from nornir_etcd.pki.trust import OWN_CA_NAME

TOKEN_KEYS = ("sa.key", "sa.pub", "sa-key.pem", "sa.pem")
"""The names that kubeadm and cfssl give to the keys for the tokens of service accounts."""


def is_token_key(name: str) -> bool:
    """Return whether a file in a backup is a key for the tokens of service accounts."""
    return posixpath.basename(name) in TOKEN_KEYS


def saved_files(manifest: BackupManifest) -> tuple[File, ...]:
    """Return the files of a backup, including those in its key archive."""
    return (*manifest.files, *(manifest.key_archive.files if manifest.key_archive else ()))


def has_apiserver_keys(manifest: BackupManifest) -> bool:
    """Return whether a backup has the files of an API server."""
    return any(is_token_key(file.name) for file in saved_files(manifest))


def ca_files_of(manifest: BackupManifest) -> frozenset[tuple[str, str]]:
    """Return the names and digests of a backup's files with CAs. They are equal as long as no CA changes."""
    files = saved_files(manifest)
    names = (*CA_CERTIFICATES, *CA_KEYS, TRUST)
    return frozenset((file.name, file.sha256) for file in files if posixpath.basename(file.name) in names)


def has_ca_key(manifest: BackupManifest, ca: Ca) -> bool:
    """Return whether a backup has the private key of a CA.

    A manifest of 0.4.0 or earlier only lists files. The path of a key shows the name of a CA that was made for etcd.
    Any other CA is the cluster's, which no rotation replaces.
    """
    if manifest.ca_keys is not None:
        return any(held.key_id == ca.key_id for held in manifest.ca_keys)
    return any(own_name(path) == own_name(ca.subject) for path in _ca_key_paths(manifest))


def has_any_ca_key(manifest: BackupManifest) -> bool:
    """Return whether a backup has the private key of some CA."""
    return bool(manifest.ca_keys or _ca_key_paths(manifest))


def has_own_ca_keys(manifest: BackupManifest) -> bool:
    """Return whether a backup has the keys of the CAs that etcd used when it was saved, as far as it names these."""
    if manifest.cas:
        return all(has_ca_key(manifest, ca) for ca in manifest.cas)
    return has_controller_key(manifest)


def own_name(text: str) -> str:
    """Return the name of a CA that this program has made for etcd, as found in its subject or path; else nothing."""
    match = re.search(OWN_CA_NAME, text)
    return match[0] if match else ""


def kept_for_keys(
    manifests: Sequence[BackupManifest], sound: Collection[Backup], remaining: Collection[Backup]
) -> set[Backup]:
    """Return the backups that have keys which the remaining ones may need.

    These are the newest with keys from each source: the workspace's CAs, the hosts' CAs, and the API servers. They also
    include the newest with the key of each CA that the last backup names, or any that stays.

    Args:
        manifests: the backups of one lineage, oldest first.
        sound: the backups that are not known to be damaged.
        remaining: the backups that the other rules keep.
    """

    def newest(has_keys: Callable[[BackupManifest], bool]) -> list[BackupManifest]:
        return [manifest for manifest in manifests if manifest.backup in sound and has_keys(manifest)][-1:]

    kept = [*newest(has_controller_key), *newest(has_any_ca_key), *newest(has_apiserver_keys)]
    needing = [*kept, *newest(lambda manifest: bool(manifest.cas))]
    needing += [manifest for manifest in manifests if manifest.backup in remaining]
    missing = {ca for manifest in needing for ca in manifest.cas}
    searched = set()
    while missing:
        searched.add(ca := missing.pop())
        for holder in newest(partial(has_ca_key, ca=ca)):
            kept.append(holder)
            missing |= set(holder.cas) - searched
    return {manifest.backup for manifest in kept}


def has_controller_key(manifest: BackupManifest) -> bool:
    """Return whether a backup has the key of a CA from the workspace, and not only from a host."""
    return any(path.startswith(f"{CONTROLLER}/") for path in _ca_key_paths(manifest))


def _ca_key_paths(manifest: BackupManifest) -> list[str]:
    return [file.name for file in saved_files(manifest) if posixpath.basename(file.name) in CA_KEYS]
