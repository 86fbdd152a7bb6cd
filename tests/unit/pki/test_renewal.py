from __future__ import annotations

from dataclasses import replace
from datetime import datetime, timedelta

import pytest

from nornir_etcd.exceptions import PkiError
from nornir_etcd.pki.authority import Authority, make_authority
from nornir_etcd.pki.leaf import Leaf, LeafRequest, client_request, issue, member_request
from nornir_etcd.pki.renewal import renewal_reason
from tests.mentions import Mentions
from tests.unit.pki.made import Recipe, intermediate

REQUEST = member_request("node-1", "10.0.0.1", ["etcd.example.com"])


@pytest.fixture(scope="module")
def leaf(authority: Authority, now: datetime) -> Leaf:
    return issue(authority, REQUEST, now=now)


class Asked:
    """One leaf, one CA; a test changes what it is about."""

    def __init__(self, leaf: Leaf, authority: Authority, now: datetime) -> None:
        self.leaf = leaf
        self.now = now
        self.ca_pem: bytes | None = authority.pem

    def __call__(
        self, request: LeafRequest = REQUEST, *, days: float = 0, renew_days: int = 30, force: bool = False
    ) -> str | None:
        return renewal_reason(
            self.leaf.certificate_pem,
            self.leaf.key_pem,
            ca_pem=self.ca_pem,
            request=request,
            now=self.now + timedelta(days=days),
            renew_days=renew_days,
            force=force,
        )


@pytest.fixture
def asked(leaf: Leaf, authority: Authority, now: datetime) -> Asked:
    return Asked(leaf, authority, now)


def test_a_good_leaf_stays(asked: Asked) -> None:
    assert asked() is None


@pytest.mark.parametrize(
    ("certificate", "key", "reason"),
    [(False, False, "missing"), (False, True, "the certificate is missing"), (True, False, "the key is missing")],
)
def test_a_missing_file_is_a_reason(leaf: Leaf, now: datetime, *, certificate: bool, key: bool, reason: str) -> None:
    pems = (leaf.certificate_pem if certificate else None, leaf.key_pem if key else None)
    assert renewal_reason(*pems, ca_pem=None, request=REQUEST, now=now, renew_days=30) == reason


def test_an_unreadable_file_is_a_reason(asked: Asked, leaf: Leaf) -> None:
    asked.leaf = replace(leaf, certificate_pem=b"")
    assert str(asked()) == Mentions("unreadable", "certificate:", "PEM")
    asked.leaf = replace(leaf, key_pem=leaf.key_pem[:40])
    assert asked() == Mentions("unreadable", "private key", "PEM", lines=1)


def test_a_key_of_another_leaf_is_a_reason(asked: Asked, leaf: Leaf, authority: Authority, now: datetime) -> None:
    asked.leaf = replace(leaf, key_pem=issue(authority, REQUEST, now=now).key_pem)
    assert asked() == Mentions("not match", "key", lines=1)


def test_another_ca_is_a_reason_also_one_of_the_same_name(asked: Asked, now: datetime) -> None:
    asked.ca_pem = make_authority("example-etcd-ca", now=now).pem
    assert asked() == Mentions("not signed", "CA 'example-etcd-ca'", "by 'example-etcd-ca'", lines=1)
    asked.ca_pem = None
    assert asked() == Mentions("CA", "missing", lines=1)


def test_an_unreadable_ca_is_an_error_and_no_reason(asked: Asked) -> None:
    asked.ca_pem = b"damaged"
    with pytest.raises(PkiError):
        asked()


def test_a_missing_name_is_a_reason_and_is_reported(asked: Asked) -> None:
    assert asked(member_request("node-1", "10.0.0.2")) == "lacks the name 10.0.0.2"
    assert asked(member_request("node-2", "fd00::2")) == "lacks the names node-2, fd00::2"


def test_a_name_no_longer_needed_or_spelled_differently_is_no_reason(asked: Asked) -> None:
    assert asked(member_request("NODE-1", "10.0.0.1")) is None


def test_a_missing_usage_is_a_reason(asked: Asked, authority: Authority, now: datetime) -> None:
    asked.leaf = issue(authority, REQUEST._replace(usage="client"), now=now)
    assert asked() == "lacks the usage serverAuth"
    assert asked(REQUEST._replace(usage="client")) is None


def test_another_key_type_is_a_reason(asked: Asked) -> None:
    assert asked(REQUEST._replace(key_type="rsa-3072")) == "its key is ecdsa-p256, expected rsa-3072"


@pytest.mark.parametrize(
    ("days", "reason"),
    [
        (334.5, None),
        (335.5, Mentions("expires", "29 days", "30")),
        (353, Mentions("expires", "11 days", "30")),
        (363.5, Mentions("expires", "1 day", "30")),
        (364.5, Mentions("expires", "0 days", "30")),
    ],
)
def test_a_leaf_is_renewed_below_the_days_set(asked: Asked, days: float, reason: Mentions | str | None) -> None:
    assert asked(days=days) == reason


def test_a_leaf_outside_its_dates_is_a_reason(asked: Asked) -> None:
    assert str(asked(days=366)).startswith("expired on ")
    assert str(asked(days=-1)).startswith("is not valid before ")


def test_a_leaf_that_ends_with_its_ca_is_not_reissued_at_each_run(now: datetime) -> None:
    authority = make_authority("short", days=10, now=now)
    request = client_request("c")
    leaf = issue(authority, request, now=now)
    for days in (0, 5, 9):
        later = now + timedelta(days=days)
        pems = (leaf.certificate_pem, leaf.key_pem)
        assert renewal_reason(*pems, ca_pem=authority.pem, request=request, now=later, renew_days=30) is None


def test_a_leaf_shorter_than_its_ca_is_renewed_up_to_the_end_of_the_ca(now: datetime) -> None:
    authority = make_authority("short", days=20, now=now)
    leaf = issue(authority, client_request("c", days=10), now=now)
    pems = (leaf.certificate_pem, leaf.key_pem)
    reason = renewal_reason(*pems, ca_pem=authority.pem, request=client_request("c"), now=now, renew_days=30)
    assert reason == Mentions("expires", "9 days", "30", lines=1)


def test_a_leaf_that_outlives_its_ca_is_a_reason(asked: Asked, authority: Authority, now: datetime) -> None:
    asked.leaf = Recipe.of(authority, REQUEST, now).but(not_after=now + timedelta(days=4000)).leaf()
    assert asked() == Mentions("outlives", "'example-etcd-ca'", f"{authority.not_after:%Y-%m-%d %H:%M} UTC", lines=1)


def test_renewal_that_was_asked_for_is_a_reason_if_there_is_no_other(asked: Asked) -> None:
    assert asked(force=True) == "renewal was asked for"
    assert asked(days=353, force=True) == Mentions("expires", "11 days", "30", lines=1)
    assert asked(days=353, renew_days=5) is None
    assert asked(member_request("node-1", "10.0.0.2"), force=True) == "lacks the name 10.0.0.2"


def test_a_leaf_under_an_intermediate_ca_stays_as_long_as_its_chain_is_valid(
    authority: Authority, now: datetime
) -> None:
    upper = intermediate(authority, "upper", now=now, days=20)
    lower = intermediate(upper, "lower", now=now)
    leaf = issue(lower, REQUEST, now=now)
    pems = (leaf.certificate_pem, leaf.key_pem)
    for days in (0, 10, 19):  # it ends with its CA, and so would a new one
        later = now + timedelta(days=days)
        assert renewal_reason(*pems, ca_pem=lower.pem, request=REQUEST, now=later, renew_days=30) is None


def test_a_leaf_of_the_second_ca_of_a_bundle_stays(asked: Asked, authority: Authority, now: datetime) -> None:
    asked.ca_pem = make_authority("new", now=now).pem + authority.pem
    assert asked() is None
