"""Values by provider and key: their counts, and what reports and proofs show of them."""

from __future__ import annotations

import json
from collections import Counter
from typing import TYPE_CHECKING

import pytest
from hypothesis import given
from hypothesis import strategies as st

from nornir_etcd.etcd.encryption import ENCRYPTED, encryption_of, header_of
from nornir_etcd.etcd.encryption_counts import MAX_ROWS, OTHER, UNKNOWN
from nornir_etcd.etcd.prefixes import Prefixes
from nornir_etcd.model.backup_manifest import RestoreTestResult
from nornir_etcd.report.document import from_json, to_json
from nornir_etcd.report.html import to_cell
from nornir_etcd.report.outputs import RENDERERS
from nornir_etcd.report.usage.encryption import encryption_advice, encryption_rows, secrets_text
from nornir_etcd.report.usage.tally import UsageTally
from nornir_etcd.report.usage.text import ROWS, usage_sections
from tests.mentions import Mentions
from tests.unit.report import samples
from tests.unit.report.terminal import printed
from tests.unit.report.usage import counted, report_of

if TYPE_CHECKING:
    from collections.abc import Callable, Mapping

    from nornir_etcd.etcd.encryption_counts import EncryptionCount
    from nornir_etcd.etcd.keys import StoredKey
    from nornir_etcd.report.model import Report

PLAIN = b"k8s\0plain"
AESCBC = b"k8s:enc:aescbc:v1:one:"
KMS = b"k8s:enc:kms:v2:vault:"
HEADERS = st.sampled_from([b"", PLAIN, AESCBC, KMS, b"k8s:enc:kms:v1:vault:", b"k8s:enc:aescbc:v1:two:"])
VALUES = st.builds(bytes.__add__, HEADERS, st.binary(max_size=20).map(b"\0".__add__))
OBJECTS = st.tuples(st.sampled_from(["secrets", "pods", "roles"]), st.sampled_from("ab"), st.integers(0, 5))
ANY_VALUES = st.lists(st.sampled_from([ENCRYPTED, AESCBC, b":", b"v1"]) | st.binary(), max_size=6).map(b"".join)


def stored(values: Mapping[str, bytes | None]) -> list[StoredKey]:
    """Return keys with their values; None is deleted."""
    return [(key.encode(), 0 if value is None else 9, 2, 9, header_of(value or b"")) for key, value in values.items()]


def secrets(*values: bytes) -> list[StoredKey]:
    return stored({f"/registry/secrets/shop/{number}": value for number, value in enumerate(values)})


def counts_of(values: dict[str, bytes]) -> list[EncryptionCount]:
    """Return the counts, with the prefixes that the values show."""
    prefixes = Prefixes()
    for key, value in values.items():
        prefixes.learn(key.encode(), value)
    source = counted([]).model_dump(include={"source", "live", "taken_at", "revision", "last_revision", "db_size"})
    return UsageTally(sorted(stored(values)), prefixes).report(**source, compact_revision=0).encryption


@given(st.dictionaries(OBJECTS, VALUES | st.none()))
def test_encrypted_values_are_counted_and_plain_ones_beside_them(objects: dict[tuple, bytes | None]) -> None:
    values = {"/registry/{}/{}/{}".format(*name): value for name, value in objects.items()}
    every = Counter((key.split("/")[2], *encryption_of(value)) for key, value in values.items() if value is not None)
    listed = {"secrets"} | {resource for resource, provider, _ in every if provider != "identity"}
    rows = counted(stored(values)).encryption
    assert sorted(((row.resource, row.provider, row.key), row.count) for row in rows) == sorted(
        pair for pair in every.items() if pair[0][0] in listed
    )
    assert all(encryption_of(values[row.example]) == (row.provider, row.key) for row in rows)


@given(st.lists(ANY_VALUES, max_size=10))
def test_any_value_of_a_secret_is_counted_once_under_a_printable_name(values: list[bytes]) -> None:
    usage = counted(secrets(*values))
    assert sum(row.count for row in usage.encryption) == len(values)
    assert all((row.provider + row.key).isprintable() for row in usage.encryption)
    assert from_json(to_json(report_of(usage))) == report_of(usage)


@pytest.mark.parametrize("value", [b"k8s:enc:content", b"k8s:enc:aescbc:v1:content", b"k8s:enc:content:of:it:"])
def test_a_value_that_names_no_key_is_not_shown(value: bytes) -> None:
    usage = counted(secrets(value))
    assert [(row.provider, row.key) for row in usage.encryption] == [(UNKNOWN, "")]
    assert secrets_text(usage.encryption) == "Secrets: 1 with an unknown provider"


def test_rows_are_limited_and_other_resources_do_not_displace_secrets() -> None:
    values = {f"/registry/configmaps/a/{number}": b"k8s:enc:aescbc:v1:%d:" % number for number in range(2000)}
    values |= {f"/registry/kind{number}/a/b": AESCBC for number in range(2000)}
    usage = counted(stored(values) + secrets(AESCBC, PLAIN))
    first, second, *_, last = usage.encryption
    assert [(row.resource, row.provider) for row in (first, second)] == [("secrets", "aescbc"), ("secrets", "identity")]
    assert (last.resource, last.provider, last.key, last.prefix) == (OTHER, OTHER, OTHER, "")
    assert (len(usage.encryption), sum(row.count for row in usage.encryption)) == (MAX_ROWS + 3, 4002)
    (short,) = (section for section in usage_sections(usage, full=False) if section.title == "Encryption at rest")
    assert short.rows[ROWS:] == [[OTHER, OTHER, OTHER, f"{4002 - ROWS:,}"]]


def test_each_cluster_in_a_database_is_counted_and_other_programs_have_no_secrets() -> None:
    values = {"/a/secrets/ci/db": AESCBC, "/b/secrets/ci/db": PLAIN, "/vault/secrets/ci/db": b"text"}
    counts = counts_of(values | {"/kube/secrets/ci/db": b"what a proxy has encrypted"})
    assert encryption_rows(counts) == [
        ["secrets in /a", "aescbc", "one", "1"],
        ["secrets in /b", "plain text", "-", "1"],
    ]
    assert next(encryption_advice(counts)) == Mentions("1 Secret", "/b", "plain text")


@pytest.mark.parametrize(
    ("values", "expected"),
    [
        ([PLAIN, PLAIN], Mentions("2 Secrets", "plain text", "anyone")),
        ([PLAIN, KMS, AESCBC], Mentions("1 of 3 Secrets", "plain text", "API servers")),
    ],
)
def test_plain_secrets_get_advice(values: list[bytes], expected: Mentions) -> None:
    (advice,) = counted(secrets(*values)).advice
    assert advice == expected


def test_encrypted_secrets_and_other_plain_objects_get_no_advice() -> None:
    others = stored({"/registry/configmaps/a/plain": PLAIN, "/registry/configmaps/a/encrypted": AESCBC})
    assert counted(secrets(KMS, AESCBC) + others).advice == []


def test_a_sentence_names_the_most_used_keys_and_always_plain_text() -> None:
    values = [b"k8s:enc:aesgcm:v1:k%d:" % number for number in range(6) for _ in range(number)]
    assert secrets_text(counted(secrets(PLAIN, *values)).encryption) == (
        "Secrets: 5 with aesgcm key k5, 4 with aesgcm key k4, 3 with aesgcm key k3, 3 with other keys, 1 in plain text"
    )
    assert secrets_text(None) == secrets_text([]) == ""


@pytest.mark.parametrize("form", [printed, to_cell, RENDERERS[".md"], RENDERERS[".html"]])
def test_counts_and_advice_are_shown_and_names_are_no_markup(form: Callable[[Report], str]) -> None:
    text = form(report_of(counted(secrets(PLAIN, KMS, b"k8s:enc:aescbc:v1:<img src=x>\x1b[2J:"))))
    assert "vault" in text
    assert Mentions("1 of 3 Secrets", "plain text") in text.splitlines()
    assert "\x1b" not in text
    assert "<img" not in text or form is printed


def test_a_proof_keeps_its_counts_and_one_of_an_earlier_release_has_none() -> None:
    proof = RestoreTestResult(at=samples.STARTED, seconds=1, encryption=counted(secrets(KMS)).encryption)
    assert RestoreTestResult.model_validate_json(proof.model_dump_json()) == proof
    earlier = json.dumps({"at": "2026-01-02T03:04:05Z", "seconds": 1.5, "host": ""})
    assert RestoreTestResult.model_validate_json(earlier).encryption is None
