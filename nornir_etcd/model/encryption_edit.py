"""Adds keys to an API server's EncryptionConfiguration. All that the file has stays, with its comments."""

import base64
import re
from collections.abc import Mapping, Sequence

import yaml

from nornir_etcd.etcd.encryption import IDENTITY
from nornir_etcd.model.encryption_config import EncryptionConfig, EncryptionKey, parse_config_file
from nornir_etcd.util import yaml_text, yaml_writer

_KIND = {"apiVersion": "apiserver.config.k8s.io/v1", "kind": "EncryptionConfiguration"}
_SECRET_BYTES = {"aescbc": (16, 24, 32), "aesgcm": (16, 24, 32), "secretbox": (32,)}
_NAME = r"[ -~]{1,200}"


def is_usable(key: EncryptionKey, secret: str) -> bool:
    """Whether an API server starts with a key. A backup may have any text in its place."""
    if key.provider == IDENTITY:
        return True
    try:
        size = len(base64.b64decode(re.sub("[\r\n]", "", secret), validate=True))
    except ValueError:
        return False
    return size in _SECRET_BYTES.get(key.provider, ()) and bool(re.fullmatch(_NAME, key.name))


def with_keys(text: str, keys: EncryptionConfig, secrets: Mapping[str, str]) -> str:
    """Return a configuration that has these keys behind its own. Keys that it has already are not repeated.

    Args:
        text: the file's YAML or JSON; empty if there is no file.
        keys: the keys to add, by resource or wildcard.
        secrets: the secret of each key, by its fingerprint.

    Raises:
        ValueError: the file cannot be edited. The message never quotes the file.
    """
    present = parse_config_file(text)[0] if text else {}
    missing = {name: [key for key in added if key not in present.get(name, ())] for name, added in keys.items()}
    # An API server refuses a resource that comes after a wildcard which covers it.
    names = sorted(filter(missing.get, missing), key=lambda name: (name == "*.*", name.startswith("*")))
    try:
        for name in names:
            providers = [_provider(key, secrets) for key in missing[name]]
            if name in present:
                text = _with_providers(text, name, providers)
            else:
                text = _with_entry(text, {"resources": ["*." if name == "*" else name], "providers": providers})
        edited = parse_config_file(text)[0]
    except yaml_text.YAML_ERRORS:
        raise ValueError("it has aliases, several documents, or another form that cannot be edited") from None
    is_complete = all(set(added) <= set(edited.get(name, ())) for name, added in keys.items())
    if not is_complete or any(edited.get(name, ())[: len(own)] != own for name, own in present.items()):
        raise ValueError("an edit would also change its other keys")
    return text


def _provider(key: EncryptionKey, secrets: Mapping[str, str]) -> dict[str, object]:
    """Return a provider for one key. Only in separate providers may two keys have the same name."""
    if key.provider == IDENTITY:
        return {IDENTITY: {}}
    return {key.provider: {"keys": [{"name": key.name, "secret": secrets[key.fingerprint]}]}}


def _with_providers(text: str, name: str, providers: Sequence[dict[str, object]]) -> str:
    """Return the text with providers at the end of the last entry for a resource, unless that entry has them.

    An entry may be for several resources.
    """
    for provider in providers:
        entries = [(entry, yaml_text.untyped_content(entry)) for entry in _entries(text).value]
        entry, content = [pair for pair in entries if name in (item.rstrip(".") for item in pair[1]["resources"])][-1]
        if provider not in content["providers"]:
            text = yaml_text.apply_edits(text, [yaml_text.append_mapping(text, _list(entry, "providers"), provider)])
    return text


def _with_entry(text: str, entry: dict[str, object]) -> str:
    if not text:
        return yaml_writer.document({**_KIND, "resources": [entry]})
    return yaml_text.apply_edits(text, [yaml_text.append_mapping(text, _entries(text), entry)])


def _entries(text: str) -> yaml.SequenceNode:
    return _list(yaml_text.compose(text.expandtabs(1)), "resources")  # JSON may have tabs. All positions stay.


def _list(mapping: yaml.Node, key: str) -> yaml.SequenceNode:
    pair = yaml_text.mapping_entry(mapping, key)
    if pair is None or not isinstance(pair[1], yaml.SequenceNode):
        raise TypeError
    return pair[1]
