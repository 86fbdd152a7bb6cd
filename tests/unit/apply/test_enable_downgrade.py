"""A downgrade is enabled once, and no member is replaced before etcd has converted its storage.

The answers are those of 3.7.4 and 3.6.17: `downgrade enable` returns at once, the storage follows some seconds later.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

import pytest

from nornir_etcd.apply.upgrade import member as module
from nornir_etcd.apply.upgrade.member import enable_downgrade
from nornir_etcd.etcd.answers import MemberStatus
from nornir_etcd.etcd_client import rpc
from nornir_etcd.exceptions import EtcdError, StepFailed
from tests.mentions import Mentions
from tests.unit.builders import make_cluster
from tests.unit.engine.hosts import nornir

if TYPE_CHECKING:
    from collections.abc import Iterator


class Etcd:
    """A member that gives these answers to `status`, the last one for good."""

    def __init__(self, monkeypatch: pytest.MonkeyPatch, *answers: tuple[str, str] | EtcdError) -> None:
        self.answers: Iterator[tuple[str, str] | EtcdError] = iter(answers)
        self.last: tuple[str, str] | EtcdError = ("", "")
        self.actions: list[str] = []
        monkeypatch.setattr(module, "etcd_client", lambda *_: None)
        monkeypatch.setattr(module, "STORAGE_POLL_SECONDS", 0)
        monkeypatch.setattr(rpc, "member_status", self.status)
        monkeypatch.setattr(rpc, "downgrade", lambda _, **asked: self.actions.append(asked["action"]))

    def status(self, _client: object, *, timeout: float) -> MemberStatus:
        assert timeout
        self.last = next(self.answers, self.last)
        if isinstance(self.last, EtcdError):
            raise self.last
        storage, downgrade = self.last
        return MemberStatus(1, 1, "3.7.4", 1, 1, 1, 2, 9, 9, False, (), storage_version=storage, downgrade=downgrade)


def run(to: str, seconds: int = 60) -> None:
    cluster = make_cluster(3, etcd_version=to, etcd_health_timeout=seconds)
    result = nornir(1).run(task=enable_downgrade, cluster=cluster)["master-1"]
    if result.exception is not None:
        raise result.exception


@pytest.mark.parametrize(("old", "new", "to"), [("3.7.0", "3.6.0", "3.6.17-0"), ("3.6.0", "3.5.0", "3.5.36-0")])
def test_it_ends_when_the_member_has_converted_its_storage(
    monkeypatch: pytest.MonkeyPatch, old: str, new: str, to: str
) -> None:
    answers = (old, ""), (old, new), EtcdError("no leader"), (old, new), (new, new)
    etcd = Etcd(monkeypatch, *answers)
    run(to)
    assert etcd.actions == ["validate", "enable"]
    assert next(etcd.answers, None) is None, "it has waited for the last answer"


def test_an_enabled_downgrade_is_waited_for_and_not_enabled_again(monkeypatch: pytest.MonkeyPatch) -> None:
    etcd = Etcd(monkeypatch, ("3.7.0", "3.6.0"), ("3.6.0", "3.6.0"))
    run("3.6.17-0")
    assert etcd.actions == []


@pytest.mark.costly
def test_storage_that_is_not_converted_in_time_stops_the_downgrade(monkeypatch: pytest.MonkeyPatch) -> None:
    Etcd(monkeypatch, ("3.7.0", "3.6.0"))
    with pytest.raises(StepFailed) as error:
        run("3.6.17-0", seconds=1)
    assert str(error.value) == Mentions(
        "master-1", "storage version 3.6", "1 s", "found 3.7.0", "etcdctl downgrade cancel"
    )
