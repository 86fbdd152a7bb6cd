"""Reads what adoption needs from a host: how etcd runs, its CA, a client certificate, and the member list."""

from __future__ import annotations

import posixpath
from collections.abc import Iterator, Mapping
from contextlib import contextmanager, suppress
from datetime import UTC, datetime
from pathlib import Path
from typing import TYPE_CHECKING, NamedTuple

from nornir_etcd.adoption import host_facts as hosts
from nornir_etcd.adoption.host_facts import HostFacts
from nornir_etcd.adoption.members import ClusterMember
from nornir_etcd.adoption.origin import PLACES
from nornir_etcd.adoption.session import Sessions
from nornir_etcd.adoption.tls import ca_on_host, server_ca
from nornir_etcd.adoption.variables import apiserver_files, own_client_address
from nornir_etcd.etcd.answers import MemberInfo
from nornir_etcd.etcd.transport import MODES_WITH_CERT_FILES, port_tls_mode
from nornir_etcd.etcd.urls import CLIENT_PORT
from nornir_etcd.etcd_client.access import check_root_access
from nornir_etcd.etcd_client.connection import Etcd
from nornir_etcd.etcd_client.membership_rpc import read_current_members
from nornir_etcd.exceptions import CommandFailed, NornirEtcdError, PkiError
from nornir_etcd.model.denial import Denial
from nornir_etcd.model.paths import key_beside
from nornir_etcd.observe.disks import read_members_on_disk
from nornir_etcd.pki import certificate as certificates
from nornir_etcd.pki import keys, pem
from nornir_etcd.pki.leaf import Leaf
from nornir_etcd.pki.store_content import Pair
from nornir_etcd.plan.certificates.judgement import signing_ca
from nornir_etcd.signers import private_files
from nornir_etcd.ssh.tunnel import open_tunnel

if TYPE_CHECKING:
    from etcd3 import MultiEndpointEtcd3Client

TIMEOUT_SECONDS = 5.0
"""Time limit for one request to etcd."""
LIST_TIMEOUT_SECONDS = 60.0
"""Time limit for listing a data directory on a host."""


class Credentials(NamedTuple):
    """The CA, certificate and keys that the controller needs for an adopted cluster.

    Attributes:
        ca: PEM of the CA that etcd trusts.
        client: a client certificate with its key; None if there is no valid one.
        source: the host and the path from which the CA's key was copied, or else the client certificate.
        ca_key: the CA's key; empty if it is not copied.
        is_anonymous: whether etcd requires no client certificate. Then `ca` is empty if etcd is not verified.
        others: the CAs that sign only the `server` or the `peer` certificates, with their keys if a host has them.
    """

    ca: bytes
    client: Leaf | None = None
    source: str = ""
    ca_key: bytes = b""
    is_anonymous: bool = False
    others: Mapping[str, Pair] = {}

    def without_ca_keys(self) -> Credentials:
        """Return the credentials without the private key of any CA."""
        return self._replace(ca_key=b"", others={name: Pair(pair.certificate) for name, pair in self.others.items()})

    def write(self, folder: Path, members: Mapping[str, bytes]) -> None:
        """Write the credentials into the cluster's folder on the controller, readable only by this user.

        Args:
            folder: the folder.
            members: the certificates of members by name, if this program has issued them.

        Raises:
            PkiError: the files cannot be written.
        """
        if self.is_anonymous:
            if self.ca:
                with private_files.lock_for_writing(folder):
                    private_files.write_private_files((folder / "ca.pem", self.ca))
            return
        if self.client is None:
            remedy = "pass a host that has one of them, and do not pass --no-ca-key"
            problem = "neither a valid client certificate nor the key of etcd's CA was found on the hosts"
            raise PkiError(problem, remedy=remedy)
        files = {"ca.pem": self.ca, "client-key.pem": self.client.key_pem, "client.pem": self.client.certificate_pem}
        if self.ca_key:
            files["ca-key.pem"] = self.ca_key
        files |= {f"members/{name}.pem": certificate for name, certificate in members.items()}
        for name, pair in self.others.items():
            files[f"authorities/{name}/ca.pem"] = pair.certificate or b""
            files |= {f"authorities/{name}/ca-key.pem": pair.key} if pair.key else {}
        others = [folder / "authorities" / part for name in self.others for part in ("", name)]
        with private_files.lock_for_writing(folder, folder / "members", *others):
            private_files.write_private_files(*((folder / name, content) for name, content in files.items()))


def read_host(sessions: Sessions, name: str) -> HostFacts:
    """Read a host's facts, including its certificates. Key files are listed, but not read.

    Args:
        sessions: the SSH sessions, including an open one to the host.
        name: the host's name in `sessions`.

    Raises:
        RemoteError: see `run_script`.
        CommandFailed: etcd's configuration file cannot be read.
    """
    host = hosts.parse_facts(sessions.run(name, hosts.host_script("describe", places=PLACES), "inspect the host"))
    if not host.flags:
        if problem := next((process.problem for process in host.processes if process.problem), ""):
            raise CommandFailed(problem, host=name, remedy="etcd would not start again: correct the file")
        return host
    flags = ("cert-file", "key-file", "trusted-ca-file", "peer-cert-file", "peer-key-file", "peer-trusted-ca-file")
    paths = [*(host.flags.get(flag, "") for flag in flags), *apiserver_files(host).values()]
    folders = dict.fromkeys(posixpath.dirname(path) for path in paths if path)
    if trusted := host.flags.get("trusted-ca-file"):  # OpenShift keeps the CA with its key in a folder below.
        folders[f"{posixpath.dirname(trusted)}/ca"] = None
    rows = sessions.run(name, hosts.host_script("list", *folders), "list the certificates")
    return host._replace(certificates=rows.get("certificate", {}), keys=frozenset(rows.get("key", {})))


def _read_file(sessions: Sessions, name: str, path: str, purpose: str) -> bytes:
    """Return the content of a file on a host; empty if there is none."""
    return sessions.run(name, hosts.host_script("show", path), purpose).get("text", {}).get(path, b"")


def read_private_key(sessions: Sessions, name: str, path: str) -> bytes:
    """Return a private key from a host; empty if there is none.

    Raises:
        RemoteError: see `run_script`.
    """
    return keys.first_key(pem.to_pem(_read_file(sessions, name, path, "read a private key"), path))


def read_credentials(sessions: Sessions, name: str, host: HostFacts) -> Credentials:
    """Return the CA of a host's etcd, and a client certificate that it accepts, if the host has a valid one.

    Raises:
        PkiError: the host has no CA.
        RemoteError: see `run_script`.
    """
    if (tls := port_tls_mode(host.flags, "client")) != "mutual":
        return Credentials(server_ca(name, host) if tls == "server" else b"", is_anonymous=True)
    path = host.flags.get("trusted-ca-file", "")
    if path not in host.certificates:
        raise PkiError("etcd's --trusted-ca-file has no certificate", host=name, found=path or "the flag is not set")
    ca = certificates.only_certificates(host.certificates[path])
    served = host.certificates.get(host.flags.get("cert-file", ""), b"")
    if not signing_ca(served, ca):  # etcd need not trust the CA of its own certificate, but the controller must.
        ca += ca_on_host(served, host)
    client = _client_certificate(host)
    if client is None:
        return Credentials(ca)
    certificate, key = client
    leaf = Leaf(certificates.only_certificates(host.certificates[certificate]), read_private_key(sessions, name, key))
    return Credentials(ca, leaf, f"{name}:{certificate}")


def extend_credentials(
    credentials: Credentials, sessions: Sessions, members: Mapping[str, ClusterMember]
) -> Credentials:
    """Extend the credentials from one host so that they work for members with a different TLS mode too.

    Raises:
        PkiError: a host has no CA.
        RemoteError: see `run_script`.
    """
    for member in members.values():
        if not member.host.flags or (_is_mutual(member.host) and not credentials.is_anonymous):
            continue
        other = read_credentials(sessions, member.session, member.host)
        bundle = credentials.ca if other.ca in credentials.ca else credentials.ca + other.ca
        credentials = (credentials if other.is_anonymous else other)._replace(ca=bundle)
    return credentials


def _client_certificate(host: HostFacts) -> tuple[str, str] | None:
    """Return the paths of a client certificate that etcd accepts and of its key; None if the host has none."""
    trusted = host.flags["trusted-ca-file"]
    files = apiserver_files(host)
    now = datetime.now(tz=UTC)
    like = (host.flags["cert-file"], host.flags.get("key-file", ""))
    key_paths = dict([like, (host.flags.get("peer-cert-file", ""), host.flags.get("peer-key-file", ""))])
    if "etcd-certfile" in files:
        key_paths[files["etcd-certfile"]] = files["etcd-keyfile"]
    accepted = []
    for path, content in host.certificates.items():
        key = key_paths.get(path, key_beside(path, like))
        if key not in host.keys:
            continue
        try:
            info = certificates.describe(content)
            signed = certificates.trust_anchors(content, host.certificates[trusted])
        except PkiError:
            continue
        if signed and info.allows("clientAuth") and not info.is_ca and info.not_before <= now < info.not_after:
            # Prefer a certificate with a name that etcd requires, then one that is only for clients, then one in the
            # CA's folder (admin-*, healthcheck-client).
            is_elsewhere = posixpath.dirname(path) != posixpath.dirname(trusted)
            lacks_name = not any(map(info.is_valid_for, allowed_names(host)))
            accepted.append((lacks_name, "serverAuth" in info.usages, is_elsewhere, path, key))
    return min(accepted)[3:] if accepted else None


def allowed_names(host: HostFacts) -> list[str]:
    """Return the names in --client-cert-allowed-hostname. If there are any, a client certificate needs one of them."""
    return [name for name in host.flags.get("client-cert-allowed-hostname", "").split(",") if name]


def read_stored_members(sessions: Sessions, name: str, host: HostFacts) -> tuple[MemberInfo, ...]:
    """Read the member list from the data directory on a host. This works even if etcd does not answer.

    Raises:
        RemoteError: the database cannot be read.
        ValueError: the file is not an etcd database.
    """
    folder = f"{host.flags.get('data-dir', '').rstrip('/')}/member"
    return read_members_on_disk(sessions[name], sessions.config, folder, LIST_TIMEOUT_SECONDS, {})


def read_members(
    sessions: Sessions, name: str, host: HostFacts, credentials: Credentials, folder: Path
) -> tuple[MemberInfo, ...]:
    """Ask etcd for its member list, through a host's SSH session.

    Args:
        sessions: the SSH sessions, including an open one to the host.
        name: the host's name in `sessions`.
        host: the host's facts.
        credentials: the CA and a client certificate.
        folder: a private folder for these files, which gRPC needs.

    Raises:
        PkiError: there is no client certificate.
        EtcdError: etcd does not answer, or has no quorum.
        RemoteError: there is no tunnel to it.
    """
    with _connect(sessions, name, host, credentials, folder) as client:
        return read_current_members(client, timeout=TIMEOUT_SECONDS).members


def read_refusal(
    sessions: Sessions, name: str, host: HostFacts, credentials: Credentials, folder: Path
) -> Denial | None:
    """Return why etcd's authentication refuses a client certificate; None if it does not, or etcd does not answer.

    The arguments are those of `read_members`.
    """
    with suppress(NornirEtcdError), _connect(sessions, name, host, credentials, folder) as client:
        return check_root_access(
            client, str(folder / "cert.pem") if _is_mutual(host) else None, timeout=TIMEOUT_SECONDS
        )
    return None


def _is_mutual(host: HostFacts) -> bool:
    return port_tls_mode(host.flags, "client") == "mutual"


@contextmanager
def _connect(
    sessions: Sessions, name: str, host: HostFacts, credentials: Credentials, folder: Path
) -> Iterator[MultiEndpointEtcd3Client]:
    """Yield a connection to a host's etcd through its SSH session."""
    client = credentials.client
    tls = port_tls_mode(host.flags, "client")
    if client is None and tls == "mutual":
        problem = f"no valid client certificate with its key was found beside the CA {host.flags['trusted-ca-file']}"
        raise PkiError(problem, host=name)
    contents = {"cacert": credentials.ca} if tls in MODES_WITH_CERT_FILES else {}
    if client is not None and tls == "mutual":
        contents |= {"cert": client.certificate_pem, "key": client.key_pem}
    private_files.write_private_files(*((folder / f"{option}.pem", content) for option, content in contents.items()))
    files = {option: str(folder / f"{option}.pem") for option in contents}
    address = own_client_address(host)
    target = open_tunnel(sessions[name], sessions.config).listen(address, CLIENT_PORT)
    plugin = Etcd()
    plugin.open(
        address, extras=files | {"target": target, "server_name": address, "timeout": TIMEOUT_SECONDS, "tls": tls}
    )
    try:
        yield plugin.connection
    finally:
        plugin.close()
