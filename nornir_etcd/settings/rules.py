"""Rules for combinations of variables on one host.

Each problem lists the variables that it depends on, the main one first. If one of them is invalid, the problem is not
reported.
"""

from __future__ import annotations

import posixpath
import re
from collections.abc import Iterator
from typing import TYPE_CHECKING

from nornir_etcd.etcd import versions
from nornir_etcd.etcd.flag_values import MODE, RETENTION, never_compacts
from nornir_etcd.etcd.flags import refused_with_tls_min
from nornir_etcd.settings.addresses import image_tag, ip
from nornir_etcd.settings.backups import S3

if TYPE_CHECKING:
    from nornir_etcd.settings.defaults import Settings

ADVISED_QUOTA = 8589934592
"""Bytes. Above this, etcd prints a warning when it starts
(https://etcd.io/docs/v3.5/dev-guide/limit/, "Storage size limit")."""

_NOT_THE_API_SERVERS = (
    "etcd.pem",
    "etcd-key.pem",
    *(f"{name}{ending}" for name in ("ca", "front-proxy-ca") for ending in (".pem", "-key.pem", ".crt", ".key")),
    "apiserver.pem",
    "apiserver-key.pem",
    "apiserver.crt",
    "apiserver.key",
    "sa.key",
    "sa.pub",
)
"""Names in ca_dir that cannot be used for the client certificate: etcd's links, the CAs, and the API server's own
serving and signing files (https://kubernetes.io/docs/setup/best-practices/certificates/, "Certificate paths")."""

_KEYS = ("etcd_server_key", "etcd_peer_key", "etcd_apiserver_key")
_CONTENT_IS_READ = (
    "etcd_server_certificate",
    "etcd_peer_certificate",
    "etcd_trusted_ca",
    "etcd_peer_trusted_ca",
    "etcd_general_ca",
    "etcd_manifest_path",
    "etcd_apiserver_certificate",
    "etcd_apiserver_manifest",
)

Problems = Iterator[tuple[tuple[str, ...], str]]


def broken(settings: Settings) -> Problems:
    """Yield values that would make etcd or a deployment fail."""
    yield from _versions_and_times(settings)
    yield from _folders(settings)
    yield from _keys_that_would_be_read(settings)
    if settings.etcd_metrics_address == "member" and not ip(settings.etcd_address):
        text = f"expected all or an IP address, found 'member'; etcd cannot listen at the name {settings.etcd_address}"
        yield ("etcd_metrics_address", "etcd_address"), text
    if settings.etcd_preset == "cfssl":
        yield from _paths_of_deploy(settings)
        yield from _files_of_the_api_server(settings)


def recommendations(settings: Settings) -> Problems:
    """Yield values that are allowed, but not recommended."""
    if (quota := settings.etcd_quota_backend_bytes) > ADVISED_QUOTA:
        yield ("etcd_quota_backend_bytes",), f"at most {ADVISED_QUOTA} bytes (8 GiB) are recommended, found {quota}"
    if never_compacts(settings.etcd_extra_args):
        fault = f"expected a number of revisions for {RETENTION}, found {settings.etcd_extra_args[RETENTION]}"
        yield ("etcd_extra_args",), f"{fault}, so etcd never compacts; write a number, or set {MODE} to periodic"
    store = settings.etcd_backup_store
    if settings.etcd_backup_endpoint and not store.startswith((S3, "/")):
        text = f"{store!r} is a folder on the controller, so etcd_backup_endpoint is not used; write {S3}BUCKET/PREFIX"
        yield ("etcd_backup_store", "etcd_backup_endpoint"), text


def _versions_and_times(s: Settings) -> Problems:
    if (tag := image_tag(s.etcd_image)) != s.etcd_version:
        expected = f"expected the tag {s.etcd_version} (etcd_version, which decides the flags), found {s.etcd_image!r}"
        yield ("etcd_image", "etcd_version"), f"{expected}; set etcd_version to {tag}, or remove etcd_image"
    # etcd itself rejects fewer values: Config.Validate,
    # https://github.com/etcd-io/etcd/blob/v3.5.16/server/embed/config.go
    if s.etcd_election_timeout < (least := 5 * s.etcd_heartbeat_interval):
        text = f"expected at least {least} ms (5 times etcd_heartbeat_interval), found {s.etcd_election_timeout}"
        yield ("etcd_election_timeout", "etcd_heartbeat_interval"), text
    release = versions.parse_version(s.etcd_version)
    if s.etcd_tls_min_version != "TLS1.2" and not versions.has_feature(release, versions.TLS_MIN_VERSION):
        text = f"expected TLS1.2, found '{s.etcd_tls_min_version}'; etcd {release} has no --tls-min-version"
        yield ("etcd_tls_min_version", "etcd_version"), text
    for name in refused_with_tls_min({"tls-min-version": s.etcd_tls_min_version, **s.etcd_extra_args}):
        text = f"expected flags that etcd accepts with etcd_tls_min_version {s.etcd_tls_min_version}, found {name}"
        yield ("etcd_extra_args", "etcd_tls_min_version"), f"{text}; remove it"
    if s.etcd_renew_days >= s.etcd_cert_days:
        text = f"expected less than etcd_cert_days ({s.etcd_cert_days}), found {s.etcd_renew_days}"
        yield ("etcd_renew_days", "etcd_cert_days"), text
    if s.etcd_cert_days > s.etcd_ca_days:
        text = f"expected at most etcd_ca_days ({s.etcd_ca_days}), found {s.etcd_cert_days}"
        yield ("etcd_cert_days", "etcd_ca_days"), text
    if s.etcd_ca_passphrase_env is not None and (file := s.etcd_ca_passphrase_file) is not None:
        text = f"etcd_ca_passphrase_file is set too ({file!r}); remove one of the two"
        yield ("etcd_ca_passphrase_env", "etcd_ca_passphrase_file"), text


def _inside(path: str, folder: str) -> bool:
    return f"{path}/".startswith(f"{folder}/")


def _folders(s: Settings) -> Problems:
    data = s.etcd_data_dir
    manifests = f"{s.kube_base_dir}/manifests"
    near = [folder for folder in (manifests, f"{s.ca_dir}/etcd") if _inside(data, folder) or _inside(folder, data)]
    near += [f"ca_dir {s.ca_dir}"] if _inside(s.ca_dir, data) else []
    if near:
        yield ("etcd_data_dir", "kube_base_dir", "ca_dir"), f"expected a folder apart from {near[0]}, found {data!r}"
    if _inside(s.ca_dir, manifests):  # the kubelet treats every file there as a Pod, whatever its name is (k8s#129364)
        yield ("ca_dir", "kube_base_dir"), f"expected a folder outside {manifests}, found {s.ca_dir!r}"


def _paths_of_deploy(s: Settings) -> Problems:
    if s.etcd_deploy_mode not in {"manifest", "systemd"}:
        text = f"expected manifest or systemd: {s.etcd_deploy_mode} is only for clusters that others built"
        yield ("etcd_deploy_mode", "etcd_preset"), text
    if not re.fullmatch(r"/(?:etc|usr/local/lib|usr/lib|lib)/systemd/system/[^/]+\.service", s.etcd_unit_path):
        text = f"expected a file such as /etc/systemd/system/etcd.service, found {s.etcd_unit_path!r}"
        yield ("etcd_unit_path", "etcd_preset"), text
    pki = f"{s.ca_dir}/etcd"
    paths = {
        "etcd_pki_dir": pki,
        "etcd_server_certificate": f"{pki}/etcd.pem",
        "etcd_server_key": f"{pki}/etcd-key.pem",
        "etcd_peer_certificate": f"{pki}/etcd.pem",
        "etcd_peer_key": f"{pki}/etcd-key.pem",
        "etcd_trusted_ca": f"{pki}/ca.pem",
        "etcd_peer_trusted_ca": f"{pki}/ca.pem",
        "etcd_general_ca": f"{s.ca_dir}/ca.pem",
        "etcd_manifest_path": f"{s.kube_base_dir}/manifests/etcd.yaml",
    }
    remedy = "remove it, or set etcd_preset to kubeadm for files of another tool"
    for name, expected in paths.items():
        if (path := getattr(s, name)) != expected:
            text = f"expected {expected}, where deploy writes it, found {path!r}; {remedy}"
            yield (name, "etcd_preset", "ca_dir", "kube_base_dir"), text


def _keys_that_would_be_read(s: Settings) -> Problems:
    """Yield private keys in paths whose content is read. Private keys must never leave their host."""
    keys = {getattr(s, name) for name in _KEYS}
    for name in _CONTENT_IS_READ:
        if (path := getattr(s, name)) in keys or path.endswith((".key", "-key.pem")):
            yield (name, *_KEYS), f"expected a file without a private key, because it is read, found {path!r}"


def _files_of_the_api_server(s: Settings) -> Problems:
    """Yield paths that belong to other files. If an API server runs there, they would be overwritten."""
    manifests = f"{s.kube_base_dir}/manifests"
    # If a folder contains ca_dir, another rule reports it.
    folders = [folder for folder in (manifests, f"{s.ca_dir}/etcd") if not _inside(s.ca_dir, folder)]
    for name in ("etcd_apiserver_certificate", "etcd_apiserver_key"):
        variables = (name, "etcd_preset", "ca_dir", "kube_base_dir")
        path = getattr(s, name)
        if folder := next((folder for folder in folders if _inside(path, folder)), None):
            yield variables, f"expected a file outside {folder}, found {path!r}"
        elif path in {f"{s.ca_dir}/{file}" for file in _NOT_THE_API_SERVERS}:
            yield variables, f"expected a separate file, found {path!r}, which is used for something else"
    path = s.etcd_apiserver_manifest
    variables = ("etcd_apiserver_manifest", "etcd_manifest_path", "etcd_preset", "kube_base_dir")
    if posixpath.dirname(path) != manifests:
        yield variables, f"expected a file in {manifests}, the folder of static Pods, found {path!r}"
    elif path == s.etcd_manifest_path:
        yield variables, f"expected another file than etcd's, found {path!r}"
