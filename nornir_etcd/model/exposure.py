"""What a member has answered to reads without a certificate."""

from typing import Literal, NamedTuple

from nornir_etcd.etcd.transport import Port, Tls
from nornir_etcd.etcd.urls import url_host
from nornir_etcd.settings.addresses import ip, is_loopback
from nornir_etcd.unknown import Maybe

Answer = Literal["open", "authenticates", "closed"]
"""open: it serves the read. authenticates: etcd's own authentication refuses it. closed: it requires a certificate, or
serves neither clients nor peers."""
Scheme = Literal["http", "https"]
SCHEMES: tuple[Scheme, ...] = ("http", "https")
"""In this order: a port with TLS ends a plain request at once, while a plain one may wait for the end of a line."""
TLS_FIRST: tuple[Scheme, ...] = ("https", "http")
"""For a port that should require a certificate: its alert then makes the second attempt unnecessary."""


class Target(NamedTuple):
    """An address and port of a member.

    Attributes:
        address: as etcd has bound it; if its host was not read, the member's.
        number: the TCP port.
        port: whom it serves; None if it is not configured for clients or peers.
        schemes: those to try. There are none for a socket that only serves metrics.
        expected: how it is protected according to its configuration; None if that is unknown.
        answer: what its port has answered while the host was read; None if it has yet to be tried.
    """

    address: str
    number: int
    port: Port | None
    schemes: tuple[Scheme, ...]
    expected: Tls | None = None
    answer: Maybe[Answer] | None = None

    @property
    def is_everywhere(self) -> bool:
        """Whether it is bound to all addresses of its host."""
        return is_wildcard(self.address)

    def url(self, scheme: Scheme) -> str:
        """Return it as a URL. Go binds 0.0.0.0 as ::, and most people write the former."""
        return f"{scheme}://{'0.0.0.0' if self.is_everywhere else url_host(self.address)}:{self.number}"  # noqa: S104


class Access(NamedTuple):
    """The result of a read without a certificate."""

    target: Target
    port: Port | None  # whom it has turned out to serve
    scheme: Scheme
    answer: Maybe[Answer]
    release: str = ""  # as a port reports it that only etcd's authentication protects

    @property
    def url(self) -> str:
        """Where it was read."""
        return self.target.url(self.scheme)

    @property
    def is_local(self) -> bool:
        """Whether only the host itself can connect."""
        return is_loopback(self.target.address)


class Exposure(NamedTuple):
    """What a member serves without a certificate."""

    accesses: tuple[Access, ...]
    is_complete: Maybe[bool]  # whether these are all its sockets; unknown if they should have been read, and were not

    def opened(self, port: Port) -> list[Access]:
        """Return the reads that a member has served to clients or peers."""
        return [access for access in self.accesses if access.port == port and access.answer == "open"]


def is_wildcard(address: str) -> bool:
    """Whether an address stands for all addresses of a host."""
    bound = ip(address)
    return bound is not None and bound.is_unspecified
