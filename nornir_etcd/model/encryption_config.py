"""Parses an API server's EncryptionConfiguration. Fingerprints stand in for the secret keys.

The rules are those of getTransformerOverridesAndKMSProbes and transformerFromOverrides in k8s.io/apiserver
(pkg/server/options/encryptionconfig/config.go).
"""

import hashlib
import re
from collections.abc import Callable, Iterator, Mapping, Sequence
from itertools import islice
from typing import Any, NamedTuple

import yaml

from nornir_etcd.etcd.encryption import ENCRYPTED, IDENTITY, KMS, Encryption, encryption_of
from nornir_etcd.etcd.keys import key_text
from nornir_etcd.util.yaml_text import YAML_ERRORS

MAX_BYTES = 256 * 1024
MAX_KEYS = 20_000
"""The maximum number of keys for all resources together. With YAML aliases, a small file could name billions."""
_MAX_MERGES = 20
_PROVIDERS_WITH_KEYS = ("aescbc", "aesgcm", "secretbox")
_FIELDS = ("resources", "providers", "keys", "name", "secret", IDENTITY, KMS, *_PROVIDERS_WITH_KEYS)


class _Loader(yaml.BaseLoader):
    """A YAML loader that keeps every scalar as a string, so that a key named 2024-01-01 does not become a date."""

    def construct_mapping(self, node: yaml.MappingNode, deep: bool = False) -> dict[Any, Any]:
        """Build a mapping with its `<<` merges. Only known fields are merged, so merges cannot exhaust the memory."""
        mapping = super().construct_mapping(node, deep)
        merged = mapping.pop("<<", [])
        for source in merged[:_MAX_MERGES] if isinstance(merged, list) else [merged]:
            mapping = {field: source[field] for field in _FIELDS if field in source.keys()} | mapping  # noqa: SIM118 - only a mapping has keys
        return mapping


class EncryptionKey(NamedTuple):
    """An encryption key in an EncryptionConfiguration, without its secret.

    Attributes:
        provider: the provider, such as aescbc, as in `Encryption`.
        name: the key's full name; empty for plain text.
        fingerprint: a value that is equal for equal secrets within one reading of the hosts; empty for plain text and
            KMS.
    """

    provider: str = IDENTITY
    name: str = ""
    fingerprint: str = ""

    @property
    def header(self) -> bytes:
        """The prefix of the values that this key has encrypted. It does not apply to plain text and KMS."""
        return ENCRYPTED + f"{self.provider}:v1:{self.name}:".encode(errors="replace")

    @property
    def encryption(self) -> Encryption:
        """The provider and key name under which the encryption statistics count this key's values."""
        return Encryption() if self.provider == IDENTITY else encryption_of(self.header)

    @property
    def label(self) -> str:
        """The key's name in messages, such as "the aescbc key key1"."""
        return key_label(Encryption(self.provider, key_text(self.name.encode(errors="replace"))))


EncryptionConfig = Mapping[str, tuple[EncryptionKey, ...]]
"""The keys by resource or wildcard, such as `secrets`, `deployments.apps`, `*` (the core group), `*.apps` or `*.*`."""


def key_label(encryption: Encryption) -> str:
    """Return the name of an encryption key in messages, such as "the aescbc key key1"."""
    if encryption.provider == IDENTITY:
        return "the provider identity"
    if encryption.provider == KMS:
        return f"the KMS plugin {encryption.key}"
    return f"the {encryption.provider} key {encryption.key}".rstrip()


def keys_for(config: EncryptionConfig, resource: str) -> tuple[EncryptionKey, ...]:
    """Return the keys that decrypt a resource, given with its group. The first key also encrypts new values."""
    return config.get(entry_for(config, resource)) or (EncryptionKey(),)


def entry_for(config: EncryptionConfig, resource: str) -> str:
    """Return the name or wildcard under which a configuration has the keys of a resource; empty if it has none."""
    group = resource.partition(".")[2]
    return next((name for name in (resource, f"*.{group}".rstrip("."), "*.*") if config.get(name)), "")


def parse_config(outline: str, fingerprints: Sequence[str]) -> EncryptionConfig:
    """Parse an EncryptionConfiguration into the keys of each resource.

    Args:
        outline: the file's YAML or JSON, in which each secret is replaced by an index into `fingerprints`.
        fingerprints: the fingerprints of the secrets.

    Raises:
        ValueError: the text is no EncryptionConfiguration, or has too many keys. The message never quotes the file.
    """
    return _parse(outline, lambda index: fingerprints[int(index)])


def parse_config_file(text: str) -> tuple[EncryptionConfig, dict[str, str]]:
    """Parse a file that has its secrets, like `parse_config`. Also return the secrets by fingerprint."""
    secrets = {}

    def fingerprint(secret: str) -> str:
        digest = hashlib.sha256(re.sub(r"[\s=]", "", secret).encode(errors="replace")).hexdigest()
        secrets[digest] = secret
        return digest

    if len(text) > MAX_BYTES:
        raise ValueError(f"it has more than the limit of {MAX_BYTES // 1024} KiB")
    return _parse(text, fingerprint), secrets


def _parse(text: str, fingerprint: Callable[[str], str]) -> EncryptionConfig:
    try:
        # JSON may have tabs. Like the API server, this reads only the first document.
        document = next(yaml.load_all(text.expandtabs(1), Loader=_Loader), None)
        pairs = list(islice(_resources_and_keys(document, fingerprint), MAX_KEYS + 1))
    except YAML_ERRORS:
        raise ValueError("it is not an EncryptionConfiguration") from None
    if len(pairs) > MAX_KEYS:
        raise ValueError(f"its resources have more than the limit of {MAX_KEYS:,} keys together")
    config: dict[str, list[EncryptionKey]] = {}
    for resource, key in pairs:
        config.setdefault(resource, []).append(key)
    return {resource: tuple(keys) for resource, keys in config.items()}


def _resources_and_keys(document: Any, fingerprint: Callable[[str], str]) -> Iterator[tuple[str, EncryptionKey]]:
    for entry in _require_list(document["resources"]):
        for resource in _require_list(entry["resources"]):
            for provider in _require_list(entry["providers"]):
                yield from ((resource.rstrip("."), key) for key in _keys(provider, fingerprint))


def _require_string(value: Any) -> str:
    """Return `value` if it is a string, or raise TypeError. `str()` of a collection would expand all its aliases."""
    if not isinstance(value, str):
        raise TypeError
    return value


def _require_list(value: Any) -> list[Any]:
    if not isinstance(value, list) or not value:
        raise TypeError
    return value


def _keys(provider: Any, fingerprint: Callable[[str], str]) -> Iterator[EncryptionKey]:
    ((kind, options),) = ((kind, options) for kind, options in provider.items() if isinstance(options, dict))
    if kind == IDENTITY:
        yield EncryptionKey()
    elif kind == KMS:
        yield EncryptionKey(KMS, _require_string(options["name"]))
    elif kind in _PROVIDERS_WITH_KEYS:
        yield from (
            EncryptionKey(kind, _require_string(key["name"]), fingerprint(_require_string(key["secret"])))
            for key in _require_list(options["keys"])
        )
    else:
        raise LookupError
