"""Reads and writes the file in Git through which a team shares a cluster's CAs."""

import base64
import io
import json
from collections.abc import Mapping
from pathlib import Path

from nornir.core import Nornir
from pydantic import TypeAdapter

from nornir_etcd.apply.data.keyring import identities_for, read_recipients_file
from nornir_etcd.backups import encryption
from nornir_etcd.backups.workspace_key import PUBLIC_KEYS
from nornir_etcd.exceptions import BackupDamaged, PkiError
from nornir_etcd.model.cluster import Cluster
from nornir_etcd.pki.shared_cas import RESTORE, SharedFile, load_shared_file
from nornir_etcd.pki.store_content import Pair, StoreContent
from nornir_etcd.plan.certificates.sharing import Sharing
from nornir_etcd.signers.replacement import replace_cas
from nornir_etcd.signers.store import shared_path, store_of
from nornir_etcd.unknown import Maybe, Unknown
from nornir_etcd.util import textfile
from nornir_etcd.workspace import workspace_folder


def read_sharing(nr: Nornir, cluster: Cluster, own: StoreContent) -> Sharing | None:
    """Read the shared file and the public keys that are to read it. Return None if the workspace shares no CAs.

    Raises:
        NornirEtcdError: one of the two files is damaged.
    """
    if (path := shared_path(cluster)) is None:
        return None
    public_keys = workspace_folder(nr.inventory.defaults.data) / PUBLIC_KEYS
    if not public_keys.exists():
        remedy = "run `nornir-etcd init . --yes`, which creates it"
        raise PkiError(f"{public_keys} is missing, and the shared CAs are encrypted for its keys", remedy=remedy)
    recipients, skipped = read_recipients_file(public_keys)
    if not path.exists():
        return Sharing(path, None, tuple(recipients), own, {}, skipped)
    file = load_shared_file(textfile.read(path), path)
    return Sharing(path, file, tuple(recipients), own, _decrypt(nr, cluster, file, path), skipped)


def _decrypt(nr: Nornir, cluster: Cluster, file: SharedFile, path: Path) -> Maybe[Mapping[str, bytes]]:
    identities = identities_for(nr, cluster, file.recipients)
    if isinstance(identities, Unknown):
        remedy = f"add your public key to {PUBLIC_KEYS}, and have a colleague run `nornir-etcd certs` and commit it"
        return Unknown(f"{path} cannot be decrypted: {identities.reason}; {remedy}")
    plain = io.BytesIO()
    try:
        encryption.decrypt([base64.b64decode(file.keys)], plain, identities)
        return TypeAdapter(dict[str, bytes]).validate_json(plain.getvalue())
    except BackupDamaged, ValueError:  # The error may quote a key.
        cause = "it is not an age message with the CAs' keys"
        raise PkiError(f"{path}: field keys", found=cause, remedy=RESTORE) from None


def export_cas(cluster: Cluster, sharing: Sharing) -> None:
    """Write the controller's CAs into the shared file, with their keys encrypted.

    Raises:
        NornirEtcdError: the file cannot be written.
    """
    stored = store_of(cluster).read()
    certificates = {name: pair.certificate.decode() for name, pair in stored.authorities.items() if pair.certificate}
    keys = {name: pair.key.decode() for name, pair in stored.authorities.items() if pair.certificate and pair.key}
    encrypted = io.BytesIO()
    encryption.encrypt([json.dumps(keys).encode()], encrypted, sharing.recipients)
    file = SharedFile(
        format=1,
        signer=stored.trust.signer,
        trusted=stored.trust.trusted,
        certificates=certificates,
        with_keys=tuple(keys),
        recipients=sharing.recipients,
        keys=base64.b64encode(encrypted.getvalue()).decode(),
    )
    try:
        sharing.path.parent.mkdir(parents=True, exist_ok=True)
        textfile.write(sharing.path, f"{file.model_dump_json(indent=1)}\n".encode())
    except OSError as error:
        raise PkiError(f"{sharing.path} cannot be written", found=error.strerror or str(error)) from error


def import_cas(cluster: Cluster, sharing: Sharing) -> str:
    """Put the shared CAs into the controller's folder. Return a note on where the former ones are kept, if any.

    Raises:
        PkiError: the folder cannot be written.
    """
    assert sharing.file is not None  # noqa: S101 - the planner has checked both
    assert not isinstance(sharing.keys, Unknown)  # noqa: S101
    store = store_of(cluster)
    own_keys = {pair.certificate: pair.key for pair in store.read().authorities.values()}
    shared = sharing.file.content(sharing.path)
    cas = {
        name: Pair(pair.certificate, sharing.keys.get(name) or own_keys.get(pair.certificate))
        for name, pair in shared.authorities.items()
    }
    signer = cas.pop(shared.trust.signer)
    return replace_cas(store.directory, store.ca_files(shared._replace(ca=signer, other_authorities=cas)))
