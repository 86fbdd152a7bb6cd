"""Builds a typical hand-made cluster: a systemd unit with flags, an etcd user, and certificates in /etc/etcd/pki."""

from nornir_etcd.lab.clusters.kubeadm import member_flags, write_certificates
from nornir_etcd.lab.clusters.site import ClientFiles, Site, start_flags
from nornir_etcd.lab.machine import read_template

PKI = "/etc/etcd/pki"
CLIENT = ClientFiles(f"{PKI}/ca.crt", f"{PKI}/healthcheck-client.crt", f"{PKI}/healthcheck-client.key")
UNIT = read_template("hand-made.service")


def build_service(site: Site) -> None:
    """Install etcd's binaries, certificates and etcd.service on every host, and start the service."""
    site.install_programs()
    write_certificates(site, PKI, PKI)
    for node in site.nodes:
        flags = member_flags(node, PKI) | start_flags(site.initial_cluster())
        text = " \\\n  ".join(f"--{name}={value}" for name, value in flags.items())
        node.write("/etc/systemd/system/etcd.service", UNIT.format(flags=text))
    site.run_on_all(
        "useradd --system --user-group --home-dir /var/lib/etcd --shell /usr/sbin/nologin etcd && "
        f"install -d -m 0700 -o etcd -g etcd /var/lib/etcd && chown -R etcd:etcd {PKI} && "
        "systemctl daemon-reload && systemctl enable --now etcd"
    )
