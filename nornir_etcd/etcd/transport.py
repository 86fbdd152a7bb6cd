"""How etcd protects a port, by its flags (https://etcd.io/docs/v3.5/op-guide/security/)."""

from collections.abc import Mapping
from typing import Literal

from nornir_etcd.etcd.flags import is_on

Port = Literal["client", "peer"]
Tls = Literal["mutual", "server", "auto", "none"]
"""mutual: both sides have a certificate of a CA. server: only the port has one. auto: the port has one that etcd has
signed itself, and that nobody verifies. none: plain HTTP."""

WITH_FILES: tuple[Tls, ...] = ("mutual", "server")
"""In these, flags name the port's certificate and key."""
ATTEMPT_NAME = "nornir-etcd.invalid"
"""The server name of our attempts without a certificate. etcd ignores it, but logs it if it rejects the connection."""
_PREFIXES = {"client": "", "peer": "peer-"}
_ADVERTISED = {"client": "advertise-client-urls", "peer": "initial-advertise-peer-urls"}
_DEFAULT_URLS = {"client": "http://localhost:2379", "peer": "http://localhost:2380"}


def scheme_of(tls: Tls) -> str:
    """Return the scheme of a port's URLs."""
    return "http" if tls == "none" else "https"


def is_plain(url: str) -> bool:
    """Whether a URL says that its port has no TLS. One without a scheme does not."""
    return url.strip().lower().startswith("http://")


def listen_urls(flags: Mapping[str, str], port: Port) -> list[str]:
    """Return the URLs at which etcd listens for clients or peers."""
    urls = flags.get(f"listen-{port}-urls") or _DEFAULT_URLS[port]
    return [url.strip() for url in urls.split(",")]


def tls_in(flags: Mapping[str, str], port: Port) -> Tls:
    """Return how etcd protects a port at the address that others use.

    The scheme decides: for an http URL, etcd ignores the certificate files. It requires a certificate of the other side
    as soon as it has a trusted CA (ServerConfig in client/pkg/transport/listener.go).
    """
    if all(map(is_plain, _used_urls(flags, port))):
        return "none"
    return https_in(flags, port)


def https_in(flags: Mapping[str, str], port: Port) -> Tls:
    """Return how etcd protects those URLs of a port that have https."""
    prefix = _PREFIXES[port]
    if not flags.get(f"{prefix}cert-file"):
        return "auto"
    requires_certificate = is_on(flags, f"{prefix}client-cert-auth")
    return "mutual" if requires_certificate or flags.get(f"{prefix}trusted-ca-file") else "server"


def _used_urls(flags: Mapping[str, str], port: Port) -> list[str]:
    """Return the listen URLs that serve an advertised URL most likely: it may have a name, and they a wildcard."""
    urls = listen_urls(flags, port)
    advertised = [url.strip() for url in flags.get(_ADVERTISED[port], "").split(",") if url]
    places = {_place(url) for url in advertised}
    ports = {place.rpartition(":")[2] for place in places}
    remote = [url for url in urls if not is_local(url)]
    same_place = [url for url in remote if _place(url) in places]
    same_port = [url for url in remote if _place(url).rpartition(":")[2] in ports]
    return same_place or same_port or remote or urls


def is_local(url: str) -> bool:
    """Whether only the host itself can connect to a listen URL."""
    return url.lower().startswith("unix") or _place(url).startswith(("127.", "localhost:", "[::1]:"))


def _place(url: str) -> str:
    return url.lower().rstrip("/").partition("://")[2]
