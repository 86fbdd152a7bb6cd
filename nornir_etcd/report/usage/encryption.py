"""Describes how values are encrypted at rest. It does not check whether the API servers still have the keys."""

from collections import Counter
from collections.abc import Iterator, Sequence

from nornir_etcd.etcd.encryption import IDENTITY, KMS
from nornir_etcd.etcd.encryption_counts import SECRETS, UNKNOWN, EncryptionCount

MAX_NAMED_KEYS = 3
"""The most encryption keys that the sentence about Secrets names."""
_WRITE_AGAIN = "`kubectl get secrets -A -o json | kubectl replace -f -`"
"""The command that writes all Secrets again, so that they are encrypted.

It is from https://kubernetes.io/docs/tasks/administer-cluster/encrypt-data/#ensure-all-secrets-are-encrypted.
"""


def secrets_text(counts: Sequence[EncryptionCount] | None) -> str:
    """Return a text such as "Secrets: 201 with aescbc key new, 2 in plain text"; empty if there are no Secrets."""
    sums: Counter[str] = Counter()
    plain = 0
    for row in counts or ():
        if row.resource == SECRETS and row.provider == IDENTITY:
            plain += row.count
        elif row.resource == SECRETS:
            sums[_key_name(row)] += row.count
    named = sums.most_common(MAX_NAMED_KEYS)
    unnamed = sums.total() - sum(count for _, count in named)
    parts = [
        *((f"with {name}", count) for name, count in named),
        ("with other keys", unnamed),
        ("in plain text", plain),
    ]
    text = ", ".join(f"{count:,} {how}" for how, count in parts if count)
    return f"Secrets: {text}" if text else ""


def _key_name(row: EncryptionCount) -> str:
    if row.provider == UNKNOWN:
        return "an unknown provider"
    return f"KMS plugin {row.key}" if row.provider == KMS else f"{row.provider} key {row.key}"


def encryption_rows(counts: Sequence[EncryptionCount]) -> list[list[str]]:
    """Return table rows of resource, provider, key and count. With several etcd prefixes, each row names its own."""
    has_several = len({row.prefix for row in counts} - {""}) > 1
    return [
        [
            f"{row.resource} in {row.prefix}" if has_several and row.prefix else row.resource,
            "plain text" if row.provider == IDENTITY else row.provider,
            row.key or "-",
            f"{row.count:,}",
        ]
        for row in counts
    ]


def encryption_advice(counts: Sequence[EncryptionCount]) -> Iterator[str]:
    """Yield advice about Secrets in plain text, for the etcd prefix that has the most of them."""
    secrets = [row for row in counts if row.resource == SECRETS]
    plain = max((row for row in secrets if row.provider == IDENTITY), key=lambda row: row.count, default=None)
    if plain is None:
        return
    total = sum(row.count for row in secrets if row.prefix == plain.prefix)
    below = f" below {plain.prefix}" if any(row.prefix != plain.prefix for row in secrets) else ""
    if plain.count < total:
        yield (
            f"{plain.count:,} of {total:,} Secrets{below} {'is' if plain.count == 1 else 'are'} stored in plain text: "
            f"if the API servers encrypt new ones, write all again with {_WRITE_AGAIN}"
        )
    else:
        subject = f"1 Secret{below} is" if total == 1 else f"{total:,} Secrets{below} are"
        yield (
            f"{subject} stored in plain text, which anyone with a copy of the database can read: let the API servers "
            f"encrypt Secrets (`--encryption-provider-config`), then write all again with {_WRITE_AGAIN}"
        )
