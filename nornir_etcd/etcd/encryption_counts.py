"""Counts stored values by their encryption provider and key, in bounded memory.

The counts contain the names of encryption keys, but never key material or values.
"""

from collections import Counter
from dataclasses import dataclass
from typing import Annotated

from pydantic import BaseModel, ConfigDict, Field

from nornir_etcd.etcd.encryption import Encryption, encryption_of
from nornir_etcd.etcd.keys import KeyLocation, key_text
from nornir_etcd.etcd.prefixes import Prefixes

SECRETS = "secrets"
OTHER = "(other)"
MAX_ROWS = 500
"""The maximum number of rows for Secrets, and separately for all other resources together.

Secrets have their own allowance, because hundreds of other resources may come before them in the order of keys.
"""
UNKNOWN = "(unknown)"
"""The provider shown for a value that begins with `k8s:enc:` but names none. No API server can read it."""


class EncryptionCount(BaseModel):
    """The objects of one resource that are stored under one provider and key."""

    model_config = ConfigDict(extra="forbid", frozen=True)

    resource: Annotated[str, Field(description="As kubectl names it, such as secrets")]
    provider: Annotated[str, Field(description="aescbc, aesgcm, secretbox or kms; identity for plain text")]
    key: Annotated[str, Field(description="Name of the key or KMS plugin, up to its first colon; empty for identity")]
    count: Annotated[int, Field(ge=1, description="Objects that exist; their former revisions are not counted")]
    example: Annotated[str, Field(description="The name of one of them in etcd")]
    prefix: Annotated[str, Field(description="The --etcd-prefix of their API servers")] = "/registry"


@dataclass(slots=True)
class _RowCount:
    example: bytes
    count: int = 0


class EncryptionTally:
    """A counter of values by resource, encryption provider and key, which takes etcd's keys in sorted order.

    Encrypted values are always counted. Plain values are counted for Secrets, and for resources that also have
    encrypted values. Values beyond `MAX_ROWS` rows go into one last row, from which nothing can be concluded: its
    resource, provider and key are `OTHER`, and it has no prefix.

    Args:
        prefixes: the API servers' prefixes. A folder's prefix must have been learned before the folder is entered.
    """

    def __init__(self, prefixes: Prefixes) -> None:
        self._prefixes = prefixes
        self._counts_by_resource: dict[tuple[bytes, str], dict[str, _RowCount]] = {}
        self._used_rows: Counter[bool] = Counter()
        self._overflow: _RowCount | None = None
        self._resource = (b"", "")
        self._are_secrets = False
        self._counts_by_header: dict[str, _RowCount] = {}

    def enter_folder(self, prefix: bytes, place: KeyLocation) -> None:
        """Set the folder to which the keys of the next calls of `count` belong.

        Keys are sorted, so the previous resource can be forgotten if it had only plain values and is not Secrets.
        """
        prefix = prefix if place.is_kubernetes else b""
        # Another program may also have a folder named `secrets`.
        self._are_secrets = place.resource == SECRETS and self._prefixes.is_certain(prefix)
        if (prefix, place.resource) != self._resource:
            self._resource = prefix, place.resource
            self._counts_by_header = self._counts_by_resource.get(self._resource, {})

    def count(self, key: bytes, header: str) -> None:
        """Count one key that is not deleted. `header` is the result of `header_of` for its value."""
        row_count = self._counts_by_header.get(header) or self._add_row(key, header)
        row_count.count += 1

    def _add_row(self, key: bytes, header: str) -> _RowCount:
        is_kept = self._resource in self._counts_by_resource
        if header or self._are_secrets or is_kept:
            needed = 1 if is_kept else 1 + len(self._counts_by_header)
            if self._used_rows[self._are_secrets] + needed > MAX_ROWS:
                self._overflow = self._overflow or _RowCount(key)
                return self._overflow
            self._used_rows[self._are_secrets] += needed
            self._counts_by_resource[self._resource] = self._counts_by_header
        return self._counts_by_header.setdefault(header, _RowCount(key))

    def rows(self) -> tuple[EncryptionCount, ...]:
        """Return the counts: Secrets first, then by prefix, resource, provider and key."""
        # KMS v1 and v2 have different headers, but share a row.
        merged: dict[tuple[str, str, Encryption], _RowCount] = {}
        for (prefix, resource), headers in self._counts_by_resource.items():
            for header, row_count in headers.items():
                name = key_text(prefix[:-1] or prefix), resource, _parse_header(header)
                merged.setdefault(name, _RowCount(row_count.example)).count += row_count.count
        ranked = sorted(merged.items(), key=lambda row: (row[0][1] != SECRETS, row[0]))
        if self._overflow:
            ranked.append((("", OTHER, Encryption(OTHER, OTHER)), self._overflow))
        return tuple(
            EncryptionCount(
                resource=resource,
                provider=provider,
                key=key,
                count=row_count.count,
                example=key_text(row_count.example),
                prefix=flag,
            )
            for (flag, resource, (provider, key)), row_count in ranked
        )


def _parse_header(header: str) -> Encryption:
    encryption = encryption_of(header.encode("latin-1"))
    return encryption if encryption.provider else Encryption(UNKNOWN)
