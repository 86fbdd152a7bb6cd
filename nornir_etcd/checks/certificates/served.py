"""Checks that the issued, installed and served certificates match, and how long they are valid."""

from collections import defaultdict
from collections.abc import Iterator
from contextlib import suppress
from dataclasses import replace

from nornir_etcd.checks.certificates import authorities, pem
from nornir_etcd.checks.certificates.flaws import REISSUE, can_issue, describe_flaws, flaws_of, remedy_or_other_tool
from nornir_etcd.checks.facts import ClusterFacts
from nornir_etcd.checks.kinds import BOTH, ENDPOINT, HOST, NOTHING, Check, Checks, declared, managed
from nornir_etcd.etcd.transport import Port
from nornir_etcd.exceptions import PkiError
from nornir_etcd.model.member_state import MemberState
from nornir_etcd.pki import keys
from nornir_etcd.pki.certificate import describe
from nornir_etcd.pki.expired_ca import cas_in
from nornir_etcd.plan.certificates.copies import trusted_on_host
from nornir_etcd.plan.certificates.judgement import certificate_path, checked_ports, signing_ca
from nornir_etcd.plan.deployment.ansible_role import is_deployed_by_role, present_layout
from nornir_etcd.report.model import Finding
from nornir_etcd.unknown import Unknown

PLACE = "run `nornir-etcd certs`, which places the issued certificate"
RENEW = "run `nornir-etcd certs renew`"
FORCE = "run `nornir-etcd certs renew --force`, which gives each member its own"
DEPLOY = "run `nornir-etcd deploy --dry-run`, which shows what changes, and then `nornir-etcd deploy`"

check = Checks()


def _has_certificate_files(facts: ClusterFacts, member: str) -> bool:
    """Only members of an inventory that have certificate files."""
    return declared(facts, member) and pem.serves_certificates(facts, member)


def _any_has_certificate_files(facts: ClusterFacts, _cluster: str) -> bool:
    """Only clusters of an inventory in which a member has certificate files."""
    return any(_has_certificate_files(facts, member.name) for member in facts.state.members)


def _needs_client_certificate(facts: ClusterFacts, _cluster: str) -> bool:
    """Only clusters that the controller connects to with a client certificate."""
    return any(member.tls("client") == "mutual" for member in facts.state.members)


@check.member("cert.placed", HOST, "critical", only=managed)
def _check_placed(check: Check, member: MemberState) -> Finding:
    """Does the host have a certificate, and the renewed one if this copy of the workspace has issued one?

    Severity: critical if the host has no certificate; warning if a renewed one is not installed.

    Cause: A renewal was interrupted, or a file was removed or damaged on the host.

    Remedy: Run `nornir-etcd certs`, which installs the issued certificate. If the certificate is still that of the
    Ansible role, run `nornir-etcd deploy`.
    """
    issued_pem = check.facts.issued.get(member.name)
    if issued_pem is None and is_deployed_by_role(member):
        return check.warning("the certificate on the host is the one that the Ansible role placed", DEPLOY)
    leaf = pem.certificate_on_disk(member, "client")
    path = certificate_path(member, "client")
    if isinstance(leaf, Unknown) and (path in member.host.texts or member.host.lacks(path)):
        return check.critical(f"the host has no certificate: {leaf.reason}", PLACE)
    disk = check.require(leaf).info
    issued = check.require(pem.parse_pem(issued_pem, describe, "the issued certificate")) if issued_pem else disk
    if issued.fingerprint == disk.fingerprint:
        return check.ok("the certificate on the host is the one issued", serial=disk.serial)
    check = check.showing(issued=issued.serial, on_disk=disk.serial)
    return check.warning("the certificate on the host is not the one issued", PLACE)


@check.member("cert.exposed", HOST, "critical", only=_has_certificate_files)
def _check_exposed(check: Check, member: MemberState) -> Finding:
    """Are the certificate files that all users of the host can read free of private keys?

    Earlier releases copied a CA's file to the hosts unchanged, including its key if it contained one.

    Cause: A certificate file also holds a private key, and all users of the host can read it.

    Remedy: Treat the key as stolen. For a CA's key, run `nornir-etcd certs`, which removes it from the host if the
    controller has it too, and then `nornir-etcd certs rotate-ca`. Move any other key to a file that only root can read,
    and replace it.
    """
    host = member.host
    paths = present_layout(member)
    texts = {path: host.texts[path] for path in paths.certificates if path in host.texts}
    if host.error is not None or not texts:
        return check.unknown(host.error or "the host has no readable certificate file to search for private keys")
    with_key = [path for path, text in texts.items() if keys.contains_key(text.encode())]
    if exposed := [path for path in with_key if path not in host.files or host.files[path].is_open]:
        remedy = "keep it in a file that only root can read, and replace that key and everything that it signed"
        if check.state.cluster.managed:
            remedy = (
                "run `nornir-etcd certs`, which removes a CA's key from the host if the controller has a copy, and "
                "then `nornir-etcd certs rotate-ca`; move any other key to a file that only root can read, and "
                "replace it"
            )
        fault = f"{', '.join(exposed)} holds a private key, and every user of the host can read it"
        return check.critical(fault, remedy)
    return check.ok("its certificate files expose no private key")


@check.member("cert.served.peer", BOTH, "critical", only=declared)
@check.member("cert.served.client", BOTH, "critical", only=declared)
def _check_served(check: Check, member: MemberState) -> Iterator[Finding]:
    """Does the port serve the certificate on the host?

    Severity: critical; warning while the member still runs with the Ansible role's manifest.

    Cause: etcd was started with another certificate file than its manifest or unit names now.

    Remedy: Check which file the running etcd uses. If the manifest is still that of the Ansible role, run
    `nornir-etcd deploy`.
    """
    if member.host.error is None and not member.has_definition:
        return  # There is no etcd yet, so no certificate is served.
    port: Port = "client" if check.code.endswith("client") else "peer"
    if port not in checked_ports(member):
        return
    served = check.require(pem.certificate_on_port(member, port)).info
    disk = check.require(pem.certificate_on_disk(member, port)).info
    if served.fingerprint == disk.fingerprint:
        yield check.ok(f"the {port} port serves the certificate on the host", serial=served.serial)
        return
    check = check.showing(served=served.serial, on_disk=disk.serial)
    if is_deployed_by_role(member):
        fault = f"the {port} port serves the certificate that the Ansible role placed"
        yield check.warning(f"{fault}, until the member restarts with its new manifest", DEPLOY)
    else:
        remedy = "see which certificate file etcd was started with"
        yield check.critical(f"the {port} port serves another certificate than the one on the host", remedy)


@check.cluster("cert.shared", ENDPOINT, "warning", only=_any_has_certificate_files)
def _check_shared(check: Check) -> Finding:
    """Does each member have its own certificate?

    If several members share one, a key stolen from one host impersonates all of them.

    Cause: One certificate was copied to several hosts, as the Ansible role does.

    Remedy: Run `nornir-etcd deploy`, which gives each member its own. In a cluster that another tool built, run
    `nornir-etcd certs renew --force`.
    """
    hosts: dict[str, set[str]] = defaultdict(set)
    for member in filter(checked_ports, check.state.members):
        member_check = replace(check, doubts=[])
        leaves = pem.member_certificates(member_check, member)
        for leaf in leaves:
            hosts[leaf.info.fingerprint].add(member.name)
        if not leaves:
            check.doubts.append(next(iter(member_check.doubts), Unknown("no certificate is known")))
    if shared := {f"sha256 {digest}": ", ".join(sorted(names)) for digest, names in hosts.items() if len(names) > 1}:
        fault = f"{' and '.join(sorted(set(shared.values())))} share one certificate and key"
        remedy = FORCE if can_issue(check) else "issue a certificate for each member"
        remedy = DEPLOY if check.state.cluster.managed else remedy
        return check.warning(f"{fault}: a key stolen from one host impersonates all of them", remedy, **shared)
    return check.ok("no two members have the same certificate")


@check.member(
    "cert.expiring",
    ENDPOINT,
    "critical",
    only=pem.serves_certificates,
    settings=("etcd_renew_days", "etcd_cert_critical_days"),
)
def _check_expiring(check: Check, member: MemberState) -> Finding:
    """How long are the certificates of the client and the peer port valid?

    The certificate that expires first counts: peers that cannot connect are as bad as clients that cannot.

    Severity: warning with fewer days left than `etcd_renew_days`; critical with fewer than `etcd_cert_critical_days`,
    or if it has expired or is not valid yet.

    Cause: Nothing has renewed the certificate, for example because the nightly job does not run.

    Remedy: Run `nornir-etcd certs renew`. It restarts no member, and also works after the certificates have expired.
    If the certificate ends with its CA, see `ca.expiring`. Without an inventory or mutual TLS, renew it with the tool
    that issued it.
    """
    if early := flaws_of(check, member, "dates"):
        return check.critical(
            describe_flaws(early), f"check this machine's clock; {remedy_or_other_tool(check, RENEW)}"
        )
    leaves = pem.member_certificates(check, member)
    if not leaves:
        return check.unknown(next(iter(check.doubts), "no certificate is known"))
    first = min(leaves, key=lambda leaf: leaf.info.not_after)
    is_one_of_several = len({leaf.info.fingerprint for leaf in leaves}) > 1 or check.doubts
    name = f"the {first.port} certificate" if is_one_of_several else "its certificate"
    return _lifetime_finding(check.showing(place=first.place), first.pem, name)


def _lifetime_finding(check: Check, certificate: bytes, name: str) -> Finding:
    settings = check.state.members[0].settings
    info = describe(certificate)
    ca = signing_ca(certificate, _known_cas(check))
    remedy = remedy_or_other_tool(check, RENEW)
    with suppress(PkiError):  # Another check reports a damaged CA.
        if ca and describe(ca).not_after <= info.not_after:  # A new certificate would not be valid longer.
            remedy = f"it ends with its CA, so {authorities.expiry_remedy(check, describe(ca))}"
    return pem.evaluate_lifetime(
        check, info, name, (settings.etcd_cert_critical_days, settings.etcd_renew_days), remedy
    )


def _known_cas(check: Check) -> bytes:
    """Return the CAs that the controller or a member trusts."""
    texts = [check.state.cluster.ca or b"", *map(trusted_on_host, check.state.members)]
    return b"\n".join(text for text in dict.fromkeys(texts) if cas_in([text]))


@check.cluster(
    "cert.controller",
    NOTHING,
    "critical",
    only=_needs_client_certificate,
    settings=("etcd_renew_days", "etcd_cert_critical_days"),
)
def _check_controller(check: Check) -> Finding:
    """How long is the controller's client certificate for etcd valid?

    Severity: warning with fewer days left than `etcd_renew_days`; critical with fewer than `etcd_cert_critical_days`,
    if it has expired, or if another CA has signed it.

    Cause: Nothing has renewed the certificate, for example because the nightly job does not run.

    Remedy: Run `nornir-etcd certs renew`. If you passed the certificate with `--cert`, renew it with the tool that
    issued it.
    """
    if check.facts.borrowed:
        return check.ok(f"the controller uses the certificate {check.facts.borrowed}")
    if check.facts.client is None:
        if check.state.cluster.declared:
            check = check.showing(generate_certs_dir=check.state.cluster.members[0].settings.generate_certs_dir)
        return check.unknown("the controller has no client certificate for etcd")
    info = check.require(pem.parse_pem(check.facts.client, describe, "the controller's client certificate"))
    is_read = all(member.paths.trusted_ca in member.host.texts for member in check.state.members)
    if is_read and can_issue(check) and not signing_ca(check.facts.client, _known_cas(check)):
        problem = f"the controller's client certificate was signed by '{info.issuer}', which no member trusts"
        return check.critical(problem, REISSUE)
    return _lifetime_finding(check, check.facts.client, "the controller's client certificate")
