"""An API server's EncryptionConfiguration, without its keys.

The rules are those of getTransformerOverridesAndKMSProbes and transformerFromOverrides in k8s.io/apiserver
(pkg/server/options/encryptionconfig/config.go).
"""

from collections.abc import Iterator, Mapping, Sequence
from itertools import islice
from typing import Any, NamedTuple

import yaml

from nornir_etcd.etcd.encryption import ENCRYPTED, IDENTITY, KMS, Encryption, encryption_of
from nornir_etcd.etcd.keys import key_text
from nornir_etcd.util.yaml_text import BROKEN, FewBrackets, OverLimit

MAX_BYTES = 256 * 1024
MOST_KEYS = 20_000
"""Of all resources together. With aliases, a small file can name billions."""
_MOST_MERGES = 20
_WITH_KEYS = ("aescbc", "aesgcm", "secretbox")
_FIELDS = ("resources", "providers", "keys", "name", "secret", IDENTITY, KMS, *_WITH_KEYS)


class _Loader(FewBrackets, yaml.BaseLoader):
    """Keeps a name such as 2024-01-01 as it is written."""

    def construct_mapping(self, node: yaml.MappingNode, deep: bool = False) -> dict[Any, Any]:
        """Add what a mapping merges with `<<`. Only known fields are copied, so that merges cannot fill the memory."""
        mapping = super().construct_mapping(node, deep)
        merged = mapping.pop("<<", [])
        for source in merged[:_MOST_MERGES] if isinstance(merged, list) else [merged]:
            mapping = {field: source[field] for field in _FIELDS if field in source.keys()} | mapping  # noqa: SIM118 - only a mapping has keys
        return mapping


class Key(NamedTuple):
    """A key of a provider.

    Attributes:
        provider: as in `Encryption`.
        name: all of it; empty for plain text.
        fingerprint: equal for equal keys within one reading of the hosts; empty for plain text and KMS.
    """

    provider: str = IDENTITY
    name: str = ""
    fingerprint: str = ""

    @property
    def header(self) -> bytes:
        """How the values begin that it has encrypted; not for plain text and KMS."""
        return ENCRYPTED + f"{self.provider}:v1:{self.name}:".encode(errors="replace")

    @property
    def encryption(self) -> Encryption:
        """What counts of values call it."""
        return Encryption() if self.provider == IDENTITY else encryption_of(self.header)

    @property
    def label(self) -> str:
        """What messages call it."""
        return key_label(Encryption(self.provider, key_text(self.name.encode(errors="replace"))))


EncryptionConfig = Mapping[str, tuple[Key, ...]]
"""The keys by resource or wildcard, such as `secrets`, `deployments.apps`, `*` (the core group), `*.apps` or `*.*`."""


def key_label(encryption: Encryption) -> str:
    """Return what messages call a key."""
    if encryption.provider == IDENTITY:
        return "the provider identity"
    if encryption.provider == KMS:
        return f"the KMS plugin {encryption.key}"
    return f"the {encryption.provider} key {encryption.key}".rstrip()


def keys_for(config: EncryptionConfig, resource: str) -> tuple[Key, ...]:
    """Return the keys with which a resource, given with its group, is read. The first one writes."""
    group = resource.partition(".")[2]
    return config.get(resource) or config.get(f"*.{group}".rstrip(".")) or config.get("*.*") or (Key(),)


def parse_config(outline: str, fingerprints: Sequence[str]) -> EncryptionConfig:
    """Return the content of a file.

    Args:
        outline: its YAML or JSON, in which each secret is replaced by a position in `fingerprints`.
        fingerprints: of the secrets.

    Raises:
        ValueError: it is not an EncryptionConfiguration, or has too many keys. The message quotes nothing of it.
    """
    try:
        # JSON may have tabs.
        document = yaml.load(outline.expandtabs(1), Loader=_Loader)  # noqa: S506 - it only makes texts
        pairs = list(islice(_resources_and_keys(document, fingerprints), MOST_KEYS + 1))
    except OverLimit as error:
        raise ValueError(f"it has {error}") from None
    except BROKEN:
        raise ValueError("it is not an EncryptionConfiguration") from None
    if len(pairs) > MOST_KEYS:
        raise ValueError(f"its resources have more than the limit of {MOST_KEYS:,} keys together")
    config: dict[str, list[Key]] = {}
    for resource, key in pairs:
        config.setdefault(resource, []).append(key)
    return {resource: tuple(keys) for resource, keys in config.items()}


def _resources_and_keys(document: Any, fingerprints: Sequence[str]) -> Iterator[tuple[str, Key]]:
    for entry in _list(document["resources"]):
        for resource in _list(entry["resources"]):
            for provider in _list(entry["providers"]):
                yield from ((resource.rstrip("."), key) for key in _keys(provider, fingerprints))


def _text(value: Any) -> str:
    """Refuse a list or mapping: `str` would write out all that its aliases stand for."""
    if not isinstance(value, str):
        raise TypeError
    return value


def _list(value: Any) -> list[Any]:
    if not isinstance(value, list) or not value:
        raise TypeError
    return value


def _keys(provider: Any, fingerprints: Sequence[str]) -> Iterator[Key]:
    ((kind, options),) = ((kind, options) for kind, options in provider.items() if isinstance(options, dict))
    if kind == IDENTITY:
        yield Key()
    elif kind == KMS:
        yield Key(KMS, _text(options["name"]))
    elif kind in _WITH_KEYS:
        yield from (Key(kind, _text(key["name"]), fingerprints[int(key["secret"])]) for key in _list(options["keys"]))
    else:
        raise LookupError
