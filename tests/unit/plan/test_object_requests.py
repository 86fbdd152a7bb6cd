"""What the operator types for `undelete`, and stored values that are no objects."""

import json
import shlex
from datetime import UTC, datetime

import pytest
from hypothesis import given
from hypothesis import strategies as st

from nornir_etcd.apply.undelete.search.outline import outline_of_value
from nornir_etcd.exceptions import InventoryError
from nornir_etcd.model.objects import ObjectId
from nornir_etcd.plan.undelete.accident import SAME_COMMAND, command_start
from nornir_etcd.plan.undelete.commands import undelete_command
from nornir_etcd.plan.undelete.request import UndeleteTarget, chosen_time, parse_targets

NOW = datetime(2027, 1, 2, 9, 30, tzinfo=UTC)


@pytest.mark.parametrize("name", ["Team Leads", "a, b", "it's $(me)", "system:node"])
def test_a_recommended_command_names_a_role_whatever_its_name(name: str) -> None:
    command = undelete_command([ObjectId("clusterroles", "", name)])
    assert parse_targets(shlex.split(command.strip("`"))[2:], "") == (UndeleteTarget("clusterroles", name),)


@pytest.mark.parametrize(
    "text", ["shop other", "shop, other", "secret/a secret/b", "secret/a,shop", "role/a\nrole/b\n"]
)
def test_one_text_can_have_several_targets(text: str) -> None:
    assert len(parse_targets(text, "")) == 2


@pytest.mark.parametrize(
    "time",
    [NOW, "2027-01-02T09:30:00Z", "2027-01-02 09:30", "2027-01-02 09:30:00 UTC", "2027-01-02T10:30:00,000000001+0100"],
)
def test_a_time_is_read_as_reports_kubectl_and_date_write_it(time: str | datetime) -> None:
    assert chosen_time(time, NOW) == NOW


@pytest.mark.parametrize(
    "text", ["", "yesterday", "2027-01-02", "2027-13-02 09:30", "0001-01-01 00:00+01", "2027-01-02 10:30"]
)
def test_an_unclear_or_future_time_is_refused(text: str) -> None:
    with pytest.raises(InventoryError, match=r"expected a time|in the future"):
        chosen_time(text, NOW)


def test_a_command_reaches_back_through_deletions_that_follow_each_other() -> None:
    times = [NOW + steps * SAME_COMMAND for steps in (-5, -1.8, -0.9, 1)]
    assert times[0] < command_start(NOW, times) < times[1]


FIELDS = st.sampled_from(["metadata", "labels", "ownerReferences", "creationTimestamp", "spec", "renewTime", "uid"])
JSON = st.recursive(
    st.none() | st.integers() | st.text(), lambda inner: st.lists(inner) | st.dictionaries(FIELDS, inner), max_leaves=6
)


@given(st.binary().map(b"k8s\0".__add__) | JSON.map(lambda body: json.dumps(body).encode()))
def test_any_value_has_an_outline(value: bytes) -> None:
    assert isinstance(outline_of_value(ObjectId("leases", "kube-system", "a"), value).uid, str)
