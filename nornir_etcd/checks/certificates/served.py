"""Checks that the issued, installed and served certificates match, and their issuer, names, usages and lifetime."""

from collections import defaultdict
from collections.abc import Iterator
from dataclasses import replace
from functools import partial
from itertools import product

from nornir_etcd.checks.certificates import authorities, pem
from nornir_etcd.checks.certificates.transport import RULES
from nornir_etcd.checks.facts import ClusterFacts
from nornir_etcd.checks.kinds import BOTH, ENDPOINT, HOST, NOTHING, Check, Checks, declared, managed
from nornir_etcd.etcd.transport import Port
from nornir_etcd.model.member_state import MemberState
from nornir_etcd.pki import keys
from nornir_etcd.pki.certificate import CertificateInfo, describe, trust_anchors
from nornir_etcd.plan.deployment.ansible_role import is_deployed_by_role, present_layout
from nornir_etcd.report.model import Finding
from nornir_etcd.unknown import Unknown

PLACE = "run `nornir-etcd certs`, which places the issued certificate"
RENEW = "run `nornir-etcd certs renew`"
REISSUE = "run `nornir-etcd certs`, which issues it again"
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
    """Does the host have the certificate that the controller issued?

    Severity: critical if the host has no certificate; warning if it has another one; unknown if the controller's folder
    has none for this member.

    Cause: A renewal was interrupted or made from another copy of the workspace, or the file was replaced on the host.

    Remedy: Run `nornir-etcd certs`, which installs the issued certificate. If the certificate is still that of the
    Ansible role, run `nornir-etcd deploy`.
    """
    issued_pem = check.facts.issued.get(member.name)
    if issued_pem is None and is_deployed_by_role(member):
        return check.warning("the certificate on the host is the one that the Ansible role placed", DEPLOY)
    if issued_pem is None:
        return pem.not_on_controller(check, "certificate of this member")
    leaf = pem.certificate_on_disk(member, "client")
    path = pem.certificate_path(member, "client")
    if isinstance(leaf, Unknown) and (path in member.host.texts or member.host.lacks(path)):
        return check.critical(f"the host has no certificate: {leaf.reason}", PLACE)
    issued = check.require(pem.parse_pem(issued_pem, describe, "the issued certificate"))
    disk = check.require(leaf).info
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
    if port not in pem.checked_ports(member):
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
        remedy = "see which certificate file the container was started with"
        yield check.critical(f"the {port} port serves another certificate than the one on the host", remedy)


@check.cluster("cert.shared", ENDPOINT, "warning", only=_any_has_certificate_files)
def _check_shared(check: Check) -> Finding:
    """Does each member have its own certificate?

    If several members share one, a key stolen from one host impersonates all of them.

    Cause: One certificate was copied to several hosts, as the Ansible role does.

    Remedy: Run `nornir-etcd deploy`, which gives each member its own. If another tool manages the certificates, issue
    one for each member with that tool.
    """
    hosts: dict[str, set[str]] = defaultdict(set)
    for member in filter(pem.checked_ports, check.state.members):
        member_check = replace(check, doubts=[])
        leaves = pem.member_certificates(member_check, member)
        for leaf in leaves:
            hosts[leaf.info.fingerprint].add(member.name)
        if not leaves:
            check.doubts.append(next(iter(member_check.doubts), Unknown("no certificate is known")))
    if shared := {f"sha256 {digest}": ", ".join(sorted(names)) for digest, names in hosts.items() if len(names) > 1}:
        fault = f"{' and '.join(sorted(set(shared.values())))} share one certificate and key"
        remedy = DEPLOY if check.state.cluster.managed else "issue a separate certificate for each member"
        return check.warning(f"{fault}: a key stolen from one host impersonates all of them", remedy, **shared)
    return check.ok("no two members have the same certificate")


def _remedy(check: Check, managed_remedy: str) -> str:
    """Return the given remedy if this program can issue the cluster's certificates, or else refer to the other tool."""
    cluster = check.state.cluster
    return managed_remedy if cluster.declared and cluster.has_mutual_tls else "renew it with the tool that issued it"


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
    or if it has expired.

    Cause: Nothing has renewed the certificate, for example because the nightly job does not run.

    Remedy: Run `nornir-etcd certs renew`. It restarts no member, and also works after the certificates have expired.
    Without an inventory or mutual TLS, renew it with the tool that issued it.
    """
    leaves = pem.member_certificates(check, member)
    if not leaves:
        return check.unknown(next(iter(check.doubts), "no certificate is known"))
    first = min(leaves, key=lambda leaf: leaf.info.not_after)
    is_one_of_several = len({leaf.info.fingerprint for leaf in leaves}) > 1 or check.doubts
    name = f"the {first.port} certificate" if is_one_of_several else "its certificate"
    return _lifetime_finding(check.showing(place=first.place), first.info, name)


def _lifetime_finding(check: Check, info: CertificateInfo, name: str) -> Finding:
    settings = check.state.members[0].settings
    days = settings.etcd_cert_critical_days, settings.etcd_renew_days
    return pem.evaluate_lifetime(check, info, name, days, _remedy(check, RENEW))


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
    or if it has expired.

    Cause: Nothing has renewed the certificate, for example because the nightly job does not run.

    Remedy: Run `nornir-etcd certs renew`. If you passed the certificate with `--cert`, renew it with the tool that
    issued it.
    """
    if check.facts.client is None:
        return check.unknown("the controller has no client certificate for etcd")
    info = check.require(pem.parse_pem(check.facts.client, describe, "the controller's client certificate"))
    return _lifetime_finding(check, info, "the controller's client certificate")


@check.member("cert.chain", ENDPOINT, "critical", only=authorities.has_known_ca, rule=RULES)
def _check_chain(check: Check, member: MemberState) -> Finding:
    """Are the certificates signed by the CA that etcd and the controller trust?

    Cause: The certificate was issued by another CA, or the CA was replaced on the host or on the controller.

    Remedy: Find out whether the certificate or the CA is right. Run `nornir-etcd certs` to issue the certificate again,
    or restore the CA that signed it.
    """
    faults: defaultdict[str, list[str]] = defaultdict(list)
    for port in pem.checked_ports(member):
        leaves = pem.port_certificates(check, member, port)
        cas = authorities.trusted_cas(check, member, port) if leaves else {}
        between = [leaf.pem for leaf in leaves]
        for leaf, (place, ca) in product(leaves, cas.items()):
            signed_by = check.maybe(pem.parse_pem(leaf.pem, partial(trust_anchors, ca_pem=ca, between=between), place))
            if signed_by is None:
                continue
            check = check.showing(**{leaf.place: leaf.info.issuer})
            if not signed_by:
                faults[f"{leaf.place} was signed by '{leaf.info.issuer}'"].append(place)
    if faults:
        remedy = "replace the certificate or the CA: clients and peers that trust this CA refuse the certificate"
        if check.state.cluster.managed:
            remedy = f"{REISSUE}, or restore the CA that signed it"
        # If both ports have the same certificate and CA, name them only once.
        texts = [f"{fault}, not by {' and '.join(dict.fromkeys(places))}" for fault, places in faults.items()]
        return check.critical("; ".join(texts), remedy)
    return check.ok("its certificates are signed by the trusted CA")


@check.member("cert.usages", ENDPOINT, "critical", only=pem.serves_certificates, rule=RULES)
def _check_usages(check: Check, member: MemberState) -> Finding:
    """Do the certificates allow use by servers, clients and peers?

    This checks the extended key usages. etcd uses its serving certificate also to connect to its peers.

    Severity: critical; warning if only the client port's certificate lacks clientAuth, which etcd's gRPC gateway needs.

    Cause: The certificate was issued with a profile for only servers, or only clients.

    Remedy: Run `nornir-etcd certs`. If another tool issues the certificates, use a profile with serverAuth and
    clientAuth.
    """
    leaves = pem.member_certificates(check, member)
    usages = {"mutual": ("serverAuth", "clientAuth"), "server": ("serverAuth",)}
    needed = [(leaf, usage) for leaf in leaves for usage in usages[member.tls(leaf.port)]]
    lacking = [(leaf, usage) for leaf, usage in needed if not leaf.info.allows(usage)]
    message = "; ".join(dict.fromkeys(f"{leaf.place} lacks {usage}" for leaf, usage in lacking))
    check = check.showing(**{leaf.place: ", ".join(leaf.info.usages) for leaf in leaves})
    if any((leaf.port, usage) != ("client", "clientAuth") for leaf, usage in lacking):
        return check.critical(f"{message}: its connections are refused", _remedy(check, REISSUE))
    if lacking:
        # etcd connects to itself with this certificate, for JSON over HTTP (gRPC gateway) and its own health.
        return check.warning(f"{message}: requests through etcd's gRPC gateway fail", _remedy(check, REISSUE))
    users = "for servers and for clients" if len(needed) > len(leaves) or not leaves else "for servers"
    return check.ok(f"its certificates are valid {users}")


@check.member(
    "cert.sans", ENDPOINT, "critical", only=pem.serves_certificates, settings=("etcd_extra_sans",), rule=RULES
)
def _check_sans(check: Check, member: MemberState) -> Finding:
    """Do the certificates contain the member's name and address?

    Severity: critical if the member's address is missing; warning for any other name.

    Cause: The member's address or `etcd_extra_sans` has changed, or the certificate is that of another member.

    Remedy: Run `nornir-etcd certs`, which issues a certificate with all names. Without an inventory or mutual TLS,
    issue it again with the tool that issued it.
    """
    leaves = pem.member_certificates(check, member)
    expected = [member.address]
    # `certs` also puts these names into a certificate. With `--endpoints`, only the address is known.
    if check.state.cluster.declared and check.state.cluster.has_mutual_tls:
        expected += [member.name, "localhost", "127.0.0.1", *member.settings.etcd_extra_sans]
    names = {
        leaf.place: dict.fromkeys(name for name in expected if not leaf.info.is_valid_for(name)) for leaf in leaves
    }
    message = "; ".join(f"{place} does not name {', '.join(missing)}" for place, missing in names.items() if missing)
    check = check.showing(**{leaf.place: ", ".join((*leaf.info.dns_names, *leaf.info.ip_addresses)) for leaf in leaves})
    if any(member.address in missing for missing in names.values()):
        return check.critical(f"{message}: clients that connect to that address refuse it", _remedy(check, REISSUE))
    if message:
        return check.warning(message, _remedy(check, REISSUE))
    return check.ok("its certificates name the member and its address")
