"""Describes a certificate of a cluster that another tool built: its copies, what it needs, and when it is renewed."""

from __future__ import annotations

import hashlib
from collections.abc import Mapping
from datetime import datetime
from typing import TYPE_CHECKING, NamedTuple

from nornir_etcd.exceptions import PkiError
from nornir_etcd.model.member_state import MemberState
from nornir_etcd.model.own_urls import addresses_in, listed_url_flags, own_url_flags
from nornir_etcd.model.paths import key_beside
from nornir_etcd.model.sibling import replace_words
from nornir_etcd.pki.certificate import CertificateInfo, describe, trust_anchors
from nornir_etcd.pki.expired_ca import cas_in, is_same_ca
from nornir_etcd.pki.flaws import Flaw, Needs
from nornir_etcd.pki.leaf import LeafRequest, expiry
from nornir_etcd.pki.reissue import valid_days
from nornir_etcd.pki.renewal import FORCED_REASON, append_lifetime_warning, renewal_reason_by_date
from nornir_etcd.plan.certificates.judgement import (
    certificate_path,
    checked_ports,
    judge,
    port_needs,
    signing_ca,
    verifying_cas,
)
from nornir_etcd.plan.desired import AS_DUE, Renewal

if TYPE_CHECKING:
    from nornir_etcd.etcd.transport import Port
    from nornir_etcd.pki.store_content import Pair, StoreContent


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
    def ports(self) -> list[Port]:
        """The ports on which etcd serves this certificate. Their paths may be links to the same file."""
        member = self.member
        real = member.host.real_path
        return [port for port in checked_ports(member) if real(certificate_path(member, port)) == real(self.path)]

    @property
    def is_served(self) -> bool:
        """Whether etcd serves this certificate on its client or peer port."""
        return bool(self.ports)

    def needs(self, controller_ca: bytes | None) -> Needs:
        """Return what the certificate needs for all its ports."""
        member = self.member
        each = [port_needs(member, port, verifying_cas(member, port, controller_ca)) for port in self.ports]
        return Needs(
            tuple(dict.fromkeys(name for needs in each for name in needs.names)),
            tuple(dict.fromkeys(usage for needs in each for usage in needs.usages)),
            {name: ca for needs in each for name, ca in needs.cas.items() if cas_in([ca])},
        )


class ExistingCertificate(NamedTuple):
    """A certificate that etcd's CA has signed, with all its copies.

    Attributes:
        name: the name of its files in the controller's folder after a renewal.
        copies: one copy for each host that has or needs the certificate.
        template: the copy that a new certificate is modelled on: the newest copy or, for a new host, its sibling's. If
            no host has a readable copy, it has no content, and the certificate gets this program's usual names.
        ca: the CA that signs the new certificate, as PEM.
        controller_ca: the CAs with which the controller verifies the members.
        pair: the renewed certificate and key on the controller; None if there are none.
        replacements: the new value for names and addresses in the template. For a new host, it maps the sibling's to
            the host's own. For a host that has moved, it maps the previous address to the current one.
    """

    name: str
    copies: tuple[CertificateCopy, ...]
    template: CertificateCopy
    ca: bytes
    controller_ca: bytes | None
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

    @property
    def key_file(self) -> tuple[str, str]:
        """The host and the real path of its key. Another certificate may have the same."""
        copy = self.owner_copy
        return copy.member.name, copy.member.host.real_path(copy.key)

    def replace_name(self, name: str) -> str:
        """Return the name or address that a new certificate gets in place of the template's `name`."""
        return replace_words(name, self.replacements)

    @property
    def usages(self) -> tuple[str, ...]:
        """The extended key usages that a new certificate needs besides the template's."""
        return tuple(dict.fromkeys(usage for copy in self.copies for usage in copy.needs(self.controller_ca).usages))

    @property
    def present_days(self) -> int:
        """The lifetime of the template in days; 0 if there is none."""
        info = self.template.info
        by_kubeadm = self.owner_copy.member.settings.etcd_preset == "kubeadm"
        return valid_days(info, describe(self.ca), by_kubeadm=by_kubeadm) if info else 0

    @property
    def request(self) -> LeafRequest:
        """The request for a new certificate: its lifetime, and the names that it needs besides the template's.

        It keeps its lifetime, unless the inventory sets one, or it would be due for renewal at once.
        """
        copy = self.owner_copy
        info = self.template.info
        member = copy.member
        settings = member.settings
        is_kept = "etcd_cert_days" not in member.set_variables and self.present_days > settings.etcd_renew_days
        days = self.present_days if is_kept else settings.etcd_cert_days
        needed = [name for each in self.copies for name in each.needs(self.controller_ca).names]
        sans = [name for name in needed if info is None or self.replacements or not info.is_valid_for(name)]
        if copy.is_served and (self.replacements or info is None):
            sans += [*addresses_in(own_url_flags(member) or listed_url_flags(member)), *member.sources]
        if info is None:  # With --peer-cert-allowed-cn, the peers accept no other name.
            name = member.flag("peer-cert-allowed-cn").partition(",")[0] or member.name
            return LeafRequest(name, "member", days=days).with_names((member.name, "localhost", "127.0.0.1", *sans))
        return LeafRequest(info.subject, "member", days=days).with_names(sans)

    def flaws(self, copy: CertificateCopy, now: datetime) -> list[Flaw]:
        """Return the flaws that a copy has, or will have once it is replaced by the controller's certificate."""
        needs = copy.needs(self.controller_ca)
        served = self.pair.certificate if self.pair and self.stale_reason(copy) else None
        return judge(copy.member, copy.path, needs, now, served=served)

    def stale_reason(self, copy: CertificateCopy) -> str:
        """Return why the controller's renewed certificate must replace a copy; empty if the copy can stay.

        It only replaces what it was issued to replace, so a later renewal by another tool or copy is kept.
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
        is_replaced = copy.info.fingerprint in self.pair.replaces and trust_anchors(self.pair.certificate, self.ca)
        return f"{copy.path} is older than the renewed one" if is_replaced else ""

    @property
    def fingerprints(self) -> frozenset[str]:
        """The fingerprints of the readable copies."""
        return frozenset(copy.info.fingerprint for copy in self.copies if copy.info)

    def renewal_reason(self, now: datetime, renewal: Renewal = AS_DUE) -> str:
        """Return why the certificate must be renewed; empty if it can stay."""
        staying = [copy for copy in self.copies if not self.stale_reason(copy)]
        if absent := [copy.member.name for copy in staying if copy.info is None]:
            return f"missing on {', '.join(absent)}"
        for copy in self.copies:
            for flaw in self.flaws(copy, now):
                return flaw.text if copy == self.owner_copy else f"on {copy.member.name}, it {flaw.text}"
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
            return append_lifetime_warning(reason + self._lifetime_note(), ca, request, now=now)
        return FORCED_REASON + self._lifetime_note() if renewal.force else ""

    def _lifetime_note(self) -> str:
        settings = self.owner_copy.member.settings
        if self.present_days > settings.etcd_renew_days:
            return ""
        lifetime = f"a lifetime of {self.present_days} days is not above etcd_renew_days"
        return f"; {lifetime}, so the new one gets {settings.etcd_cert_days} (etcd_cert_days)"

    def signer(self, store: StoreContent) -> str:
        """Return the name of the CA in the controller's folder that can sign this certificate; empty if it has none.

        That is the CA which has signed it before, even an intermediate CA below `ca`, or else `ca` itself.
        """
        cas = {name: ca for name, pair in store.authorities.items() for ca in cas_in([pair.certificate or b""])[:1]}
        above = cas_in([self.template.pem])[1:] if signing_ca(self.template.pem, self.ca) else []
        fitting = [
            name for issuer in (*above, *cas_in([self.ca])) for name, ca in cas.items() if is_same_ca(ca, issuer)
        ]
        return min(fitting, key=lambda name: store.authorities[name].key is None, default="")
