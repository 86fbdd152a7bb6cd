"""Checks whether a member serves clients or peers that have no certificate."""

from __future__ import annotations

from typing import TYPE_CHECKING

from nornir_etcd.checks import cis
from nornir_etcd.checks.certificates.transport import RULES
from nornir_etcd.checks.kinds import ENDPOINT, Check, Checks, Finding, MemberState
from nornir_etcd.etcd.versions import AUTH_BYPASS_FIXED, advised_release, has_feature, version_or_none
from nornir_etcd.model.facts import Fact
from nornir_etcd.unknown import Unknown

if TYPE_CHECKING:
    from nornir_etcd.checks.facts import ClusterFacts
    from nornir_etcd.etcd.transport import Port
    from nornir_etcd.model.exposure import Access, Exposure

CODES = ("tls.open.client", "tls.open.peer")
RISKS = {"client": "read and change all data", "peer": "act as a member, and so change all data"}
ONE_AT_A_TIME = "one member at a time, each healthy before the next"

check = Checks()


def _was_client_port_tried(facts: ClusterFacts, member: str) -> bool:
    """Only in `verify` and `nightly`."""
    return _was_port_tried(facts, member, "client")


def _was_peer_port_tried(facts: ClusterFacts, member: str) -> bool:
    """Only in `verify` and `nightly`. Without SSH, only if this machine reaches the peer port."""
    return _was_port_tried(facts, member, "peer")


def _was_port_tried(facts: ClusterFacts, member: str, port: Port) -> bool:
    exposure = facts.state.observation.exposures.get(member)
    if exposure is None:
        return False
    has_answer = any(access.port == port and not isinstance(access.answer, Unknown) for access in exposure.accesses)
    return has_answer or exposure.is_complete is not False


@check.member(
    "tls.open.client", ENDPOINT, "critical", only=_was_client_port_tried, rule=RULES, needs=Fact.EXPOSURE | Fact.AUTH
)
def _check_clients(check: Check, member: MemberState) -> Finding:
    """Does the member refuse clients that have neither a certificate nor a password?

    The check connects without a certificate, whatever etcd's flags say. If the client port demands one, all its
    https:// URLs count as closed. On every other TCP socket of etcd's process, except those for metrics, the check
    sends a read request that only counts one key. The socket is open if etcd answers with the count, and closed if etcd
    demands a login. Without SSH, only the member's address and the URLs that it advertises there are tried. This
    finding stops no command.

    etcd logs a refused attempt as `rejected connection`, with the server name `nornir-etcd.invalid`, by which your
    alerts can ignore it. Attempts without TLS, with gRPC, or at a host name in `--endpoints` lack that name.

    Severity: critical if the address is not loopback, whatever a firewall does; warning on loopback. Also a warning if
    only a password protects the port, and etcd is older than 3.4.42, 3.5.28 or 3.6.9: these releases serve some calls
    without one (CVE-2026-33413), until you upgrade them.

    Cause: A client URL has http://, for which etcd ignores all flags for TLS. Or etcd has `--auto-tls`, or neither
    `--trusted-ca-file` nor `--client-cert-auth`. Or it was not restarted since that was corrected.

    Remedy: Give all clients certificates. Then remove the http:// URL, or set `--cert-file`, `--key-file` and
    `--trusted-ca-file`, and restart one member at a time. If others could reach the port, replace the secrets in etcd.
    If the network protects etcd well enough, accept the finding in `etcd_waivers`.
    """
    return _evaluate_port(check, member, "client")


@check.member("tls.open.peer", ENDPOINT, "critical", only=_was_peer_port_tried, rule=RULES, needs=Fact.EXPOSURE)
def _check_peers(check: Check, member: MemberState) -> Finding:
    """Does the member refuse peers that have no certificate?

    It works like `tls.open.client`, and asks for the member list. etcd's authentication does not protect a peer port.
    With `--endpoints`, it only tries peer URLs with http://. This finding stops no command.

    Severity: critical if the address is not loopback, whatever a firewall does; warning on loopback.

    Cause: A peer URL has http://. Or etcd has `--peer-auto-tls`, or neither `--peer-trusted-ca-file` nor
    `--peer-client-cert-auth`. Or it was not restarted since that was corrected.

    Remedy: Give all members certificates of one CA. Then remove the http:// URL, or set `--peer-cert-file`,
    `--peer-key-file` and `--peer-trusted-ca-file`, and restart one member at a time. If the network protects etcd well
    enough, accept the finding in `etcd_waivers`.
    """
    return _evaluate_port(check, member, "peer")


def _evaluate_port(check: Check, member: MemberState, port: Port) -> Finding:
    exposure = check.state.observation.exposures[member.name]
    opened = exposure.opened(port)
    if opened:
        is_plain = any(access.scheme == "http" for access in opened)
        numbers = cis.tls_numbers(port, is_plain=is_plain, is_auto=member.tls(port) == "auto")
        check = check.showing(open=",".join(access.url for access in opened), **cis.failing(numbers))
    if remote := [access for access in opened if not access.is_local]:
        message = f"anyone who reaches {_urls(remote)} can {RISKS[port]}, without a certificate"
        return check.measuring("open").critical(message, _remedy(member, port, remote[0]))
    doubt = next((access for access in exposure.accesses if _may_be_open(access, port)), None)
    if doubt is not None and isinstance(doubt.answer, Unknown) and not (opened and doubt.is_local):
        return check.unknown(f"{doubt.url} may be open to everyone, and could not be read: {doubt.answer.reason}")
    if opened:
        message = f"every user and process of the host can {RISKS[port]} at {_urls(opened)}, without a certificate"
        return check.measuring("open on loopback").warning(message, _remedy(member, port, opened[0]))
    if port == "client" and (bypass := _password_bypass(check, member, exposure)):
        return bypass
    check.require(exposure.is_complete)
    return _closed_port_finding(check, exposure, port)


def _password_bypass(check: Check, member: MemberState, exposure: Exposure) -> Finding | None:
    """Return a finding if only a password protects a port, unless the release has the fix for CVE-2026-33413."""
    accesses = [access for access in exposure.accesses if access.answer == "authenticates"]
    if not accesses:
        return None
    reported = [access.release for access in accesses]
    if member.status is not None:
        reported.append(member.status.version)
    release = next(filter(None, map(version_or_none, reported)), None)
    protection = f"only a password protects {_urls(accesses)}"
    if release is None:
        return check.unknown(f"{protection}, and etcd does not report its release, which may have CVE-2026-33413")
    if has_feature(release, AUTH_BYPASS_FIXED):
        return None
    message = f"{protection}, and etcd {release} lets anyone raise alarms and use leases there (CVE-2026-33413)"
    remedy = f"upgrade etcd to {advised_release(release)} or later, or require client certificates ({RULES})"
    numbers = cis.tls_numbers("client", is_plain=any(access.scheme == "http" for access in accesses), is_auto=False)
    return check.measuring("only a password").warning(message, remedy, **cis.failing(numbers))


def _may_be_open(access: Access, port: Port) -> bool:
    """Return whether a socket could not be read, and is not configured to require a certificate."""
    return (
        isinstance(access.answer, Unknown) and (access.port or "client") == port and access.target.expected != "mutual"
    )


def _closed_port_finding(check: Check, exposure: Exposure, port: Port) -> Finding:
    accesses = [access for access in exposure.accesses if access.port == port]
    has_users = any(access.answer == "authenticates" for access in accesses)
    message = f"{port}s need a certificate{' or a password' if has_users else ''}"
    if accesses and all(isinstance(access.answer, Unknown) for access in accesses):
        message = f"the port could not be tried; as it is configured, {message}"
    limit = "" if exposure.is_complete else " at the known URLs; the sockets were not listed"
    return check.ok(f"{message}{limit}", urls=",".join(access.url for access in accesses))


def _urls(accesses: list[Access]) -> str:
    return " or ".join(access.url for access in accesses)


def _remedy(member: MemberState, port: Port, access: Access) -> str:
    prefix = "--peer-" if port == "peer" else "--"
    expected = access.target.expected
    if access.target.port is None or (access.target.schemes[1:] and expected == "mutual"):
        return (
            f"if etcd's configuration was corrected since it started, restart it, {ONE_AT_A_TIME}; otherwise correct it"
        )
    if access.scheme == "http" and member.tls(port) == "mutual":
        change = f"move its {port}s to https://, then remove the http:// URL from --listen-{port}-urls"
    elif access.scheme == "http":
        change = f"set up TLS with certificates on both sides ({RULES})"
    elif expected == "auto":
        change = f"give all {port}s certificates, then replace {prefix}auto-tls by {prefix}cert-file, {prefix}key-file "
        change += f"and {prefix}trusted-ca-file"
    else:
        change = f"give all {port}s certificates, then set {prefix}trusted-ca-file"
    return f"{change}, {ONE_AT_A_TIME}; or accept this in etcd_waivers"
