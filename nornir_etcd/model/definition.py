"""Parses and compares definitions, and provides the variables for their templates.

A member's definition is the text that says how it starts: the manifest of a static Pod, or a service's unit with the
files that the unit refers to. The functions here accept both.
"""

from __future__ import annotations

import difflib
import hashlib
import re
from collections.abc import Callable
from contextlib import suppress
from functools import lru_cache
from typing import TYPE_CHECKING, Any, NamedTuple

from nornir_etcd.deployment.files.arguments import HiddenFlagsError
from nornir_etcd.deployment.modes import mode_of_definition, require_changeable, static_pod, systemd
from nornir_etcd.deployment.modes.static_pod import StaticPod
from nornir_etcd.deployment.modes.systemd import Service
from nornir_etcd.etcd import versions
from nornir_etcd.etcd.flags import server_flags
from nornir_etcd.etcd.urls import CLIENT_PORT, METRICS_PORT, PEER_PORT, host_in, url_host, urls_in
from nornir_etcd.etcd.versions import live_path, ready_path
from nornir_etcd.exceptions import InventoryError
from nornir_etcd.model.metrics_urls import FLAG, LOOPBACK, metrics_address, metrics_urls
from nornir_etcd.model.paths import layout
from nornir_etcd.settings.addresses import initial_cluster_entries, parse_ip
from nornir_etcd.util import yaml_writer

if TYPE_CHECKING:
    from nornir_etcd.model.cluster import Cluster, Member

TEMPLATE = StaticPod.template
UNIT_TEMPLATE = Service.template
"""The templates' file names, in a workspace and in the package."""

METRICS_URL = f"http://127.0.0.1:{METRICS_PORT}"
"""The URL for probes: plain HTTP on loopback, as in kubeadm, because a kubelet has no client certificate."""

_SECRETS = r"(?i)\b(?=\w+=\S)(\w*(?:passphrase|password|secret)\w*=)\S+"
MAX_DIFF_LINES = 2000
"""The longest file to diff. A manifest has about 100 lines, and a diff of very many similar lines takes minutes."""


class FirstStart(NamedTuple):
    """The --initial-cluster flags with which a member starts for the first time. Later starts ignore them.

    https://etcd.io/docs/v3.5/op-guide/clustering/: initial-cluster flags are ignored if there is data.

    Attributes:
        initial_cluster: the value of --initial-cluster: to join a cluster, the live member list and the member itself.
        joining: whether it joins an existing cluster (initial-cluster-state=existing) or bootstraps a new one.
    """

    initial_cluster: str
    joining: bool = False


def template_filters(flag_word: Callable[[object, str], str]) -> dict[str, Callable[..., str]]:
    """Return the Jinja filters `quote` and `flag`, with which a template escapes every value that it inserts."""
    return {"quote": yaml_writer.quoted, "flag": flag_word}


def template_variables(
    member: Member, cluster: Cluster, *, trusted: bytes | None, first_start: FirstStart | None = None
) -> dict[str, Any]:
    """Return the variables with which the template of a member's manifest or unit is rendered.

    Args:
        member: the member that the definition is for.
        cluster: its cluster.
        trusted: PEM of the CAs that the member trusts, as stored on its host; None if there is none yet.
        first_start: values for the first start; if None, those for a new cluster from the inventory.
    """
    start = first_start or FirstStart(member.settings.etcd_initial_cluster or cluster.initial_cluster)
    settings = member.settings
    version = versions.parse_version(settings.etcd_version)
    client_urls, peer_urls = _listen_urls(member.address)
    return {
        "member": member,
        "cluster": cluster,
        "settings": settings,
        "paths": layout(settings),
        "listen_client_urls": client_urls,
        "listen_peer_urls": peer_urls,
        # This may be several URLs. The name stays, because workspaces have copies of earlier templates that use it.
        "metrics_url": metrics_urls(metrics_address(settings) or LOOPBACK),
        "metrics_port": METRICS_PORT,
        "trusted_ca": fingerprint(trusted),
        "initial_cluster": start.initial_cluster,
        "initial_cluster_state": "existing" if start.joining else "new",
        "release_flags": server_flags(version, settings.etcd_tls_min_version),
        "ready_path": ready_path(version),
        "live_path": live_path(version),
        "startup_path": live_path(version),
        **require_changeable(member.deploy_mode).template_values,
    }


def fingerprint(trusted: bytes | None) -> str:
    """Return the SHA-256 of a member's trusted CAs for its definition, or a placeholder if there is no CA yet."""
    return hashlib.sha256(trusted).hexdigest() if trusted is not None else "of a CA that is to be made"


@lru_cache(maxsize=256)
def trusted_ca(definition: str) -> str:
    """Return the fingerprint of the CAs in a member's definition; empty if it has none."""
    return mode_of_definition(definition).trusted_ca(definition)


def without_ca_fingerprint(definition: str) -> str:
    """Return a definition without the fingerprint of its CAs, for comparison with another definition."""
    return "\n".join(line for line in definition.splitlines() if not _is_trusted_ca(line))


def _is_trusted_ca(line: str) -> bool:
    return line.strip().startswith((f"{static_pod.TRUSTED_CA}:", f"{systemd.TRUSTED_CA}="))


def command_flags(definition: str) -> dict[str, str]:
    """Return etcd's flags in a manifest or unit, by name without dashes.

    Raises:
        ValueError: the text cannot be parsed, or does not show the flags (HiddenFlagsError); the message has one line.
    """
    return mode_of_definition(definition).flags(definition)


def hidden_flags_reason(definition: str) -> str:
    """Return why a valid definition does not show etcd's flags, such as a wrapper script; otherwise empty."""
    try:
        command_flags(definition)
    except ValueError as error:
        return str(error) if isinstance(error, HiddenFlagsError) else ""
    return ""


def advertised_address(definition: str, preferred: str = "") -> str:
    """Return an address from a definition's --advertise-client-urls: `preferred`, else the first, else empty."""
    with suppress(ValueError):
        addresses = [host_in(url) for url in urls_in(command_flags(definition).get("advertise-client-urls", ""))]
        return preferred if preferred in addresses else next(iter(addresses), "")
    return ""


def first_start_of(definition: str, member: Member) -> FirstStart | None:
    """Return the values for a member's first start from a definition; None if they are not for this member.

    Args:
        definition: the definition's text.
        member: the expected member. --initial-cluster must contain its name with its peer URL (VerifyBootstrap in
            etcd's server/config/config.go).
    """
    try:
        flags = command_flags(definition)
    except ValueError:
        return None
    initial_cluster = flags.get("initial-cluster", "")
    state = flags.get("initial-cluster-state", "new")
    urls = [url for name, url in initial_cluster_entries(initial_cluster) if name == member.etcd_name]
    expected = [url for _, url in initial_cluster_entries(f"{member.etcd_name}={member.peer_url}")]
    if not urls or urls != expected or state not in {"new", "existing"}:
        return None
    return FirstStart(initial_cluster, joining=state == "existing")


def image_of(definition: str) -> str:
    """Return the etcd image in a definition; empty if it cannot be determined.

    A service that another tool has set up names no image, so the result is `etcd:RELEASE`.
    """
    return mode_of_definition(definition).image(definition)


def starts_alike(present: str, expected: str) -> bool:
    """Whether two definitions start etcd in the same way, and differ at most in details such as comments.

    The kubelet compares Pods, not files, and systemd ignores comments. A member is not restarted for such a difference.
    It gets the new definition with the next real change.
    """
    if present == expected:
        return True
    with suppress(ValueError):
        return mode_of_definition(present).content(present) == mode_of_definition(expected).content(expected)
    return False


def restart_diff(old: str | None, new: str, path: str) -> str:
    """Return the diff between two definitions if the change needs a restart of the member; otherwise empty."""
    return "" if old is not None and starts_alike(old, new) else definition_diff(old, new, path)


def definition_diff(old: str | None, new: str, path: str) -> str:
    """Return the unified diff between a host's definition and the expected one; empty if they match.

    For a service, each of its files has its own diff.

    Args:
        old: the text on the host, None if there is no file.
        new: the expected text.
        path: path on the host, for the header.
    """
    mode_class = mode_of_definition(new)
    if old is None or mode_of_definition(old) is not mode_class:
        return _diff(old, new, path)
    before = mode_class.parts(old, path)
    after = mode_class.parts(new, path)
    return "".join(_diff(before.get(path), after.get(path, ""), path) for path in before | after)


def _diff(old: str | None, new: str, path: str) -> str:
    before = [] if old is None else mask_passwords(old).splitlines()
    after = mask_passwords(new).splitlines()
    name = "/dev/null" if old is None else path
    if len(before) > MAX_DIFF_LINES:
        return f"--- {path}\n+++ {path}\nmore than {MAX_DIFF_LINES} lines on the host\n"
    lines = list(difflib.unified_diff(before, after, name, path, lineterm=""))
    if not lines and old is not None and old != new:
        return f"--- {path}\n+++ {path}\nline endings differ\n"
    return "".join(f"{line}\n" for line in lines)


def mask_passwords(text: str) -> str:
    """Mask the values of password variables, which some environment files contain for etcd's clients."""
    return re.sub(_SECRETS, r"\1***", text)


def _listen_urls(address: str) -> tuple[str, str]:
    """Return the values of --listen-client-urls and --listen-peer-urls for an address.

    Etcd only binds to IP addresses ("expected IP in URL for binding", embed/config.go checkBindURLs). So a member with
    a DNS name listens on all addresses: 0.0.0.0 means IPv4 and IPv6 in Go, and includes 127.0.0.1.
    """
    if not parse_ip(address):
        return f"https://0.0.0.0:{CLIENT_PORT}", f"https://0.0.0.0:{PEER_PORT}"
    host = url_host(address)
    # The Ansible role's etcdctl commands connect to 127.0.0.1. If it were listed twice, etcd could not bind to it.
    clients = dict.fromkeys((f"https://127.0.0.1:{CLIENT_PORT}", f"https://{host}:{CLIENT_PORT}"))
    return ",".join(clients), f"https://{host}:{PEER_PORT}"


def require_safeguards(definition: str, member: Member, trusted: bytes | None) -> None:
    """Check that the user's own template has kept the safeguards: see `ChangeableMode.missing_safeguard`.

    Raises:
        InventoryError: a safeguard is missing, or the rendered definition does not start etcd.
    """
    mode = require_changeable(member.deploy_mode)
    try:
        missing = mode.missing_safeguard(definition, fingerprint(trusted))
        if not missing:
            missing = _metrics_address_problem(definition, member)
    except ValueError as error:
        missing = str(error)
    if missing:
        raise InventoryError(f"{member.name}: template {mode.template}: {missing}")


def _metrics_address_problem(definition: str, member: Member) -> str:
    """Return a message if a rendered definition ignores etcd_metrics_address; otherwise empty."""
    address = metrics_address(member.settings)
    urls = command_flags(definition).get(FLAG, "") if address else ""
    if not address or metrics_urls(address, urls) == urls:
        return ""
    return f'its --{FLAG} does not follow etcd_metrics_address; write {{{{ metrics_url | flag("{FLAG}") }}}}'
