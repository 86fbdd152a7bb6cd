"""Adds up keys by resource and namespace, in memory that does not grow with their number."""

from collections import Counter
from collections.abc import Container, Iterable
from heapq import heappush, heappushpop
from typing import Any

from nornir_etcd.etcd.encryption_counts import SECRETS, EncryptionTally
from nornir_etcd.etcd.keys import HELM, TOP, Place, StoredKey, key_text, place_of
from nornir_etcd.etcd.prefixes import DEFAULT_PREFIXES, Prefixes
from nornir_etcd.etcd.resources import kubectl_name
from nornir_etcd.report.usage.model import OTHER, KeyUsage, ResourceUsage, Share, UsageReport

RESOURCES = 50
NAMESPACES = 20
KEYS = 20
"""How many are listed."""
MOST_NAMESPACES = 10_000
"""Namespaces whose sums over all resources are exact: as many as Kubernetes supports."""
_BEFORE_PREFIX = "\0"
"""In the name of a group: the same resource under two prefixes belongs to two clusters. No `key_text` has it."""


class _Sum:
    """The sums of some keys, and of the largest groups among them."""

    __slots__ = ("busiest", "former_revisions", "former_size", "groups", "key_count", "size")

    def __init__(self) -> None:
        self.key_count = self.size = self.former_revisions = self.former_size = 0
        self.busiest: StoredKey = (b"", 0, 0, 0, "")
        self.groups: dict[str, _Sum] = {}

    def add(self, other: "_Sum") -> None:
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

    def group(self, name: str, most: int) -> "_Sum":
        """Return a group. To make room for it, small ones are merged: sorted keys do not return to them."""
        if name not in self.groups:
            if len(self.groups) > 2 * most:
                self.largest(most, spared=("", TOP))  # keys in no folder stand between the folders
            self.groups[name] = _Sum()
        return self.groups[name]

    def largest(self, most: int, spared: Container[str] = ()) -> list[tuple[str, "_Sum"]]:
        """Merge all but the largest and the spared groups into one, and return what is left."""
        rest = self.groups.pop(OTHER, _Sum())
        ranked = sorted(self.groups.items(), key=lambda pair: (-pair[1].size - pair[1].former_size, pair[0]))
        self.groups = dict(ranked[:most])
        for name, group in ranked[most:]:
            if name in spared:
                self.groups[name] = group
            else:
                rest.add(group)
        if rest.size or rest.former_size:
            self.groups[OTHER] = rest
        return list(self.groups.items())

    def fields(self, name: str) -> dict[str, Any]:
        sums = ("key_count", "size", "former_revisions", "former_size")
        return {"name": name} | {field: getattr(self, field) for field in sums}

    def shares(self, most: int) -> list[Share]:
        return [Share(**group.fields(name)) for name, group in self.largest(most)]


class Tally:
    """Counts keys.

    Args:
        keys: each key once, sorted by name.
        prefixes: it must know the prefix of a key when that is yielded. By default, the usual ones.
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
        place = place_of(b"")
        sums = _Sum()
        helm = None
        prefix = b""
        least_size = 0
        least_revisions = 1
        for stored in keys:
            key, size, revisions, _, header = stored
            if (its_folder := key[: key.rfind(b"/") + 1]) != folder:
                self._add(prefix, place, sums)
                folder = its_folder
                prefix = self._prefixes.of(folder)
                place = place_of(key, prefix)
                sums = _Sum()
                helm = folder + HELM if place.resource == SECRETS else None
                self._encryption.enter(prefix, place)
            sums.count(stored)
            if size and header is not None:
                self._encryption.count(key, header)
            if helm and key.startswith(helm):
                self._helm.count(stored)
            if size > least_size:
                least_size = _rank(self._largest, size, stored) or least_size
            if revisions > least_revisions:
                least_revisions = _rank(self._most_revised, revisions, stored) or least_revisions
        self._add(prefix, place, sums)

    def _add(self, prefix: bytes, place: Place, sums: _Sum) -> None:
        """Add the keys of a folder."""
        if not sums.size and not sums.former_size:
            return
        name = f"{place.resource}{_BEFORE_PREFIX}{prefix.hex()}" if place.is_kubernetes else place.resource
        resource = self._total.group(name, RESOURCES)
        for group in (self._total, resource, resource.group(place.namespace, NAMESPACES)):
            group.add(sums)
        if place.is_kubernetes and place.namespace:
            self._namespaces.group(place.namespace, MOST_NAMESPACES).add(sums)

    def report(self, **source: Any) -> UsageReport:
        """Return the report, without advice.

        Args:
            source: the fields of the report that describe what was read.
        """
        groups = self._total.largest(RESOURCES)
        names = self._names([group for group, _ in groups])
        resources = [
            ResourceUsage(
                **sums.fields("") | names[group],
                namespaces=sums.shares(NAMESPACES),
                busiest=_key_usage(sums.busiest) if sums.former_size else None,
            )
            for group, sums in groups
        ]
        return UsageReport(
            total=Share(**self._total.fields("all")),
            helm=Share(**self._helm.fields("Helm")),
            resources=resources,
            namespaces=self._namespaces.shares(NAMESPACES),
            largest=_ranked(self._largest),
            most_revised=_ranked(self._most_revised),
            encryption=list(self._encryption.rows()),
            **source,
        )

    def _names(self, groups: list[str]) -> dict[str, dict[str, str]]:
        """Return the fields that name each group. A name has its prefix if the database serves several clusters."""
        parts = {group: group.partition(_BEFORE_PREFIX)[::2] for group in groups}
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


def _rank(heap: list[tuple[int, StoredKey]], figure: int, stored: StoredKey) -> int:
    """Put a key among the first, and return the figure that the next one must exceed; 0 while there is room."""
    (heappush if len(heap) < KEYS else heappushpop)(heap, (figure, stored))
    return heap[0][0] if len(heap) == KEYS else 0


def _ranked(heap: list[tuple[int, StoredKey]]) -> list[KeyUsage]:
    return [_key_usage(stored) for _, stored in sorted(heap, key=lambda entry: (-entry[0], entry[1]))]


def _key_usage(stored: StoredKey) -> KeyUsage:
    key, size, revisions, former_size, _ = stored
    return KeyUsage(key=key_text(key), size=size, revisions=revisions, former_size=former_size)
