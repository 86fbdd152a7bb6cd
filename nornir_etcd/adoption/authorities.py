"""Finds the keys of an adopted cluster's CAs on its hosts, and issues a client certificate for the controller."""

from __future__ import annotations

import posixpath
from datetime import UTC, datetime
from typing import TYPE_CHECKING, NamedTuple

from cryptography.hazmat.primitives.serialization import Encoding

from nornir_etcd.adoption.reading import Credentials, allowed_names, read_private_key
from nornir_etcd.adoption.tls import ca_on_host
from nornir_etcd.exceptions import PkiError
from nornir_etcd.model.paths import key_beside
from nornir_etcd.pki import keys
from nornir_etcd.pki.authority import load_authority
from nornir_etcd.pki.certificate import describe, subject_of
from nornir_etcd.pki.chain import is_root
from nornir_etcd.pki.expired_ca import cas_in, is_same_ca, sign_again, with_issuers
from nornir_etcd.pki.leaf import client_request, issue
from nornir_etcd.pki.store_content import Pair
from nornir_etcd.plan.certificates.judgement import signing_ca

if TYPE_CHECKING:
    from collections.abc import Iterable, Iterator, Mapping

    from cryptography import x509

    from nornir_etcd.adoption.host_facts import HostFacts
    from nornir_etcd.adoption.members import ClusterMember
    from nornir_etcd.adoption.session import Sessions


class _Search(NamedTuple):
    """The result of looking for a CA's key: the key and `HOST:PATH`, or else why a key that was found is of no use."""

    key: bytes = b""
    source: str = ""
    problem: str = ""


def fetch_ca_keys(
    credentials: Credentials, sessions: Sessions, members: Mapping[str, ClusterMember]
) -> tuple[Credentials, list[str]]:
    """Add the keys of the cluster's CAs and a new client certificate to the credentials, as far as hosts have the keys.

    Returns:
        The credentials, and a note for each CA whose key was found but cannot be used.

    Raises:
        RemoteError: a key cannot be read.
    """
    trusted = cas_in([credentials.ca])
    notes = []
    for name, cas in _signing_cas(trusted, members).items():
        searches = {ca: _find_key(ca, sessions, members) for ca in cas}
        ca = next((ca for ca in cas if searches[ca].key), cas[0])
        key, source, problem = searches[ca]
        try:
            if name:
                chain = _pem(with_issuers([ca], trusted))
                credentials = credentials._replace(others={**credentials.others, name: Pair(chain, key or None)})
            elif key:
                credentials = _with_own_client(credentials, ca, key, members)._replace(source=source)
        except PkiError as error:
            problem = f"{source} was not copied: {error}"
        notes += [problem] if problem else []
    return credentials, notes


def _signing_cas(
    trusted: list[x509.Certificate], members: Mapping[str, ClusterMember]
) -> dict[str, list[x509.Certificate]]:
    """Return the CAs that may sign for clients, without a name, and any separate CA of the `server` and `peer` port."""
    host = next(member.host for member in members.values() if "trusted-ca-file" in member.host.flags)
    server, peer = (host.certificates.get(host.flags.get(flag, ""), b"") for flag in ("cert-file", "peer-cert-file"))
    for_clients = cas_in([host.certificates.get(host.flags["trusted-ca-file"], b"")]) or trusted
    # The CA that has signed etcd's certificate comes first, because it must sign the next one.
    signer = cas_in([signing_ca(server, _pem(for_clients))])
    cas = {"": sorted(for_clients, key=lambda ca: ca not in signer)}
    for name, leaf in (("server", server), ("peer", peer)):
        is_known = any(signing_ca(leaf, _pem(known)) for known in cas.values())
        if not is_known and (issuer := cas_in([ca_on_host(leaf, host)])):
            cas[name] = issuer
    return cas


def _find_key(ca: x509.Certificate, sessions: Sessions, members: Mapping[str, ClusterMember]) -> _Search:
    problem = ""
    for name, member in members.items():
        for path in dict.fromkeys(_key_paths(ca, member.host)):
            key = read_private_key(sessions, member.session, path)
            try:
                if keys.load_key(key).public_key() == ca.public_key():
                    return _Search(key, f"{name}:{path}")
                reason = f"it is not the key of the CA '{subject_of(ca)}'"
            except PkiError:
                reason = "it cannot be read as a private key"
                if b"ENCRYPTED" in key:
                    reason = "it has a passphrase, for which the inventory needs etcd_ca_passphrase_file"
            problem = problem or f"{name}:{path} was not copied: {reason}"
    return _Search(problem=problem)


def _key_paths(ca: x509.Certificate, host: HostFacts) -> Iterator[str]:
    """Yield the key files on a host that are named after a file with this CA. No other key is read."""
    like = (host.flags.get("cert-file", ""), host.flags.get("key-file", ""))
    for path, content in host.certificates.items():
        cas = cas_in([content])
        if any(is_same_ca(ca, other) for other in cas) and (cas[0] == ca or describe(content).is_ca):
            stem = posixpath.splitext(path)[0]
            names = (key_beside(path, like), f"{stem}.key", f"{stem}-key.pem", f"{stem}.key.pem")
            yield from (name for name in names if name in host.keys)


def _with_own_client(
    credentials: Credentials, ca: x509.Certificate, key: bytes, members: Mapping[str, ClusterMember]
) -> Credentials:
    """Return the credentials with a CA's key and a client certificate that it has signed.

    Raises:
        PkiError: the CA cannot sign.
    """
    now = datetime.now(tz=UTC)
    cas = [ca, *(other for other in cas_in([credentials.ca]) if other != ca)]  # The first CA of a file signs.
    bundle = credentials.ca if cas == cas_in([credentials.ca]) else _pem(cas)
    request = client_request("nornir-etcd")
    request = request.with_names([name for member in members.values() for name in allowed_names(member.host)[:1]])
    if ca.not_valid_after_utc <= now and is_root(ca):  # The certificate works once `certs` has signed the CA again.
        cas[0] = sign_again(ca, keys.load_key(key), days=request.days + 1, now=now)
    client = issue(load_authority(_pem(cas), key, now=now, needs_root=False), request, now=now)
    return credentials._replace(ca=bundle, client=client, ca_key=key)


def _pem(cas: Iterable[x509.Certificate]) -> bytes:
    return b"".join(ca.public_bytes(Encoding.PEM) for ca in cas)
