"""Derives the TLS mode of a port from etcd's flags (https://etcd.io/docs/v3.5/op-guide/security/)."""

from collections.abc import Mapping
from typing import Literal

from nornir_etcd.etcd.flags import is_on

Port = Literal["client", "peer"]
Tls = Literal["mutual", "server", "auto", "none"]
"""The TLS mode of a port.

- mutual: both sides present a certificate from a CA.
- server: only the server presents a certificate.
- auto: the server presents a self-signed certificate, which nobody verifies.
- none: the port serves plain HTTP.
"""

MODES_WITH_CERT_FILES: tuple[Tls, ...] = ("mutual", "server")
"""The TLS modes in which flags name the files of the port's certificate and key."""
ATTEMPT_NAME = "nornir-etcd.invalid"
"""The TLS server name of this program's test connections without a client certificate.

etcd ignores the name, but logs it if it rejects the connection.
"""
_FLAG_PREFIXES = {"client": "", "peer": "peer-"}
_ADVERTISE_FLAGS = {"client": "advertise-client-urls", "peer": "initial-advertise-peer-urls"}
_DEFAULT_URLS = {"client": "http://localhost:2379", "peer": "http://localhost:2380"}


def scheme_of(tls: Tls) -> str:
    """Return the scheme of a port's URLs."""
    return "http" if tls == "none" else "https"


def is_plain(url: str) -> bool:
    """Return whether a URL begins with http://. A URL without a scheme does not count as plain HTTP."""
    return url.strip().lower().startswith("http://")


def listen_urls(flags: Mapping[str, str], port: Port) -> list[str]:
    """Return the URLs at which etcd listens for clients or peers."""
    urls = flags.get(f"listen-{port}-urls") or _DEFAULT_URLS[port]
    return [url.strip() for url in urls.split(",")]


def port_tls_mode(flags: Mapping[str, str], port: Port) -> Tls:
    """Return the TLS mode of the client or peer port, at the address that other hosts connect to.

    The scheme decides: for an http URL, etcd ignores the certificate files. It requires a certificate of the other side
    as soon as it has a trusted CA (ServerConfig in client/pkg/transport/listener.go).
    """
    if all(map(is_plain, _serving_urls(flags, port))):
        return "none"
    return https_tls_mode(flags, port)


def https_tls_mode(flags: Mapping[str, str], port: Port) -> Tls:
    """Return the TLS mode that applies to the https URLs of the client or peer port."""
    prefix = _FLAG_PREFIXES[port]
    if not flags.get(f"{prefix}cert-file"):
        return "auto"
    requires_certificate = is_on(flags, f"{prefix}client-cert-auth")
    return "mutual" if requires_certificate or flags.get(f"{prefix}trusted-ca-file") else "server"


def _serving_urls(flags: Mapping[str, str], port: Port) -> list[str]:
    """Return the listen URLs that most likely serve the advertised URLs.

    An exact match may not exist: an advertised URL may have a DNS name, and a listen URL a wildcard address.
    """
    urls = listen_urls(flags, port)
    advertised = [url.strip() for url in flags.get(_ADVERTISE_FLAGS[port], "").split(",") if url]
    endpoints = {_host_and_port(url) for url in advertised}
    ports = {endpoint.rpartition(":")[2] for endpoint in endpoints}
    remote = [url for url in urls if not is_local(url)]
    same_endpoint = [url for url in remote if _host_and_port(url) in endpoints]
    same_port = [url for url in remote if _host_and_port(url).rpartition(":")[2] in ports]
    return same_endpoint or same_port or remote or urls


def is_local(url: str) -> bool:
    """Whether only the host itself can connect to a listen URL."""
    return url.lower().startswith("unix") or _host_and_port(url).startswith(("127.", "localhost:", "[::1]:"))


def _host_and_port(url: str) -> str:
    return url.lower().rstrip("/").partition("://")[2]
