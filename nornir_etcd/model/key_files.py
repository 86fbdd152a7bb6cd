"""The files with the keys that an API server needs for the data in etcd, on its host or in a backup."""

from collections.abc import Iterator, Mapping
from contextlib import suppress
from dataclasses import dataclass, field

from nornir_etcd.deployment.files.pod import to_host_path
from nornir_etcd.exceptions import PkiError
from nornir_etcd.model.apiserver import ApiServer, parse_apiserver
from nornir_etcd.model.encryption_config import EncryptionConfig, EncryptionKey, parse_config_file
from nornir_etcd.model.encryption_edit import is_usable
from nornir_etcd.model.paths import Layout
from nornir_etcd.pki.certificate import fingerprints
from nornir_etcd.pki.token_keys import token_keys


@dataclass(frozen=True)
class KeyFiles:
    """An API server's manifest, and the files with its keys.

    Attributes:
        paths: the paths on its host.
        manifest: the text of its manifest.
        contents: the files that exist, by their path on the host.
    """

    paths: Layout
    manifest: str = field(repr=False)
    contents: Mapping[str, bytes] = field(default_factory=dict, repr=False)

    @property
    def server(self) -> ApiServer:
        """The settings in the manifest. It raises ValueError if they cannot be read."""
        return parse_apiserver(self.manifest)

    @property
    def config_path(self) -> str:
        """The host path of the EncryptionConfiguration, or of a new one; empty if it is not a file of the host."""
        server = self.server
        if server.encryption_config:
            return to_host_path(server.mounts, server.encryption_config)
        return self.new_config_path

    @property
    def new_config_path(self) -> str:
        """The path of the EncryptionConfiguration that a restore gives an API server without one."""
        return f"{self.paths.ca_dir}/encryption-config.yaml"

    @property
    def token_keys(self) -> dict[str, bytes]:
        """The public keys with which the API server checks tokens, by their IDs."""
        return token_keys(b"\n".join(self.contents.get(path, b"") for path in self.server.token_key_files))

    def read_config(self) -> tuple[EncryptionConfig, dict[str, str]]:
        """Return the API server's encryption keys, and their secrets by fingerprint.

        Raises:
            ValueError: the file is missing, or is no EncryptionConfiguration.
        """
        if not self.server.encryption_config:
            return {}, {}
        if self.config_path not in self.contents:
            raise ValueError("there is no such file")
        return parse_config_file(self.contents[self.config_path].decode(errors="replace"))


@dataclass(frozen=True)
class SavedKeys:
    """The keys that the API servers had when a backup was saved. Without their files, it is empty.

    Attributes:
        config: their encryption keys, without those that cannot be copied, such as a KMS; None if they are unknown.
        secrets: the secrets of these keys, by fingerprint.
        config_paths: the values of their --encryption-provider-config.
        token_keys: the public keys with which they checked tokens, by their IDs.
        cluster_cas: the fingerprints of the CAs of Kubernetes on their hosts.
    """

    config: EncryptionConfig | None = None
    secrets: Mapping[str, str] = field(default_factory=dict, repr=False)
    config_paths: frozenset[str] = frozenset()
    token_keys: Mapping[str, bytes] = field(default_factory=dict, repr=False)
    cluster_cas: frozenset[str] = frozenset()


def saved_keys(files: Mapping[str, Mapping[str, bytes]], paths: Layout) -> SavedKeys:
    """Return the keys in the files of a backup, which are given by host and path. What cannot be read is skipped.

    The saved manifests only select files of the backup. They never decide about a path or a flag on a host.
    """
    servers = list(_saved_servers(files, paths))
    configs = []
    secrets: dict[str, str] = {}
    for server in servers:
        with suppress(ValueError):
            config, its_secrets = server.read_config()
            configs.append(config)
            secrets |= its_secrets
    usable: dict[str, tuple[EncryptionKey, ...]] = {}
    for config in configs:
        for name, keys in config.items():
            copyable = [key for key in keys if is_usable(key, secrets.get(key.fingerprint, ""))]
            usable[name] = tuple(dict.fromkeys((*usable.get(name, ()), *copyable)))
    return SavedKeys(
        usable if configs else None,
        secrets,
        frozenset(server.server.encryption_config for server in servers) - {""},
        {name: pem for server in servers for name, pem in server.token_keys.items()},
        frozenset[str]().union(*(ca_fingerprints(server.contents.get(paths.ca, b"")) for server in servers)),
    )


def ca_fingerprints(pem: bytes) -> frozenset[str]:
    """Return the fingerprints of the certificates in a file; none if it is missing or cannot be read."""
    with suppress(PkiError):
        return fingerprints(pem)
    return frozenset()


def _saved_servers(files: Mapping[str, Mapping[str, bytes]], paths: Layout) -> Iterator[KeyFiles]:
    for contents in files.values():
        manifest = contents.get(paths.apiserver_manifest, b"").decode(errors="replace")
        with suppress(ValueError):
            parse_apiserver(manifest)
            yield KeyFiles(paths, manifest, contents)
