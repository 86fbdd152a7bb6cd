"""Checks the CAs that members trust: their lifetime, whether all members agree, and who else uses them."""

from collections.abc import Iterator
from dataclasses import replace
from datetime import datetime
from functools import partial

from nornir_etcd.checks.certificates import pem
from nornir_etcd.checks.facts import ClusterFacts
from nornir_etcd.checks.kinds import HOST, NOTHING, Check, Checks, ClusterState, Finding, MemberState, declared, managed
from nornir_etcd.etcd.transport import Port
from nornir_etcd.pki.certificate import (
    CertificateInfo,
    describe,
    expires_within,
    fingerprints,
    split_certificates,
    trust_anchors,
)
from nornir_etcd.plan.certificates.ca_rotation import MANUAL_ROTATION_URL
from nornir_etcd.plan.certificates.expired_ca import RUN_CERTS
from nornir_etcd.plan.certificates.judgement import CONTROLLER, ca_path, checked_ports, verifying_cas
from nornir_etcd.unknown import Maybe, Unknown

RISK = "every certificate of that CA, such as a kubelet's client certificate, can read and write all data in etcd"
OWN_CA = "https://kubernetes.io/docs/setup/best-practices/certificates/ (etcd-ca)"

check = Checks()


def has_known_ca(facts: ClusterFacts, name: str) -> bool:
    """Only members with a port whose CA is known."""
    member = facts.state.member(name)
    ports = checked_ports(member)
    return any(member.tls(port) == "mutual" or _server_ca(facts.state, member, port) for port in ports)


def _any_with_ca(facts: ClusterFacts, _cluster: str) -> bool:
    """Only clusters in which the CA of a port is known."""
    return any(has_known_ca(facts, member.name) for member in facts.state.members)


def _trusts_a_ca(facts: ClusterFacts, cluster: str) -> bool:
    """Only clusters of an inventory in which all members require certificates on a port."""
    return declared(facts, cluster) and bool(_mutual_ports(facts.state))


def _mutual_ports(state: ClusterState) -> list[Port]:
    ports: tuple[Port, ...] = ("client", "peer")
    return [port for port in ports if all(member.tls(port) == "mutual" for member in state.members)]


def _server_ca(state: ClusterState, member: MemberState, port: Port) -> bytes | None:
    """Return the controller's CA for a client port without mutual TLS; None if it only has the port's certificate."""
    ca = state.cluster.ca if port == "client" else None
    leaves = (pem.certificate_on_port(member, port), pem.certificate_on_disk(member, port))
    leaf_fingerprints = {leaf.info.fingerprint for leaf in leaves if not isinstance(leaf, Unknown)}
    return None if ca is None or leaf_fingerprints & fingerprints(ca) else ca


def trusted_cas(check: Check, member: MemberState, port: Port) -> dict[str, bytes]:
    """Return the CAs that must have signed a port's certificate, by path or name.

    A CA file that could not be read is added to `check.doubts`.
    """
    if member.tls(port) != "mutual":
        ca = _server_ca(check.state, member, port)
        return {CONTROLLER: ca} if ca else {}
    disk = pem.file_content(member, ca_path(member, port))
    cas = verifying_cas(member, port, check.state.cluster.ca)
    if isinstance(disk, Unknown) and (member.host.error is None or not cas):
        check.doubts.append(disk)
    return cas


@check.cluster(
    "ca.expiring", NOTHING, "critical", only=_any_with_ca, settings=("etcd_ca_warning_days", "etcd_ca_critical_days")
)
def _check_expiring(check: Check) -> Finding:
    """How long are the CAs valid?

    The CA that expires first counts. In a bundle, only the CAs that have signed a certificate in use count.

    Severity: warning with fewer days left than `etcd_ca_warning_days`; critical with fewer than
    `etcd_ca_critical_days`, or if it has expired.

    Cause: The CA is near the end of its lifetime. Renewing certificates does not extend it, and they all expire with
    it.

    Remedy: Run `nornir-etcd certs rotate-ca` while the CA is valid. If the cluster's CA expires too, set
    `etcd_ca` to `dedicated` first, because a CA below it ends with it. If another tool manages the certificates,
    replace the CA by hand. Once it has expired, run `nornir-etcd certs`: it signs a self-signed CA that only etcd uses
    again, after a confirmation, and prints the steps for any other.
    """
    cas: list[tuple[CertificateInfo, str]] = []
    for member in check.state.members:
        for port in checked_ports(member):
            for place, ca in trusted_cas(check, member, port).items():
                full_place = place if place == CONTROLLER else f"{place} on {member.name}"
                in_use = check.maybe(pem.parse_pem(ca, partial(_signing_cas, check, member, port), full_place))
                cas += [(info, full_place) for info in in_use or ()]
    if not cas:
        return check.unknown(next(iter(check.doubts), "no CA is known"))
    first, place = min(cas, key=lambda ca: ca[0].not_after)
    critical = max(member.settings.etcd_ca_critical_days for member in check.state.members)
    warning = max(member.settings.etcd_ca_warning_days for member in check.state.members)
    check = check.showing(subject=first.subject, place=place)
    remedy = expiry_remedy(check, first)
    return pem.evaluate_lifetime(check, first, f"the CA '{first.subject}'", (critical, warning), remedy)


def expiry_remedy(check: Check, ca: CertificateInfo) -> str:
    """Return what to do about a CA that expires soon, or has expired."""
    cluster = check.state.cluster
    if ca.not_after <= check.facts.now and cluster.declared and cluster.has_mutual_tls:
        return f"{RUN_CERTS}, which signs the CA again with its key, or prints the steps"
    if ca.not_after <= check.facts.now:
        return "sign the CA again with the same name and key, install it on all members and clients, and restart them"
    if cluster.managed:
        return f"{_rotation_command(check)} while it is valid"
    steps = "trust both CAs, issue new certificates, then drop the old CA"
    return f"replace it while it is valid: {steps} ({MANUAL_ROTATION_URL})"


def _rotation_command(check: Check) -> str:
    """Return the instruction that gives etcd a new CA of its own, which does not expire soon."""
    rotate = "run `nornir-etcd certs rotate-ca`"
    setting = check.state.members[0].settings.etcd_ca
    if setting is None:
        authority = check.facts.authority
        setting = "dedicated" if authority and authority.kind == "dedicated" else "intermediate"
    is_expiring = any(_is_general_ca_expiring(member, check.facts.now) for member in check.state.members)
    needed = "dedicated" if is_expiring or setting == "dedicated" else "intermediate"
    return rotate if setting == needed else f"set etcd_ca to {needed} in the inventory, and {rotate}"


def _is_general_ca_expiring(member: MemberState, now: datetime) -> bool:
    path = member.paths.ca
    info = pem.parse_pem(pem.file_content(member, path), describe, path)
    return not isinstance(info, Unknown) and expires_within(info, member.settings.etcd_ca_warning_days, now)


def _signing_cas(check: Check, member: MemberState, port: Port, ca: bytes) -> list[CertificateInfo]:
    """Return the CAs in a bundle that have signed a port's certificates; all of them if none has."""
    leaves = [leaf.pem for leaf in pem.port_certificates(replace(check, doubts=[]), member, port)]
    used = [signer for leaf in leaves for signer in trust_anchors(leaf, ca, leaves)]
    return [describe(certificate) for certificate in used or split_certificates(ca)]


@check.cluster("ca.shared", HOST, "warning", only=_trusts_a_ca, rule=OWN_CA)
def _check_shared(check: Check) -> Finding:
    """Does etcd have its own CA?

    etcd accepts every client whose certificate chains to its CA. So this should not be a CA that also signs for others.

    Cause: etcd trusts the general CA of Kubernetes. So a kubelet's client certificate can read and write all data in
    etcd.

    Remedy: Run `nornir-etcd certs rotate-ca`. If `etcd_ca` is `cluster`, remove that setting first. If another tool
    manages the certificates, give etcd its own CA with that tool.
    """
    shared: dict[str, str] = {}  # This has the path of the general CA, by member name.
    for member in check.state.members:
        path = member.paths.ca
        # Another tool may keep etcd's own CA elsewhere. Then the path of the general CA is unknown.
        is_general = not member.paths.foreign or path.startswith(f"{member.paths.kube_base_dir}/pki/")
        general = check.maybe(_fingerprints(member, path)) if is_general and not member.host.lacks(path) else None
        trusted_by_etcd = check.maybe(_trusted_fingerprints(member, check.state))
        if general and trusted_by_etcd and general & trusted_by_etcd:
            shared[member.name] = path
    if shared:
        remedy = _rotation_command(check) if check.state.cluster.managed else "give etcd its own CA"
        fault = f"etcd trusts the cluster's general CA ({', '.join(dict.fromkeys(shared.values()))})"
        remedy = f"{remedy}; until then check who can get a certificate signed"
        return check.warning(f"{fault}: {RISK}", remedy, members=", ".join(shared))
    return check.ok("etcd trusts its own CA")


@check.cluster("ca.unequal", HOST, "critical", only=_trusts_a_ca)
def _check_unequal(check: Check) -> Finding:
    """Do all members trust the same CA?

    Severity: critical if the members have no CA in common; otherwise warning.

    Cause: The CA file was changed on only some hosts, for example by a rotation that is not finished.

    Remedy: If `ca.rotation` is reported too, run `nornir-etcd certs rotate-ca`. Otherwise put the same CA file on every
    member. Restart one member at a time, and wait until it is healthy.
    """
    trust = {member.name: check.maybe(_trusted_fingerprints(member, check.state)) for member in check.state.members}
    bundles = {name: digests for name, digests in trust.items() if digests is not None}
    check = check.showing(
        **{name: ", ".join(sorted(digest[:16] for digest in digests)) for name, digests in bundles.items()}
    )
    different = set(bundles.values())
    if len(different) > 1 and not frozenset.intersection(*different):
        remedy = "put the same CA on every member, and restart them one at a time, each healthy before the next"
        return check.critical("the members trust different CAs with none in common, so they refuse each other", remedy)
    if len(different) > 1:
        remedy = "finish replacing the CA: put the same CA file on every member"
        return check.warning("the members trust different CAs, with some in common", remedy)
    return check.ok("all members trust the same CA")


@check.cluster("ca.rotation", HOST, "warning", only=managed)
def _check_rotation(check: Check) -> Finding:
    """Is every CA rotation finished?

    During a rotation, members correctly trust two CAs, but only until it ends.

    Cause: `nornir-etcd certs rotate-ca` was interrupted, or waits for you to confirm that the clients are ready.

    Remedy: Run `nornir-etcd certs rotate-ca` again. It continues, or shows what it waits for.
    """
    authority = check.facts.authority
    if authority is None:
        return check.unknown("neither the controller nor a host shows a CA")
    check = check.showing(phase=authority.phase, signer=authority.signer, trusted=", ".join(authority.trusted))
    for unfinished in check.facts.unfinished:
        if unfinished.work == "rotation":
            return check.warning(unfinished.problem, unfinished.forward)
    for member in check.state.members:
        check.maybe(_trusted_fingerprints(member, check.state))
    return check.ok("no rotation of the CA is running")


@check.cluster("ca.outdated", HOST, "warning", only=managed)
def _check_outdated(check: Check) -> Iterator[Finding]:
    """Does this copy of the workspace have the CAs that the hosts use, if it has any?

    An outdated copy still reads the cluster and saves backups, with a certificate from the hosts. It changes nothing.

    Cause: The CA was rotated or replaced from another copy, or the inventory names the hosts of another cluster.

    Remedy: With `etcd_shared_ca_dir`, run `git pull` and `nornir-etcd certs`. Otherwise fetch the folder of the
    certificates from that other copy, or from a backup. If the key is lost, run
    `nornir-etcd certs rotate-ca --accept-new-ca`.
    """
    if outdated := check.facts.outdated:
        yield check.warning(outdated.problem, outdated.remedy)


def _trusted_fingerprints(member: MemberState, state: ClusterState) -> Maybe[frozenset[str]]:
    """Return the fingerprints of all CAs that the member trusts, for clients and for peers."""
    all_fingerprints = frozenset[str]()
    for port in _mutual_ports(state):
        port_fingerprints = _fingerprints(member, ca_path(member, port))
        if isinstance(port_fingerprints, Unknown):
            return port_fingerprints
        all_fingerprints |= port_fingerprints
    return all_fingerprints


def _fingerprints(member: MemberState, path: str) -> Maybe[frozenset[str]]:
    return pem.parse_pem(pem.file_content(member, path), fingerprints, f"{member.name}: {path}")
