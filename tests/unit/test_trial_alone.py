"""Wherever its settings are given, the etcd of a trial gets neither the member's data, nor its peers or its log."""

import json

import pytest
from hypothesis import given
from hypothesis import strategies as st

from nornir_etcd.apply.trial_start.alone import trial_invocation
from nornir_etcd.deployment.files.arguments import variable_name
from nornir_etcd.deployment.files.invocation import Invocation

FLAGS = {
    "name": "a",
    "data-dir": "/real/data",
    "wal-dir": "/real/wal",
    "log-outputs": "/real/log",
    "listen-client-urls": "https://10.0.0.1:2379,https://[fd00::1]:2379,unix:///real/socket",
    "listen-peer-urls": "https://10.0.0.1:2380",
    "initial-advertise-peer-urls": "https://real.example:2380",
    "initial-cluster": "a=https://real.example:2380,b=https://10.0.0.2:2380",
    "initial-cluster-state": "existing",
}


def check_alone(invocation: Invocation) -> None:
    trial = trial_invocation(invocation, "/trial", lambda _: True)
    flags = trial.flags()
    assert not [word for word in ("real", "10.0.0.", "fd00", "existing") if word in repr(trial)]
    assert (flags["data-dir"], flags["wal-dir"]) == ("/trial/data", "/trial/wal")
    assert flags["initial-cluster"] == f"a={flags['initial-advertise-peer-urls']}"
    assert len({url.partition("//")[2] for url in flags["listen-client-urls"].split(",")}) == 3


@given(st.lists(st.sampled_from(["--{}={}", "-{}={}", "--{} {}", ""]), min_size=len(FLAGS), max_size=len(FLAGS)))
def test_arguments_and_variables(spellings: list[str]) -> None:
    pairs = list(zip(spellings, FLAGS.items(), strict=True))
    words = [word for spelling, flag in pairs for word in spelling.format(*flag).split()]
    variables = [f"{variable_name(name)}={value}" for spelling, (name, value) in pairs if not spelling]
    check_alone(Invocation(("etcd", *words), tuple(variables)))


def test_a_configuration_file() -> None:
    config = json.dumps(FLAGS | {"log-outputs": ["/real/log"]}, indent=2)
    check_alone(Invocation(("etcd", "--config-file", "/real/config"), config=config))


@pytest.mark.parametrize(
    "word",
    [
        "--initial-cluster-state=old",
        "--log-level=none",
        "--election-timeout=100",
        "--listen-client-urls=10.0.0.1:2379",
        "--listen-client-urls=https://name:2379",
        "--listen-client-urls=https://192.0.2.1:2379",
    ],
)
def test_what_etcd_would_reject_stays(word: str) -> None:
    assert word in trial_invocation(Invocation(("etcd", word)), "/trial", lambda host: host == "10.0.0.1").words
