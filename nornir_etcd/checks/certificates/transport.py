"""Checks that the members use mutual TLS, and that their peer URLs have the scheme that the inventory expects."""

from collections import defaultdict
from collections.abc import Iterator

from nornir_etcd.checks import cis
from nornir_etcd.checks.facts import ClusterFacts
from nornir_etcd.checks.kinds import ENDPOINT, NOTHING, Check, Checks, ClusterState, Finding, MemberState
from nornir_etcd.etcd.transport import Port, is_local, is_plain, listen_urls, port_tls_mode
from nornir_etcd.model.facts import Fact
from nornir_etcd.unknown import Unknown

RULES = "https://etcd.io/docs/v3.5/op-guide/security/"
GAP_MESSAGES = {
    ("client", "none"): "clients connect without TLS",
    ("client", "auto"): "clients need no certificate, and cannot verify etcd's self-signed one",
    ("client", "server"): "clients need no certificate",
    ("peer", "none"): "peers connect without TLS",
    ("peer", "auto"): "peers do not verify each other's self-signed certificates",
    ("peer", "server"): "peers need no certificate",
}

check = Checks()


def _lacks_tls(facts: ClusterFacts, _cluster: str) -> bool:
    """Only clusters with a port that lacks mutual TLS, unless `tls.open.client` or `tls.open.peer` reports it."""
    return bool(_tls_gaps(facts.state))


@check.cluster("tls.missing", NOTHING, "warning", only=_lacks_tls, rule=RULES, needs=Fact.AUTH)
def _check_missing(check: Check) -> Finding:
    """Do all ports use TLS, and require a certificate from clients and peers?

    Cause: etcd was set up with http:// URLs or self-signed certificates, or does not require certificates from clients
    or peers.

    Remedy: Set up mutual TLS by hand, also for all clients. If the network protects etcd well enough, accept the
    finding in `etcd_waivers`.
    """
    gaps = _tls_gaps(check.state)
    everyone = [member.name for member in check.state.members]
    texts = [gap if names == everyone else f"{gap} ({', '.join(names)})" for gap, names in gaps.items()]
    risk = "anyone who reaches these ports can read or change the data"
    if any(member.endpoint.auth is True for member in check.state.members):
        risk = "only passwords and the network protect the data"
    remedy = f"set up TLS with certificates on both sides ({RULES}), or accept this in etcd_waivers"
    return check.warning(f"{'; '.join(texts)}: {risk}", remedy, **cis.failing(_failed_numbers(check.state)))


def _failed_numbers(state: ClusterState) -> Iterator[str]:
    """Yield the numbers of the CIS benchmark that the gaps fail."""
    for member in state.members:
        gaps: dict[Port, list[str]] = {"client": [*_client_gaps(member, state)], "peer": [*_peer_gaps(member, state)]}
        for port, texts in gaps.items():
            if texts:
                is_plain_port = GAP_MESSAGES[port, "none"] in texts or _also_listens_plain(member, port)
                yield from cis.tls_numbers(port, is_plain=is_plain_port, is_auto=member.tls(port) == "auto")


def _tls_gaps(state: ClusterState) -> dict[str, list[str]]:
    """Return a description of each way in which mutual TLS is missing, with the names of the affected members."""
    gaps = defaultdict[str, list[str]](list)
    for member in state.members:
        clients = () if _is_found_open(member, state, "client") else _client_gaps(member, state)
        peers = () if _is_found_open(member, state, "peer") else _peer_gaps(member, state)
        for gap in (*clients, *peers):
            gaps[gap].append(member.name)
    return gaps


def _is_found_open(member: MemberState, state: ClusterState, port: Port) -> bool:
    """Return whether a read without a certificate has succeeded, which `tls.open.*` already reports."""
    exposure = state.observation.exposures.get(member.name)
    return exposure is not None and bool(exposure.opened(port))


def _client_gaps(member: MemberState, state: ClusterState) -> Iterator[str]:
    tls = member.tls("client")
    refusal = member.endpoint.refusal
    # With `--endpoints`, the TLS mode is only the user's assumption until the member has answered.
    has_answered = member.status is not None or (refusal is not None and refusal.is_about_user)
    is_contradicted = refusal is not None and refusal.is_about_tls
    if tls != "mutual" and (has_answered or (state.cluster.declared and not is_contradicted)):
        yield GAP_MESSAGES["client", tls]
    if tls != "none" and _also_listens_plain(member, "client"):
        yield "clients can also connect without TLS"


def _peer_gaps(member: MemberState, state: ClusterState) -> Iterator[str]:
    tls = member.tls("peer")
    if not state.cluster.declared:
        if member.entry is not None and any(map(is_plain, member.entry.peer_urls)):
            yield GAP_MESSAGES["peer", "none"]
        return
    if tls != "mutual" and not _other_peer_url(member, state):
        yield GAP_MESSAGES["peer", tls]
    if tls != "none" and _also_listens_plain(member, "peer"):
        yield "peers can also connect without TLS"


def _also_listens_plain(member: MemberState, port: Port) -> bool:
    """Return whether a port with TLS also listens on an http:// URL that other hosts can reach.

    Loopback does not count, because many guides leave such a URL there for etcdctl.
    """
    if isinstance(member.flags, Unknown) or port_tls_mode(member.flags, port) == "none":
        return False
    return any(is_plain(url) and not is_local(url) for url in listen_urls(member.flags, port))


def _other_peer_url(member: MemberState, state: ClusterState) -> str:
    """Return the member's peer URL in the live list, if only its scheme differs from the inventory."""
    if member.entry is not None or not state.cluster.declared:
        return ""
    place = member.peer_url.partition("://")[2]
    return next((url for info in state.listed for url in info.peer_urls if url.partition("://")[2] == place), "")


def _has_other_scheme(facts: ClusterFacts, member: str) -> bool:
    """Only members whose peer URL has another scheme than in the inventory."""
    return bool(_other_peer_url(facts.state.member(member), facts.state))


@check.member("tls.peer_scheme", ENDPOINT, "critical", only=_has_other_scheme, settings=("etcd_peer_tls",))
def _check_peer_scheme(check: Check, member: MemberState) -> Finding:
    """Does the member's peer URL have the scheme that the inventory expects?

    Cause: TLS between the members was turned on or off after the inventory was written.

    Remedy: If the change is intended, run `nornir-etcd adopt` again with a new `--directory`. Otherwise undo it on the
    hosts.
    """
    url = _other_peer_url(member, check.state)
    expected, found = ("https", "http") if is_plain(url) else ("http", "https")
    remedy = "if that is intended, run `nornir-etcd adopt` again with a new --directory"
    return check.critical(f"expected a peer URL with {expected}:// (etcd_peer_tls), found {found}://", remedy, url=url)
