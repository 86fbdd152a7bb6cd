"""Decides which encryption keys of a backup the API servers need, and which values would stay unreadable.

The API servers restart after a restore, so their configuration files count, not the keys that they have loaded.
"""

import re
from collections import Counter
from collections.abc import Iterator, Mapping, Sequence

from nornir_etcd.etcd.encryption import IDENTITY, KMS, Encryption
from nornir_etcd.etcd.encryption_counts import OTHER, SECRETS, EncryptionCount
from nornir_etcd.etcd.groups import qualified_resource
from nornir_etcd.model.apiserver import mounts_at_same_path
from nornir_etcd.model.encryption import ServerKeys, StoredValue
from nornir_etcd.model.encryption_config import EncryptionConfig, EncryptionKey, entry_for, key_label, keys_for
from nornir_etcd.model.fault import Fault
from nornir_etcd.model.key_files import KeyFiles, SavedKeys
from nornir_etcd.plan.data.key_additions import CONFIG_FLAG, KeyAdditions, edited_files
from nornir_etcd.unknown import Unknown

MAX_NAMED_RESOURCES = 3
"""The number of resources that a message lists. With `*.*`, one key encrypts dozens of resources."""
PLAIN = EncryptionKey()
_RESOURCE = r"[a-z*][a-z0-9.*-]{0,252}"


def encryption_additions(
    counts: Sequence[EncryptionCount], server: ServerKeys, files: KeyFiles | None, saved: SavedKeys
) -> KeyAdditions | Fault:
    """Return the encryption keys that an API server lacks for the data and can get, or why it cannot get them."""
    if files is None or isinstance(server.config, Unknown):
        return KeyAdditions()
    keys = _missing_keys(counts, server, server.config, saved.config)
    if not keys:
        return KeyAdditions()
    path = files.config_path
    additions = KeyAdditions(path, keys, sets_flag=not files.server.encryption_config)
    if key := _aescbc_namesake(server.config, keys):
        problem = f"{path} on {server.host} has another aescbc key with the name of {key.label}"
        return Fault(problem, f"on {server.host}, rename that key in {path}, and do not restart the API server")
    if additions.sets_flag and not mounts_at_same_path(files.server, path):
        problem = f"the API server on {server.host} has no encryption configuration, and does not mount {path}"
        steps = f"give it --{CONFIG_FLAG} with a file that it mounts, and that has the provider identity for secrets"
        return Fault(problem, f"on {server.host}, {steps}")
    try:
        edited_files(files, additions, saved)
    except ValueError as error:
        problem = f"keys cannot be added to {path} on {server.host}: {error}"
        return Fault(problem, f"on {server.host}, write that file as one YAML document without aliases")
    return additions


def _missing_keys(
    counts: Sequence[EncryptionCount], server: ServerKeys, config: EncryptionConfig, saved: EncryptionConfig | None
) -> EncryptionConfig:
    """Return the keys to add by resource or wildcard. Keys that no value needs are left out: they may be retired."""
    needed: dict[str, list[EncryptionKey]] = {}
    for row in counts:
        resource = qualified_resource(row.resource)
        if not server.serves(StoredValue.of(row)):
            continue
        candidates = dict.fromkeys((*keys_for(saved or {}, resource), PLAIN))
        keys = [key for key in candidates if key.encryption == Encryption(row.provider, row.key)]
        name = entry_for(config, resource) or entry_for(saved or {}, resource)
        if re.fullmatch(_RESOURCE, name):
            needed.setdefault(name, []).extend(key for key in keys if key not in server.keys(resource))
    # Plain values of other resources than Secrets are not counted, so only the backup's configuration shows them.
    for name, own in config.items() if saved is not None else ():
        if name != SECRETS and PLAIN not in own and not entry_for(saved or {}, name):
            needed.setdefault(name, []).append(PLAIN)
    missing = {}
    for name, keys in needed.items():
        # A new entry keeps the backup's order, so that new values are encrypted as they were before.
        order = dict.fromkeys((*(saved or {}).get(name, ()), PLAIN))
        new_entry = tuple(key for key in order if key in {*keys, PLAIN})
        if keys:
            missing[name] = tuple(dict.fromkeys(keys)) if name in config else new_entry
    return missing


def _aescbc_namesake(config: EncryptionConfig, keys: EncryptionConfig) -> EncryptionKey | None:
    """Return a key that is of no use behind the API server's own, because an aescbc key there has the same name.

    An API server tries the next key of a name only after an error. aescbc checks nothing but the padding, so the wrong
    key decrypts about one value in 256 to garbage.
    """
    pairs = ((key, own) for name, added in keys.items() for key in added for own in config.get(name, ()))
    return next((key for key, own in pairs if key.provider == "aescbc" and key.header == own.header), None)


def unreadable_values(
    counts: Sequence[EncryptionCount],
    servers: Sequence[ServerKeys],
    saved: SavedKeys,
    planned: Mapping[str, KeyAdditions | Fault],
) -> Iterator[Fault]:
    """Yield the values that API servers certainly could not read, even with the keys that are `planned` by host."""
    lost: dict[tuple[Encryption, tuple[str, ...]], Counter[str]] = {}
    for row in counts:
        if hosts := tuple(server.host for server in servers if _lacks_key(server, row, saved, planned[server.host])):
            lost.setdefault((Encryption(row.provider, row.key), hosts), Counter())[row.resource] += row.count
    for (encryption, hosts), resources in lost.items():
        lack = f"the API server on {', '.join(hosts)} lacks {key_label(encryption)}"
        problem = f"unreadable after the restore: {_values_text(resources)}, because {lack}"
        obstacles = [fault for host in hosts if isinstance(fault := planned[host], Fault)]
        if obstacles:
            causes = ", and ".join(fault.problem for fault in obstacles)
            yield Fault(f"{problem}, and {causes}", "; ".join(fault.remedy for fault in obstacles))
        else:
            yield Fault(f"{problem}, which the backup does not supply", _key_remedy(encryption, hosts))


def _key_remedy(encryption: Encryption, hosts: Sequence[str]) -> str:
    place = f"the file of the API server's --{CONFIG_FLAG}"
    missing = "if that flag is missing, create the file in a folder that the API server mounts, and add the flag"
    by_hand = f"on {', '.join(hosts)}, add {key_label(encryption)} as the last provider to {place} ({missing})"
    if encryption.provider == KMS:
        return by_hand
    return f"use a backup that has the API servers' files, with its private key, or {by_hand}"


def _lacks_key(server: ServerKeys, row: EncryptionCount, saved: SavedKeys, planned: KeyAdditions | Fault) -> bool:
    value = StoredValue.of(row)
    resource = qualified_resource(row.resource)
    if isinstance(server.config, Unknown) or not server.serves(value):
        return False
    added = {} if isinstance(planned, Fault) else planned.encryption_keys
    config = {name: (*server.config.get(name, ()), *added.get(name, ())) for name in (*server.config, *added)}
    keys = keys_for(config, resource)
    if row.provider == KMS:  # A plugin's name says too little about the keys that it has.
        return all(key.provider != KMS for key in keys)
    # If the backup has the key, its secret is compared. Otherwise, only the name is known.
    exact = {key for key in keys_for(saved.config or {}, resource) if key.encryption == value.encryption}
    return not exact <= set(keys) or all(key.encryption != value.encryption for key in keys)


def unchecked_values(counts: Sequence[EncryptionCount], servers: Sequence[ServerKeys]) -> Iterator[str]:
    """Yield a warning for each needed encryption key of which it is unknown whether the API servers have it."""
    unchecked: dict[Encryption, Counter[str]] = {}
    for row in counts:
        resource = qualified_resource(row.resource)
        storing = [server for server in servers if server.prefix == row.prefix and server.stores(resource)]
        is_checked = storing and all(_is_checked(StoredValue.of(row), server) for server in storing)
        if row.provider not in {IDENTITY, OTHER} and not is_checked:
            unchecked.setdefault(Encryption(row.provider, row.key), Counter())[row.resource] += row.count
    for encryption, resources in unchecked.items():
        yield f"the API servers need {key_label(encryption)} for {_values_text(resources)}, which was not checked"


def _is_checked(value: StoredValue, server: ServerKeys) -> bool:
    """Whether the API server's file names the key or KMS plugin of a value, or else `_lacks_key` is certain."""
    if isinstance(server.config, Unknown):
        return False
    names = {key.encryption for keys in server.config.values() for key in keys}
    has_other_plugin = value.encryption.provider == KMS and any(name.provider == KMS for name in names)
    return value.encryption in names or (server.serves(value) and not has_other_plugin)


def _values_text(resources: Counter[str]) -> str:
    """Return the numbers of values, such as `secrets (12), configmaps (3)`."""
    texts = [f"{resource} ({count:,})" for resource, count in resources.items()]
    more = len(texts) - MAX_NAMED_RESOURCES
    if more <= 1:
        return ", ".join(texts)
    return f"{', '.join(texts[:MAX_NAMED_RESOURCES])} and {more} more resources"
