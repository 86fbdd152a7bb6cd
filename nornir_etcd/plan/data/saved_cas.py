"""Finds the CAs that etcd uses, and the CAs with their keys among the files of a backup.

A CA is identified by its public key, which stays the same if an expired CA is signed again.
"""

import hashlib
import posixpath
import re
from collections.abc import Iterable, Mapping, Sequence
from contextlib import suppress
from statistics import mode
from typing import NamedTuple

from cryptography import x509
from cryptography.exceptions import UnsupportedAlgorithm
from cryptography.hazmat.primitives.asymmetric.types import CertificatePublicKeyTypes
from cryptography.hazmat.primitives.serialization import Encoding, PublicFormat

from nornir_etcd.exceptions import PkiError
from nornir_etcd.model.backup_keys import own_name
from nornir_etcd.model.backup_manifest import BackupManifest, Ca
from nornir_etcd.model.member_state import MemberState
from nornir_etcd.model.paths import Layout
from nornir_etcd.model.state import ClusterState
from nornir_etcd.pki import keys
from nornir_etcd.pki.certificate import only_certificates, subject_of
from nornir_etcd.pki.expired_ca import cas_in
from nornir_etcd.pki.store_content import CA_CERTIFICATES, CA_KEYS, TRUST, Pair, StoreContent
from nornir_etcd.pki.trust import CLUSTER, Trust, creation_order, load_trust
from nornir_etcd.plan.actions import Action
from nornir_etcd.plan.certificates.judgement import signing_ca
from nornir_etcd.plan.step import Step
from nornir_etcd.settings.problems import short_repr

Files = Mapping[str, bytes]


class SavedCas(NamedTuple):
    """The CAs with their keys that the controller's folder gets from a backup, and the name of that backup."""

    content: StoreContent
    source: str


def restore_cas_step(source: str) -> Step:
    """Return the step that gives the controller the CAs from the backup with this name."""
    return Step("", Action.RESTORE_CAS, f"to give the controller the cluster's CAs from {source}")


def may_take_keys(state: ClusterState) -> bool:
    """Whether the controller may get the CAs' keys from a backup. `adopt --no-ca-key` has declined them for good."""
    return state.cluster.managed or state.members[0].settings.etcd_backup_content != "without-ca-keys"


def used_cas(state: ClusterState) -> tuple[Ca, ...]:
    """Return the CAs whose keys the cluster needs, the signing one first; none if no host shows them.

    If the hosts differ, most of them decide, because a single host may have a wrong file.
    """
    return _most_common(map(_used_by, state.members))


def _used_by(member: MemberState) -> tuple[Ca, ...]:
    if member.tls("client") != "mutual":
        return ()
    texts = member.host.texts
    return cas_in_file(
        texts.get(member.paths.trusted_ca, "").encode(), texts.get(member.paths.certificate, "").encode()
    )


def cas_in_file(trusted: bytes, certificate: bytes = b"") -> tuple[Ca, ...]:
    """Return the CA among the trusted ones that has signed a member's certificate, or else the first.

    The CAs of a rotation follow it. Others in the file are skipped, because their keys may belong to somebody else.
    """
    cas = cas_in([trusted])
    signer = (cas_in([signing_ca(certificate, trusted)]) or cas)[:1]
    return tuple(dict.fromkeys(map(identify, (*signer, *(ca for ca in cas if own_name(subject_of(ca)))))))


def cas_at_backup(manifest: BackupManifest, hosts: Mapping[str, Files], paths: Layout) -> tuple[Ca, ...]:
    """Return the CAs that etcd used when a backup was saved. One of 0.4.0 or earlier only has the hosts' files."""
    path = manifest.flags.get("trusted-ca-file", "")
    texts = (files.get(path) or files.get(paths.trusted_ca, b"") for files in hosts.values())
    return manifest.cas or _most_common(map(cas_in_file, texts))


def _most_common(answers: Iterable[tuple[Ca, ...]]) -> tuple[Ca, ...]:
    return mode([answer for answer in answers if answer] or [()])


def identify(ca: x509.Certificate) -> Ca:
    """Return the entry for a CA in a manifest."""
    try:
        key_id = _key_id(ca.public_key())
    except ValueError, UnsupportedAlgorithm:
        key_id = ""
    return Ca(subject=subject_of(ca), key_id=key_id)


def _key_id(key: CertificatePublicKeyTypes) -> str:
    return hashlib.sha256(key.public_bytes(Encoding.DER, PublicFormat.SubjectPublicKeyInfo)).hexdigest()


def cas_with_keys(files: Files) -> dict[Ca, Pair]:
    """Return the CAs among some files whose private keys are there too.

    A key with a passphrase cannot be compared, so it counts for the certificate that it is named after.
    """
    by_id = {}
    for key in dict.fromkeys(block for content in files.values() for block in keys.key_blocks(content)):
        with suppress(PkiError):
            by_id[_key_id(keys.load_key(key, test_primes=False).public_key())] = key
    pairs = {}
    for path, content in files.items():
        stem = posixpath.splitext(path)[0]
        beside = files.get(f"{stem}-key.pem") or files.get(f"{stem}.key", b"")
        for position, certificate in enumerate(cas_in([content])):
            ca = identify(certificate)
            key = beside if position == 0 and keys.is_encrypted(beside) else by_id.get(ca.key_id, b"")
            if key and (position == 0 or ca not in pairs):  # A file that begins with a CA also has its issuers.
                pairs[ca] = Pair(
                    certificate.public_bytes(Encoding.PEM) if position else only_certificates(content), key
                )
    return pairs


def names_by_key(store: StoreContent) -> dict[str, str]:
    """Return the name of each CA in the controller's folder, by the ID of its key."""
    return {_first_key_id(pair.certificate): name for name, pair in store.authorities.items() if pair.certificate}


def _first_key_id(pem: bytes) -> str:
    return next((identify(ca).key_id for ca in cas_in([pem])), "")


def restored_cas(present: StoreContent, used: Sequence[Ca], controller: Files, hosts: Files) -> StoreContent | None:
    """Return the CAs that the controller gets from a backup; None if that backup lacks the key to sign with.

    Args:
        present: the CAs that the hosts or the controller have. They stay, and only get keys. If there are none, the
            backup's CAs apply, which may be those of a later rotation.
        used: the CAs that the restored data's cluster used, which the backup must know; none if that is not recorded.
        controller: the backup's files from the controller's folder, by their path in it.
        hosts: its files from the hosts.

    Raises:
        PkiError: the backup's files for the controller are damaged, or are not only CAs.
    """
    saved = _saved_folder(present, controller)
    pairs = {ca.key_id: pair for ca, pair in (cas_with_keys(hosts) | cas_with_keys(controller)).items()}
    names = names_by_key(saved)
    if present.known:
        trust = present.trust
        authorities = saved.authorities | _with_keys(present, saved, pairs)
    elif not used or used[0].key_id in names:
        trust = _newer(saved.trust, [names[ca.key_id] for ca in used if ca.key_id in names])
        authorities = _with_keys(saved, saved, pairs)
    else:  # Only another tool keeps the key on the hosts.
        trust = Trust()
        authorities = {CLUSTER: pairs.get(used[0].key_id, Pair())}
    if not all(authorities.get(name, Pair()).certificate for name in trust.trusted):
        return None
    restored = _folder(present, trust, authorities)
    return restored if restored.ca.key else None


def _with_keys(store: StoreContent, saved: StoreContent, pairs: Mapping[str, Pair]) -> dict[str, Pair]:
    """Return the CAs of a folder, with the keys that it lacks. A host may also lack the issuers that `saved` has."""
    authorities = {}
    for name, own in store.authorities.items():
        if certificate := own.certificate:
            complete = saved.authorities.get(name, Pair()).certificate or b""
            key = own.key or pairs.get(_first_key_id(certificate), Pair()).key
            authorities[name] = Pair(complete if complete.startswith(certificate) else certificate, key)
    return authorities


def _newer(saved: Trust, used: Sequence[str]) -> Trust:
    """Return a backup's trust, unless a rotation had come further when the CAs with these names were in use."""
    if not used:
        return saved
    candidates = (saved, Trust(used[0], tuple(sorted(used, key=creation_order))))
    return max(
        candidates,
        key=lambda trust: (creation_order(trust.trusted[-1]), creation_order(trust.signer), -len(trust.trusted)),
    )


def _saved_folder(present: StoreContent, files: Files) -> StoreContent:
    trust = load_trust(files[TRUST], TRUST) if TRUST in files else Trust()
    authorities = {}
    for path, content in files.items():
        parts = re.fullmatch("(authorities/([^/]+)/)?([^/]+)", path)
        if parts is None or (path != TRUST and parts[3] not in {CA_CERTIFICATES[0], CA_KEYS[0]}):
            remedy = "check who can write to the store"
            raise PkiError("its files for the controller", expected="only CAs", found=short_repr(path), remedy=remedy)
        if parts[3] == CA_CERTIFICATES[0]:
            authorities[parts[2] or CLUSTER] = Pair(content, files.get(f"{parts[1] or ''}{CA_KEYS[0]}"))
    return _folder(present, trust, authorities)


def _folder(present: StoreContent, trust: Trust, authorities: Mapping[str, Pair]) -> StoreContent:
    others = {name: pair for name, pair in authorities.items() if name != trust.signer}
    signer = authorities.get(trust.signer, Pair())
    return StoreContent(present.directory, signer, {}, Pair(), trust=trust, other_authorities=others)
