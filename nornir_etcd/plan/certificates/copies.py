"""Finds the certificates of a cluster that another tool built.

A certificate may be on several hosts: kubespray copies the certificates of all etcd hosts to each of them, and its
playbooks restart etcd if the copies differ (roles/etcd/tasks/check_certs.yml). So all copies are replaced together.

A new host's certificates are modelled on those of an existing member, its sibling, with names and addresses replaced.
"""

from __future__ import annotations

import posixpath
import re
from collections import defaultdict
from collections.abc import Iterator, Mapping, Sequence
from typing import TYPE_CHECKING

from cryptography.hazmat.primitives.serialization import Encoding

from nornir_etcd.model.kubespray import leftover_certificates
from nornir_etcd.model.member_state import MemberState
from nornir_etcd.model.own_urls import lost_addresses
from nornir_etcd.model.sibling import replace_in_file_name, sibling_addresses, sibling_names
from nornir_etcd.model.state import ClusterState
from nornir_etcd.pki.certificate import describe
from nornir_etcd.pki.expired_ca import cas_in, is_same_ca
from nornir_etcd.plan.certificates.ca_files import is_new, with_expected_cas
from nornir_etcd.plan.certificates.existing_certificate import CertificateCopy, ExistingCertificate
from nornir_etcd.plan.certificates.judgement import (
    ca_path,
    signing_ca,
)

if TYPE_CHECKING:
    from nornir_etcd.pki.store_content import Pair, StoreContent

KUBESPRAY_FILE_PATTERN = r"(?:admin|member|node)-(.+)"
"""The pattern of kubespray's certificate file names, without extension (roles/etcd/templates/make-ssl-etcd.sh.j2)."""


def existing_certificates(state: ClusterState, store: StoreContent) -> list[ExistingCertificate]:
    """Return the certificates that etcd's CA has signed, and those that new hosts still need.

    Those of previous members are skipped, so they are neither renewed nor copied.

    Args:
        state: state of the cluster and its hosts.
        store: the CAs and certificates in the controller's folder.
    """
    state = with_expected_cas(state, store)
    copies: defaultdict[str, list[CertificateCopy]] = defaultdict(list)
    unused = leftover_certificates(state)
    for member in state.members:
        # If several paths are links to one file, it is renewed once. The paths of etcd's own certificates come last.
        for path in {member.host.real_path(path): path for path in member.paths.pairs}.values():
            copy = CertificateCopy.of(member, path)
            if path not in unused and _is_renewed_here(copy, store):
                copies[_name_in_store(path, member, state)].append(copy)
    new = list(_add_new_hosts(state, store, copies))
    return [_certificate_from_copies(name, its_copies, state, store) for name, its_copies in copies.items()] + new


def client_certificates(member: MemberState, state: ClusterState) -> list[str]:
    """Return the paths of the clients' certificates on a host that are renewed with those of etcd."""
    if not member.paths.foreign:
        return []
    unused = leftover_certificates(state)
    copies = [CertificateCopy.of(member, path) for path in member.paths.pairs if path not in unused]
    copies = [copy for copy in copies if not copy.is_served and _is_signed_leaf(copy)]
    return [copy.path for copy in copies if not _other_host(copy, state)]


def _is_signed_leaf(copy: CertificateCopy) -> bool:
    return copy.info is not None and bool(_signing_ca(copy)) and not _is_own_ca(copy)


def _is_own_ca(copy: CertificateCopy) -> bool:
    """Whether the member trusts the certificate itself. A new key would then lock everybody out."""
    return any(leaf in cas_in([trusted_on_host(copy.member)]) for leaf in cas_in([copy.pem])[:1])


def _is_renewed_here(copy: CertificateCopy, store: StoreContent) -> bool:
    """Whether a file is one of etcd's own certificates, however damaged, or a client's that etcd's CA has signed."""
    member = copy.member
    if _is_own_ca(copy) or _is_signed_leaf(copy):
        return _is_signed_leaf(copy)
    is_read = copy.path in member.host.texts or copy.path in member.host.files
    return copy.is_served and is_read and not is_new(member) and bool(_expected_ca(copy, store))


def _certificate_from_copies(
    name: str, copies: Sequence[CertificateCopy], state: ClusterState, store: StoreContent
) -> ExistingCertificate:
    signed = [copy for copy in copies if _signing_ca(copy)] or [copy for copy in copies if copy.info]
    newest = max(signed, key=lambda copy: describe(copy.pem).not_before, default=copies[0])
    ca = _signing_ca(newest) or _expected_ca(newest, store)
    certificate = ExistingCertificate(name, tuple(copies), newest, ca, store.trusted_with_issuers)
    if (pair := store.leaves.get(name)) and not _is_superseded(pair, certificate):
        certificate = certificate._replace(pair=pair)
    member = certificate.owner_copy.member
    return certificate._replace(replacements=lost_addresses(member) or _names_of_other(certificate, state))


def _is_superseded(pair: Pair, certificate: ExistingCertificate) -> bool:
    """Whether the hosts have got another certificate since this pair was issued. No new host may get it then."""
    known = pair.replaces | ({describe(pair.certificate).fingerprint} if pair.certificate else set())
    return bool(certificate.fingerprints) and known.isdisjoint(certificate.fingerprints)


def _names_of_other(certificate: ExistingCertificate, state: ClusterState) -> dict[str, str]:
    """If a member serves the certificate of one other member, map that one's names to its own. They must not stay."""
    copy = certificate.owner_copy
    info = certificate.template.info
    named = [member for member in state.members if info and copy.is_served and info.is_valid_for(member.address)]
    return sibling_names(named[0], copy.member) if len(named) == 1 else {}


def _add_new_hosts(
    state: ClusterState, store: StoreContent, copies: Mapping[str, list[CertificateCopy]]
) -> Iterator[ExistingCertificate]:
    """Yield the certificates to create for new hosts. If another host has one already, add to `copies` instead."""
    for member in filter(is_new, state.members):
        for path, template in _templates_by_path(member, state).items():
            name = _name_in_store(path, member, state)
            copy = CertificateCopy(member, path, b"")
            if name in copies:
                is_needed = copy.is_served or name.endswith(member.name) or name in store.leaves
                if is_needed and all(present.member != member for present in copies[name]):
                    copies[name].append(copy)
            elif template is not None:
                replacements = dict.fromkeys(sibling_addresses(template.member, state.members), member.address)
                replacements |= sibling_names(template.member, member)
                ca = _signing_ca(template) or _expected_ca(template, store)
                pair = store.leaves.get(name)
                yield ExistingCertificate(name, (copy,), template, ca, store.trusted_with_issuers, pair, replacements)


def _templates_by_path(member: MemberState, state: ClusterState) -> dict[str, CertificateCopy | None]:
    """Return the paths of a new host's certificates, each with the sibling's copy that serves as its template."""
    models: dict[str, CertificateCopy | None] = dict.fromkeys(member.paths.pairs)
    for sibling in state.members:
        for path in () if is_new(sibling) else sibling.paths.pairs:
            copy = CertificateCopy.of(sibling, path)
            if has_kubespray_names(member) and path in sibling.host.certificates:
                models.setdefault(path, None)
            target = replace_in_file_name(path, sibling_names(sibling, member))
            is_expected = target in member.paths.pairs or target != path
            if is_expected and models.get(target) is None and (_signing_ca(copy) or (copy.is_served and copy.info)):
                models[target] = copy
    if member.host.apiserver is None:
        models.pop(member.paths.apiserver_certificate, None)
    unused = leftover_certificates(state)
    return {path: model for path, model in models.items() if path not in unused}


def has_kubespray_names(member: MemberState) -> bool:
    """Whether a member's certificate file is named as kubespray names it: `member-HOST`."""
    hosts = {f"member-{name}" for name in (member.name, member.host.hostname)}
    return member.settings.etcd_preset == "found" and _stem(member.paths.certificate) in hosts


def host_not_in_inventory(certificate: ExistingCertificate, state: ClusterState) -> str:
    """Return the host that a certificate of kubespray is for, if it is not in the inventory; otherwise empty."""
    return _other_host(certificate.copies[0], state)


def _other_host(copy: CertificateCopy, state: ClusterState) -> str:
    host = re.fullmatch(KUBESPRAY_FILE_PATTERN, _stem(copy.path))
    return host[1] if host and host[1] not in _host_names(state) and has_kubespray_names(copy.member) else ""


def _name_in_store(path: str, member: MemberState, state: ClusterState) -> str:
    """Return the name of a certificate in the controller's folder, which is unique in the cluster.

    If a file's name has a host's name, as kubespray's `member-node1.pem`, it is the same certificate on all hosts.
    kubeadm's files have the same names on all hosts, and are all different.
    """
    stem = _stem(path)
    names_a_host = any(re.search(rf"(?:^|[-_.]){re.escape(name)}$", stem) for name in _host_names(state))
    names_a_host = names_a_host or (has_kubespray_names(member) and bool(re.fullmatch(KUBESPRAY_FILE_PATTERN, stem)))
    if names_a_host and member.settings.etcd_preset != "kubeadm":
        return stem
    return f"{stem}-{member.name}"


def _host_names(state: ClusterState) -> set[str]:
    return {name for host in state.hosts for name in (host.name, host.host.hostname) if name}


def _stem(path: str) -> str:
    return posixpath.splitext(posixpath.basename(path))[0]


def _signing_ca(copy: CertificateCopy) -> bytes:
    """Return the CA that signed a copy, as PEM; empty if no CA that the host's etcd trusts has signed it."""
    return signing_ca(copy.pem, trusted_on_host(copy.member))


def trusted_on_host(member: MemberState) -> bytes:
    """Return all CAs that a member trusts, for clients and for peers."""
    paths = (member.paths.trusted_ca, member.paths.peer_trusted_ca)
    return "\n".join(member.host.texts.get(path, "") for path in paths).encode()


def _expected_ca(copy: CertificateCopy, store: StoreContent) -> bytes:
    """Return the CA for one of etcd's own certificates that no CA of its host verifies; empty if none is known.

    That is its issuer if the controller knows it, which is so if a separate CA signs the server certificates. Otherwise
    it is a CA that the port trusts.
    """
    known = b"".join(store.known)
    if copy.ports == ["client"] and (issuer := signing_ca(copy.pem, known)):
        return issuer
    trusted = cas_in([copy.member.host.texts.get(ca_path(copy.member, copy.ports[-1]), "").encode()])
    in_store = [ca for ca in trusted if any(is_same_ca(ca, other) for other in cas_in([known]))]
    return b"".join(ca.public_bytes(Encoding.PEM) for ca in (in_store or trusted)[:1])
