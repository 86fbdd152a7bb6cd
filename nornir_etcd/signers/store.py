"""Stores the certificates of one cluster on the controller, in a folder that only its owner can read."""

from __future__ import annotations

import os
import re
import threading
from collections.abc import Callable, Collection, Sequence
from datetime import datetime
from pathlib import Path
from typing import TYPE_CHECKING

from nornir_etcd.exceptions import PkiError
from nornir_etcd.model.cluster import Cluster
from nornir_etcd.model.paths import former_ca
from nornir_etcd.pki import certificate as certificates
from nornir_etcd.pki import keys
from nornir_etcd.pki import trust as trusts
from nornir_etcd.pki.authority import Authority
from nornir_etcd.pki.expired_ca import with_newest_versions
from nornir_etcd.pki.store_content import CA_CERTIFICATES, CA_KEYS, RUN_CERTS, TRUST, Pair, StoreContent
from nornir_etcd.pki.trust import CLUSTER, Trust
from nornir_etcd.signers import private_files
from nornir_etcd.signers.pairs import (
    MEMBER_NAME,
    pair_paths,
    read_certificates,
    read_key,
    read_pair,
    read_pairs,
    write_pair,
)
from nornir_etcd.signers.passphrase import ca_passphrase

if TYPE_CHECKING:
    from cryptography import x509

    from nornir_etcd.pki.leaf import Leaf


BUNDLE = "trusted.pem"
BACKUP_DUE = "backup-due"
ANSIBLE_ROLE_PAIR = "etcd"  # The Ansible role stores etcd.pem and etcd-key.pem in the same folder.

_WRITE_LOCK = threading.Lock()
"""A lock that makes this process's threads write in turn. The folder's file lock would fail instead of waiting."""


class CertificateStore:
    """The folder on the controller that holds one cluster's CAs, certificates and keys.

    It contains `ca.pem` and `ca-key.pem` (or kubeadm's `ca.crt` and `ca.key`) for the cluster's CA, `client.pem` and
    `client-key.pem` for the controller, and `members/NAME.pem` and `members/NAME-key.pem`. The folder `apiservers` has
    the same files for the API servers on the members' hosts, which are clients of etcd.

    etcd's own CAs are in `authorities/NAME/ca.pem` and `ca-key.pem`. In the file of an intermediate CA, its issuers
    follow it. `trust.json` stores which CA signs and which ones are trusted. Without this file, only the cluster's CA
    is used. While two CAs are trusted, `trusted.pem` contains both. The files of a former CA are kept. `backup-due`
    names the new CA of a rotation until its backup is saved. In a cluster that another tool built, `authorities` has
    any further CAs, such as one for the peers.

    Args:
        directory: the folder; created by the first write.
        passphrase: returns the passphrase of the CA's key; called when the key is read or written.
        needs_root: whether an intermediate CA only signs if its file also has its root.
        shared: the file in which a team shares these CAs; None if there is no such setting.
    """

    def __init__(
        self,
        directory: Path,
        passphrase: Callable[[], bytes | None] = lambda: None,
        *,
        needs_root: bool = True,
        shared: Path | None = None,
    ) -> None:
        self._shared = shared
        self.directory = directory
        self._needs_root = needs_root
        self._passphrase = passphrase
        self._members = directory / "members"
        self._authorities = directory / "authorities"
        self._apiservers = directory / "apiservers"

    def read(self) -> StoreContent:
        """Read all CAs, certificates and keys in the store, without creating or changing anything.

        Raises:
            PkiError: a folder or key is accessible to others or belongs to another user, a file cannot be read, there
                are two different CAs, or a CA's key without its certificate.
        """
        for folder in (self.directory, self._members, self._apiservers):
            private_files.check_folder(folder)
        trust = self._read_trust()
        authorities = {CLUSTER: self._read_ca()}
        for folder in sorted(self._authorities.glob("*/")):
            private_files.check_folder(folder)
            authorities[folder.name] = read_pair(folder, "ca")
        for name in trust.trusted:
            if name != CLUSTER and authorities.get(name, Pair()).certificate is None:
                path = self._authorities / name / CA_CERTIFICATES[0]
                remedy = f"restore it; if it is lost, move {TRUST} aside, and run `nornir-etcd certs rotate-ca`"
                raise PkiError(f"{path}", found="the certificate of this trusted CA is missing", remedy=remedy)
        signer = authorities.pop(trust.signer, Pair())
        return StoreContent(
            directory=self.directory,
            ca=signer,
            leaves=read_pairs(self._members),
            client=read_pair(self.directory, "client"),
            apiservers=read_pairs(self._apiservers),
            trust=trust,
            other_authorities=authorities,
            has_trust_file=(self.directory / TRUST).exists(),
            is_locked=keys.is_encrypted(signer.key or b"") and not self._has_passphrase(),
            is_shared=self._shared is not None and self._shared.exists(),
            awaits_backup=private_files.read_private_file(self.directory / BACKUP_DUE) == trust.signer.encode(),
        )

    def _has_passphrase(self) -> bool:
        try:
            return self._passphrase() is not None
        except PkiError:  # Only a run that signs reports why.
            return False

    def authority(self, *, now: datetime, name: str | None = None) -> Authority:
        """Load a CA with its private key, for issuing certificates. See `StoreContent.authority`.

        Raises:
            PkiError: the CA, its key or the key's passphrase is missing or unusable.
        """
        return self.read().authority(now=now, passphrase=self._passphrase(), name=name, needs_root=self._needs_root)

    def key_of(self, name: str) -> keys.PrivateKey:
        """Load the private key of a CA, even if the CA has expired.

        Raises:
            PkiError: the key or its passphrase is missing or unusable.
        """
        return keys.load_key(self.read().authorities[name].key or b"", self._passphrase())

    def replace_expired_cas(self, versions: Sequence[x509.Certificate], *, now: datetime) -> None:
        """Put newer versions in place of expired CAs, in every file that has them. The former file is kept beside it.

        Raises:
            PkiError: a file cannot be written.
        """
        stored = self.read()
        paths = [stored.folder_of(name) / file for name in stored.authorities for file in CA_CERTIFICATES]
        with private_files.lock_for_writing(self.directory, self._members):
            for path in (*paths, self.directory / BUNDLE):
                present = read_certificates(path) or b""
                if (newest := with_newest_versions(present, versions, now)) != present:
                    private_files.write_private_files((Path(former_ca(str(path))), present), (path, newest))

    def controller_files(self, stored: StoreContent) -> dict[str, bytes]:
        """Return the controller's own certificates by path: its client certificate and the trusted CAs.

        Args:
            stored: the result of `read`.
        """
        files = {pair_paths(self.directory, "client")[0]: stored.client.certificate}
        files |= {self._ca_path(name): stored.authorities[name].certificate for name in stored.trust.trusted}
        return {str(path): certificate for path, certificate in files.items() if certificate is not None}

    def cacert(self) -> Path:
        """Return the path of the CAs with which the controller verifies the members. The file may not exist yet.

        Raises:
            PkiError: the list of trusted CAs cannot be read.
        """
        trusted = self._read_trust().trusted
        return self._ca_path(trusted[0]) if len(trusted) == 1 else self.directory / BUNDLE

    def client_files(self) -> dict[str, str]:
        """Return the paths for the controller's connections to etcd: cacert, cert and key.

        Until the controller has its own certificate, this is the Ansible role's common certificate for all members.

        Raises:
            PkiError: one of the files is missing.
        """
        pairs = [pair_paths(self.directory, name) for name in ("client", ANSIBLE_ROLE_PAIR)]
        paths = [self.cacert(), *next((pair for pair in pairs if pair[0].is_file()), pairs[0])]
        if not all(path.is_file() for path in paths):
            cause = "no CA and client certificate, and no valid ones were read from a host over SSH"
            remedy = "use SSH, or name the files under connection_options.etcd.extras"
            raise PkiError(str(self.directory), found=cause, remedy=remedy)
        return dict(zip(("cacert", "cert", "key"), map(str, paths), strict=True))

    def export_client_files(self) -> dict[Path, bytes]:
        """Return the files, by path, that a user needs to connect to etcd and to verify the members.

        The client's key is the only private key among them.

        Raises:
            PkiError: the store cannot be read, or has no client certificate.
        """
        stored = self.read()
        if stored.client.certificate is None or stored.client.key is None:
            cause = "the controller's client certificate is missing"
            raise PkiError(str(self.directory), found=cause, remedy=RUN_CERTS)
        files = {Path(path): certificate for path, certificate in self.controller_files(stored).items()}
        files[pair_paths(self.directory, "client")[1]] = stored.client.key
        for folder, pairs in ((self._members, stored.leaves), (self._apiservers, stored.apiservers)):
            files |= {pair_paths(folder, name)[0]: pair.certificate for name, pair in pairs.items() if pair.certificate}
        files[self.directory / TRUST] = trusts.dump_trust(stored.trust)
        if len(stored.trust.trusted) > 1:
            files[self.directory / BUNDLE] = stored.trusted_with_issuers or b""
        files[self.directory / private_files.GIT_IGNORE] = private_files.IGNORE_ALL
        return files

    def ca_files(self, content: StoreContent) -> dict[str, bytes]:
        """Return the files that would hold these CAs, by their path in the folder, with the trust file last."""
        files: dict[str, bytes] = {}
        for name, pair in content.authorities.items():
            certificate, key = pair_paths(Path() if name == CLUSTER else Path(self._authorities.name, name), "ca")
            files |= {str(path): pem for path, pem in ((key, pair.key), (certificate, pair.certificate)) if pem}
        if len(content.trust.trusted) > 1:
            files[BUNDLE] = content.trusted_with_issuers or b""
        return files | {TRUST: trusts.dump_trust(content.trust)}

    def member(self, name: str) -> Pair:
        """Read a member's certificate and key. A missing file gives None in the pair.

        Raises:
            PkiError: one of the files cannot be read.
        """
        return read_pair(self._members, name)

    def check_writable(self) -> None:
        """Check that the store can be written or created, without changing anything.

        Raises:
            PkiError: the store cannot be written.
        """
        for folder in (self.directory, self._members, self._apiservers):
            private_files.check_folder(folder)
            nearest = next(path for path in (folder, *folder.absolute().parents) if os.path.lexists(path))
            if not nearest.is_dir() or not os.access(nearest, os.W_OK | os.X_OK, effective_ids=True):
                raise PkiError(f"{self.directory}", found=f"{nearest} is not a folder that this user can write to")

    def write_authority(self, authority: Authority) -> None:
        """Write a new CA for the cluster. An existing CA is never overwritten.

        Raises:
            PkiError: there is already a CA, or the new CA cannot be written.
        """
        with private_files.lock_for_writing(self.directory, self._members):
            if self._read_ca().certificate is not None:
                raise PkiError(f"{self.directory}: there already is a CA")
            self._write_ca(self.directory, authority)

    def add_authority(self, name: str, authority: Authority, *, is_rotation: bool = False) -> None:
        """Write a new CA for etcd and trust it: in addition to the signing CA, or alone if there is none yet.

        Args:
            name: the name of the CA's folder, in lower-case letters, digits and dashes.
            authority: the CA.
            is_rotation: whether the signing CA is in use, even if the folder has no certificate of it.

        Raises:
            PkiError: the name is already used, a rotation is in progress, or the CA cannot be written.
        """
        folder = self._authorities / name
        with private_files.lock_for_writing(self.directory, self._members, self._authorities, folder):
            stored = self.read()
            is_rotating = stored.trust.phase != "settled" and not stored.lacks_newest_key
            if (folder / CA_CERTIFICATES[0]).exists() or is_rotating:
                raise PkiError(f"{folder}", found="this CA already exists, or a CA rotation is in progress")
            self._write_ca(folder, authority)
            in_use = is_rotation or stored.client.certificate is not None or stored.leaves
            self._write_trust(stored.trust.adding(name) if in_use else Trust(name, (name,)))

    def switch_signer(self, *, now: datetime) -> None:
        """Start signing with the new CA of a rotation.

        Args:
            now: the time at which the new CA must be valid, with a time zone.

        Raises:
            PkiError: there is no second trusted CA; the CA, its key or the key's passphrase is missing or unusable; or
                the change cannot be written.
        """
        stored = self.read()
        # Load the new CA first, because a switch to a CA that cannot sign could not be undone.
        if stored.trust.phase == "trust-both":
            self.authority(now=now, name=stored.trust.trusted[-1])
        self._change_phase("trust-both", Trust.switched)

    def retire_previous_ca(self) -> None:
        """Stop trusting the old CA of a rotation. Its files are kept.

        Raises:
            PkiError: the new CA does not sign yet, or the change cannot be written.
        """
        self._change_phase("new-leaves", Trust.retired)

    def end_rotation(self) -> None:
        """Record that the last rotation needs no backup any more.

        Raises:
            OSError: the record cannot be removed.
        """
        (self.directory / BACKUP_DUE).unlink(missing_ok=True)

    def write_leaf(self, name: str, leaf: Leaf, replaces: Collection[str] = ()) -> None:
        """Write a member's certificate and key, with the fingerprints of the hosts' certificates that it replaces.

        Raises:
            PkiError: the name is not a valid file name, or the files cannot be written.
        """
        self._write(self._members, name, leaf, replaces)

    def write_apiserver(self, name: str, leaf: Leaf, replaces: Collection[str] = ()) -> None:
        """Like `write_leaf`, for the client certificate of the API server on a member's host.

        Raises:
            PkiError: the host's name is not a valid file name, or the files cannot be written.
        """
        self._write(self._apiservers, name, leaf, replaces)

    def write_client(self, leaf: Leaf) -> None:
        """Write the controller's certificate and key.

        Raises:
            PkiError: the files cannot be written.
        """
        self._write(self.directory, "client", leaf)

    def _write(self, folder: Path, name: str, leaf: Leaf, replaces: Collection[str] = ()) -> None:
        if not re.fullmatch(MEMBER_NAME, name):
            remedy = "use up to 128 letters, digits, '.', '_' and '-', without '-key' at the end"
            raise PkiError(f"member '{name}'", found="its certificate file cannot have this name", remedy=remedy)
        with _WRITE_LOCK, private_files.lock_for_writing(self.directory, self._members, folder):
            write_pair(folder, name, leaf.certificate_pem, leaf.key_pem, replaces)

    def _write_ca(self, folder: Path, authority: Authority) -> None:
        write_pair(folder, "ca", authority.pem, keys.dump_key(authority.key, self._passphrase()))

    def _change_phase(self, phase: trusts.Phase, change: Callable[[Trust], Trust]) -> None:
        with private_files.lock_for_writing(self.directory, self._members):
            trust = self._read_trust()
            if trust.phase != phase:
                raise PkiError(f"{self.directory / TRUST}", expected=f"the phase {phase}", found=trust.phase)
            if change(trust).phase == "settled":
                private_files.write_private_file(self.directory / BACKUP_DUE, trust.signer.encode())
            self._write_trust(change(trust))

    def _read_trust(self) -> Trust:
        path = self.directory / TRUST
        text = private_files.read_private_file(path)  # The trust file is as public as the certificates.
        return Trust() if text is None else trusts.load_trust(text, str(path))

    def _write_trust(self, trust: Trust) -> None:
        """Write the trust file, and the bundle that must exist whenever that file lists two CAs."""
        if len(trust.trusted) > 1:
            pems = [read_certificates(self._ca_path(name)) or b"" for name in trust.trusted]
            private_files.write_private_file(self.directory / BUNDLE, b"".join(pems))
        private_files.write_private_file(self.directory / TRUST, trusts.dump_trust(trust))
        if len(trust.trusted) == 1:
            (self.directory / BUNDLE).unlink(missing_ok=True)

    def _ca_path(self, name: str) -> Path:
        if name != CLUSTER:
            return self._authorities / name / CA_CERTIFICATES[0]
        paths = [self.directory / file for file in CA_CERTIFICATES]
        return next((path for path in paths if path.is_file()), paths[0])

    def _read_ca(self) -> Pair:
        certificate = self._read_either(CA_CERTIFICATES, read_certificates)
        key = self._read_either(CA_KEYS, read_key)
        if certificate is not None or key is None:
            return Pair(certificate, key)
        # An interrupted run may have left the key of a CA that it was about to write. That CA has signed nothing yet.
        pending = private_files.read_private_file(private_files.staging_path(self.directory / CA_CERTIFICATES[0]))
        if pending:
            public_key = keys.load_key(key, self._passphrase()).public_key()
            if certificates.load_certificate(pending).public_key() == public_key:
                return Pair()
        raise PkiError(
            f"{self.directory}: the CA's key is there, but its certificate is missing",
            remedy=f"put its certificate there as {CA_CERTIFICATES[0]}, or move away a key of another cluster",
        )

    def _read_either(self, names: tuple[str, str], read: Callable[[Path], bytes | None]) -> bytes | None:
        """Read a CA file that may have cfssl's or kubeadm's name. If both files exist, they must be equal."""
        first, second = (read(self.directory / name) for name in names)
        if first is not None and second is not None and first.split() != second.split():
            problem = f"{self.directory}: there are two CAs: {names[0]} and {names[1]} differ"
            raise PkiError(problem, remedy="move away the one that is not this cluster's")
        return second if first is None else first


def store_of(cluster: Cluster) -> CertificateStore:
    """Return a cluster's certificate store on the controller."""
    settings = cluster.members[0].settings
    needs_root = settings.etcd_preset == "cfssl"
    folder = Path(settings.generate_certs_dir)
    return CertificateStore(folder, lambda: ca_passphrase(settings), needs_root=needs_root, shared=shared_path(cluster))


def shared_path(cluster: Cluster) -> Path | None:
    """Return the file in which a team shares a cluster's CAs; None if the workspace does not share them."""
    folder = cluster.members[0].settings.etcd_shared_ca_dir
    return Path(folder, f"{cluster.name}.json") if folder else None
