"""The runbooks as a script calls them: what they take, and how errors call it."""

from __future__ import annotations

from typing import Any

import pytest
from nornir.core import Nornir
from nornir.core.configuration import Config
from nornir.core.inventory import Defaults, Group, Groups, Host, Hosts, ParentGroups
from nornir.core.state import GlobalState
from nornir.plugins.runners import SerialRunner

from nornir_etcd import InventoryError, WholeInventory, member_log, verify
from nornir_etcd.engine.isolation import isolated_nornir
from tests.mentions import Mentions


@pytest.fixture
def nr(tmp_path: Any, monkeypatch: pytest.MonkeyPatch) -> Nornir:
    """Nornir with a member at which nothing answers."""
    monkeypatch.chdir(tmp_path)
    etcd = Group("etcd")
    defaults = Defaults()
    host = Host("m1", "127.0.0.1", 1, "root", "x", groups=ParentGroups([etcd]), defaults=defaults)
    inventory = WholeInventory(Hosts({"m1": host}), Groups({"etcd": etcd}), defaults)
    return Nornir(inventory, Config(), GlobalState(), runner=SerialRunner())


def test_one_host_and_one_pattern_may_be_a_string(nr: Nornir) -> None:
    report = verify(nr, hosts="m1", check="*.unreachable", skip="peer")
    assert {finding.code for finding in report.clusters[0].findings} == {"host.unreachable", "client.unreachable"}


@pytest.mark.parametrize(
    "hosts",
    [
        lambda nr: nr.inventory.hosts["m1"],
        lambda nr: nr.inventory.hosts,
        lambda nr: nr.inventory.hosts.values(),
        lambda nr: (name for name in nr.inventory.hosts),
        lambda nr: [nr.inventory.hosts["m1"], "m1"],
        lambda nr: nr.inventory.children_of_group("etcd"),
        lambda nr: nr.filter(name="m1"),
    ],
)
def test_hosts_are_names_or_hosts_of_nornir_in_any_iterable(nr: Nornir, hosts: Any) -> None:
    assert [member.name for member in verify(nr, hosts=hosts(nr), ssh=False).members] == ["m1"]


def test_a_configuration_that_raises_errors_still_gives_a_report(nr: Nornir) -> None:
    def fail(_task: object) -> None:
        raise ValueError

    nr.config.core.raise_on_error = True
    with isolated_nornir(nr, nr.inventory.hosts.values()) as alone:
        assert alone.run(task=fail).failed
    assert nr.config.core.raise_on_error
    assert not nr.data.failed_hosts


def test_a_less_severe_finding_is_hidden_but_has_its_metric(nr: Nornir, tmp_path: Any) -> None:
    report = verify(nr, check="cluster.size", min_severity="critical")
    assert report.findings == []
    report.save(tmp_path / "hidden.prom")
    verify(nr, check="cluster.size").save(tmp_path / "all.prom")
    hidden, every = (
        [line for line in (tmp_path / name).read_text().splitlines() if line.startswith("nornir_etcd_finding")]
        for name in ("hidden.prom", "all.prom")
    )
    assert hidden == every
    assert any('code="cluster.size"' in line for line in hidden)


def test_the_log_of_a_host_that_does_not_answer_is_one_line(nr: Nornir) -> None:
    log = member_log(nr, nr.inventory.hosts["m1"])
    assert (log, log.member, log.lines) == ([], "m1", [])
    assert log.error.startswith("m1: no SSH session with 127.0.0.1:1: ")
    assert str(log) == log.error
    with pytest.raises(InventoryError, match=r"^member: expected one of m1, found example$"):
        member_log(nr, "example")
    with pytest.raises(InventoryError) as caught:
        member_log(nr, "m1", last=0)
    assert str(caught.value) == Mentions("last:", "above 0", "found 0", without=["--last"], lines=1)


@pytest.mark.parametrize(
    ("arguments", "prefix", "problem"),
    [
        ({"hosts": 1}, "hosts: ", Mentions("iterable", "Nornir object")),
        ({"hosts": [["m1"]]}, "hosts: ", Mentions("iterable")),
        ({"hosts": b"m1"}, "hosts: ", Mentions("iterable")),
        ({"hosts": iter(())}, "", Mentions("selection", "no host")),
        ({"hosts": "m9"}, "hosts: ", Mentions("m9", "group etcd", "m1")),
        ({"check": "crt"}, "check: ", Mentions("no check", "'crt'")),
        ({"skip": ["crt"]}, "skip: ", Mentions("no check", "'crt'")),
        ({"min_severity": "bad"}, "min_severity: ", Mentions("warning", "critical", "'bad'")),
        ({"overrides": {"etcd_verison": "1"}}, "overrides: ", Mentions("etcd_verison", "no such")),
    ],
)
def test_an_error_names_the_argument(nr: Nornir, arguments: dict[str, Any], prefix: str, problem: Mentions) -> None:
    with pytest.raises(InventoryError) as caught:
        verify(nr, **arguments)
    assert str(caught.value).startswith(prefix)
    assert str(caught.value) == problem


def test_a_note_names_the_argument(nr: Nornir) -> None:
    (cluster,) = verify(nr, ssh=False).clusters
    assert Mentions("not checked", "ssh=False") in cluster.notes
