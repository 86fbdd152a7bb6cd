"""Reads the files that a new machine needs to take a host's place: CAs with their keys, manifests, encryption keys."""

from collections.abc import Mapping
from typing import NamedTuple

from nornir.core.configuration import Config
from nornir.core.inventory import Host

from nornir_etcd.deployment.files.pod import to_host_path
from nornir_etcd.exceptions import CommandFailed, RemoteError
from nornir_etcd.model import apiserver
from nornir_etcd.model.backup_keys import TOKEN_KEYS
from nornir_etcd.model.backup_manifest import CONTROLLER
from nornir_etcd.model.cluster import Cluster, Member
from nornir_etcd.model.paths import Layout, layout
from nornir_etcd.pki import trust as trusts
from nornir_etcd.pki.expired_ca import cas_in
from nornir_etcd.pki.keys import without_keys
from nornir_etcd.pki.store_content import CA_CERTIFICATES, CA_KEYS, TRUST
from nornir_etcd.pki.trust import CLUSTER
from nornir_etcd.settings import Settings
from nornir_etcd.signers.store import store_of
from nornir_etcd.ssh.read_files import read_files
from nornir_etcd.util.threads import ThreadPool

# These are the file names that cfssl and kubeadm use in the folder of the CAs
# (https://kubernetes.io/docs/setup/best-practices/certificates/).
_PAIRS = ("ca", "front-proxy-ca")


class PrivateFile(NamedTuple):
    """A file to include in a backup. Its content may be a private key, so `repr` hides it."""

    name: str  # the file's path in the archive
    mode: int
    content: bytes

    def __repr__(self) -> str:
        return f"<PrivateFile {self.name}>"


class HostFiles(NamedTuple):
    """The files that were read from a cluster's hosts.

    Attributes:
        files: the files.
        notes: why some are missing.
        has_unreadable: whether a host has a file that cannot be read. That is no error: the database is still saved.
    """

    files: list[PrivateFile]
    notes: list[str]
    has_unreadable: bool


def expected_files(paths: Layout, *, with_ca_keys: bool) -> tuple[str, ...]:
    """Return the paths that a backup tries to read on a host. Most hosts have only some of them."""
    general = [f"{paths.ca_dir}/{name}" for name in _PAIRS]
    cas = [f"{stem}{suffix}" for stem in general for suffix in (".crt", ".pem")]
    cas += [*(f"{paths.etcd}/{name}" for name in CA_CERTIFICATES), *paths.ca_keys]
    ca_keys = [f"{stem}{suffix}" for stem in general for suffix in (".key", "-key.pem")]
    ca_keys += [*(f"{paths.etcd}/{name}" for name in CA_KEYS), *paths.ca_keys.values()]
    token_keys = [f"{paths.ca_dir}/{name}" for name in TOKEN_KEYS]
    files = (paths.definition, paths.apiserver_manifest, *cas, *(ca_keys if with_ca_keys else ()), *token_keys)
    return tuple(dict.fromkeys(files))


def saves_ca_keys(settings: Settings) -> bool:
    """Return whether backups have the private keys of the CAs."""
    return settings.etcd_backup_content == "all"


def read_controller_files(cluster: Cluster) -> list[PrivateFile]:
    """Read the cluster's CAs from the controller's folder. A key that has a passphrase stays encrypted.

    Raises:
        PkiError: the folder cannot be read.
    """
    store = store_of(cluster).read()
    if not store.known:
        return []
    files = {TRUST: trusts.dump_trust(store.trust)}
    for name, pair in store.authorities.items():
        folder = "" if name == CLUSTER else f"authorities/{name}/"
        files[f"{folder}{CA_CERTIFICATES[0]}"] = pair.certificate or b""
        if saves_ca_keys(cluster.members[0].settings):
            files[f"{folder}{CA_KEYS[0]}"] = pair.key or b""
    return [PrivateFile(f"{CONTROLLER}/{name}", 0o600, pem) for name, pem in files.items() if pem]


def read_files_of_hosts(hosts: Mapping[str, Host], config: Config, cluster: Cluster) -> HostFiles:
    """Read the files of a cluster's hosts in parallel. Hosts that are not in the cluster are skipped."""
    unreadable = []

    def read(member: Member) -> tuple[dict[str, tuple[int, bytes]], list[str]]:
        reason = "the host was not read"
        if member.name in hosts:
            try:
                return _read_host(hosts[member.name], config, member)
            except RemoteError as error:
                reason = str(error)
                if isinstance(error, CommandFailed):
                    unreadable.append(member.name)
        return {}, [f"{member.name}: its files are not in the backup: {reason}"]

    files = []
    notes = []
    with ThreadPool(max_workers=len(cluster.members)) as pool:
        for member, (contents, problems) in zip(cluster.members, pool.map(read, cluster.members), strict=True):
            for path, (mode, content) in contents.items():
                files.append(PrivateFile(f"hosts/{member.name}{path}", mode, content))
            notes += problems
    return HostFiles(files, notes, bool(unreadable))


def _read_host(host: Host, config: Config, member: Member) -> tuple[dict[str, tuple[int, bytes]], list[str]]:
    """Read a host's files for a backup. Return their modes and contents by path, and notes about missing files.

    This takes one round trip, and a second one if the host's API server has other files with keys.
    """
    paths = layout(member.settings)
    timeout = member.settings.etcd_host_timeout
    with_ca_keys = saves_ca_keys(member.settings)
    files = read_files(host, config, (*expected_files(paths, with_ca_keys=with_ca_keys), paths.stopped), timeout)
    if not with_ca_keys:  # Some tools put a CA's key into the file of its certificate.
        files |= {path: (mode, without_keys(pem)) for path, (mode, pem) in files.items() if cas_in([pem])}
    if stopped := files.pop(paths.stopped, None):  # A retirement stops the members before its last backup.
        files.setdefault(paths.definition, stopped)
    manifest = paths.apiserver_manifest
    if manifest not in files:
        return files, []
    try:
        server = apiserver.parse_apiserver(files[manifest][1].decode(errors="replace"))
    except ValueError as error:
        return files, [f"{member.name}: the backup may lack the API server's encryption keys: {manifest}: {error}"]
    config_path = to_host_path(server.mounts, server.encryption_config) if server.encryption_config else ""
    if named := [path for path in (config_path, *server.token_key_files) if path and path not in files]:
        files |= read_files(host, config, named, timeout)
    if server.encryption_config and config_path not in files:
        problem = f"{config_path or server.encryption_config} does not exist"
        return files, [f"{member.name}: the backup lacks the API server's encryption keys: {problem}"]
    return files, []
