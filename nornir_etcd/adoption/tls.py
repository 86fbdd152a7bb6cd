"""Derives the variables and the CA for an adopted cluster whose ports do not all have mutual TLS."""

from contextlib import suppress

from nornir_etcd.adoption.host_facts import HostFacts
from nornir_etcd.etcd.answers import MemberInfo
from nornir_etcd.etcd.transport import Tls, is_plain, port_tls_mode
from nornir_etcd.exceptions import PkiError
from nornir_etcd.pki.certificate import describe, split_certificates, trust_anchors


def tls_variables(host: HostFacts) -> dict[str, Tls]:
    """Return the variables for the ports of a running etcd that lack mutual TLS."""
    variables = {
        "etcd_client_tls": port_tls_mode(host.flags, "client"),
        "etcd_peer_tls": port_tls_mode(host.flags, "peer"),
    }
    return {name: tls for name, tls in variables.items() if tls != "mutual"}


def listed_tls_variables(info: MemberInfo) -> dict[str, Tls]:
    """Return the TLS variables for a member whose flags are unknown, from the http:// URLs that it advertises."""
    urls = {"etcd_client_tls": info.client_urls, "etcd_peer_tls": info.peer_urls}
    return {name: "none" for name, listed in urls.items() if listed and all(map(is_plain, listed))}


def server_ca(name: str, host: HostFacts) -> bytes:
    """Return the CA with which to verify the client port of an etcd that has no --trusted-ca-file.

    This is a CA on the host that has signed etcd's certificate, or else the last certificate in --cert-file.

    Raises:
        PkiError: the file in --cert-file cannot be read.
    """
    path = host.flags["cert-file"]
    if path not in host.certificates:
        raise PkiError("etcd's --cert-file has no certificate", host=name, found=path)
    chain = host.certificates[path]
    return ca_on_host(chain, host) or split_certificates(chain)[-1]


def ca_on_host(chain: bytes, host: HostFacts) -> bytes:
    """Return a CA among a host's certificates that has signed a certificate; empty if there is none."""
    for content in host.certificates.values():
        with suppress(PkiError):  # Not every .pem file contains a certificate.
            anchors = trust_anchors(chain, content)
            if anchors and describe(anchors[-1]).fingerprint != describe(chain).fingerprint:
                return anchors[-1]
    return b""
