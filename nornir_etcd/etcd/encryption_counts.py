"""Adds up values by provider and key of their encryption, in memory that does not grow.

The counts have names of keys, and never keys or values.
"""

from collections import Counter
from dataclasses import dataclass
from typing import Annotated

from pydantic import BaseModel, ConfigDict, Field

from nornir_etcd.etcd.encryption import Encryption, encryption_of
from nornir_etcd.etcd.keys import Place, key_text
from nornir_etcd.etcd.prefixes import Prefixes

SECRETS = "secrets"
OTHER = "(other)"
MOST_ROWS = 500
"""Of Secrets, and again of all other resources, which may be hundreds and come first in the order of keys."""
UNKNOWN = "(unknown)"
"""The provider of a value that begins as an encrypted one, and names no provider and key. No API server reads it."""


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
class _Values:
    example: bytes
    count: int = 0


class EncryptionTally:
    """Counts all encrypted values, and the plain ones of Secrets and of resources that also have encrypted ones.

    What exceeds `MOST_ROWS` is in one last row. Its resource, provider and key are `OTHER`, and it has no prefix:
    nothing can be concluded from it.

    Args:
        prefixes: it must know the prefix of a folder when that is entered.
    """

    def __init__(self, prefixes: Prefixes) -> None:
        self._prefixes = prefixes
        self._kept: dict[tuple[bytes, str], dict[str, _Values]] = {}
        self._used_rows: Counter[bool] = Counter()
        self._rest: _Values | None = None
        self._resource = (b"", "")
        self._are_secrets = False
        self._values: dict[str, _Values] = {}

    def enter(self, prefix: bytes, place: Place) -> None:
        """Name the folder of the next keys. Keys are sorted, so the plain ones of the last resource can be dropped."""
        prefix = prefix if place.is_kubernetes else b""
        self._are_secrets = place.resource == SECRETS and self._prefixes.is_certain(prefix)  # not another program's
        if (prefix, place.resource) != self._resource:
            self._resource = prefix, place.resource
            self._values = self._kept.get(self._resource, {})

    def count(self, key: bytes, header: str) -> None:
        """Count a key that exists. For the header, see `header_of`."""
        values = self._values.get(header) or self._new_row(key, header)
        values.count += 1

    def _new_row(self, key: bytes, header: str) -> _Values:
        is_kept = self._resource in self._kept
        if header or self._are_secrets or is_kept:
            needed = 1 if is_kept else 1 + len(self._values)
            if self._used_rows[self._are_secrets] + needed > MOST_ROWS:
                self._rest = self._rest or _Values(key)
                return self._rest
            self._used_rows[self._are_secrets] += needed
            self._kept[self._resource] = self._values
        return self._values.setdefault(header, _Values(key))

    def rows(self) -> tuple[EncryptionCount, ...]:
        """Return the counts: Secrets first, then by prefix, resource, provider and key."""
        merged: dict[tuple[str, str, Encryption], _Values] = {}  # both versions of KMS have one name
        for (prefix, resource), headers in self._kept.items():
            for header, values in headers.items():
                name = key_text(prefix[:-1] or prefix), resource, _encryption(header)
                merged.setdefault(name, _Values(values.example)).count += values.count
        ranked = sorted(merged.items(), key=lambda row: (row[0][1] != SECRETS, row[0]))
        if self._rest:
            ranked.append((("", OTHER, Encryption(OTHER, OTHER)), self._rest))
        return tuple(
            EncryptionCount(
                resource=resource,
                provider=provider,
                key=key,
                count=values.count,
                example=key_text(values.example),
                prefix=flag,
            )
            for (flag, resource, (provider, key)), values in ranked
        )


def _encryption(header: str) -> Encryption:
    encryption = encryption_of(header.encode("latin-1"))
    return encryption if encryption.provider else Encryption(UNKNOWN)
