"""The numbers in etcd's flags. tests/contract/test_quota.py compares them with real releases."""

from hypothesis import given
from hypothesis import strategies as st

from nornir_etcd.etcd.numbers import MAX_INT64, QUOTA, quota_in
from nornir_etcd.unknown import Unknown


@given(st.text() | st.integers().map(str) | st.integers().map(hex))
def test_any_value_is_unknown_or_a_quota_that_etcd_accepts(value: str) -> None:
    quota = quota_in({QUOTA: value})
    assert isinstance(quota, Unknown) or 0 < abs(quota) <= MAX_INT64
