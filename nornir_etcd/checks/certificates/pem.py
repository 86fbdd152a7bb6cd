"""Parses the certificates in an observation: those in files on a host, and those that ports serve."""

from __future__ import annotations

from collections.abc import Callable
from typing import TYPE_CHECKING, NamedTuple

from nornir_etcd.etcd.transport import Port
from nornir_etcd.exceptions import PkiError
from nornir_etcd.pki.certificate import CertificateInfo, days_left, describe, expires_within
from nornir_etcd.plan.certificates.judgement import certificate_path, checked_ports
from nornir_etcd.report.figures import until
from nornir_etcd.report.model import Severity
from nornir_etcd.unknown import Maybe, Unknown

if TYPE_CHECKING:
    from nornir_etcd.checks.facts import ClusterFacts
    from nornir_etcd.checks.kinds import Check, Finding, MemberState


class MemberCertificate(NamedTuple):
    """A member's certificate, and where it was found."""

    port: Port
    place: str
    pem: bytes
    info: CertificateInfo


def serves_certificates(facts: ClusterFacts, subject: str) -> bool:
    """Only members that serve a certificate from a file."""
    return bool(checked_ports(facts.state.member(subject)))


def file_content(member: MemberState, path: str) -> Maybe[bytes]:
    """Return the content of a file on the member's host."""
    if member.host.error is not None:
        return member.host.error
    if path not in member.host.texts:
        return Unknown(f"{path} is absent or could not be read")
    return member.host.texts[path].encode()


def certificate_on_disk(member: MemberState, port: Port) -> Maybe[MemberCertificate]:
    """Return the certificate on the host that a port should serve."""
    path = certificate_path(member, port)
    return _certificate(file_content(member, path), port, path)


def certificate_on_port(member: MemberState, port: Port) -> Maybe[MemberCertificate]:
    """Return the certificate that a port serves."""
    certificate = member.endpoint.served_client if port == "client" else member.endpoint.served_peer
    return _certificate(certificate, port, f"the certificate served on the {port} port")


def member_certificates(check: Check, member: MemberState) -> list[MemberCertificate]:
    """Return the certificates of all checked ports."""
    return [leaf for port in checked_ports(member) for leaf in port_certificates(check, member, port)]


def port_certificates(check: Check, member: MemberState, port: Port) -> list[MemberCertificate]:
    """Return the certificate that a port serves and the one in its file, or only one if they are the same.

    A certificate that could not be read is added to `check.doubts`. But the file is enough if the port refuses
    connections, and the served certificate is enough if the host does not answer.
    """
    is_open = member.endpoint.client_port if port == "client" else member.endpoint.peer_port
    disk = certificate_on_disk(member, port)
    served = certificate_on_port(member, port)
    if isinstance(served, Unknown) and is_open is not False:
        check.doubts.append(served)
    elif isinstance(disk, Unknown) and (isinstance(served, Unknown) or member.host.error is None):
        check.doubts.append(disk)
    return list({leaf.info.fingerprint: leaf for leaf in (served, disk) if not isinstance(leaf, Unknown)}.values())


def _certificate(pem: Maybe[bytes], port: Port, place: str) -> Maybe[MemberCertificate]:
    return parse_pem(pem, lambda certificate: MemberCertificate(port, place, certificate, describe(certificate)), place)


def parse_pem[T](pem: Maybe[bytes], parse: Callable[[bytes], T], place: str) -> Maybe[T]:
    """Call `parse` on PEM data. If the data is unknown or invalid, return an `Unknown` with the reason."""
    if isinstance(pem, Unknown):
        return pem
    try:
        return parse(pem)
    except PkiError as error:
        return Unknown(f"{place}: {error}")


def evaluate_lifetime(check: Check, info: CertificateInfo, name: str, days: tuple[int, int], remedy: str) -> Finding:
    """Return the finding about how long a certificate is still valid.

    Args:
        check: the running check.
        info: the certificate.
        name: the certificate's name in the message.
        days: the remaining days below which the finding is critical, and below which it is a warning.
        remedy: the remedy if the certificate expires soon.
    """
    critical, warning = days
    remaining = days_left(info, check.facts.now)
    check = check.showing(not_after=info.not_after.isoformat(), days_left=remaining)
    if info.not_after <= check.facts.now:
        return check.critical(f"{name} expired on {info.not_after:%Y-%m-%d}", remedy)
    if expires_within(info, max(critical, warning), check.facts.now):
        severity = Severity.CRITICAL if remaining < critical else Severity.WARNING
        return check.finding(severity, f"{name} expires on {until(info.not_after, remaining)}", remedy)
    return check.ok(f"{name} is valid until {until(info.not_after, remaining)}")
