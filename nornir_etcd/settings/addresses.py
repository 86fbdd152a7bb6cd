"""Validates addresses: of members (IPv4, IPv6 and DNS names), in --initial-cluster, and of registries and images."""

import re
from functools import lru_cache
from ipaddress import IPv4Address, IPv6Address, ip_address

from nornir_etcd.settings.problems import InvalidValue
from nornir_etcd.settings.values import require_match, require_string, validate_items

_LABEL = r"[a-z0-9]([a-z0-9-]{0,61}[a-z0-9])?"
_ENTRY = r"([^=,\s]+)=(https?)://(\[[^\]\s,]+\]|[^:/\[\]\s,]+):([0-9]{1,5})/?"
_ENDPOINT = r"(?:(https?)://)?(\[[^\]]+\]|[^:/\[\]]+)(?::([0-9]{1,5}))?/?"
_MAX_DNS_NAME_LENGTH = 253
MAX_PORT = 65535
# The grammar of image references is at the top of https://github.com/distribution/reference/blob/main/reference.go.
_COMPONENT = r"[a-z0-9]+(?:(?:[._]|__|-+)[a-z0-9]+)*"
_REGISTRY = r"(\[[0-9A-Fa-f:.]+\]|[A-Za-z0-9.-]+)(?::([0-9]{1,5}))?"
_IMAGE = rf"(?a)([^/\s]+)/({_COMPONENT}(?:/{_COMPONENT})*):([\w][\w.-]{{0,127}})(@sha256:[0-9a-f]{{64}})?"


def is_dns_name(text: str) -> bool:
    """Return whether a string is a DNS name (RFC 1123, 2.1), in lower case and without a final dot."""
    labels = text.split(".")
    # If the last label has only digits, it is an invalid IPv4 address (RFC 1123, 2.1).
    are_valid = all(re.fullmatch(_LABEL, label) for label in labels) and not labels[-1].isdigit()
    return are_valid and len(text) <= _MAX_DNS_NAME_LENGTH


@lru_cache(maxsize=1024)  # The few addresses of a cluster are parsed about 50 times for each member.
def parse_ip(text: str) -> IPv4Address | IPv6Address | None:
    """Parse an IP address that is written without brackets; return None for any other text."""
    try:
        return ip_address(text)
    except ValueError:
        return None


def ip_or_name(value: object) -> str:
    """Validate an IP address or a DNS name, and return it in its shortest form or in lower case."""
    expected = "an IPv4 or IPv6 address or a DNS name"
    text = require_string(value, expected)
    if "%" in text:
        raise InvalidValue(expected, "an address with a zone (%) is only valid on one host")
    if text.startswith("["):
        raise InvalidValue(expected, "write an IPv6 address without brackets")
    address = parse_ip(text)
    if not address and not is_dns_name(text.lower()):
        raise InvalidValue(expected)
    if isinstance(address, IPv6Address) and address.ipv4_mapped:
        raise InvalidValue(expected, f"write it as {address.ipv4_mapped}")
    return str(address or text.lower())


def member_address(value: object) -> str:
    """Validate and normalise the address at which the other members reach a member.

    A loopback address passes, because it depends on the whole cluster whether that is allowed (see `is_loopback`).
    """
    text = ip_or_name(value)
    address = parse_ip(text)
    link_local = isinstance(address, IPv6Address) and address.is_link_local  # Such an address would need a zone.
    if address and (address.is_unspecified or address.is_multicast or link_local or text == "255.255.255.255"):
        raise InvalidValue("an address of this host that the other members reach")
    return text


def metrics_address(value: object) -> str:
    """Validate etcd_metrics_address, and return `member`, `all` or an IP address.

    A DNS name is refused, because etcd does not bind to it (checkBindURLs in embed/config.go).
    """
    expected = "member, all or an IP address of the host"
    if not isinstance(value, str):
        raise InvalidValue(expected)
    if value.lower() in {"member", "all"}:
        return value.lower()
    address = parse_ip(value.strip("[]"))
    if address is None:
        has_port = re.search(r"://|^[^:]*:[0-9]+$|\]:", value)
        raise InvalidValue(expected, "write only the address: the port is always 2381" if has_port else "")
    return "all" if address.is_unspecified else member_address(value)


def is_loopback(text: str) -> bool:
    """Return whether an address is a loopback address."""
    address = parse_ip(text)
    return address.is_loopback if address else text == "localhost" or text.endswith(".localhost")


def subject_alternative_names(value: object) -> tuple[str, ...]:
    """Validate a list of IP addresses and DNS names, which may begin with `*.`, and remove duplicates."""
    return validate_items(_subject_alternative_name, value, "a list of IP addresses and DNS names")


def _subject_alternative_name(value: object) -> str:
    is_wildcard = isinstance(value, str) and value.startswith("*.") and is_dns_name(value[2:].lower())
    return str(value).lower() if is_wildcard else ip_or_name(value)


def initial_cluster(value: object) -> str:
    """Validate and normalise a user's value for --initial-cluster.

    The order is kept, and URLs are normalized. etcd does not start if an address is spelled differently than in
    --initial-advertise-peer-urls, if a URL ends with a slash, or if an entry occurs twice. A later check compares the
    value with the inventory.
    """
    expected = "name=https://address:2380, several separated by commas without spaces"
    entries = initial_cluster_entries(require_string(value, expected))
    if not entries:
        raise InvalidValue(expected)
    return ",".join(f"{member}={url}" for member, url in dict.fromkeys(entries))


def initial_cluster_entries(text: str) -> tuple[tuple[str, str], ...]:
    """Return an --initial-cluster as (name, URL) pairs with normalized URLs; empty if it is invalid."""
    entries = []
    for part in text.split(","):
        try:
            member, scheme, host, port = require_match(_ENTRY, part, "an entry").groups()
            address = ip_or_name(host.strip("[]"))
        except InvalidValue:
            return ()
        bracketed = f"[{address}]" if ":" in address else address
        entries.append((member, f"{scheme}://{bracketed}:{int(port)}"))
    return tuple(entries)


def parse_endpoint(text: str, default_port: int) -> tuple[str, int]:
    """Parse an etcd endpoint as etcdctl takes it, with or without a scheme, and return its address and port.

    Args:
        text: https://10.0.0.1:2379, 10.0.0.1:2379 or 10.0.0.1; an IPv6 address in brackets.
        default_port: the port if the text has none.

    Raises:
        InvalidValue: the text is not an endpoint.
    """
    expected = "an endpoint such as https://10.0.0.1:2379, an IPv6 address in brackets"
    _, host, port = require_match(_ENDPOINT, text, expected).groups()
    number = default_port if port is None else int(port)
    try:
        address = member_address(host.strip("[]"))
    except InvalidValue:
        raise InvalidValue(expected) from None
    if not 0 < number <= MAX_PORT or host.startswith("[") != (":" in address):
        raise InvalidValue(expected)
    return address, number


def registry(value: object) -> str:
    """Validate and return the name of an image registry: host or host:port.

    A host without a dot or port would be read as a project on docker.io (splitDockerDomain,
    https://github.com/distribution/reference/blob/main/normalize.go).
    """
    expected = "a registry as host or host:port, such as registry.example.com"
    if "/" in require_string(value, expected):
        raise InvalidValue(expected, "write it without https:// or a slash; a path belongs in registry_project")
    text, host, port = require_match(_REGISTRY, value, expected).group(0, 1, 2)
    if port and not 0 < int(port) <= MAX_PORT:
        raise InvalidValue(expected)
    if not port and "." not in host and not host.startswith("[") and host != "localhost":
        raise InvalidValue(expected, "without a dot or a port it would mean a project on docker.io")
    try:
        ip_or_name(host.strip("[]"))
    except InvalidValue:
        raise InvalidValue(expected) from None
    return text


def registry_project(value: object) -> str:
    """Validate and return a project's path in a registry. It is empty if the images are at the top level."""
    if value == "":
        return ""
    expected = "a project in the registry, in lower case, such as ikubeops or team/etcd"
    return require_match(rf"(?!.{{201}}){_COMPONENT}(?:/{_COMPONENT})*", value, expected)[0]


def image(value: object) -> str:
    """Validate and return a full image reference: registry/path:tag, optionally with a digest."""
    expected = "an image with registry and tag, such as registry.example.com/project/etcd:3.5.16-0"
    # An empty registry_project leaves two slashes.
    reference = require_match(_IMAGE, re.sub("^([^/]*[^/:])//", r"\1/", require_string(value, expected)), expected)
    try:
        registry(reference[1])
    except InvalidValue as error:
        raise InvalidValue(expected, error.remedy) from None
    return reference[0]


def image_tag(reference: str) -> str:
    """Return the tag of a valid image reference."""
    return reference.partition("@")[0].rpartition(":")[2]


def tag_for_release(release: str, tag: str) -> str:
    """Return the image tag for a release in the style of an existing tag; empty if that style is unknown.

    For example, the release 3.5.37 and the tag 3.5.21-0 give 3.5.37-0.
    """
    if not re.fullmatch(r"[0-9.]+", release) or not re.fullmatch(r"v?[0-9]+\.[0-9]+\.[0-9]+(-[0-9]+)?", tag):
        return ""
    if re.fullmatch(rf"v?{re.escape(release)}(-.*)?", tag):
        return tag
    prefix = "v" if tag.startswith("v") else ""
    suffix = "-0" if "-" in tag else ""
    return f"{prefix}{release}{suffix}"
