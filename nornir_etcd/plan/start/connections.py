"""Finds the connections that work now, and that a member's next flags or certificate would break.

Only the clients that the observation shows are judged: the other members, the API servers on their hosts, the kubelet's
probes and the controller. `serving` calls these rules.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from contextlib import suppress
from typing import TYPE_CHECKING

from nornir_etcd.deployment.files.pod import find_container, mappings_in, parse_pod
from nornir_etcd.etcd.http_ports import HTTP_URLS, METRICS_URLS
from nornir_etcd.etcd.transport import listen_urls
from nornir_etcd.etcd.urls import WILDCARDS, host_in, port_in, url_host, urls_in
from nornir_etcd.exceptions import PkiError
from nornir_etcd.model.apiserver import ApiServer
from nornir_etcd.model.fault import Fault
from nornir_etcd.pki.certificate import CertificateInfo, covers, describe
from nornir_etcd.plan.apiserver.owners import parse_endpoint
from nornir_etcd.plan.apiserver.reliance import apiserver_on, endpoint_lists
from nornir_etcd.settings.addresses import is_loopback, parse_ip
from nornir_etcd.unknown import Unknown

if TYPE_CHECKING:
    from nornir_etcd.model.member_state import MemberState
    from nornir_etcd.model.state import ClusterState
    from nornir_etcd.plan.start.change import MemberChange

CLIENT_URLS = "listen-client-urls"
CLIENT_NAMES = "client-cert-allowed-hostname"
PEER_NAMES = ("peer-cert-allowed-cn", "peer-cert-allowed-hostname")
CIPHERS = "cipher-suites"
TLS_FLAGS = ("tls-min-version", "tls-max-version", CIPHERS)

Flags = Mapping[str, str]


def faults(
    change: MemberChange, changes: Sequence[MemberChange], state: ClusterState, client: bytes | None
) -> Iterator[Fault]:
    """Yield the connections that a change breaks. `serving.serving_faults` explains the arguments."""
    yield from _lost_name_faults(change, state)
    if not change.former:  # Nothing is known to connect now.
        return
    yield from _listener_faults(change, state)
    yield from _probe_faults(change)
    yield from _client_name_faults(change, state, client)
    yield from _key_type_faults(change)
    for peer in state.members:
        if peer.name != change.member.name:
            peer_change = next((other for other in changes if other.member.name == peer.name), None)
            yield from _peer_name_faults(change, peer, peer_change)
            yield from _protocol_faults(change, peer, peer_change)


def lost_names(change: MemberChange) -> list[str]:
    """Return the names and addresses in a member's present certificate that its new one lacks."""
    request = change.certificate
    present = _certificate_at(change.member, change.member.paths.certificate) if request else None
    if request is None or present is None:
        return []
    names = (*present.dns_names, *present.ip_addresses)
    return [name for name in names if not covers(request.dns_names, request.ip_addresses, name)]


def _parsed(pem: bytes | None) -> CertificateInfo | None:
    with suppress(PkiError):
        return describe(pem) if pem else None
    return None


def _certificate_at(member: MemberState, path: str) -> CertificateInfo | None:
    return _parsed(member.host.texts.get(path, "").encode())


def _apiserver_urls(member: MemberState, state: ClusterState) -> list[tuple[str, str]]:
    """Return the host of each API server that has this member among its endpoints, with that endpoint."""
    return [
        (host, url)
        for host, lists in endpoint_lists(state).items()
        for endpoints in lists
        for url, owner in endpoints.hosts_by_url.items()
        if owner == member.name
    ]


def _keeps_address(change: MemberChange) -> bool:
    """Whether the member stays at its address. Otherwise, the plan moves the API servers' endpoints along with it."""
    return change.member.address in map(host_in, urls_in(change.former.get("advertise-client-urls", "")))


def _lost_name_faults(change: MemberChange, state: ClusterState) -> Iterator[Fault]:
    """Yield a fault if the new certificate lacks the name by which an API server reaches it, or a load balancer."""
    lost = lost_names(change)
    if not lost or not _keeps_address(change):
        return
    for host, lists in endpoint_lists(state).items():
        urls = [url for endpoints in lists for url in endpoints.unknown]
        urls += [url for user, url in _apiserver_urls(change.member, state) if user == host]
        if name := next((name for name in lost if any(covers([name], [name], host_in(url)) for url in urls)), ""):
            problem = f"its new certificate would lack {name}, at which the API server on {host} reaches etcd"
            yield Fault(problem, f"add {name} to etcd_extra_sans")
            return


def _is_served(url: str, listeners: Sequence[str]) -> bool:
    """Whether one of etcd's listen URLs may answer at a URL. Where a DNS name or a variable leads is not known."""
    endpoint = parse_endpoint(url)
    if endpoint is None:
        return True
    scheme, host, port = endpoint
    for listener in listeners:
        bound = host_in(listener)
        is_named = not (parse_ip(host) and parse_ip(bound))
        has_address = bound in {*WILDCARDS, host} or (is_named and is_loopback(host) == is_loopback(bound))
        if "$" in listener or (listener.lower().startswith(f"{scheme}:") and port_in(listener) == port and has_address):
            return True
    return False


def _listener_faults(change: MemberChange, state: ClusterState) -> Iterator[Fault]:
    """Yield a fault if the member would no longer listen where an API server or the inventory expects it."""
    member = change.member
    if not change.changes(CLIENT_URLS) or not _keeps_address(change):
        return
    users = {url: f"the API server on {host} uses" for host, url in _apiserver_urls(member, state)}
    users.setdefault(member.client_url, "is its client URL")
    for url, use in users.items():
        was_served = _is_served(url, listen_urls(change.former, "client"))
        if was_served and not _is_served(url, listen_urls(change.flags, "client")):
            yield Fault(f"it would no longer listen at {url}, which {use}", change.how_to_keep(CLIENT_URLS))
            return


def _unanswered_probe(member: MemberState, definition: str, flags: Flags) -> str:
    """Return the URL of a probe at which etcd does not listen, and for which the kubelet kills it; otherwise empty."""
    try:
        container = find_container(parse_pod(definition), "etcd")
    except ValueError:
        return ""
    listeners = [*listen_urls(flags, "client"), *urls_in(f"{flags.get(METRICS_URLS, '')},{flags.get(HTTP_URLS, '')}")]
    ports = {str(entry.get("name")): entry.get("containerPort") for entry in mappings_in(container, "ports")}
    for kind in ("startupProbe", "livenessProbe"):
        match container.get(kind):
            case {"httpGet": {"port": port} as request}:
                scheme = str(request.get("scheme", "HTTP")).lower()
                url = f"{scheme}://{url_host(str(request.get('host') or member.address))}:{ports.get(str(port), port)}"
                if not _is_served(url, listeners):
                    return url
    return ""


def _probe_faults(change: MemberChange) -> Iterator[Fault]:
    """Yield a fault if a probe would fail. The kubelet only acts on that after minutes, when the run has ended."""
    member = change.member
    if not change.definition or not member.deploy_mode.is_run_by_kubelet or not _keeps_address(change):
        return
    url = _unanswered_probe(member, change.definition, change.flags)
    if url and not _unanswered_probe(member, member.definition or "", change.former):
        problem = f"it would not listen at {url}, so the kubelet's probe would fail and kill it again and again"
        yield Fault(problem, f"let the probes and --{METRICS_URLS} agree in the template of the manifest")


def _allows(flags: Flags, flag: str, certificate: CertificateInfo) -> bool:
    """Whether a flag with allowed names accepts a certificate (baseConfig in client/pkg/transport/listener.go)."""
    names = [name for name in flags.get(flag, "").split(",") if name]
    if flag.endswith("-cn"):
        return not names or certificate.subject in names
    return not names or any(map(certificate.is_valid_for, names))


def _locks_out(change: MemberChange, flag: str, certificate: CertificateInfo | None) -> bool:
    if certificate is None:
        return False
    return _allows(change.former, flag, certificate) and not _allows(change.flags, flag, certificate)


def _client_name_faults(change: MemberChange, state: ClusterState, client: bytes | None) -> Iterator[Fault]:
    """Yield a fault if the member would reject the certificate of an API server or of the controller."""
    if not change.changes(CLIENT_NAMES):
        return
    certificates = {}
    for host, _ in _apiserver_urls(change.member, state):
        if isinstance(apiserver := apiserver_on(state.member(host)), ApiServer):
            path = apiserver.files["etcd-certfile"]
            certificates[f"the API server on {host}"] = _certificate_at(state.member(host), path)
    certificates["the controller"] = _parsed(client)
    for owner, certificate in certificates.items():
        if _locks_out(change, CLIENT_NAMES, certificate):
            yield Fault(f"--{CLIENT_NAMES} would reject the certificate of {owner}", change.how_to_keep(CLIENT_NAMES))
            return


def _peer_name_faults(change: MemberChange, peer: MemberState, peer_change: MemberChange | None) -> Iterator[Fault]:
    """Yield a fault if the member would reject a peer's certificate. etcd checks that in both directions."""
    for flag in filter(change.changes, PEER_NAMES):
        certificate = _certificate_at(peer, peer.paths.peer_certificate)
        request = peer_change.certificate if peer_change else None
        if certificate and request:
            certificate = certificate._replace(
                subject=request.common_name, dns_names=request.dns_names, ip_addresses=request.ip_addresses
            )
        if _locks_out(change, flag, certificate):
            yield Fault(f"--{flag} would reject the certificate of {peer.name}", change.how_to_keep(flag))


def _suites(flags: Flags) -> set[str]:
    """Return the cipher suites that the flags allow for TLS 1.2; empty for Go's defaults."""
    return {suite.removesuffix("_SHA256") for suite in flags.get(CIPHERS, "").split(",") if suite}


def _can_use_key(flags: Flags, key_type: str) -> bool:
    """Whether a handshake can use a key of this type. The cipher suites do not apply to TLS 1.3."""
    if flags.get("tls-max-version") != "TLS1.2" or not _suites(flags):
        return True
    needed = "RSA_WITH" if key_type.startswith("rsa") else "ECDSA_WITH"
    return any(needed in suite for suite in _suites(flags))


def _key_type_faults(change: MemberChange) -> Iterator[Fault]:
    """Yield a fault if no cipher suite fits the member's key. etcd starts then, and every handshake fails."""
    member = change.member
    if not _suites(change.flags):
        return
    for path in dict.fromkeys((member.paths.certificate, member.paths.peer_certificate)):
        present = _certificate_at(member, path)
        if present is None or not _can_use_key(change.former, present.key_type):
            continue
        key_type = change.certificate.key_type if change.certificate else present.key_type
        if not _can_use_key(change.flags, key_type):
            remedy = f"add a suite for that key to {CIPHERS} in {change.place_of(CIPHERS)}"
            if _can_use_key(change.flags, present.key_type):
                remedy = f"set etcd_key_type to {present.key_type}"
            yield Fault(f"no suite in --{CIPHERS} fits a key of type {key_type}, so no client could connect", remedy)
            return


def _share_protocol(first: Flags, second: Flags) -> bool:
    """Whether two members have a version of TLS in common, and for TLS 1.2 a cipher suite."""
    if "TLS1.2" not in {first.get("tls-max-version"), second.get("tls-max-version")}:
        return True
    if "TLS1.3" in {first.get("tls-min-version"), second.get("tls-min-version")}:
        return False
    return not (_suites(first) and _suites(second)) or bool(_suites(first) & _suites(second))


def _protocol_faults(change: MemberChange, peer: MemberState, peer_change: MemberChange | None) -> Iterator[Fault]:
    """Yield a fault if the member could not connect to a peer, even if only until that peer has changed too."""
    present = peer_change.former if peer_change else peer.running_flags
    if not any(map(change.changes, TLS_FLAGS)) or isinstance(present, Unknown):
        return
    beside = [peer_change.flags] if peer_change else []
    beside += [present] if change.is_rolling else []
    if _share_protocol(change.former, present) and not all(_share_protocol(change.flags, flags) for flags in beside):
        problem = f"it would have no version of TLS or no cipher suite in common with {peer.name}"
        yield Fault(problem, "first allow both the old and the new ones on all members, and then remove the old ones")
