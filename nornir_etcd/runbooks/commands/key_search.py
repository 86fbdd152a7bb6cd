"""Looks through a cluster's backups for the keys that the controller lacks, or a backup to restore."""

from collections.abc import Iterator, Sequence
from contextlib import suppress
from functools import cached_property, partial

from nornir_etcd.apply.data.keyring import find_identities, locked_text
from nornir_etcd.apply.data.unpacked import BackupFiles, UnpackedData, read_backup_files
from nornir_etcd.backups.catalogue import read_backup_history, read_saved_order, read_sound_manifests
from nornir_etcd.backups.store import backup_store
from nornir_etcd.engine.progress import progress_callback
from nornir_etcd.engine.situation import Situation
from nornir_etcd.exceptions import BackupError, PkiError
from nornir_etcd.model.backup_keys import (
    ca_files_of,
    has_any_ca_key,
    has_apiserver_keys,
    has_ca_key,
    has_controller_key,
    has_own_ca_keys,
)
from nornir_etcd.model.backup_manifest import BackupManifest, Ca
from nornir_etcd.model.key_files import SavedKeys, saved_keys
from nornir_etcd.model.lineage import split_into_lineages
from nornir_etcd.pki.store_content import StoreContent
from nornir_etcd.plan.data.saved_cas import SavedCas, cas_at_backup, restored_cas
from nornir_etcd.unknown import Unknown


class KeySearch:
    """The search of one run. Each backup is downloaded at most once, and only if its manifest promises the keys.

    Attributes:
        problems: why backups that may have the keys could not be read.
    """

    def __init__(self, situation: Situation, chosen: BackupManifest | None = None) -> None:
        self.problems: list[str] = []
        self._situation = situation
        self._chosen = chosen
        self._settings = situation.cluster.members[0].settings
        self._paths = situation.state.members[0].paths
        self._files: dict[str, BackupFiles | None] = {}
        data = situation.desired.find(UnpackedData)
        if chosen and data and (data.files.controller or data.files.hosts):
            self._files[chosen.backup.manifest] = data.files

    @cached_property
    def manifests(self) -> tuple[BackupManifest, ...]:
        """The cluster's own backups, oldest first."""
        try:
            store = backup_store(self._settings)
            return tuple(read_sound_manifests(store, read_saved_order(store, self._situation.cluster.name)))
        except BackupError as error:  # A snapshot can be restored without a store.
            self.problems.append(str(error))
            return ()

    @cached_property
    def reference(self) -> BackupManifest | None:
        """The backup that shows which CA the cluster's clients use: the chosen one, unless the data is foreign."""
        if self._chosen and self._chosen.cluster == self._situation.cluster.name:
            return self._chosen
        return next(reversed(self.manifests), None)

    def used_cas(self, manifest: BackupManifest) -> tuple[Ca, ...]:
        """Return the CAs that etcd used when a backup was saved; none if it does not show them."""
        files = None if manifest.cas or not ca_files_of(manifest) else self._read(manifest)
        return cas_at_backup(manifest, files.hosts if files else {}, self._paths)

    def latest_cas(self) -> tuple[Ca, ...]:
        """Return the CAs that the last backup of the lineage names, and so the clients trust; none if it does not."""
        return next((manifest.cas for manifest in reversed(self._lineage()) if manifest.cas), ())

    def find_cas(self, present: StoreContent, used: Sequence[Ca]) -> SavedCas | None:
        """Return the CAs for the controller; None if no backup that can be read has their keys. See `restored_cas`."""
        # As long as the hosts of an adopted cluster have the key, their copy in a backup stays there.
        members = self._situation.state.members
        is_on_hosts = any(member.host.has(key) for member in members for key in member.paths.ca_keys.values())
        tried = set()
        for manifest in self._with_ca_keys(present, used):
            is_useless = ca_files_of(manifest) in tried or (is_on_hosts and not has_controller_key(manifest))
            if is_useless or (files := self._read(manifest)) is None:
                continue
            tried.add(ca_files_of(manifest))
            hosts = {} if is_on_hosts else files.hosts
            by_path = {f"{host}{path}": content for host, own in hosts.items() for path, content in own.items()}
            try:
                if cas := restored_cas(present, used, files.controller, by_path):
                    return SavedCas(cas, f"backup {manifest.backup.id}")
            except PkiError as error:
                self.problems.append(f"backup {manifest.backup.id}: {error}")
        return None

    def _with_ca_keys(self, present: StoreContent, used: Sequence[Ca]) -> Iterator[BackupManifest]:
        """Yield the backups that may have the key, the best first. The chosen one stands for all with the same CAs."""
        own = self.manifests if used else self._lineage()
        foreign = [self._chosen] if self._chosen and self._chosen not in self.manifests and used else []
        later = own[own.index(self.reference) :] if self.reference in own and not present.known else ()
        newest_first = (*reversed(own), *foreign)
        # A backup from a copy that was behind a rotation lacks the keys of its own time, so it comes last.
        for manifest in sorted(newest_first, key=has_own_ca_keys, reverse=True):
            has_key = has_ca_key(manifest, used[0]) if used else has_any_ca_key(manifest)
            if has_key or (manifest in later and has_own_ca_keys(manifest)):
                if self._chosen and ca_files_of(self._chosen) == ca_files_of(manifest):
                    yield self._chosen
                yield manifest

    def find_apiserver_keys(self) -> tuple[BackupManifest, SavedKeys] | None:
        """Return the API servers' keys from the backup of the same lineage and CA that is closest to the chosen one."""
        chosen = self._chosen
        if chosen is None or chosen is not self.reference:
            return None
        for manifest in sorted(self._lineage(), key=lambda manifest: abs(manifest.created_at - chosen.created_at)):
            has_other_ca = chosen.cas and manifest.cas and set(chosen.cas).isdisjoint(manifest.cas)
            files = self._read(manifest) if has_apiserver_keys(manifest) and not has_other_ca else None
            if files and (keys := saved_keys(files.hosts, self._paths)).config is not None:
                return manifest, keys
        return None

    def _lineage(self) -> tuple[BackupManifest, ...]:
        """Return the backups in the lineage of `reference`, without those of another cluster with the same name."""
        if (reference := self.reference) is None:
            return ()
        by_id = {manifest.backup.id: manifest for manifest in self.manifests}
        with suppress(BackupError):
            breaks = read_backup_history(backup_store(self._settings), reference.cluster).breaks
            lineage = next((ids for ids in split_into_lineages(by_id, breaks) if reference.backup.id in ids), ())
            return tuple(by_id[name] for name in lineage if by_id[name].identifiers & reference.identifiers)
        return (reference,)

    def _read(self, manifest: BackupManifest) -> BackupFiles | None:
        if manifest.backup.manifest not in self._files:
            self._files[manifest.backup.manifest] = self._download(manifest)
        return self._files[manifest.backup.manifest]

    def _download(self, manifest: BackupManifest) -> BackupFiles | None:
        situation = self._situation
        name = f"backup {manifest.backup.id}"
        identities = find_identities(situation.nr, situation.cluster, manifest)
        if isinstance(identities, Unknown):
            self.problems.append(f"{name}: {locked_text(identities)}")
            return None
        interrupted = situation.run.interrupted
        begin = partial(progress_callback, situation.announce, situation.cluster.name, interrupted=interrupted)
        try:
            return read_backup_files(self._settings, manifest, begin, identities)
        except BackupError as error:
            self.problems.append(f"{name}: {error}")
            return None
