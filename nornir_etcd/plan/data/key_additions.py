"""The keys that a restore adds to an API server, and the files that have them afterwards."""

from collections.abc import Iterator
from types import MappingProxyType
from typing import NamedTuple

from nornir_etcd.deployment.files.pod_edit import edited_manifest
from nornir_etcd.model.encryption_config import EncryptionConfig
from nornir_etcd.model.encryption_edit import with_keys
from nornir_etcd.model.key_files import KeyFiles, SavedKeys

CONFIG_FLAG = "encryption-provider-config"
SHOWN_ID_CHARACTERS = 16
"""How much of a token key's ID is shown."""


class KeyAdditions(NamedTuple):
    """The keys to add on one host. It has no secrets.

    Attributes:
        config_path: the host path of the EncryptionConfiguration.
        encryption_keys: the keys to add to it, by resource or wildcard.
        sets_flag: whether the API server has no EncryptionConfiguration yet, and gets this one.
        token_path: the host path of the file with the public keys for tokens.
        token_ids: the IDs of the keys to add to it.
    """

    config_path: str = ""
    encryption_keys: EncryptionConfig = MappingProxyType({})
    sets_flag: bool = False
    token_path: str = ""
    token_ids: tuple[str, ...] = ()

    @property
    def text(self) -> str:
        """A phrase that names every key, and the file that gets it; empty if there are none."""
        return "; ".join(self._phrases())

    def _phrases(self) -> Iterator[str]:
        if self.token_ids:
            yield f"{token_keys_label(self.token_ids)} to {self.token_path}"
        if self.encryption_keys:
            labels = dict.fromkeys(key.label for keys in self.encryption_keys.values() for key in keys)
            flag = f", which becomes --{CONFIG_FLAG}" if self.sets_flag else ""
            yield f"{' and '.join(labels)} for {', '.join(self.encryption_keys)} to {self.config_path}{flag}"


def token_keys_label(ids: tuple[str, ...]) -> str:
    """Return a phrase such as "the token key 3q2-7wAAAAAAAAAA"."""
    return " and ".join(f"the token key {key_id[:SHOWN_ID_CHARACTERS]}" for key_id in ids)


def edited_files(files: KeyFiles, additions: KeyAdditions, saved: SavedKeys) -> dict[str, bytes]:
    """Return the new content of each file that lacks a key, by path, with the manifest of the stopped API server last.

    Raises:
        ValueError: a file cannot be edited. The message never quotes a key.
    """
    edited = {}
    if missing := [key_id for key_id in additions.token_ids if key_id not in files.token_keys]:
        # kubeadm compares sa.key with the first key in sa.pub, and copies the whole file to a host that joins.
        present = files.contents.get(additions.token_path, b"").rstrip(b"\n")
        edited[additions.token_path] = present + b"\n" + b"".join(saved.token_keys[key_id] for key_id in missing)
    if additions.encryption_keys:
        try:
            text = files.contents.get(additions.config_path, b"").decode()
        except UnicodeDecodeError:
            raise ValueError("it is not UTF-8") from None
        edited[additions.config_path] = with_keys(text, additions.encryption_keys, saved.secrets).encode()
    edited = {path: content for path, content in edited.items() if content != files.contents.get(path)}
    if additions.sets_flag and not files.server.encryption_config:
        manifest = edited_manifest(files.manifest, flags={CONFIG_FLAG: additions.config_path}, annotations={})
        edited[files.paths.apiserver_stopped] = manifest.encode()
    return edited
