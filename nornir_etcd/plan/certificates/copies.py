"""Finds the certificates of a cluster that another tool built, and decides which of them must be renewed.

A certificate may be on several hosts: kubespray copies the certificates of all etcd hosts to each of them, and its
playbooks restart etcd if the copies differ (roles/etcd/tasks/check_certs.yml). So all copies are replaced together.

A new host's certificates are modelled on those of an existing member, its sibling, with names and addresses replaced.
"""

from __future__ import annotations

import hashlib
import posixpath
import re
from collections import defaultdict
from collections.abc import Iterator, Mapping, Sequence
from datetime import datetime
from typing import TYPE_CHECKING, NamedTuple

from nornir_etcd.exceptions import PkiError
from nornir_etcd.model.kubespray import leftover_certificates
from nornir_etcd.model.member_state import MemberState
from nornir_etcd.model.own_urls import addresses_in, listed_url_flags, lost_addresses, own_url_flags
from nornir_etcd.model.paths import key_beside
from nornir_etcd.model.sibling import replace_in_file_name, replace_words, sibling_addresses, sibling_names
from nornir_etcd.model.state import ClusterState
from nornir_etcd.pki.authority import BACKDATE
from nornir_etcd.pki.certificate import CertificateInfo, describe, trust_anchors
from nornir_etcd.pki.leaf import LeafRequest, expiry, split_alternative_names
from nornir_etcd.pki.reissue import issued_at, valid_days
from nornir_etcd.pki.renewal import FORCED_REASON, append_lifetime_warning, renewal_reason_by_date
from nornir_etcd.plan.desired import AS_DUE, Renewal

if TYPE_CHECKING:
    from nornir_etcd.pki.store_content import Pair, StoreContent

KUBESPRAY_FILE_PATTERN = r"(?:admin|member|node)-(.+)"
"""The pattern of kubespray's certificate file names, without extension (roles/etcd/templates/make-ssl-etcd.sh.j2)."""


class CertificateCopy(NamedTuple):
    """A certificate's file on a host."""

    member: MemberState
    path: str
    pem: bytes  # empty if the file is missing

    @classmethod
    def of(cls, member: MemberState, path: str) -> CertificateCopy:
        """Return the copy at a path on a member's host, with empty content if the file is missing."""
        return cls(member, path, member.host.texts.get(path, "").encode())

    @property
    def info(self) -> CertificateInfo | None:
        """The parsed certificate; None if the file is missing or unreadable, which a finding reports."""
        try:
            return describe(self.pem)
        except PkiError:
            return None

    @property
    def key(self) -> str:
        """The path of the certificate's private key."""
        return self.member.paths.pairs.get(self.path) or key_beside(self.path)

    @property
    def is_served(self) -> bool:
        """Whether etcd serves this certificate on its client or peer port."""
        return self.path in {self.member.paths.certificate, self.member.paths.peer_certificate}


class ExistingCertificate(NamedTuple):
    """A certificate that etcd's CA has signed, with all its copies.

    Attributes:
        name: the name of its files in the controller's folder after a renewal.
        copies: one copy for each host that has or needs the certificate.
        template: the copy that a new certificate is modelled on: the newest copy or, for a new host, its sibling's.
        ca: the signing CA, as PEM.
        pair: the renewed certificate and key on the controller; None if there are none.
        replacements: the new value for names and addresses in the template. For a new host, it maps the sibling's to
            the host's own. For a host that has moved, it maps the previous address to the current one.
    """

    name: str
    copies: tuple[CertificateCopy, ...]
    template: CertificateCopy
    ca: bytes
    pair: Pair | None = None
    replacements: Mapping[str, str] = {}

    @property
    def hosts(self) -> list[str]:
        """The hosts that have or need a copy."""
        return [copy.member.name for copy in self.copies]

    @property
    def owner(self) -> str:
        """The host whose step renews the certificate: the host in its name, or else the first host with a copy."""
        return next((host for host in self.hosts if self.name.endswith(host)), self.hosts[0])

    @property
    def owner_copy(self) -> CertificateCopy:
        """The copy on the host whose step renews the certificate."""
        return self.copies[self.hosts.index(self.owner)]

    def replace_name(self, name: str) -> str:
        """Return the name or address that a new certificate gets in place of the template's `name`."""
        return replace_words(name, self.replacements)

    @property
    def request(self) -> LeafRequest:
        """The request for a new certificate: its lifetime, and the names that it needs besides the template's."""
        copy = self.owner_copy
        info = describe(self.template.pem)
        member = copy.member
        settings = copy.member.settings
        days = valid_days(info, describe(self.ca), by_kubeadm=settings.etcd_preset == "kubeadm")
        if "etcd_cert_days" in member.set_variables:
            days = settings.etcd_cert_days
        sans = settings.etcd_extra_sans if copy.is_served else ()
        if copy.is_served and self.replacements:
            sans = (
                member.address,
                *addresses_in(own_url_flags(member) or listed_url_flags(member)),
                *member.sources,
                *sans,
            )
        return LeafRequest(info.subject, "member", *split_alternative_names(sans), days=days)

    def stale_reason(self, copy: CertificateCopy) -> str:
        """Return why the controller's renewed certificate must replace a copy; empty if the copy can stay.

        The newest certificate wins, so a later renewal by another tool is kept.
        """
        if self.pair is None or self.pair.certificate is None or self.pair.key is None:
            return ""
        if copy.info is None:
            return f"{copy.path} is absent"
        renewed = describe(self.pair.certificate)
        key = copy.member.host.files.get(copy.key)
        if renewed.fingerprint == copy.info.fingerprint:
            is_its_key = key is None or key.sha256 in {"", hashlib.sha256(self.pair.key).hexdigest()}
            return "" if is_its_key else f"{copy.key} is not the key of its certificate"
        # Other tools may not backdate their certificates.
        is_newer = self._issued_at(renewed) + BACKDATE >= self._issued_at(copy.info)
        is_newer = is_newer and bool(trust_anchors(self.pair.certificate, self.ca))
        return f"{copy.path} is older than the renewed one" if is_newer else ""

    def renewal_reason(self, now: datetime, renewal: Renewal = AS_DUE) -> str:
        """Return why the certificate must be renewed; empty if it can stay."""
        staying = [copy for copy in self.copies if not self.stale_reason(copy)]
        if absent := [copy.member.name for copy in staying if copy.info is None]:
            return f"missing on {', '.join(absent)}"
        infos = [copy.info for copy in staying if copy.info is not None]
        if len(staying) < len(self.copies) and self.pair is not None and self.pair.certificate is not None:
            infos.append(describe(self.pair.certificate))
        first_to_expire = min(infos, key=lambda info: info.not_after)
        ca = describe(self.ca)
        request = self.request
        if lacking := [
            name for name in (*request.dns_names, *request.ip_addresses) if not first_to_expire.is_valid_for(name)
        ]:
            return f"lacks the name{'s' if len(lacking) > 1 else ''} {', '.join(lacking)}"
        until = expiry(ca.not_after, request, now=now)
        days = renewal.days(self.copies[0].member.settings)
        if reason := renewal_reason_by_date(first_to_expire, until, now=now, renew_days=days):
            return append_lifetime_warning(reason, ca, request, now=now)
        return FORCED_REASON if renewal.force else ""

    def _issued_at(self, info: CertificateInfo) -> datetime:
        by_kubeadm = self.copies[0].member.settings.etcd_preset == "kubeadm"
        return issued_at(info, describe(self.ca), by_kubeadm=by_kubeadm)


def existing_certificates(state: ClusterState, store: StoreContent) -> list[ExistingCertificate]:
    """Return the certificates that etcd's CA has signed, and those that new hosts still need.

    Those of previous members are skipped, so they are neither renewed nor copied.

    Args:
        state: state of the cluster and its hosts.
        store: the CAs and certificates in the controller's folder.
    """
    copies: defaultdict[str, list[CertificateCopy]] = defaultdict(list)
    unused = leftover_certificates(state)
    for member in state.members:
        for path in member.paths.pairs:
            copy = CertificateCopy.of(member, path)
            if path not in unused and copy.info is not None and _signing_ca(copy):
                copies[_name_in_store(path, member, state)].append(copy)
    new = list(_add_new_hosts(state, store, copies))
    return [_certificate_from_copies(name, its_copies, store) for name, its_copies in copies.items()] + new


def _certificate_from_copies(name: str, copies: Sequence[CertificateCopy], store: StoreContent) -> ExistingCertificate:
    newest = max((copy for copy in copies if copy.info), key=lambda copy: describe(copy.pem).not_before)
    certificate = ExistingCertificate(name, tuple(copies), newest, _signing_ca(newest), store.leaves.get(name))
    return certificate._replace(replacements=lost_addresses(certificate.owner_copy.member))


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
                yield ExistingCertificate(
                    name, (copy,), template, _signing_ca(template), store.leaves.get(name), replacements
                )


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
            if is_expected and models.get(target) is None and _signing_ca(copy):
                models[target] = copy
    if member.host.apiserver is None:
        models.pop(member.paths.apiserver_certificate, None)
    unused = leftover_certificates(state)
    return {path: model for path, model in models.items() if path not in unused}


def is_new(member: MemberState) -> bool:
    """Whether a host has not been a member yet: it lacks a server or peer certificate, and has no definition."""
    served = (member.paths.certificate, member.paths.peer_certificate)
    return any(map(member.host.lacks, served)) and member.lacks_definition


def has_kubespray_names(member: MemberState) -> bool:
    """Whether a member's certificate file is named as kubespray names it: `member-HOST`."""
    hosts = {f"member-{name}" for name in (member.name, member.host.hostname)}
    return member.settings.etcd_preset == "found" and _stem(member.paths.certificate) in hosts


def host_not_in_inventory(certificate: ExistingCertificate, state: ClusterState) -> str:
    """Return the host that a certificate of kubespray is for, if it is not in the inventory; otherwise empty."""
    first = certificate.copies[0]
    host = re.fullmatch(KUBESPRAY_FILE_PATTERN, _stem(first.path))
    return host[1] if host and host[1] not in _host_names(state) and has_kubespray_names(first.member) else ""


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
    paths = copy.member.paths
    texts = copy.member.host.texts
    bundle = "".join(texts.get(path, "") for path in (paths.trusted_ca, paths.peer_trusted_ca))
    try:
        return next(iter(trust_anchors(copy.pem, bundle.encode())), b"")
    except PkiError:
        return b""
