"""Derives the inventory variables that describe a running member, and omits those that equal their defaults."""

import posixpath
import re
from collections.abc import Mapping
from contextlib import suppress
from typing import Any

from nornir_etcd.adoption.host_facts import APISERVER, HostFacts
from nornir_etcd.adoption.origin import ROLE, Origin, version_and_image
from nornir_etcd.adoption.tls import tls_variables
from nornir_etcd.etcd.transport import port_tls_mode, scheme_of
from nornir_etcd.etcd.urls import CLIENT_PORT
from nornir_etcd.exceptions import InventoryError, PkiError
from nornir_etcd.model import apiserver
from nornir_etcd.model.definition import image_of
from nornir_etcd.model.in_place import FLAGS
from nornir_etcd.model.kubespray import host_of
from nornir_etcd.model.paths import is_of_kubernetes, key_beside
from nornir_etcd.pki.certificate import describe
from nornir_etcd.settings.layers import HostVariables
from nornir_etcd.settings.load import check_hosts
from nornir_etcd.settings.problems import short_repr

HOSTNAME_TEMPLATE = "{{ inventory_hostname }}"


def member_variables(name: str, host: HostFacts, origin: Origin) -> dict[str, Any]:
    """Return the variables of a member that an inventory must set.

    Args:
        name: the host's name in the inventory. Paths with it get a template, so that they are equal on all hosts.
        host: the facts of the host, whose etcd must be running.
        origin: who built the cluster.

    Raises:
        InventoryError: a value of the host would be a template.
    """
    (tag, image) = version_and_image(host)
    etcd = host.etcd
    chosen: dict[str, Any] = {"etcd_preset": origin.preset, **tls_variables(host)}
    # Another tool may upgrade its cluster, so its version is only pinned if no file shows it while etcd is down.
    if origin.preset == "cfssl" or origin.builder == ROLE or not image_of(etcd.text):
        chosen["etcd_version"] = tag
    if "@" not in image:
        chosen["etcd_image"] = image.replace(f":{tag}", ":{{ etcd_version }}")
    expected = _pki_variables(host, origin)
    flags = {key: etcd.flags[flag] for key, flag in FLAGS.items() if etcd.flags.get(flag)}
    expected |= {key: int(value) if value.isdecimal() else value for key, value in flags.items()}
    expected |= {"etcd_data_dir": etcd.flags.get("data-dir", ""), "etcd_deploy_mode": origin.mode}
    if any(container.startswith("k8s_etcd_") for container in host.docker):
        expected["container_runtime"] = "docker"
    if etcd.unit:
        expected |= {"etcd_unit_path": etcd.unit, "etcd_user": etcd.user}
    _refuse_templates(name, {"etcd_image": image, **expected})
    for key, value in expected.items():
        if value and _default_value(name, chosen, key) != _comparable(value):
            chosen[key] = _with_template(value, name)
    return {key: value for key, value in chosen.items() if value and (key, value) != ("etcd_preset", "cfssl")}


def _refuse_templates(name: str, values: Mapping[str, Any]) -> None:
    """Refuse values that every run would render with Jinja. No valid path, image, user or number has a brace."""
    for key, value in values.items():
        if "{" in str(value):
            problem = f"expected a value without braces for {key}, found {short_repr(value)}"
            raise InventoryError(f"{name}: {problem}; correct how etcd is started on the host")


def _pki_variables(host: HostFacts, origin: Origin) -> dict[str, Any]:
    """Return the variables for certificate and key paths. Folders come first: other defaults depend on them."""
    flags = host.flags
    folder = posixpath.dirname(host.flags.get("cert-file") or host.flags.get("peer-cert-file", ""))
    if origin.preset == "cfssl":  # The paths of all certificates that this program issues follow from this folder.
        return {"ca_dir": posixpath.dirname(folder)}
    files: dict[str, Any] = {
        "ca_dir": posixpath.dirname(folder) if re.fullmatch(r"(/[^/]+){2,}/etcd", folder) else folder,
        "etcd_pki_dir": folder,
        "etcd_server_certificate": flags.get("cert-file", ""),
        "etcd_server_key": flags.get("key-file", ""),
        "etcd_peer_certificate": flags.get("peer-cert-file", ""),
        "etcd_peer_key": flags.get("peer-key-file", ""),
        "etcd_trusted_ca": flags.get("trusted-ca-file", ""),
        "etcd_peer_trusted_ca": flags.get("peer-trusted-ca-file", ""),
    }
    used = {flags.get("cert-file", ""), flags.get("peer-cert-file", "")}
    apiserver_flags = apiserver_files(host)
    if certificate := apiserver_flags.get("etcd-certfile"):
        if origin.preset == "kubeadm" and posixpath.dirname(certificate) != folder:
            # This folder has the CAs of Kubernetes, even if those of etcd were moved.
            files["ca_dir"] = posixpath.dirname(certificate)
        files |= {"etcd_apiserver_certificate": certificate, "etcd_apiserver_key": apiserver_flags["etcd-keyfile"]}
        used.add(certificate)
    if origin.preset == "found":
        files["etcd_general_ca"] = files["etcd_trusted_ca"]
    return files | {"etcd_client_certificates": _client_certificates(host, used)}


def _client_certificates(host: HostFacts, used: set[str]) -> list[str]:
    """Return the paths for `etcd_client_certificates`. Kubespray's are omitted, because each run finds them itself."""
    authorities = {host.flags.get("trusted-ca-file"), host.flags.get("peer-trusted-ca-file")}
    like = (host.flags.get("cert-file", ""), host.flags.get("key-file", ""))
    paths = [path for path in sorted(host.certificates.keys() - authorities) if key_beside(path, like) in host.keys]
    # If etcd shares a folder and a CA with Kubernetes, the certificates of Kubernetes are not renewed with etcd's.
    paths = [path for path in paths if not is_of_kubernetes(path) and not _is_ca(host.certificates[path])]
    paths = [path for path in paths if not host_of(path, host.flags.get("cert-file", ""))]
    unused = [path for path in paths if path not in used]
    return paths if any("/member-" in path for path in unused) else unused


def _is_ca(pem: bytes) -> bool:
    with suppress(PkiError):
        return describe(pem).is_ca
    return False


def apiserver_files(host: HostFacts) -> dict[str, str]:
    """Return the files with which the host's API server connects to etcd, by flag; none if they are unknown."""
    try:
        return apiserver.parse_apiserver(host.texts[APISERVER]).files
    except KeyError, ValueError:
        return {}


def _default_value(name: str, chosen: Mapping[str, Any], key: str) -> str:
    """Return the value that the variable `key` gets if an inventory sets only the variables in `chosen`."""
    hosts, _ = check_hosts([HostVariables(name, "192.0.2.1", (("found", chosen),))], {})
    return _comparable(getattr(hosts[name].settings, key))


def _comparable(value: object) -> str:
    return " ".join(map(str, value)) if isinstance(value, (list, tuple)) else str(value)


def _with_template(value: Any, name: str) -> Any:
    """Return a path or a list of paths, with the host's name in each file name replaced by a Jinja template."""
    if isinstance(value, list):
        templates = [_with_template(path, name) for path in value]
        return value if set(templates) & set(value) else templates
    folder, slash, file = str(value).rpartition("/")
    return f"{folder}{slash}{re.sub(rf'(?<=-){re.escape(name)}(?=[-.])', HOSTNAME_TEMPLATE, file)}" if slash else value


def address_of(peer_url: str) -> str:
    """Return the address in a member's peer URL."""
    url = re.fullmatch(r"https?://(\[[^\]]+\]|[^:/]+)(?::\d+)?/?", peer_url)
    return url[1].strip("[]") if url else ""


def own_client_address(host: HostFacts) -> str:
    """Return an address of the host at which its etcd serves clients."""
    urls = f"{host.flags.get('listen-client-urls', '')},{host.flags.get('advertise-client-urls', '')}".split(",")
    scheme = f"{scheme_of(port_tls_mode(host.flags, 'client'))}://"
    addresses = [address_of(url) for url in urls if url.endswith(f":{CLIENT_PORT}") and url.startswith(scheme)]
    usable = [address for address in addresses if address not in {"", "0.0.0.0", "::"}]  # noqa: S104 - compared
    return usable[0] if usable else "127.0.0.1"
