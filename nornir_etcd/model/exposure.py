"""The results of trying to read from a member's ports without a client certificate."""

from typing import Literal, NamedTuple

from nornir_etcd.etcd.transport import Port, Tls
from nornir_etcd.etcd.urls import url_host
from nornir_etcd.settings.addresses import is_loopback, parse_ip
from nornir_etcd.unknown import Maybe

Answer = Literal["open", "authenticates", "closed"]
"""A port's response to a read without a client certificate.

- open: the port serves the read.
- authenticates: etcd's own authentication rejects the read.
- closed: the port requires a certificate, or serves neither clients nor peers.
"""
Scheme = Literal["http", "https"]
SCHEMES: tuple[Scheme, ...] = ("http", "https")
"""The schemes in the order in which they are tried. HTTP comes first, because a TLS port ends a plain request at once,
while a plain port may wait for the end of a line in a TLS handshake.
"""
TLS_FIRST: tuple[Scheme, ...] = ("https", "http")
"""The order of schemes for a port that should require a certificate. Its TLS alert saves the second attempt."""


class ExposureTarget(NamedTuple):
    """A socket of a member on which a read without a client certificate is tried.

    Attributes:
        address: the address that etcd has bound, or the member's address if its host was not read.
        number: the TCP port.
        port: whether the socket is for clients or for peers; None if it is configured for neither.
        schemes: the URL schemes to try; empty for a socket that only serves metrics.
        expected: the kind of TLS that the socket has according to etcd's configuration; None if that is unknown.
        answer: the response that was received while the host was read; None if the socket has yet to be tried.
    """

    address: str
    number: int
    port: Port | None
    schemes: tuple[Scheme, ...]
    expected: Tls | None = None
    answer: Maybe[Answer] | None = None

    @property
    def is_everywhere(self) -> bool:
        """Whether the socket is bound to all addresses of its host."""
        return is_wildcard(self.address)

    def url(self, scheme: Scheme) -> str:
        """Return the socket's URL. A wildcard is shown as 0.0.0.0, as most people write it, although Go binds `::`."""
        return f"{scheme}://{'0.0.0.0' if self.is_everywhere else url_host(self.address)}:{self.number}"  # noqa: S104


class Access(NamedTuple):
    """The result of trying to read from one socket without a client certificate."""

    target: ExposureTarget
    port: Port | None  # whether the socket turned out to serve clients or peers
    scheme: Scheme
    answer: Maybe[Answer]
    release: str = ""  # the etcd release that the socket reports, if only etcd's authentication protects it

    @property
    def url(self) -> str:
        """The URL at which the read was tried."""
        return self.target.url(self.scheme)

    @property
    def is_local(self) -> bool:
        """Whether the socket is on loopback, so that only the host itself can connect."""
        return is_loopback(self.target.address)


class Exposure(NamedTuple):
    """The results of trying to read from each socket of a member without a client certificate."""

    accesses: tuple[Access, ...]
    is_complete: Maybe[bool]  # whether all sockets were tried; unknown if listing them has failed

    def opened(self, port: Port) -> list[Access]:
        """Return the attempts in which a client or peer port has served a read without a certificate."""
        return [access for access in self.accesses if access.port == port and access.answer == "open"]


def is_wildcard(address: str) -> bool:
    """Whether an address stands for all addresses of a host."""
    bound = parse_ip(address)
    return bound is not None and bound.is_unspecified
