"""etcd ignores an empty variable, however it is started."""

from __future__ import annotations

import json

import pytest

from nornir_etcd.deployment.files.process import process_flags
from nornir_etcd.deployment.files.service import unit_flags
from nornir_etcd.deployment.files.unit_edit import edited_unit
from nornir_etcd.deployment.modes.static_pod import StaticPod
from nornir_etcd.etcd.flags import translate_flags
from nornir_etcd.etcd.versions import Version
from tests.unit.deployment.files.unit_samples import BY_HAND, KUBESPRAY

SWITCH = "ETCD_CLIENT_CERT_AUTH"


@pytest.mark.parametrize(("values", "expected"), [([""], None), (["true", ""], None), (["", "true"], "true")])
def test_the_last_assignment_counts_and_an_empty_one_sets_nothing(values: list[str], expected: str | None) -> None:
    assignments = [f"{SWITCH}={value}" for value in values]
    etcd = {"name": "etcd", "command": ["etcd"], "env": [{"name": SWITCH, "value": value} for value in values]}
    readings = [
        process_flags((), assignments, "", ""),
        unit_flags(KUBESPRAY.replace("ETCD_PROXY=off", "\n".join(assignments))),
        StaticPod.flags(json.dumps({"kind": "Pod", "spec": {"containers": [etcd]}})),
    ]
    assert [flags.get("client-cert-auth") for flags in readings] == [expected] * 3


def test_an_empty_variable_becomes_no_feature_gate() -> None:
    version = Version(3, 6, 14)
    assert "feature-gates" in translate_flags(unit_flags(KUBESPRAY), version)[0]
    empty = KUBESPRAY.replace("CORRUPT_CHECK=True", 'CORRUPT_CHECK=""')
    assert "feature-gates" not in translate_flags(unit_flags(empty), version)[0]


def test_a_new_flag_goes_into_its_empty_variable() -> None:
    """etcd does not start with both."""
    empty = BY_HAND.replace("ETCD_MAX_WALS=5", "ETCD_MAX_WALS=")
    assert edited_unit(empty, {"max-wals": "5"}, "3.5.16") == BY_HAND


def test_an_empty_value_is_written_once() -> None:
    edited = edited_unit(KUBESPRAY, {"cors": ""}, "3.5.16")
    assert edited_unit(edited, {"cors": ""}, "3.5.16") == edited
