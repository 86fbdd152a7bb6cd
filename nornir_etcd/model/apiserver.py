"""A kube-apiserver in a static Pod: the content of its manifest, and its requirements on the host."""

import posixpath
from collections.abc import Sequence
from typing import Any, NamedTuple

from nornir_etcd.deployment.files.pod import (
    Mount,
    command_and_args,
    container_mounts,
    find_container,
    find_flags,
    parse_pod,
    to_host_path,
    user_of,
)
from nornir_etcd.deployment.modes.static_pod import TRUSTED_CA
from nornir_etcd.model.paths import Layout

CONTAINER = "kube-apiserver"
"""The name that kubeadm gives the API server's container."""
SECURE_PORT = 6443
"""Default of --secure-port."""

_ETCD_FILE_FLAGS = ("etcd-cafile", "etcd-certfile", "etcd-keyfile")
_KUBELET_CLIENT = ("kubelet-client-certificate", "kubelet-client-key")
_OTHER_FLAGS = ("etcd-servers", "etcd-servers-overrides", "bind-address", "secure-port", "encryption-provider-config")
_TOKEN_KEYS = "service-account-key-file"  # noqa: S105 - the name of a flag
_RELOAD = "--encryption-provider-config-automatic-reload"
WILDCARD_ADDRESSES = {"", "0.0.0.0", "::"}  # noqa: S104 - what a manifest may say; nothing is bound here


class ApiServer(NamedTuple):
    """The settings in a kube-apiserver manifest that matter for etcd: endpoints, certificates and encryption."""

    files: dict[str, str]  # the host paths of the TLS files for etcd, by flag; a path is empty if its flag is missing
    etcd_servers: tuple[str, ...]
    trusted_ca: str  # the annotation TRUSTED_CA; empty if there is none
    mounts: tuple[Mount, ...]
    user: int = 0  # the user ID that the API server runs as
    address: str = "127.0.0.1"  # the address at which the host itself reaches the API server; empty if there is none
    port: int = SECURE_PORT
    etcd_servers_overrides: tuple[tuple[str, tuple[str, ...]], ...] = ()  # a resource and its own servers
    encryption_config: str = ""  # the container's file with the keys that encrypt resources in etcd; empty if none
    kubelet_client: tuple[str, str] = ("", "")  # the host paths of the client certificate and key for kubelets
    etcd_prefix: str = "/registry"  # the prefix of all keys in etcd, with a leading slash and no trailing slash
    reloads_encryption: bool = False  # whether the API server reloads `encryption_config` when the file changes
    token_key_files: tuple[str, ...] = ()  # the host paths of the keys that check tokens; empty for other files

    @property
    def etcd_lists(self) -> tuple[tuple[str, ...], ...]:
        """The API server's lists of etcd endpoints: --etcd-servers first, then one for each overridden resource."""
        return (self.etcd_servers, *(servers for _, servers in self.etcd_servers_overrides))


def parse_apiserver(text: str) -> ApiServer:
    """Parse the settings that matter for etcd from the manifest of a kube-apiserver.

    Args:
        text: YAML or JSON.

    Raises:
        ValueError: it is not a Pod with a container kube-apiserver, or its flags cannot be read from the command; the
            message has one line.
    """
    manifest = parse_pod(text)
    apiserver = find_container(manifest, CONTAINER)
    words = command_and_args(apiserver)
    names = (*_ETCD_FILE_FLAGS, *_KUBELET_CLIENT, *_OTHER_FLAGS, _TOKEN_KEYS, "etcd-prefix")
    flags = find_flags(words, names, CONTAINER)
    last = {name: occurrences[-1].value if occurrences else "" for name, occurrences in flags.items()}
    # The flag may occur several times: pflag's StringSlice combines the lists.
    servers = ",".join(flag.value for flag in flags["etcd-servers"])
    overrides = ",".join(flag.value for flag in flags["etcd-servers-overrides"])
    mounts = container_mounts(manifest["spec"], apiserver)
    port = last["secure-port"] or str(SECURE_PORT)
    is_reachable = bool(manifest["spec"].get("hostNetwork")) and port.isdecimal() and port != "0"
    address = "127.0.0.1" if last["bind-address"] in WILDCARD_ADDRESSES else last["bind-address"]
    certificate, key = (to_host_path(mounts, last[name]) for name in _KUBELET_CLIENT)
    prefix = last["etcd-prefix"] if flags["etcd-prefix"] else "/registry"
    return ApiServer(
        files={name: to_host_path(mounts, last[name]) or last[name] for name in _ETCD_FILE_FLAGS},
        etcd_servers=tuple(filter(None, servers.split(","))),
        trusted_ca=_trusted_ca(manifest),
        mounts=mounts,
        user=user_of(manifest["spec"], apiserver),
        address=address if is_reachable else "",
        port=int(port) if is_reachable else 0,
        etcd_servers_overrides=tuple(map(_parse_override, filter(None, overrides.split(",")))),
        encryption_config=last["encryption-provider-config"],
        kubelet_client=(certificate, key),
        etcd_prefix=posixpath.normpath("/" + prefix.lstrip("/")),
        reloads_encryption=_reloads_encryption(words),
        token_key_files=tuple(to_host_path(mounts, flag.value) for flag in flags[_TOKEN_KEYS]),
    )


def mounts_at_same_path(apiserver: ApiServer, path: str) -> bool:
    """Whether the API server's container has a host path mounted at the same path.

    Args:
        apiserver: the content of its manifest.
        path: an absolute path.
    """
    return to_host_path(apiserver.mounts, path) == path


def expected_flags(paths: Layout) -> dict[str, str]:
    """Return the API server's flags for the CA, client certificate and key that nornir-etcd manages."""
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


def _reloads_encryption(words: Sequence[str]) -> bool:
    """Whether the API server reloads its encryption configuration. That boolean flag takes a value only after `=`."""
    flags = (word.partition("=") for word in words)
    values = [value or "true" for name, _, value in flags if name.replace("_", "-") == _RELOAD]
    return bool(values) and values[-1].lower() in {"1", "t", "true"}


def _parse_override(text: str) -> tuple[str, tuple[str, ...]]:
    """Parse an entry of --etcd-servers-overrides: `group/resource#server;server` (kube-apiserver --help)."""
    resource, _, servers = text.partition("#")
    return resource, tuple(filter(None, servers.split(";")))
