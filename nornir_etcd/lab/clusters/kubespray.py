"""Builds etcd as kubespray does: etcd.service with /etc/etcd.env. A second build acts like a rerun of the playbook.

Sources: roles/etcd, roles/etcd_defaults and roles/adduser in kubernetes-sigs/kubespray of August 2026, and the files
that these roles wrote on real hosts.
"""

from collections.abc import Mapping
from itertools import product
from typing import NamedTuple

from nornir_etcd.lab.certificates import CertificatePaths
from nornir_etcd.lab.clusters.site import HEALTH_SECONDS, ClientFiles, Site
from nornir_etcd.lab.machine import read_template
from nornir_etcd.lab.node import Node

PKI = "/etc/ssl/etcd/ssl"
# The TLS files that kubespray creates for an administrator.
CLIENT = ClientFiles(f"{PKI}/ca.pem", f"{PKI}/admin-{{host}}.pem", f"{PKI}/admin-{{host}}-key.pem")
DAYS = 36500
SERVICE_NAMES = ["etcd.kube-system.svc.cluster.local", "etcd.kube-system.svc", "etcd.kube-system", "etcd"]
ENVIRONMENT = read_template("kubespray.env") + "{extra}"
MAIN_ENVIRONMENT = read_template("kubespray-main.env")
HOST_UNIT = read_template("kubespray.service")
DOCKER_UNIT = read_template("kubespray-docker.service")
WRAPPER = read_template("kubespray-docker-wrapper")


class Inventory(NamedTuple):
    """The settings in kubespray's inventory that concern etcd.

    Attributes:
        members: `etcd_member_name` of each host in its group `etcd`, in the group's order; empty for all hosts.
        events: `etcd_events_cluster_enabled`.
        extra: `etcd_extra_vars`.
        docker: whether `etcd_deployment_type` is `docker`, not `host`.
    """

    members: Mapping[str, str] = {}
    events: bool = False
    extra: Mapping[str, str] = {}
    docker: bool = False


DEFAULTS = Inventory()


def run_playbook_for_docker(site: Site) -> None:
    """Build the cluster with etcd_deployment_type `docker`."""
    run_playbook(site, Inventory(docker=True))


def run_playbook(site: Site, inventory: Inventory = DEFAULTS) -> None:
    """Imitate the etcd part of kubespray's playbook `cluster.yml`, on new hosts or on an existing cluster.

    A member restarts if its binary had another release than `site.release` (kubespray's `etcd_version`), or if its
    environment file has changed. Certificates are reissued in every run, because `force_etcd_cert_refresh` is on by
    default, but that alone restarts nothing.
    """
    members = inventory.members or {node.name: f"etcd{number}" for number, node in enumerate(site.nodes, 1)}
    site = site._replace(hosts=tuple(members))
    inventory = inventory._replace(members=members)
    user = "useradd --system --no-create-home --comment 'Etcd user' --shell /sbin/nologin etcd"
    site.run_on_all(f"id etcd >/dev/null 2>&1 || {user}")
    _write_certificates(site)
    services = ["etcd", "etcd-events"] if inventory.events else ["etcd"]
    changed = set(product(_install_binaries(site, inventory), services))
    first = site.nodes[0]
    new_services = {
        service for service in services if first.run(f"systemctl is-active {service}", check=False).returncode
    }
    for bootstrapped in (new_services, set[str]()):
        for node, service in product(site.nodes, services):
            unit = DOCKER_UNIT if inventory.docker else HOST_UNIT
            text = unit.format(service=service, name=members[node.name])
            node.write(f"/etc/systemd/system/{service}.service", text)
            state = "new" if service in bootstrapped else "existing"
            path = f"/etc/{service}.env"
            environment = _environment(site, inventory, node, service, state)
            if node.run(f"cat {path}", check=False).stdout != environment:
                node.write(path, environment, 0o640)
                changed.add((node.name, service))
        site.run_on_all(f"systemctl daemon-reload && systemctl enable --now {' '.join(services)}")
        site.await_health(CLIENT.for_host(first.name).etcdctl)
    # Restart the members one by one: if all restart at once, the election takes up to 10 s.
    for node, service in product(site.nodes, services):
        if (node.name, service) in changed:
            save = f"{CLIENT.for_host(node.name).etcdctl} snapshot save $folder/snapshot.db"
            node.run(f"folder=/var/backups/etcd-$(date +%F_%T) && mkdir -p -m 600 $folder && {save}")
            node.run(f"systemctl restart {service}", timeout=HEALTH_SECONDS)


def _install_binaries(site: Site, inventory: Inventory) -> set[str]:
    """Install etcd's binaries or the Docker wrapper, and return the hosts that had another release."""
    show_version = "docker ps --filter name=etcd" if inventory.docker else "/usr/local/bin/etcd --version"
    outdated = {node.name for node in site.nodes if site.release not in node.run(show_version, check=False).stdout}
    if inventory.docker:
        site.run_on_all(f"docker pull --quiet {site.image}")
        for node in site.nodes:
            wrapper = WRAPPER.format(pki=PKI, name=inventory.members[node.name], image=site.image)
            node.write("/usr/local/bin/etcd", wrapper, 0o750)
    else:
        site.install_programs()
    for node in site.nodes:
        node.write("/usr/local/bin/etcdctl.sh", f'#!/bin/bash\n{CLIENT.for_host(node.name).etcdctl} "$@"\n', 0o755)
    return outdated


def _environment(site: Site, inventory: Inventory, node: Node, service: str, state: str) -> str:
    """Return the environment file of a host's service."""
    if service == "etcd":
        text = f"# Environment file for etcd {site.release}\n{ENVIRONMENT}{MAIN_ENVIRONMENT}"
        suffix = ""
        port = 2379
        peer_port = 2380
        token = "k8s_etcd"  # noqa: S105 - names a cluster, and is no secret
    else:
        text = ENVIRONMENT
        suffix = "-events"
        port = 2383
        peer_port = 2382
        token = "k8s_events_etcd"  # noqa: S105 - names a cluster, and is no secret
    names = {host: f"{name}{suffix}" for host, name in inventory.members.items()}
    return text.format(
        service=service,
        address=node.address,
        port=port,
        peer_port=peer_port,
        state=state,
        token=token,
        name=names[node.name],
        peers=site.initial_cluster(names).replace(":2380", f":{peer_port}"),
        pki=PKI,
        host=node.name,
        extra="".join(f"{name}={value}\n" for name, value in inventory.extra.items()),
    )


def _write_certificates(site: Site) -> None:
    """Write the certificates and keys. Each etcd host gets the files of all hosts, and the CA's key.

    The first host signs the certificates. If it has no CA key, it creates a new CA.
    """
    first, *joined = site.nodes
    names = ["localhost", *(node.name for node in site.nodes), *SERVICE_NAMES]
    addresses = [*(node.address for node in site.nodes for _ in range(2)), "127.0.0.1", "::1"]
    alternative_names = ",".join([*(f"DNS:{name}" for name in names), *(f"IP:{address}" for address in addresses)])
    extensions = ["extendedKeyUsage=clientAuth,serverAuth", "basicConstraints=CA:FALSE"]
    extensions.append(f"subjectAltName={alternative_names}")
    folder = first.root() / PKI[1:]
    ca = CertificatePaths(folder / "ca.pem", folder / "ca-key.pem")
    if not ca.key.exists():
        ca.issue("etcd-ca", DAYS, ["basicConstraints=critical,CA:TRUE"])
    for purpose, node in product(("member", "admin", "node"), site.nodes):
        name = f"{purpose}-{node.name}"
        CertificatePaths(folder / f"{name}.pem", folder / f"{name}-key.pem").issue(f"etcd-{name}", DAYS, extensions, ca)
    first.write("/etc/ssl/etcd/openssl.conf", "[alt_names]\nDNS.1 = localhost\n", 0o640)
    first.run("mkdir -p -m 700 /usr/local/bin/etcd-scripts")
    for node, file in product(joined, folder.iterdir()):
        node.write(f"{PKI}/{file.name}", file.read_bytes(), 0o640)
    site.run_on_all("chown etcd:root /etc/ssl/etcd /etc/ssl/etcd/ssl && chmod 700 /etc/ssl/etcd /etc/ssl/etcd/ssl")
    for node in joined:
        node.run(f"chown etcd:root {PKI}/*")
    for node in site.nodes:
        node.write("/usr/local/share/ca-certificates/etcd-ca.crt", ca.certificate.read_bytes(), 0o640)
