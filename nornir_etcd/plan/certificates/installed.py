"""Completes the controller's CAs and certificates with those on the hosts, which all copies of a workspace share.

A colleague may have renewed a certificate, or replaced the CA, from another copy. A clone from Git has neither. So the
controller's folder is only a source of new files, and the hosts show what is in use:

- A certificate on a host stays, unless the folder has one that was issued to replace exactly that certificate.
- If the folder has no CA, or the hosts are ahead of it, the hosts' CAs apply. They have no keys, and so cannot sign.

For example, Alice renews the certificate X of master-1, which gets Y. Bob's folder still has X, and his `deploy` keeps
Y. If Alice's run was killed before it copied Y, her next run installs it, because her folder says that Y replaces X.
"""

import re
from collections.abc import Sequence
from datetime import datetime

from cryptography import x509
from cryptography.hazmat.primitives.serialization import Encoding

from nornir_etcd.model.member_state import MemberState
from nornir_etcd.model.refusal import Refusal
from nornir_etcd.pki.certificate import describe, only_certificates, subject_of
from nornir_etcd.pki.expired_ca import cas_in, newest_version
from nornir_etcd.pki.flaws import Needs
from nornir_etcd.pki.store_content import Pair, StoreContent
from nornir_etcd.pki.trust import CLUSTER, OWN_CA_NAME, Trust, creation_order
from nornir_etcd.plan.certificates.judgement import is_missing, judge, signing_ca
from nornir_etcd.settings import Settings

MOVE_ASIDE = "for work that needs no new certificate, move the folder aside"


def with_installed(store: StoreContent, members: Sequence[MemberState], now: datetime) -> StoreContent:
    """Return the folder's content with what the hosts have in its place. In another tool's cluster, it is unchanged."""
    if any(member.paths.foreign for member in members):
        return store
    readable = [member for member in members if cas_in([_ca_file(member)])]
    outdated = _outdated_reason(store, readable) if readable and store.known else ""
    if readable and (outdated or not store.known):
        store = _with_cas_of(readable, store)._replace(outdated=outdated)
    leaves = dict(store.leaves)
    apiservers = dict(store.apiservers)
    for member in members:
        for pairs, path in ((leaves, member.paths.certificate), (apiservers, member.paths.apiserver_certificate)):
            if _stays(member, path, pairs.get(member.name, Pair()), now):
                pairs[member.name] = Pair(only_certificates(member.host.texts[path].encode()), is_installed=True)
    return store._replace(leaves=leaves, apiservers=apiservers)


def installed_fingerprints(member: MemberState, path: str) -> frozenset[str]:
    """Return the fingerprint of the certificate at a path on the member's host; none if there is no such file."""
    pem = member.host.texts.get(path, "").encode()
    return frozenset([describe(pem).fingerprint] if cas_in([pem]) else [])


def has_certificate_in_advance(member: MemberState) -> bool:
    """Whether the client certificate at the API server's path is one that `deploy` places on every host.

    If `etcd_ca` is unset, only the file shows that: etcd's intermediate CA follows the certificate in it.
    """
    if member.settings.etcd_ca is not None:
        return member.settings.etcd_ca == "intermediate"
    chain = cas_in([member.host.texts.get(member.paths.apiserver_certificate, "").encode()])
    return any(map(_own_name, chain[1:]))


def how_to_get_ca(settings: Settings) -> str:
    """Return how a copy of the workspace gets the cluster's present CAs with their keys."""
    folder = settings.generate_certs_dir
    if settings.etcd_shared_ca_dir:
        return "run `git pull`, and then `nornir-etcd certs` with a private key that backup.pub lists"
    return f"fetch the folder from the copy that has them (`rsync -a CONTROLLER:{folder}/ {folder}/`)"


def outdated_refusal(store: StoreContent, cluster: str, settings: Settings) -> Refusal | None:
    """Return the refusal of a change from a copy whose CAs are behind those of the hosts; None for any other copy."""
    if not store.outdated:
        return None
    problem = f"the CAs in {store.directory} are behind the hosts': {store.outdated}"
    return Refusal("ca.outdated", cluster, problem, remedy=f"{how_to_get_ca(settings)}; {MOVE_ASIDE}")


def _stays(member: MemberState, path: str, own: Pair, now: datetime) -> bool:
    """Whether the certificate at a path on the host counts instead of the controller's, `own`."""
    installed = installed_fingerprints(member, path)
    key = member.paths.pairs[path]
    if not installed or not member.host.has(key) or is_missing(member, key):
        return False
    if own.certificate and own.key and installed <= own.replaces | {_fingerprint(own.certificate)}:
        return False
    return not any(flaw.kind == "files" for flaw in judge(member, path, Needs(), now))


def _fingerprint(pem: bytes) -> str:
    return describe(pem).fingerprint if cas_in([pem]) else ""


def _own_name(ca: x509.Certificate) -> str:
    """Return the name of a CA that this program has made for etcd; empty for any other CA."""
    own = re.search(f" ({OWN_CA_NAME})$", subject_of(ca))
    return own[1] if own else ""


def _ca_file(member: MemberState) -> bytes:
    return member.host.texts.get(member.paths.trusted_ca, "").encode()


def _has_signed(ca: bytes, member: MemberState) -> bool:
    return bool(signing_ca(member.host.texts.get(member.paths.certificate, "").encode(), ca))


def _outdated_reason(store: StoreContent, members: Sequence[MemberState]) -> str:
    """Return what shows that the CA was rotated or replaced from elsewhere; empty if nothing does.

    A host whose CA file alone is wrong is no such sign: its file is simply written again. Nor is a CA that
    somebody has added by hand.
    """
    in_store = cas_in(store.known)
    # A new CA of etcd may be below the cluster's CA, which the folder knows. So the hosts' own files are asked too.
    is_consistent = any(_has_signed(_ca_file(member), member) for member in members)
    is_replaced = is_consistent or not any(_has_signed(b"".join(store.known), member) for member in members)
    unknown = {}
    for member in members:
        cas = cas_in([_ca_file(member)])
        unknown[member.name] = [ca for ca in cas if ca not in in_store and newest_version(ca, in_store) == ca]
        ours = [ca for ca in unknown[member.name] if _own_name(ca)]
        if ours and len(unknown[member.name]) < len(cas):
            return f"{member.name} also trusts '{subject_of(ours[0])}'"
    if is_replaced and all(unknown.values()):
        return f"they trust only '{subject_of(unknown[members[0].name][0])}'"
    return next(filter(None, (_later_phase(store, member) for member in members)), "")


def _later_phase(store: StoreContent, member: MemberState) -> str:
    """Return what shows that a host is in a later phase of a rotation than the folder; empty if nothing does."""
    trust = store.trust
    for name in store.authorities:
        ca = store.split_ca(name)[0]
        if creation_order(name) > creation_order(trust.signer) and _has_signed(ca, member):
            return f"{member.name} already has a certificate of '{describe(ca).subject}'"
    if trust.phase == "new-leaves" and cas_in([_ca_file(member)]) == cas_in([store.split_ca(trust.signer)[0]]):
        return f"{member.name} no longer trusts '{describe(store.split_ca(trust.trusted[0])[0]).subject}'"
    return ""


def _with_cas_of(members: Sequence[MemberState], store: StoreContent) -> StoreContent:
    """Return the content with the CAs that most of these hosts trust, and without the folder's own certificates."""
    files = [only_certificates(_ca_file(member)) for member in members]
    file = max(files, key=lambda pem: (files.count(pem), len(pem)))
    cas = _by_name(file)
    trusted = tuple(cas)
    signing = [name for name in trusted if any(_has_signed(cas[name], member) for member in members)]
    trust = Trust((signing or trusted[:1])[-1], trusted)
    authorities = {name: Pair(pem if name == CLUSTER else pem + _issuer(pem, members)) for name, pem in cas.items()}
    signer = authorities.pop(trust.signer)
    return StoreContent(
        store.directory, signer, {}, Pair(), trust=trust, other_authorities=authorities, is_borrowed=True
    )


def _by_name(file: bytes) -> dict[str, bytes]:
    """Return the CAs in a host's file by their names in the controller's folder."""
    cas: dict[str, bytes] = {}
    for ca in cas_in([file]):
        name = _own_name(ca) or CLUSTER
        cas[name] = cas.get(name, b"") + ca.public_bytes(Encoding.PEM)
    return cas


def hosts_cas_with_keys(
    borrowed: StoreContent, members: Sequence[MemberState], at_hand: Sequence[StoreContent]
) -> StoreContent:
    """Return a folder that agrees with the hosts: their CAs, with the keys that are still at hand.

    Args:
        borrowed: the result of `with_installed`, with the CAs that most hosts trust.
        members: the members.
        at_hand: the outdated CAs of the controller's folder and of a team's shared file.
    """
    files = [_by_name(_ca_file(member)) for member in members]
    # A CA that only some hosts trust must be known too, or the folder would seem to be behind them.
    cas = {name: Pair(pem) for file in files for name, pem in file.items()} | borrowed.authorities
    general = (member.host.texts.get(member.paths.ca, "").encode() for member in members)
    in_use = cas_in([*borrowed.known, *general])
    entries = [(source, name) for source in at_hand for name in source.authorities]
    for store, name in entries:
        pair = store.authorities[name]
        is_in_use = any(ca in in_use for ca in cas_in([pair.certificate or b""])[:1])
        is_trusted = name in borrowed.authorities
        changes_trust = is_trusted and store.split_ca(name)[0] != borrowed.split_ca(name)[0]
        if pair.key and is_in_use and not changes_trust:
            cas[name] = pair
    trust = borrowed.trust
    if trust.phase == "new-leaves" and any(file.keys() == {trust.signer} for file in files):
        trust = trust.retired()
    signer = cas.pop(trust.signer)
    return StoreContent(borrowed.directory, signer, {}, Pair(), trust=trust, other_authorities=cas)


def _issuer(ca: bytes, members: Sequence[MemberState]) -> bytes:
    """Return the cluster's CA if it has signed a CA of etcd, and a host has it; otherwise nothing."""
    files = (member.host.texts.get(member.paths.ca, "").encode() for member in members)
    return next(filter(None, (signing_ca(ca, file) for file in files)), b"")
