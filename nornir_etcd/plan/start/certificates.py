"""Checks whether a member and its peers would accept each other's certificates. A trial start has no peers."""

from __future__ import annotations

from typing import TYPE_CHECKING

from nornir_etcd.exceptions import PkiError
from nornir_etcd.model.fault import Fault
from nornir_etcd.pki.certificate import describe, is_issued_by, load_all
from nornir_etcd.unknown import Maybe, Unknown

if TYPE_CHECKING:
    from collections.abc import Iterator, Sequence

    from cryptography import x509

    from nornir_etcd.model.member_state import MemberState
    from nornir_etcd.plan.start.next_start import NextStart

PUT_BACK = "put the former file back"


def is_served(start: NextStart, path: str) -> bool:
    """Whether a certificate or its key is in use already, which proves that etcd can load both.

    etcd reads them again for each new connection (GetCertificate in client/pkg/transport/listener.go), and the
    observation has just made one.
    """
    endpoint = start.member.endpoint
    for prefix, served in (("", endpoint.served_client), ("peer-", endpoint.served_peer)):
        certificate = _flag_path(start, f"{prefix}cert-file")
        if path in {certificate, _flag_path(start, f"{prefix}key-file")} and not isinstance(served, Unknown):
            leaf = _parse_certificates(served)[:1]
            # A container may still have a file that the host has replaced.
            is_present = not start.last.is_contained or leaf == _certificates_at(start.member, certificate)[:1]
            if leaf and is_present and start.running_flags:
                return True
    return False


def has_valid_cas(start: NextStart, path: str) -> bool:
    """Whether a path is one of the member's trusted CA files, and is readable. Renewals often rewrite that file."""
    is_trusted = path in {_flag_path(start, "trusted-ca-file"), _flag_path(start, "peer-trusted-ca-file")}
    return is_trusted and bool(_certificates_at(start.member, path))


def faults(start: NextStart, peers: Sequence[MemberState]) -> Iterator[Maybe[Fault]]:
    """Yield why the member and its healthy peers would not accept each other on new connections."""
    member = start.member
    for flag, rule in (("peer-trusted-ca-file", _trusted_ca_faults), ("peer-cert-file", _peer_certificate_faults)):
        if not start.flags.get(flag) or not member.has_mutual_tls:
            continue
        file = start.file(start.flags[flag])
        if file.path not in member.host.texts:
            if peers and start.changes_flag(flag) and not start.planned:
                yield Unknown(f"--{flag} is now {file.path}, which the inventory does not name")
        elif start.changes_flag(flag) or start.last.has_changed(file.stamped_as):
            if _certificates_at(member, file.path):
                yield from rule(member, file.path, peers)
            else:
                yield Fault(f"{file.path} has no readable certificate", PUT_BACK)
    yield from _allowed_name_faults(start, peers)


def _trusted_ca_faults(member: MemberState, path: str, peers: Sequence[MemberState]) -> Iterator[Fault]:
    """Yield a fault if the CAs in the member's file have signed none of its peers' certificates."""
    chains = [chain for peer in peers if (chain := _certificates_at(peer, peer.paths.peer_certificate))]
    if chains and not any(_is_signed(chain, _certificates_at(member, path)) for chain in chains):
        yield Fault(f"no CA in {path} has signed the certificates of its peers", PUT_BACK)


def _peer_certificate_faults(member: MemberState, path: str, peers: Sequence[MemberState]) -> Iterator[Fault]:
    """Yield each reason why the peers would reject the certificate at `path`: its issuer, names or key usages."""
    remedy = f"{PUT_BACK}, or have a new certificate issued"
    trusted = [ca for peer in peers for ca in _certificates_at(peer, peer.paths.peer_trusted_ca)]
    if not trusted:
        return
    if not _is_signed(_certificates_at(member, path), trusted):
        yield Fault(f"no CA that its peers trust has signed {path}", remedy)
    certificate = describe(member.host.texts[path].encode())
    if member.entry is not None and not certificate.is_valid_for(member.address):
        yield Fault(f"{path} is not valid for {member.address}", remedy)
    for usage in ("serverAuth",) if member.flag("peer-client-cert-file") else ("serverAuth", "clientAuth"):
        if not certificate.allows(usage):
            yield Fault(f"{path} does not allow {usage}, which its peers require", remedy)


def _allowed_name_faults(start: NextStart, peers: Sequence[MemberState]) -> Iterator[Fault]:
    """Yield a fault if a changed --peer-cert-allowed-cn or --peer-cert-allowed-hostname matches no peer."""
    for flag in ("peer-cert-allowed-cn", "peer-cert-allowed-hostname"):
        if not start.flags.get(flag) or not start.changes_flag(flag) or start.flags.get("peer-client-cert-file"):
            continue
        names = start.flags[flag].split(",")
        readable = [peer for peer in peers if _certificates_at(peer, peer.paths.peer_certificate)]
        leaves = [describe(peer.host.texts[peer.paths.peer_certificate].encode()) for peer in readable]
        allowed = [
            leaf.subject in names if flag.endswith("cn") else any(map(leaf.is_valid_for, names)) for leaf in leaves
        ]
        if allowed and not any(allowed):
            yield Fault(f"--{flag} allows the certificate of none of its peers", "correct that flag")


def _flag_path(start: NextStart, flag: str) -> str:
    return start.file(start.flags[flag]).path if start.flags.get(flag) else ""


def _is_signed(chain: Sequence[x509.Certificate], trusted: Sequence[x509.Certificate]) -> bool:
    return any(certificate == ca or is_issued_by(certificate, ca) for certificate in chain for ca in trusted)


def _certificates_at(member: MemberState, path: str) -> list[x509.Certificate]:
    return _parse_certificates(member.host.texts.get(path, "").encode())


def _parse_certificates(pem: bytes) -> list[x509.Certificate]:
    """Return the certificates in a text; none if it cannot be read."""
    try:
        describe(pem)
        return load_all(pem)
    except PkiError:
        return []
