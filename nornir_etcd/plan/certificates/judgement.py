"""Judges the certificates, keys and chains on a member's host. Checks and planners both use `judge`."""

from __future__ import annotations

from contextlib import suppress
from typing import TYPE_CHECKING

from cryptography.exceptions import UnsupportedAlgorithm
from cryptography.hazmat.primitives.serialization import load_pem_public_key

from nornir_etcd.etcd.transport import MODES_WITH_CERT_FILES, Port, is_plain, listen_urls
from nornir_etcd.etcd.urls import host_in
from nornir_etcd.exceptions import PkiError
from nornir_etcd.pki.certificate import describe, trust_anchors
from nornir_etcd.pki.flaws import Flaw, Needs, find_flaws
from nornir_etcd.plan.deployment.ansible_role import present_layout
from nornir_etcd.unknown import Unknown

if TYPE_CHECKING:
    from collections.abc import Iterator, Mapping
    from datetime import datetime

    from nornir_etcd.model.member_state import MemberState

CONTROLLER = "the controller's CA"
_LOOPBACK_NAMES = ("localhost", "127.0.0.1")


def checked_ports(member: MemberState) -> list[Port]:
    """Return the member's ports that serve a certificate from a file. With `--endpoints`, the peer port is unknown."""
    ports: tuple[Port, ...] = ("client",) if member.peer_port is None else ("client", "peer")
    return [port for port in ports if member.tls(port) in MODES_WITH_CERT_FILES]


def certificate_path(member: MemberState, port: Port) -> str:
    """Return the path of the certificate that a port serves."""
    paths = present_layout(member)
    return paths.certificate if port == "client" else paths.peer_certificate


def ca_path(member: MemberState, port: Port) -> str:
    """Return the path of the CAs with which a port verifies those who connect to it."""
    paths = present_layout(member)
    return paths.trusted_ca if port == "client" else paths.peer_trusted_ca


def port_needs(member: MemberState, port: Port, cas: Mapping[str, bytes], *, is_declared: bool = True) -> Needs:
    """Return what the certificate of a port needs.

    Args:
        member: the member.
        port: the port.
        cas: the CAs that must verify the certificate, by name.
        is_declared: whether an inventory with mutual TLS has the member. Otherwise only its address is known.
    """
    names = (member.address, *(_further_names(member, port) if is_declared else ()))
    # etcd presents this certificate as a client too: to its peers, and to itself for the gRPC gateway.
    own_file = "client-cert-file" if port == "client" else "peer-client-cert-file"
    is_client = member.tls(port) == "mutual" and not member.flag(own_file)
    return Needs(names, ("serverAuth", "clientAuth") if is_client else ("serverAuth",), cas)


def _further_names(member: MemberState, port: Port) -> Iterator[str]:
    """Yield the names besides the address. Another tool's certificate only needs those at which etcd is reached."""
    if not member.paths.foreign:
        yield from (member.name, *_LOOPBACK_NAMES)
    elif port == "client" and not isinstance(member.flags, Unknown):
        hosts = (host_in(url) for url in listen_urls(member.flags, port) if not is_plain(url))
        yield from (host for host in hosts if host in _LOOPBACK_NAMES)
    yield from member.settings.etcd_extra_sans


def verifying_cas(member: MemberState, port: Port, controller_ca: bytes | None) -> dict[str, bytes]:
    """Return the CAs that must verify the certificate of a port with mutual TLS, as far as they are known.

    The controller only connects to the client port, so its CA does not matter for a peer port with a different CA.
    Another tool may sign the server certificate with a CA that signs no clients. Then etcd need not trust that CA.
    """
    path = ca_path(member, port)
    cas = {path: member.host.texts[path].encode()} if path in member.host.texts else {}
    if controller_ca is None or member.tls("client") != "mutual" or path != ca_path(member, "client"):
        return cas
    served = member.host.texts.get(certificate_path(member, port), "").encode()
    if port == "client" and member.paths.foreign and signing_ca(served, controller_ca):
        return {CONTROLLER: controller_ca}
    return cas | {CONTROLLER: controller_ca}


def signing_ca(pem: bytes, cas: bytes) -> bytes:
    """Return the CA among `cas` that verifies a certificate; empty if there is none, or a file cannot be read."""
    try:
        return next(iter(trust_anchors(pem, cas)), b"")
    except PkiError:
        return b""


def judge(member: MemberState, path: str, needs: Needs, now: datetime, *, served: bytes | None = None) -> list[Flaw]:
    """Return all flaws of a certificate on a member's host, of its key, and of its chain.

    Args:
        member: the member.
        path: the path of the certificate.
        needs: what the certificate must be good for.
        now: the current time, with a time zone.
        served: the certificate that a port serves, if that is to be judged instead of the file.

    Raises:
        PkiError: a CA in `needs` is unreadable.
    """
    host = member.host
    on_disk = host.texts.get(path, "").encode()
    if served is not None:  # Only the file has the intermediate CAs.
        return find_flaws(served, needs, now, between=[on_disk] if _is_certificate(on_disk) else [])
    if not _is_certificate(on_disk):
        if path in host.texts:
            return [Flaw("files", "has no readable certificate")]
        return [Flaw("files", "is missing")] if is_missing(member, path) else []
    key = present_layout(member).pairs.get(path, "")
    public_key = _public_key(host.public_keys.get(key, ""))
    flaws = find_flaws(on_disk, needs, now, public_key=public_key)
    if flaws and flaws[0].kind == "files":
        flaws[0] = Flaw("files", f"does not match its key {key}")
    elif problem := _key_problem(member, path, key):
        flaws.insert(0, Flaw("files", f"has no usable key: {key} {problem}"))
    return flaws


def _key_problem(member: MemberState, path: str, key: str) -> str:
    """Return why etcd cannot load the key of one of its own certificates; empty if it can, or that is not known."""
    host = member.host
    if key not in present_layout(member).keys or key not in host.files:
        return ""
    if is_missing(member, key):
        return "is missing"
    if _is_loaded(member, path):
        return ""
    if host.public_keys.get(key) == "":
        return "is damaged, or has a passphrase"
    return f"cannot be read by the user {member.paths.user}" if is_closed_to_etcd(member, key) else ""


def is_closed_to_etcd(member: MemberState, path: str) -> bool:
    """Whether it is certain that etcd's user cannot read a file. An ACL that allows it shows in the group's bits."""
    file = member.host.files.get(path)
    user_id = member.host.etcd_uid
    if file is None or not file.owner or user_id in {"", "0"} or member.is_moving:
        return False
    return file.owner.partition(":")[0] != user_id and not file.mode & 0o044


def _is_loaded(member: MemberState, path: str) -> bool:
    """Whether a port has just served this certificate. etcd reads it and its key again for each connection."""
    served = (member.endpoint.served_client, member.endpoint.served_peer)
    on_disk = describe(member.host.texts[path].encode())
    return any(isinstance(pem, bytes) and _is_certificate(pem) and describe(pem) == on_disk for pem in served)


def is_missing(member: MemberState, path: str) -> bool:
    """Whether it is certain that a path is absent, or is a link that leads nowhere."""
    file = member.host.files.get(path)
    return file is not None and (file.kind == "absent" or (file.kind == "link" and not file.owner))


def _is_certificate(pem: bytes) -> bool:
    with suppress(PkiError):
        return bool(describe(pem))
    return False


def _public_key(pem: str) -> object:
    """Return the public key that a host has printed; None if it has printed none."""
    with suppress(ValueError, UnsupportedAlgorithm):
        return load_pem_public_key(pem.encode())
    return None
