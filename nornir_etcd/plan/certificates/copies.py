"""Finds the certificates of a cluster that others built, and which of them must be renewed.

A certificate may be on several hosts: kubespray copies those of all etcd hosts to each of them, and its playbooks
restart etcd if the copies differ (roles/etcd/tasks/check_certs.yml). So all copies are replaced by the same one.

A new host gets certificates after those of another member, its sibling, with names and addresses exchanged.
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
from nornir_etcd.model.kubespray import left_behind
from nornir_etcd.model.member_state import MemberState
from nornir_etcd.model.own_urls import addresses_in, listed_flags, lost_addresses, own_flags
from nornir_etcd.model.paths import key_beside
from nornir_etcd.model.sibling import exchange, own_path, sibling_addresses, sibling_names
from nornir_etcd.model.state import ClusterState
from nornir_etcd.pki.authority import BACKDATE
from nornir_etcd.pki.certificate import CertificateInfo, describe, trust_anchors
from nornir_etcd.pki.leaf import LeafRequest, expiry, split_alternative_names
from nornir_etcd.pki.reissue import issued_at, valid_days
from nornir_etcd.pki.renewal import ASKED_FOR, due_by_date, with_shortfall
from nornir_etcd.plan.desired import AS_DUE, Renewal

if TYPE_CHECKING:
    from nornir_etcd.pki.store_content import Pair, StoreContent

KUBESPRAYS = r"(?:admin|member|node)-(.+)"
"""kubespray's certificates: the name of a file without its extension (roles/etcd/templates/make-ssl-etcd.sh.j2)."""


class Copy(NamedTuple):
    """A certificate's file on a host."""

    member: MemberState
    path: str
    pem: bytes  # empty: it is still missing

    @classmethod
    def of(cls, member: MemberState, path: str) -> Copy:
        """Return the file at a path, which may be missing."""
        return cls(member, path, member.host.texts.get(path, "").encode())

    @property
    def info(self) -> CertificateInfo | None:
        """Its content; None if it is missing or unreadable, which a finding reports."""
        try:
            return describe(self.pem)
        except PkiError:
            return None

    @property
    def key(self) -> str:
        """The path of its private key."""
        return self.member.paths.pairs.get(self.path) or key_beside(self.path)

    @property
    def serves(self) -> bool:
        """Whether etcd serves it on one of its ports."""
        return self.path in {self.member.paths.certificate, self.member.paths.peer_certificate}


class ExistingCertificate(NamedTuple):
    """A certificate of etcd's CA, with all its copies.

    Attributes:
        name: of its files in the controller's folder, once it was renewed.
        copies: one for each host that has it.
        like: the copy that a new one is made after: the newest one, or for a new host that of its sibling.
        ca: the CA that signed it, as PEM.
        pair: the renewed certificate and key; None if there are none.
        exchanged: for a new host, the names and addresses of its sibling, and its own. For a host with another address,
            the former one and this one.
    """

    name: str
    copies: tuple[Copy, ...]
    like: Copy
    ca: bytes
    pair: Pair | None = None
    exchanged: Mapping[str, str] = {}

    @property
    def hosts(self) -> list[str]:
        """The hosts that have or need a copy."""
        return [copy.member.name for copy in self.copies]

    @property
    def owner(self) -> str:
        """The host whose step renews it: the one that it names, if that host has a copy."""
        return next((host for host in self.hosts if self.name.endswith(host)), self.hosts[0])

    @property
    def of_owner(self) -> Copy:
        """The copy on that host."""
        return self.copies[self.hosts.index(self.owner)]

    def exchange(self, name: str) -> str:
        """Return the name or address that a new one has instead of one of `like`."""
        return exchange(name, self.exchanged)

    @property
    def request(self) -> LeafRequest:
        """How long a new one is valid, and the names that it needs besides those of `like`."""
        copy = self.of_owner
        info = describe(self.like.pem)
        member = copy.member
        settings = copy.member.settings
        days = valid_days(info, describe(self.ca), by_kubeadm=settings.etcd_preset == "kubeadm")
        if "etcd_cert_days" in member.set_variables:
            days = settings.etcd_cert_days
        sans = settings.etcd_extra_sans if copy.serves else ()
        if copy.serves and self.exchanged:
            sans = (member.address, *addresses_in(own_flags(member) or listed_flags(member)), *member.sources, *sans)
        return LeafRequest(info.subject, "member", *split_alternative_names(sans), days=days)

    def stale(self, copy: Copy) -> str:
        """Return why the renewed certificate must replace a copy; empty if it must not, or if there is none.

        The newest one wins, so what another tool has renewed stays.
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
        is_newer = self._issued_at(renewed) + BACKDATE >= self._issued_at(copy.info)  # others may not backdate theirs
        is_newer = is_newer and bool(trust_anchors(self.pair.certificate, self.ca))
        return f"{copy.path} is older than the renewed one" if is_newer else ""

    def due(self, now: datetime, renewal: Renewal = AS_DUE) -> str:
        """Return why it must be renewed, or an empty text if it can stay."""
        staying = [copy for copy in self.copies if not self.stale(copy)]
        if absent := [copy.member.name for copy in staying if copy.info is None]:
            return f"missing on {', '.join(absent)}"
        infos = [copy.info for copy in staying if copy.info is not None]
        if len(staying) < len(self.copies) and self.pair is not None and self.pair.certificate is not None:
            infos.append(describe(self.pair.certificate))
        first = min(infos, key=lambda info: info.not_after)
        ca = describe(self.ca)
        request = self.request
        if lacking := [name for name in (*request.dns_names, *request.ip_addresses) if not first.names(name)]:
            return f"lacks the name{'s' if len(lacking) > 1 else ''} {', '.join(lacking)}"
        until = expiry(ca.not_after, request, now=now)
        days = renewal.days(self.copies[0].member.settings)
        if reason := due_by_date(first, until, now=now, renew_days=days):
            return with_shortfall(reason, ca, request, now=now)
        return ASKED_FOR if renewal.force else ""

    def _issued_at(self, info: CertificateInfo) -> datetime:
        by_kubeadm = self.copies[0].member.settings.etcd_preset == "kubeadm"
        return issued_at(info, describe(self.ca), by_kubeadm=by_kubeadm)


def existing_certificates(state: ClusterState, store: StoreContent) -> list[ExistingCertificate]:
    """Return the certificates that etcd's CA has signed, and those that new hosts still need.

    Those of former members are skipped, so they are neither renewed nor copied.

    Args:
        state: state of the cluster and its hosts.
        store: content of the controller's folder.
    """
    copies: defaultdict[str, list[Copy]] = defaultdict(list)
    unused = left_behind(state)
    for member in state.members:
        for path in member.paths.pairs:
            copy = Copy.of(member, path)
            if path not in unused and copy.info is not None and _signer(copy):
                copies[_name(path, member, state)].append(copy)
    new = list(_missing(state, store, copies))
    return [_with_copies(name, of_name, store) for name, of_name in copies.items()] + new


def _with_copies(name: str, copies: Sequence[Copy], store: StoreContent) -> ExistingCertificate:
    newest = max((copy for copy in copies if copy.info), key=lambda copy: describe(copy.pem).not_before)
    certificate = ExistingCertificate(name, tuple(copies), newest, _signer(newest), store.leaves.get(name))
    return certificate._replace(exchanged=lost_addresses(certificate.of_owner.member))


def _missing(
    state: ClusterState, store: StoreContent, copies: Mapping[str, list[Copy]]
) -> Iterator[ExistingCertificate]:
    """Yield the certificates that new hosts still need. Those that other hosts have are added to their `copies`."""
    for member in filter(is_new, state.members):
        for path, like in _expected(member, state).items():
            name = _name(path, member, state)
            copy = Copy(member, path, b"")
            if name in copies:
                is_needed = copy.serves or name.endswith(member.name) or name in store.leaves
                if is_needed and all(present.member != member for present in copies[name]):
                    copies[name].append(copy)
            elif like is not None:
                words = dict.fromkeys(sibling_addresses(like.member, state.members), member.address)
                words |= sibling_names(like.member, member)
                yield ExistingCertificate(name, (copy,), like, _signer(like), store.leaves.get(name), words)


def _expected(member: MemberState, state: ClusterState) -> dict[str, Copy | None]:
    """Return the paths of a new host's certificates, with the certificate of a sibling after which to make each."""
    models: dict[str, Copy | None] = dict.fromkeys(member.paths.pairs)
    for sibling in state.members:
        for path in () if is_new(sibling) else sibling.paths.pairs:
            copy = Copy.of(sibling, path)
            if is_kubesprays(member) and path in sibling.host.certificates:
                models.setdefault(path, None)
            target = own_path(path, sibling_names(sibling, member))
            is_expected = target in member.paths.pairs or target != path
            if is_expected and models.get(target) is None and _signer(copy):
                models[target] = copy
    if member.host.apiserver is None:
        models.pop(member.paths.apiserver_certificate, None)
    unused = left_behind(state)
    return {path: model for path, model in models.items() if path not in unused}


def is_new(member: MemberState) -> bool:
    """Whether a host has not been a member yet: it lacks a certificate of etcd's, and anything that starts etcd."""
    served = (member.paths.certificate, member.paths.peer_certificate)
    return any(map(member.host.lacks, served)) and member.lacks_definition


def is_kubesprays(member: MemberState) -> bool:
    """Whether a member's certificates have kubespray's names."""
    hosts = {f"member-{name}" for name in (member.name, member.host.hostname)}
    return member.settings.etcd_preset == "found" and _stem(member.paths.certificate) in hosts


def host_not_in_inventory(certificate: ExistingCertificate, state: ClusterState) -> str:
    """Return the host that a certificate of kubespray is for, if it is not in the inventory; otherwise empty."""
    first = certificate.copies[0]
    host = re.fullmatch(KUBESPRAYS, _stem(first.path))
    return host[1] if host and host[1] not in _names(state) and is_kubesprays(first.member) else ""


def _name(path: str, member: MemberState, state: ClusterState) -> str:
    """Return the name of a certificate in the controller's folder, which is unique in the cluster.

    If a file's name has a host's name, as kubespray's `member-node1.pem`, it is the same certificate on all hosts.
    kubeadm's files have the same names on all hosts, and are all different.
    """
    stem = _stem(path)
    of_a_host = any(re.search(rf"(?:^|[-_.]){re.escape(name)}$", stem) for name in _names(state))
    of_a_host = of_a_host or (is_kubesprays(member) and bool(re.fullmatch(KUBESPRAYS, stem)))
    if of_a_host and member.settings.etcd_preset != "kubeadm":
        return stem
    return f"{stem}-{member.name}"


def _names(state: ClusterState) -> set[str]:
    return {name for host in state.hosts for name in (host.name, host.host.hostname) if name}


def _stem(path: str) -> str:
    return posixpath.splitext(posixpath.basename(path))[0]


def _signer(copy: Copy) -> bytes:
    """Return which of the CAs that its host's etcd trusts has signed a certificate, as PEM; empty if none has."""
    paths = copy.member.paths
    texts = copy.member.host.texts
    bundle = "".join(texts.get(path, "") for path in (paths.trusted_ca, paths.peer_trusted_ca))
    try:
        return next(iter(trust_anchors(copy.pem, bundle.encode())), b"")
    except PkiError:
        return b""
