"""Adds up keys by resource and namespace, in memory that does not grow with their number."""

from collections import Counter
from collections.abc import Container, Iterable
from heapq import heappush, heappushpop
from typing import Any

from nornir_etcd.etcd.encryption_counts import SECRETS, EncryptionTally
from nornir_etcd.etcd.keys import HELM_SECRET_PREFIX, TOP_LEVEL, KeyLocation, StoredKey, key_text, locate_key
from nornir_etcd.etcd.prefixes import DEFAULT_PREFIXES, Prefixes
from nornir_etcd.etcd.resources import kubectl_name
from nornir_etcd.report.usage.model import OTHER, KeyUsage, ResourceUsage, Share, UsageReport

MAX_LISTED_RESOURCES = 50
MAX_LISTED_NAMESPACES = 20
MAX_LISTED_KEYS = 20
"""The numbers of resources, namespaces and keys that a report lists."""
MAX_EXACT_NAMESPACES = 10_000
"""The number of namespaces up to which their totals are exact. Kubernetes supports this many."""
_PREFIX_SEPARATOR = "\0"
"""The separator between resource and etcd prefix in a group's name. `key_text` never returns this character.

The name needs the prefix, because the same resource under two prefixes belongs to two Kubernetes clusters.
"""


class _Sum:
    """The running totals of a set of keys, with the totals of its largest subgroups."""

    __slots__ = ("busiest", "former_revisions", "former_size", "groups", "key_count", "size")

    def __init__(self) -> None:
        self.key_count = self.size = self.former_revisions = self.former_size = 0
        self.busiest: StoredKey = (b"", 0, 0, 0, "")
        self.groups: dict[str, _Sum] = {}

    def add(self, other: _Sum) -> None:
        self.key_count += other.key_count
        self.size += other.size
        self.former_revisions += other.former_revisions
        self.former_size += other.former_size
        if other.busiest[3] > self.busiest[3]:
            self.busiest = other.busiest

    def count(self, stored: StoredKey) -> None:
        _, size, revisions, former_size, _ = stored
        self.key_count += size > 0
        self.size += size
        if former_size:
            self.former_revisions += revisions - (size > 0)
            self.former_size += former_size
            if former_size > self.busiest[3]:
                self.busiest = stored

    def group(self, name: str, limit: int) -> _Sum:
        """Return the subgroup with this name, and create it if needed.

        To limit memory, small subgroups are merged first. Keys arrive sorted, so a finished subgroup stays complete.
        """
        if name not in self.groups:
            if len(self.groups) > 2 * limit:
                # These two groups are never finished: keys in no folder are sorted between the folders.
                self.keep_largest(limit, spared=("", TOP_LEVEL))
            self.groups[name] = _Sum()
        return self.groups[name]

    def keep_largest(self, limit: int, spared: Container[str] = ()) -> list[tuple[str, _Sum]]:
        """Merge all subgroups but the `limit` largest and the `spared` into "(other)", and return the subgroups."""
        merged = self.groups.pop(OTHER, _Sum())
        ranked = sorted(self.groups.items(), key=lambda pair: (-pair[1].size - pair[1].former_size, pair[0]))
        self.groups = dict(ranked[:limit])
        for name, group in ranked[limit:]:
            if name in spared:
                self.groups[name] = group
            else:
                merged.add(group)
        if merged.size or merged.former_size:
            self.groups[OTHER] = merged
        return list(self.groups.items())

    def fields(self, name: str) -> dict[str, Any]:
        sums = ("key_count", "size", "former_revisions", "former_size")
        return {"name": name} | {field: getattr(self, field) for field in sums}

    def shares(self, limit: int) -> list[Share]:
        return [Share(**group.fields(name)) for name, group in self.keep_largest(limit)]


class UsageTally:
    """Adds up the keys of a database by resource and namespace, and finds the largest and most revised keys.

    Args:
        keys: each key once, sorted by name.
        prefixes: the etcd prefixes of the API servers; by default, the usual prefixes. A key's prefix must be known by
            the time that `keys` yields the key.
    """

    def __init__(self, keys: Iterable[StoredKey], prefixes: Prefixes | None = None) -> None:
        self._prefixes = prefixes or Prefixes()
        self._encryption = EncryptionTally(self._prefixes)
        self._total = _Sum()
        self._namespaces = _Sum()
        self._helm = _Sum()
        self._largest: list[tuple[int, StoredKey]] = []
        self._most_revised: list[tuple[int, StoredKey]] = []
        folder = None
        place = locate_key(b"")
        sums = _Sum()
        helm = None
        prefix = b""
        size_to_beat = 0
        revisions_to_beat = 1
        for stored in keys:
            key, size, revisions, _, header = stored
            if (key_folder := key[: key.rfind(b"/") + 1]) != folder:
                self._add_folder(prefix, place, sums)
                folder = key_folder
                prefix = self._prefixes.prefix_of(folder)
                place = locate_key(key, prefix)
                sums = _Sum()
                helm = folder + HELM_SECRET_PREFIX if place.resource == SECRETS else None
                self._encryption.enter_folder(prefix, place)
            sums.count(stored)
            if size and header is not None:
                self._encryption.count(key, header)
            if helm and key.startswith(helm):
                self._helm.count(stored)
            if size > size_to_beat:
                size_to_beat = _push_top_key(self._largest, size, stored) or size_to_beat
            if revisions > revisions_to_beat:
                revisions_to_beat = _push_top_key(self._most_revised, revisions, stored) or revisions_to_beat
        self._add_folder(prefix, place, sums)

    def _add_folder(self, prefix: bytes, place: KeyLocation, sums: _Sum) -> None:
        """Add the totals of one folder of keys to its resource, its namespace and the grand total."""
        if not sums.size and not sums.former_size:
            return
        name = f"{place.resource}{_PREFIX_SEPARATOR}{prefix.hex()}" if place.is_kubernetes else place.resource
        resource = self._total.group(name, MAX_LISTED_RESOURCES)
        for group in (self._total, resource, resource.group(place.namespace, MAX_LISTED_NAMESPACES)):
            group.add(sums)
        if place.is_kubernetes and place.namespace:
            self._namespaces.group(place.namespace, MAX_EXACT_NAMESPACES).add(sums)

    def report(self, **source: Any) -> UsageReport:
        """Return the totals as a usage report, without advice.

        Args:
            source: the fields of the report that describe what was read.
        """
        groups = self._total.keep_largest(MAX_LISTED_RESOURCES)
        names = self._name_fields([group for group, _ in groups])
        resources = [
            ResourceUsage(
                **dict[str, Any](sums.fields("") | names[group]),
                namespaces=sums.shares(MAX_LISTED_NAMESPACES),
                busiest=_key_usage(sums.busiest) if sums.former_size else None,
            )
            for group, sums in groups
        ]
        return UsageReport(
            total=Share(**self._total.fields("all")),
            helm=Share(**self._helm.fields("Helm")),
            resources=resources,
            namespaces=self._namespaces.shares(MAX_LISTED_NAMESPACES),
            largest=_top_keys(self._largest),
            most_revised=_top_keys(self._most_revised),
            encryption=list(self._encryption.rows()),
            **source,
        )

    def _name_fields(self, groups: list[str]) -> dict[str, dict[str, str]]:
        """Return the fields `name`, `prefix` and `kubectl_name` for each resource group.

        A name includes its etcd prefix if the database serves several Kubernetes clusters.
        """
        parts = {group: group.partition(_PREFIX_SEPARATOR)[::2] for group in groups}
        prefixes = {bytes.fromhex(prefix) for _, prefix in parts.values() if prefix}
        uses = Counter(resource for resource, _ in parts.values())
        names = {}
        for group, (resource, hexadecimal) in parts.items():
            prefix = bytes.fromhex(hexadecimal)
            flag = key_text(prefix[:-1] or prefix)
            is_plain = (
                len(prefixes) == 1
                or not prefix
                or prefix == DEFAULT_PREFIXES[0]
                or (prefix in DEFAULT_PREFIXES and uses[resource] == 1)
            )
            names[group] = {
                "name": resource if is_plain else f"{resource} in {flag}",
                "prefix": flag,
                "kubectl_name": kubectl_name(prefix, resource) if self._prefixes.is_certain(prefix) else "",
            }
        return names


def _push_top_key(heap: list[tuple[int, StoredKey]], figure: int, stored: StoredKey) -> int:
    """Push a key onto a heap of the top keys. Return the figure that the next key must exceed, or 0 if any fits."""
    (heappush if len(heap) < MAX_LISTED_KEYS else heappushpop)(heap, (figure, stored))
    return heap[0][0] if len(heap) == MAX_LISTED_KEYS else 0


def _top_keys(heap: list[tuple[int, StoredKey]]) -> list[KeyUsage]:
    return [_key_usage(stored) for _, stored in sorted(heap, key=lambda entry: (-entry[0], entry[1]))]


def _key_usage(stored: StoredKey) -> KeyUsage:
    key, size, revisions, former_size, _ = stored
    return KeyUsage(key=key_text(key), size=size, revisions=revisions, former_size=former_size)
