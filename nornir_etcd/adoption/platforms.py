"""Recognises distributions of Kubernetes whose etcd cannot be adopted, and finds the command to use instead."""

import shlex
from collections.abc import Mapping
from typing import NamedTuple

from nornir_etcd.adoption.host_facts import K3S_SERVER, HostFacts
from nornir_etcd.etcd.urls import CLIENT_PORT, urls_in

LOOPBACK_URL = f"https://127.0.0.1:{CLIENT_PORT}"
CHECKS_OF_ALL_MEMBERS = "member.unlisted,member.lag,cluster.quorum"
"""The checks that cannot pass if only one of several members can be reached."""


class PlatformFiles(NamedTuple):
    """The paths of etcd's files, relative to a distribution's folder.

    Attributes:
        data: etcd's data directory.
        cacert: the CA of the client port.
        client: a client's certificate and key, without `.crt` and `.key`.
        marker: a file in etcd's flags that other tools do not have.
    """

    data: str
    cacert: str
    client: str
    marker: str


K3S_FILES = PlatformFiles("db/etcd", "tls/etcd/server-ca.crt", "tls/etcd/client", "tls/etcd/server-client.crt")
"""The files of k3s, and of RKE2, which uses its code (pkg/daemons/control/deps/deps.go, pkg/etcd/etcd.go)."""
K0S_FILES = PlatformFiles("etcd", "pki/etcd/ca.crt", "pki/apiserver-etcd-client", "pki/etcd/jwt.pub")
"""The files of k0s (pkg/component/controller/etcd.go, pkg/config/cfgvars.go)."""


class Platform(NamedTuple):
    """A distribution of Kubernetes that runs etcd, or another store, by itself.

    Attributes:
        place: a file or folder that only this distribution has. It is also the default folder of `files`.
        files: None if `--endpoints` cannot be used.
    """

    name: str
    place: str
    remedy: str
    files: PlatformFiles | None = None


K3S = Platform("k3s", K3S_SERVER, "use `k3s etcd-snapshot` there", K3S_FILES)
PLATFORMS = (
    Platform("RKE2", "/var/lib/rancher/rke2/server", "use `rke2 etcd-snapshot` there", K3S_FILES),
    K3S,
    Platform("k0s", "/var/lib/k0s", "use `k0s etcd` and `k0s backup` there", K0S_FILES),
    Platform("MicroK8s", "/var/snap/microk8s", "use `microk8s dbctl backup` there"),
    Platform("Talos", "/system/state", "use `talosctl etcd` instead"),
    Platform("Amazon EKS", "/etc/eks", "Amazon runs its etcd, and gives no access to it"),
    Platform("Google GKE", "/home/kubernetes/kube-env", "Google runs its etcd, and gives no access to it"),
    Platform("Azure AKS", "/opt/azure/containers", "Microsoft runs its etcd, and gives no access to it"),
)


def platform_problem(host: HostFacts) -> str:
    """Return which distribution runs a host's etcd and what to use instead of `adopt`; empty if none does."""
    platform = _find_platform(host)
    if platform is None:
        return ""
    problem = f"this is {platform.name}, which runs its etcd itself"
    if platform.files is None:
        return f"{problem}; {platform.remedy}"
    flags = host.k3s_flags or host.flags
    command = _verify_command(platform.files, _folder(platform.files, flags) or platform.place, flags)
    if not flags:
        problem = f"this is {platform.name}, but no running etcd was found"
        return f"{problem}; go to a server with etcd and {platform.remedy}, or, as root, `{command}`"
    check = f"run `{command}` as root on that host (also with usage or backup create in place of verify)"
    for_others = "add their addresses to --endpoints"
    if _endpoint(flags) == LOOPBACK_URL:
        for_others = f"verify each on its own host, with `--skip {CHECKS_OF_ALL_MEMBERS}`"
    return f"{problem}; {platform.remedy}, or {check}; if there are more members, {for_others}"


def _find_platform(host: HostFacts) -> Platform | None:
    """Return the distribution that runs a host's etcd, if any. Ignore its leftover files if another etcd runs now."""
    if host.k3s_flags:
        return K3S
    for platform in PLATFORMS:
        is_used = any(f"{platform.place}/" in value for value in host.flags.values())
        if is_used or (not host.flags and platform.place in host.places):
            return platform
    return next((platform for platform in PLATFORMS if platform.files and _folder(platform.files, host.flags)), None)


def _folder(files: PlatformFiles, flags: Mapping[str, str]) -> str:
    """Return a distribution's folder, which its own --data-dir can move; empty if etcd's flags have another layout."""
    folder = flags.get("data-dir", "").removesuffix(f"/{files.data}")
    has_marker = any(f"{folder}/{files.marker}" in value for value in flags.values())
    if has_marker and flags.get("trusted-ca-file") == f"{folder}/{files.cacert}":
        return folder
    return ""


def _endpoint(flags: Mapping[str, str]) -> str:
    return next(iter(urls_in(flags.get("advertise-client-urls", ""))), LOOPBACK_URL)


def _verify_command(files: PlatformFiles, folder: str, flags: Mapping[str, str]) -> str:
    client = f"{folder}/{files.client}"
    tls = ["--cacert", f"{folder}/{files.cacert}", "--cert", f"{client}.crt", "--key", f"{client}.key"]
    return shlex.join(["nornir-etcd", "verify", "--endpoints", _endpoint(flags), *tls])
