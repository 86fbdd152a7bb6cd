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
from nornir_etcd.etcd.flags import tls_min_conflicts
from nornir_etcd.settings.addresses import image_tag, parse_ip
from nornir_etcd.settings.backups import S3, is_store_url

if TYPE_CHECKING:
    from nornir_etcd.settings.defaults import Settings

MAX_ADVISED_QUOTA_BYTES = 8589934592
"""The largest quota for which etcd prints no warning when it starts.

See https://etcd.io/docs/v3.5/dev-guide/limit/, "Storage size limit".
"""

_RESERVED_FILE_NAMES = (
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

_KEY_VARIABLES = ("etcd_server_key", "etcd_peer_key", "etcd_apiserver_key")
_READ_FILE_VARIABLES = (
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


def violations(settings: Settings) -> Problems:
    """Yield a problem for each combination of settings that would make etcd or a deployment fail."""
    yield from _version_and_time_problems(settings)
    yield from _exposed_key_problems(settings)
    if settings.etcd_metrics_address == "member" and not parse_ip(settings.etcd_address):
        text = f"expected all or an IP address, found 'member'; etcd cannot listen at the name {settings.etcd_address}"
        yield ("etcd_metrics_address", "etcd_address"), text
    if settings.etcd_preset == "cfssl":
        yield from _folder_problems(settings)
        yield from _deploy_path_problems(settings)
        yield from _apiserver_path_problems(settings)


def recommendations(settings: Settings) -> Problems:
    """Yield a warning for each setting that is allowed, but not recommended."""
    if (quota := settings.etcd_quota_backend_bytes) > MAX_ADVISED_QUOTA_BYTES:
        yield (
            ("etcd_quota_backend_bytes",),
            f"at most {MAX_ADVISED_QUOTA_BYTES} bytes (8 GiB) are recommended, found {quota}",
        )
    if never_compacts(settings.etcd_extra_args):
        fault = f"expected a number of revisions for {RETENTION}, found {settings.etcd_extra_args[RETENTION]}"
        yield ("etcd_extra_args",), f"{fault}, so etcd never compacts; write a number, or set {MODE} to periodic"
    store = settings.etcd_backup_store
    if settings.etcd_backup_endpoint and not store.startswith("/") and not is_store_url(store):
        text = f"{store!r} is a folder on the controller, so etcd_backup_endpoint is not used; write {S3}BUCKET/PREFIX"
        yield ("etcd_backup_store", "etcd_backup_endpoint"), text


def _version_and_time_problems(settings: Settings) -> Problems:
    if (tag := image_tag(settings.etcd_image)) != settings.etcd_version:
        expected = (
            f"expected the tag {settings.etcd_version} (etcd_version, which decides the flags), "
            f"found {settings.etcd_image!r}"
        )
        yield ("etcd_image", "etcd_version"), f"{expected}; set etcd_version to {tag}, or remove etcd_image"
    # etcd itself rejects a shorter election timeout: see Config.Validate in
    # https://github.com/etcd-io/etcd/blob/v3.5.16/server/embed/config.go
    if settings.etcd_election_timeout < (min_timeout_ms := 5 * settings.etcd_heartbeat_interval):
        text = (
            f"expected at least {min_timeout_ms} ms (5 times etcd_heartbeat_interval), "
            f"found {settings.etcd_election_timeout}"
        )
        yield ("etcd_election_timeout", "etcd_heartbeat_interval"), text
    release = versions.parse_version(settings.etcd_version)
    if settings.etcd_tls_min_version != "TLS1.2" and not versions.has_feature(release, versions.TLS_MIN_VERSION):
        text = f"expected TLS1.2, found '{settings.etcd_tls_min_version}'; etcd {release} has no --tls-min-version"
        yield ("etcd_tls_min_version", "etcd_version"), text
    for name in tls_min_conflicts({"tls-min-version": settings.etcd_tls_min_version, **settings.etcd_extra_args}):
        text = (
            f"expected flags that etcd accepts with etcd_tls_min_version {settings.etcd_tls_min_version}, found {name}"
        )
        yield ("etcd_extra_args", "etcd_tls_min_version"), f"{text}; remove it"
    if settings.etcd_renew_days >= settings.etcd_cert_days:
        text = f"expected less than etcd_cert_days ({settings.etcd_cert_days}), found {settings.etcd_renew_days}"
        yield ("etcd_renew_days", "etcd_cert_days"), text
    if settings.etcd_cert_days > settings.etcd_ca_days:
        text = f"expected at most etcd_ca_days ({settings.etcd_ca_days}), found {settings.etcd_cert_days}"
        yield ("etcd_cert_days", "etcd_ca_days"), text
    if settings.etcd_ca_passphrase_env is not None and (file := settings.etcd_ca_passphrase_file) is not None:
        text = f"etcd_ca_passphrase_file is set too ({file!r}); remove one of the two"
        yield ("etcd_ca_passphrase_env", "etcd_ca_passphrase_file"), text


def _is_inside(path: str, folder: str) -> bool:
    return f"{path}/".startswith(f"{folder}/")


def _folder_problems(settings: Settings) -> Problems:
    data_dir = settings.etcd_data_dir
    manifests = f"{settings.kube_base_dir}/manifests"
    overlaps = [
        folder
        for folder in (manifests, f"{settings.ca_dir}/etcd")
        if _is_inside(data_dir, folder) or _is_inside(folder, data_dir)
    ]
    if _is_inside(settings.ca_dir, data_dir):
        overlaps.append(f"ca_dir {settings.ca_dir}")
    if overlaps:
        yield (
            ("etcd_data_dir", "kube_base_dir", "ca_dir"),
            f"expected a folder apart from {overlaps[0]}, found {data_dir!r}",
        )
    if _is_inside(
        settings.ca_dir, manifests
    ):  # the kubelet treats every file there as a Pod, whatever its name is (k8s#129364)
        yield ("ca_dir", "kube_base_dir"), f"expected a folder outside {manifests}, found {settings.ca_dir!r}"


def _deploy_path_problems(settings: Settings) -> Problems:
    if settings.etcd_deploy_mode not in {"manifest", "systemd"}:
        text = f"expected manifest or systemd: {settings.etcd_deploy_mode} is only for clusters that others built"
        yield ("etcd_deploy_mode", "etcd_preset"), text
    if not re.fullmatch(r"/(?:etc|usr/local/lib|usr/lib|lib)/systemd/system/[^/]+\.service", settings.etcd_unit_path):
        text = f"expected a file such as /etc/systemd/system/etcd.service, found {settings.etcd_unit_path!r}"
        yield ("etcd_unit_path", "etcd_preset"), text
    pki = f"{settings.ca_dir}/etcd"
    paths = {
        "etcd_pki_dir": pki,
        "etcd_server_certificate": f"{pki}/etcd.pem",
        "etcd_server_key": f"{pki}/etcd-key.pem",
        "etcd_peer_certificate": f"{pki}/etcd.pem",
        "etcd_peer_key": f"{pki}/etcd-key.pem",
        "etcd_trusted_ca": f"{pki}/ca.pem",
        "etcd_peer_trusted_ca": f"{pki}/ca.pem",
        "etcd_general_ca": f"{settings.ca_dir}/ca.pem",
        "etcd_manifest_path": f"{settings.kube_base_dir}/manifests/etcd.yaml",
    }
    remedy = "remove it, or set etcd_preset to kubeadm for files of another tool"
    for name, expected in paths.items():
        if (path := getattr(settings, name)) != expected:
            text = f"expected {expected}, where deploy writes it, found {path!r}; {remedy}"
            yield (name, "etcd_preset", "ca_dir", "kube_base_dir"), text


def _exposed_key_problems(settings: Settings) -> Problems:
    """Yield a problem if the path of a certificate or manifest names a private key.

    The controller reads these files, and private keys must never leave their host.
    """
    keys = {getattr(settings, name) for name in _KEY_VARIABLES}
    for name in _READ_FILE_VARIABLES:
        if (path := getattr(settings, name)) in keys or path.endswith((".key", "-key.pem", ".key.pem", "_key.pem")):
            yield (name, *_KEY_VARIABLES), f"expected a file without a private key, because it is read, found {path!r}"


def _apiserver_path_problems(settings: Settings) -> Problems:
    """Yield a problem if a path for the API server's files is in a wrong folder, or would overwrite another file."""
    manifests = f"{settings.kube_base_dir}/manifests"
    # If a folder contains ca_dir, another rule reports it.
    folders = [folder for folder in (manifests, f"{settings.ca_dir}/etcd") if not _is_inside(settings.ca_dir, folder)]
    for name in ("etcd_apiserver_certificate", "etcd_apiserver_key"):
        variables = (name, "etcd_preset", "ca_dir", "kube_base_dir")
        path = getattr(settings, name)
        if folder := next((folder for folder in folders if _is_inside(path, folder)), None):
            yield variables, f"expected a file outside {folder}, found {path!r}"
        elif path in {f"{settings.ca_dir}/{file}" for file in _RESERVED_FILE_NAMES}:
            yield variables, f"expected a separate file, found {path!r}, which is used for something else"
    path = settings.etcd_apiserver_manifest
    variables = ("etcd_apiserver_manifest", "etcd_manifest_path", "etcd_preset", "kube_base_dir")
    if posixpath.dirname(path) != manifests:
        yield variables, f"expected a file in {manifests}, the folder of static Pods, found {path!r}"
    elif path == settings.etcd_manifest_path:
        yield variables, f"expected another file than etcd's, found {path!r}"
