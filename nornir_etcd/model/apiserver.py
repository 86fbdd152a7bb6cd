"""A kube-apiserver in a static Pod: the content of its manifest, and its requirements on the host."""

import posixpath
from collections.abc import Sequence
from typing import Any, NamedTuple

from nornir_etcd.deployment.files.pod import (
    Mount,
    container,
    container_mounts,
    flags_of,
    on_host,
    pod,
    user_of,
    words_of,
)
from nornir_etcd.deployment.modes.static_pod import TRUSTED_CA
from nornir_etcd.model.paths import Layout

CONTAINER = "kube-apiserver"
"""The container's name, as kubeadm gives it."""
SECURE_PORT = 6443
"""Default of --secure-port."""

_FILES = ("etcd-cafile", "etcd-certfile", "etcd-keyfile")
_KUBELET_CLIENT = ("kubelet-client-certificate", "kubelet-client-key")
_OTHERS = ("etcd-servers", "etcd-servers-overrides", "bind-address", "secure-port", "encryption-provider-config")
_RELOAD = "--encryption-provider-config-automatic-reload"
EVERYWHERE = {"", "0.0.0.0", "::"}  # noqa: S104 - what a manifest may say; nothing is bound here


class ApiServer(NamedTuple):
    """The relevant content of an API server's manifest."""

    files: dict[str, str]  # the host's files for its connection to etcd, by flag; empty if the flag is missing
    etcd_servers: tuple[str, ...]
    trusted_ca: str  # the annotation TRUSTED_CA; empty if there is none
    mounts: tuple[Mount, ...]
    user: int = 0  # user ID that it runs as
    address: str = "127.0.0.1"  # its address on the host itself; empty: none
    port: int = SECURE_PORT
    etcd_servers_overrides: tuple[tuple[str, tuple[str, ...]], ...] = ()  # a resource and its own servers
    encryption_config: str = ""  # the container's file with the keys that encrypt resources in etcd; empty if none
    kubelet_client: tuple[str, str] = ("", "")  # the host's certificate and key with which it asks kubelets
    etcd_prefix: str = "/registry"  # begins with a slash, and does not end with one
    reloads_encryption: bool = False  # whether it loads `encryption_config` again when that changes

    @property
    def etcd_lists(self) -> tuple[tuple[str, ...], ...]:
        """Its lists of endpoints: --etcd-servers first, then that of each overridden resource."""
        return (self.etcd_servers, *(servers for _, servers in self.etcd_servers_overrides))


def parse_apiserver(text: str) -> ApiServer:
    """Return the relevant content of an API server's manifest.

    Args:
        text: YAML or JSON.

    Raises:
        ValueError: it is not a Pod with a container kube-apiserver, or its flags cannot be read from the command; the
            message has one line.
    """
    manifest = pod(text)
    apiserver = container(manifest, CONTAINER)
    words = words_of(apiserver)
    flags = flags_of(words, (*_FILES, *_KUBELET_CLIENT, *_OTHERS, "etcd-prefix"), CONTAINER)
    last = {name: occurrences[-1].value if occurrences else "" for name, occurrences in flags.items()}
    # The flag may occur several times: pflag's StringSlice combines the lists.
    servers = ",".join(flag.value for flag in flags["etcd-servers"])
    overrides = ",".join(flag.value for flag in flags["etcd-servers-overrides"])
    mounts = container_mounts(manifest["spec"], apiserver)
    port = last["secure-port"] or str(SECURE_PORT)
    is_reachable = bool(manifest["spec"].get("hostNetwork")) and port.isdecimal() and port != "0"
    address = "127.0.0.1" if last["bind-address"] in EVERYWHERE else last["bind-address"]
    certificate, key = (on_host(mounts, last[name]) for name in _KUBELET_CLIENT)
    prefix = last["etcd-prefix"] if flags["etcd-prefix"] else "/registry"
    return ApiServer(
        files={name: on_host(mounts, last[name]) or last[name] for name in _FILES},
        etcd_servers=tuple(filter(None, servers.split(","))),
        trusted_ca=_trusted_ca(manifest),
        mounts=mounts,
        user=user_of(manifest["spec"], apiserver),
        address=address if is_reachable else "",
        port=int(port) if is_reachable else 0,
        etcd_servers_overrides=tuple(map(_override, filter(None, overrides.split(",")))),
        encryption_config=last["encryption-provider-config"],
        kubelet_client=(certificate, key),
        etcd_prefix=posixpath.normpath("/" + prefix.lstrip("/")),
        reloads_encryption=_reloads(words),
    )


def sees(apiserver: ApiServer, path: str) -> bool:
    """Whether the container has a path of the host mounted under the same path.

    Args:
        apiserver: the content of its manifest.
        path: an absolute path.
    """
    return on_host(apiserver.mounts, path) == path


def expected_flags(paths: Layout) -> dict[str, str]:
    """Return the flags with which an API server uses our etcd and the files that we manage."""
    return {
        "etcd-cafile": paths.trusted_ca,
        "etcd-certfile": paths.apiserver_certificate,
        "etcd-keyfile": paths.apiserver_key,
    }


def _trusted_ca(manifest: dict[str, Any]) -> str:
    """Return the annotation TRUSTED_CA; empty if there is none."""
    metadata = manifest.get("metadata")
    annotations = metadata.get("annotations") if isinstance(metadata, dict) else None
    value = annotations.get(TRUSTED_CA) if isinstance(annotations, dict) else None
    return value if isinstance(value, str) else ""


def _reloads(words: Sequence[str]) -> bool:
    """Whether the last flag for automatic reloading is true. As a boolean, it has no value in the next word."""
    flags = (word.partition("=") for word in words)
    values = [value or "true" for name, _, value in flags if name.replace("_", "-") == _RELOAD]
    return bool(values) and values[-1].lower() in {"1", "t", "true"}


def _override(text: str) -> tuple[str, tuple[str, ...]]:
    """Return a resource and its servers: `group/resource#servers`, separated by semicolons (kube-apiserver --help)."""
    resource, _, servers = text.partition("#")
    return resource, tuple(filter(None, servers.split(";")))
