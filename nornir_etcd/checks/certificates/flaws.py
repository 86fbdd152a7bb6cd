"""Reports the flaws of the members' certificates, keys and chains. `certs` repairs the same flaws."""

from collections.abc import Iterator
from functools import partial

from nornir_etcd.checks.certificates import authorities, pem
from nornir_etcd.checks.certificates.transport import RULES
from nornir_etcd.checks.facts import ClusterFacts
from nornir_etcd.checks.kinds import ENDPOINT, HOST, Check, Checks, Finding, MemberState, declared
from nornir_etcd.model.facts import Fact
from nornir_etcd.pki.certificate import load_all
from nornir_etcd.pki.expired_ca import cas_in
from nornir_etcd.pki.flaws import Flaw, FlawKind, Needs
from nornir_etcd.plan.certificates.copies import client_certificates
from nornir_etcd.plan.certificates.judgement import (
    ca_path,
    certificate_path,
    checked_ports,
    is_missing,
    judge,
    port_needs,
)

REISSUE = "run `nornir-etcd certs`, which issues it again"
OTHER_TOOL = "renew it with the tool that issued it"

check = Checks()


def can_issue(check: Check) -> bool:
    """Whether `certs` works on the cluster: it needs an inventory and mutual TLS."""
    return check.state.cluster.declared and check.state.cluster.has_mutual_tls


def remedy_or_other_tool(check: Check, remedy: str = REISSUE) -> str:
    """Return the given remedy if this program can issue the cluster's certificates, or else refer to the other tool."""
    return remedy if can_issue(check) else OTHER_TOOL


def flaws_of(check: Check, member: MemberState, kind: FlawKind) -> list[tuple[pem.MemberCertificate, Flaw]]:
    """Return the flaws of one kind in the certificates that a member serves or has on disk for its ports."""
    found = []
    for port in checked_ports(member):
        leaves = pem.port_certificates(check, member, port)
        cas = authorities.trusted_cas(check, member, port) if leaves and kind == "chain" else {}
        cas = {place: ca for place, ca in cas.items() if check.maybe(pem.parse_pem(ca, load_all, place))}
        needs = port_needs(member, port, cas, is_declared=can_issue(check))
        flaws_in = partial(judge, member, certificate_path(member, port), needs, check.facts.now)
        found += [(leaf, flaw) for leaf in leaves for flaw in flaws_in(served=leaf.pem) if flaw.kind == kind]
    return found


def describe_flaws(flaws: list[tuple[pem.MemberCertificate, Flaw]]) -> str:
    """Return the flaws in one line. If both ports have the same certificate, it is named once."""
    return "; ".join(dict.fromkeys(f"{leaf.place} {flaw.text}" for leaf, flaw in flaws))


def _has_started_with_files(facts: ClusterFacts, name: str) -> bool:
    """Only deployed members of an inventory that have certificate files."""
    member = facts.state.member(name)
    return declared(facts, name) and pem.serves_certificates(facts, name) and not member.lacks_definition


@check.member("cert.files", HOST, "critical", only=_has_started_with_files, needs=Fact.KEYS)
def _check_files(check: Check, member: MemberState) -> Finding:
    """Can etcd load its certificates, their keys and its CAs from the host?

    The host prints the public half of each key with `openssl`; no private key leaves it. Without `openssl`, a key that
    does not fit only shows in `member.unhealthy`. In a cluster that another tool built, the check also covers the
    client certificates on the host that `certs` renews.

    Severity: critical for etcd's own files; warning for those of a client.

    Cause: A certificate was replaced without its key, a file was deleted or cut short, or etcd's user may not read the
    key. etcd reads both again for each connection, so it accepts no new one, and would not start again.

    Remedy: Run `nornir-etcd certs`. It issues a new certificate and key with the same names, and writes a CA file that
    is missing.
    """
    if member.host.error is not None:
        return check.unknown(member.host.error)
    own = list(dict.fromkeys(certificate_path(member, port) for port in checked_ports(member)))
    remedy = "run `nornir-etcd certs`, which replaces the files" if can_issue(check) else "put the right files there"
    if faults := [*_file_faults(check, member, own), *_ca_faults(member)]:
        return check.critical("; ".join(dict.fromkeys(faults)), remedy)
    if faults := list(_file_faults(check, member, client_certificates(member, check.state))):
        return check.warning("; ".join(faults), remedy)
    return check.ok("its certificate files show no fault")


def _file_faults(check: Check, member: MemberState, paths: list[str]) -> Iterator[str]:
    for path in paths:
        flaws = judge(member, path, Needs(), check.facts.now)
        yield from (f"{path} {flaw.text}" for flaw in flaws if flaw.kind == "files")


def _ca_faults(member: MemberState) -> Iterator[str]:
    for path in (ca_path(member, port) for port in checked_ports(member) if member.tls(port) == "mutual"):
        if is_missing(member, path):
            yield f"{path} is missing"
        elif path in member.host.texts and not cas_in([member.host.texts[path].encode()]):
            yield f"{path} has no readable certificate"


@check.member("cert.chain", ENDPOINT, "critical", only=authorities.has_known_ca, rule=RULES)
def _check_chain(check: Check, member: MemberState) -> Finding:
    """Are the certificates signed by the CA that etcd and the controller trust?

    Cause: The certificate was issued by another CA, or the CA was replaced on the host or on the controller.

    Remedy: Find out whether the certificate or the CA is right. Run `nornir-etcd certs` to issue the certificate again,
    or restore the CA that signed it.
    """
    flaws = flaws_of(check, member, "chain")
    check = check.showing(**{leaf.place: leaf.info.issuer for leaf in pem.member_certificates(check, member)})
    if not flaws:
        return check.ok("its certificates are signed by the trusted CA")
    remedy = "replace the certificate or the CA: clients and peers that trust this CA refuse the certificate"
    if can_issue(check):
        remedy = f"{REISSUE}, or restore the CA that signed it"
    return check.critical(describe_flaws(flaws), remedy)


@check.member("cert.usages", ENDPOINT, "critical", only=pem.serves_certificates, rule=RULES)
def _check_usages(check: Check, member: MemberState) -> Finding:
    """Do the certificates allow use by servers, clients and peers?

    This checks the extended key usages. etcd uses its serving certificate also to connect to its peers.

    Severity: critical; warning if only the client port's certificate lacks clientAuth, which etcd's gRPC gateway needs.

    Cause: The certificate was issued with a profile for only servers, or only clients.

    Remedy: Run `nornir-etcd certs`. If another tool issues the certificates again later, give it a profile with
    serverAuth and clientAuth.
    """
    flaws = flaws_of(check, member, "usages")
    leaves = pem.member_certificates(check, member)
    check = check.showing(**{leaf.place: ", ".join(leaf.info.usages) for leaf in leaves})
    remedy = remedy_or_other_tool(check)
    if any((leaf.port, flaw.items) != ("client", ("clientAuth",)) for leaf, flaw in flaws):
        return check.critical(f"{describe_flaws(flaws)}: its connections are refused", remedy)
    if flaws:
        # etcd connects to itself with this certificate, for JSON over HTTP (gRPC gateway) and its own health.
        return check.warning(f"{describe_flaws(flaws)}: requests through etcd's gRPC gateway fail", remedy)
    is_client = any(member.tls(leaf.port) == "mutual" for leaf in leaves) or not leaves
    return check.ok(f"its certificates are valid {'for servers and for clients' if is_client else 'for servers'}")


@check.member(
    "cert.sans", ENDPOINT, "critical", only=pem.serves_certificates, settings=("etcd_extra_sans",), rule=RULES
)
def _check_sans(check: Check, member: MemberState) -> Finding:
    """Do the certificates contain the member's name and address?

    In a cluster that another tool built, they need the address, `etcd_extra_sans`, and `localhost` or `127.0.0.1` if
    the client port listens there with TLS.

    Severity: critical if the member's address is missing; warning for any other name.

    Cause: The member's address or `etcd_extra_sans` has changed, or the certificate is that of another member.

    Remedy: Run `nornir-etcd certs`, which issues a certificate with all names. Without an inventory or mutual TLS,
    issue it again with the tool that issued it.
    """
    flaws = flaws_of(check, member, "names")
    leaves = pem.member_certificates(check, member)
    check = check.showing(**{leaf.place: ", ".join((*leaf.info.dns_names, *leaf.info.ip_addresses)) for leaf in leaves})
    remedy = remedy_or_other_tool(check)
    if any(member.address in flaw.items for _, flaw in flaws):
        return check.critical(f"{describe_flaws(flaws)}: clients that connect to that address refuse it", remedy)
    if flaws:
        return check.warning(describe_flaws(flaws), remedy)
    return check.ok("its certificates name the member and its address")
