"""The paths of etcd's files on a host.

etcd's own files are in `{ca_dir}/etcd` behind a `..data` link. One rename switches this link, so certificate, key and
CA change together and a running container sees the change. (A bind mount of a single file would keep the old inode.)
The Ansible role's paths are links to these files.

Files of another tool (etcd_preset) stay in that tool's paths, with their names, modes and owners.
"""

from __future__ import annotations

import posixpath
import shlex
from typing import TYPE_CHECKING, NamedTuple

from nornir_etcd.deployment.modes import DeployMode, deploy_mode_of, other_deploy_mode

if TYPE_CHECKING:
    from collections.abc import Iterable

    from nornir_etcd.settings import Settings

CERTIFICATE = "etcd.pem"
KEY = "etcd-key.pem"
CA = "ca.pem"

CERTIFICATE_MODE = 0o644
KEY_MODE = 0o600
DIRECTORY_MODE = 0o700
MANIFEST_MODE = 0o600
UNIT_MODE = 0o644

REMOVED_INFIX = ".removed-"
"""The infix in the name of a removed member's data that was set aside, as in `etcd.removed-20260102T030405Z`."""
PURGED_INFIX = ".purged-"
"""The infix in the name of data that is about to be deleted. A timestamp follows it."""

RESTORED_INFIX = ".restored-"
"""The infix in `member.restored-TOKEN`, the folder with restored data that is not in use yet."""

REPLACED_INFIX = ".replaced-"
"""The infix in `member.replaced-TOKEN`, the data that a restore has replaced. A complete restore renames it again, with
the infix for removed data.
"""

REHEARSAL_PREFIX = ".rehearsal-"
"""The prefix of the temporary copy in the data directory on which an upgrade is rehearsed."""

DIVERGENCE_FOLDER = "/var/lib/nornir-etcd-divergence"


class Layout(NamedTuple):
    """The paths of etcd's certificates, data and manifest or unit on one host."""

    ca_dir: str
    kube_base_dir: str
    data: str
    etcd: str  # the folder with etcd's certificate files; the container sees no other certificates
    certificate: str  # the certificate for the client port
    key: str
    peer_certificate: str  # the certificate for the peer port; the same file if nornir-etcd built the cluster
    peer_key: str
    trusted_ca: str  # CA that verifies etcd's clients
    peer_trusted_ca: str
    ca: str  # the CA of the Kubernetes cluster, at the Ansible role's path
    pod: str  # manifest of the static Pod
    unit: str  # the unit file of the service
    apiserver_certificate: str  # the API server's client certificate for etcd, whichever tool made it
    apiserver_key: str
    apiserver_manifest: str  # the manifest of the API server's static Pod
    deploy_mode: DeployMode  # how etcd is started
    client_certificates: tuple[str, ...] = ()  # more certificates of etcd's CA, if another tool built the cluster
    foreign: bool = False  # whether the cluster is adopted: another tool built it, and its files keep their paths

    @property
    def user(self) -> str:
        """The user who runs etcd, and owns its keys and data."""
        return self.deploy_mode.user

    @property
    def definition(self) -> str:
        """The file that starts etcd: the manifest of its static Pod, or the unit of its service."""
        return self.deploy_mode.file

    @property
    def definition_mode(self) -> int:
        """The expected permissions of the manifest or unit."""
        return self.deploy_mode.file_mode

    @property
    def other_mode_definition(self) -> str:
        """The file that would start etcd in the other deploy mode: the unit for a static Pod, and the reverse."""
        return self.other.definition

    @property
    def other(self) -> Layout:
        """The layout that the host would have in the other deploy mode, to or from which a member can be moved."""
        return self._replace(deploy_mode=other_deploy_mode(self.deploy_mode))

    @property
    def keys(self) -> tuple[str, ...]:
        """The paths of the private keys that etcd uses."""
        return tuple(dict.fromkeys((self.key, self.peer_key)))

    @property
    def pairs(self) -> dict[str, str]:
        """The path of the private key for each certificate that etcd's CA has signed, by the certificate's path."""
        return {
            **{path: self._key_beside(path) for path in self.client_certificates},
            self.apiserver_certificate: self.apiserver_key,
            self.certificate: self.key,
            self.peer_certificate: self.peer_key,
        }

    def _key_beside(self, certificate: str) -> str:
        return key_beside(certificate, like=(self.certificate, self.key))

    @property
    def certificates_in_data(self) -> frozenset[str]:
        """The names of the data directory's entries that hold etcd's certificates, as some tools arrange it."""
        inside = [path for path in (*self._etcd_certificates, *self.keys) if path.startswith(f"{self.data}/")]
        return frozenset(path.removeprefix(f"{self.data}/").partition("/")[0] for path in inside)

    @property
    def former_cas(self) -> tuple[str, ...]:
        """The paths that keep etcd's CA files once they were replaced under a running etcd."""
        return tuple(dict.fromkeys(map(former_ca, (self.trusted_ca, self.peer_trusted_ca))))

    def with_certificates(self, paths: Iterable[str]) -> Layout:
        """Return a copy with these paths added to `client_certificates`."""
        return self._replace(client_certificates=tuple(dict.fromkeys((*self.client_certificates, *paths))))

    @property
    def ca_keys(self) -> dict[str, str]:
        """The path of each CA's private key, by its certificate's path. Only other tools keep these keys on hosts."""
        return {path: self._key_beside(path) for path in (self.trusted_ca, self.peer_trusted_ca) if self.foreign}

    @property
    def general_ca_keys(self) -> tuple[str, ...]:
        """The paths at which Kubernetes may keep the key of the cluster's CA, which is never placed by this program."""
        return () if self.foreign else (f"{self.ca_dir}/ca-key.pem", f"{self.ca_dir}/ca.key")

    @property
    def links(self) -> dict[str, str]:
        """The symlinks at the Ansible role's paths for certificate and key, each with its expected target."""
        if self.foreign:
            return {}
        return {f"{self.ca_dir}/{name}": f"etcd/{name}" for name in (CERTIFICATE, KEY)}

    @property
    def modes(self) -> dict[str, int]:
        """The expected permissions of etcd's certificate files and folder; in an adopted cluster, only of the keys."""
        if self.foreign:
            return dict.fromkeys(self.keys, KEY_MODE)
        files = {self.certificate: CERTIFICATE_MODE, self.key: KEY_MODE, self.trusted_ca: CERTIFICATE_MODE}
        return {self.etcd: DIRECTORY_MODE, **files}

    @property
    def manifests(self) -> str:
        """The folder that the kubelet watches. It treats every file there as a Pod, whatever its name (k8s#129364)."""
        return posixpath.dirname(self.pod)

    @property
    def staging(self) -> str:
        """A folder on the manifest's file system, but outside the folder that the kubelet watches."""
        return self.deploy_mode.staging

    @property
    def former(self) -> str:
        """The path at which the previous definition is saved for a rollback, outside the kubelet's folder."""
        return self.deploy_mode.kept("former")

    @property
    def stopped(self) -> str:
        """The path for the manifest while a restore has stopped the member."""
        return self.deploy_mode.kept("stopped")

    @property
    def cleared(self) -> str:
        """The path that keeps an adopted member's original manifest or unit, with its owner, after its removal."""
        return self.deploy_mode.kept("cleared")

    @property
    def taken_out(self) -> str:
        """The path to which a restart briefly moves a static Pod's manifest, so that the kubelet stops the Pod."""
        return f"{self.kube_base_dir}/etcd.yaml.out"

    @property
    def moving(self) -> str:
        """The path that keeps this mode's manifest or unit while the member is moved to the other deploy mode."""
        return self.deploy_mode.kept("moving")

    @property
    def condition(self) -> str:
        """The path of the drop-in that, during a move, lets the service start only if the Pod has no manifest."""
        return f"{self.unit}.d/moving.conf"

    @property
    def apiserver_stopped(self) -> str:
        """The path for the API server's manifest while a restore has stopped the API server."""
        return f"{self.kube_base_dir}/kube-apiserver.yaml.stopped"

    @property
    def apiserver_mark(self) -> str:
        """The empty file which shows that the API server's endpoints have yet to follow a change of members."""
        return f"{self.kube_base_dir}/kube-apiserver.yaml.outdated"

    @property
    def roles_manifest(self) -> str:
        """The path that keeps the Ansible role's manifest after nornir-etcd has replaced it."""
        return f"{self.staging}/etcd.yaml.role"

    @property
    def guard(self) -> str:
        """The folder `member` in the data directory.

        The manifest or unit requires it to exist, so that a member that has lost its data cannot start empty.
        """
        return f"{self.data}/member"

    @property
    def database(self) -> str:
        """The path of the member's bbolt database."""
        return f"{self.guard}/snap/db"

    @property
    def divergence(self) -> str:
        """The path of the host's copy of `model.divergence.Divergence`.

        It is named after the data directory, because a host may have several members, and two workspaces may have
        different names for one cluster.
        """
        return f"{DIVERGENCE_FOLDER}/{self.data.strip('/').replace('/', '-')}.json"

    @property
    def find_member(self) -> str:
        """The command that prints the member's process ID, or fails. It needs deployment/runtimes/identity.sh."""
        return shlex.join(["member_etcd", self.database, *self.deploy_mode.find_process])

    @property
    def defragmenting(self) -> str:
        """The folder in which a stopped member is defragmented. It is there until the member answers again."""
        return f"{self.guard}/snap/.defragmenting"

    @property
    def volumes(self) -> tuple[str, ...]:
        """The folders that a change writes to. Each may be on its own file system."""
        starts = (self.staging, posixpath.dirname(self.definition)) if self.deploy_mode.can_start else ()
        return (self.data, self.ca_dir, *starts)

    @property
    def observed(self) -> tuple[str, ...]:
        """All paths whose state an observation reads."""
        apiserver = (self.apiserver_manifest, self.apiserver_certificate, self.apiserver_key)
        kept = (self.former, self.other.former, self.moving, self.other.moving, self.stopped, self.other.stopped)
        replaced = (*kept, self.apiserver_stopped, self.apiserver_mark, self.defragmenting, *self.former_cas)
        etcd = (*self.links, *self.modes, f"{self.etcd}/..data", *self.general_ca_keys)
        if self.foreign:
            etcd = (self.etcd, *self._etcd_certificates, *self.ca_keys.values(), *self.pairs, *self.pairs.values())
        # This order ensures that a manifest which is put back during the observation is seen at one of its paths.
        starts = (self.taken_out, self.pod, self.unit, *self.deploy_mode.masks)
        paths = (self.ca, *etcd, self.manifests, *starts, self.data, self.guard, *apiserver, *replaced)
        return tuple(dict.fromkeys(paths))

    @property
    def texts(self) -> tuple[str, ...]:
        """The files whose content an observation reads, besides the units. None of them contains a secret."""
        ours = () if self.foreign else (f"{self.ca_dir}/{CERTIFICATE}",)
        starts = (self.pod, self.apiserver_manifest, self.former, self.other.former)
        stopped = (paths.stopped for paths in (self, self.other) if paths.definition == self.pod)
        others = (self.taken_out, *ours, *self.former_cas, self.divergence)
        return tuple(dict.fromkeys((*self.certificates, *starts, *stopped, *others)))

    @property
    def kept_units(self) -> tuple[str, ...]:
        """The paths to which a unit is moved aside. An observation reads it there as if it were in its place."""
        services = (paths for paths in (self, self.other) if paths.definition == self.unit)
        return tuple(dict.fromkeys(path for paths in services for path in (paths.stopped, paths.cleared)))

    @property
    def certificates(self) -> tuple[str, ...]:
        """The files that contain certificates."""
        clients = (self.apiserver_certificate, *self.client_certificates)
        return tuple(dict.fromkeys((self.ca, *self._etcd_certificates, *clients)))

    @property
    def _etcd_certificates(self) -> tuple[str, ...]:
        return (self.certificate, self.peer_certificate, self.trusted_ca, self.peer_trusted_ca)


def key_beside(certificate: str, like: tuple[str, str] = ("", "")) -> str:
    """Return the path of a certificate's private key.

    Its name follows the example `like`, a certificate with its key, if that has the same extension. Otherwise it is
    `x.key` for `x.crt`, as in kubeadm, and `x-key.pem` for `x.pem`, as in cfssl.
    """
    stem, extension = posixpath.splitext(certificate)
    other_stem, other_extension = posixpath.splitext(like[0])
    if other_extension == extension and like[1].startswith(other_stem):
        return stem + like[1].removeprefix(other_stem)
    return f"{stem}.key" if extension == ".crt" else f"{stem}-key{extension}"


def is_of_kubernetes(path: str) -> bool:
    """Return whether a file's path shows that it serves Kubernetes, and not etcd."""
    return "kube" in path and "etcd" not in path


def former_ca(path: str) -> str:
    """Return the path that keeps a CA file after it was replaced. Its time shows who has started with the old one."""
    return f"{path}.former"


def layout(settings: Settings) -> Layout:
    """Return the paths for these settings."""
    return Layout(
        ca_dir=settings.ca_dir,
        kube_base_dir=settings.kube_base_dir,
        data=settings.etcd_data_dir,
        etcd=settings.etcd_pki_dir,
        certificate=settings.etcd_server_certificate,
        key=settings.etcd_server_key,
        peer_certificate=settings.etcd_peer_certificate,
        peer_key=settings.etcd_peer_key,
        trusted_ca=settings.etcd_trusted_ca,
        peer_trusted_ca=settings.etcd_peer_trusted_ca,
        ca=settings.etcd_general_ca,
        pod=settings.etcd_manifest_path,
        unit=settings.etcd_unit_path,
        apiserver_certificate=settings.etcd_apiserver_certificate,
        apiserver_key=settings.etcd_apiserver_key,
        apiserver_manifest=settings.etcd_apiserver_manifest,
        client_certificates=settings.etcd_client_certificates,
        foreign=settings.etcd_preset != "cfssl",
        deploy_mode=deploy_mode_of(settings),
    )
