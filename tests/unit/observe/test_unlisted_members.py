"""Members that the inventory does not have: whatever a live list has about them, asking ends soon."""

from __future__ import annotations

import threading
from types import SimpleNamespace
from typing import Any

import pytest

from nornir_etcd.etcd.answers import MemberInfo
from nornir_etcd.etcd_client import rpc
from nornir_etcd.etcd_client.rpc import MAX_LISTED_MEMBERS, messages
from nornir_etcd.exceptions import EtcdRefused
from nornir_etcd.model.observation import EndpointObservation
from nornir_etcd.observe import peers
from nornir_etcd.observe.peers import MAX_PARALLEL_QUERIES, observe_unlisted
from nornir_etcd.unknown import Unknown
from tests.unit.builders import deployed
from tests.unit.engine.hosts import nornir

PEER = ("https://192.0.2.99:2380",)


def test_many_are_asked_by_a_few_threads(monkeypatch: pytest.MonkeyPatch) -> None:
    threads = set[int]()
    answer = EndpointObservation(client_port=True)

    def answered(*_: object) -> EndpointObservation:  # nobody listens at a hundred addresses here
        threads.add(threading.get_ident())
        return answer

    monkeypatch.setattr(peers, "query_member", answered)
    world = deployed(3)
    world.more = tuple(
        MemberInfo(number, f"m{number}", PEER, ("https://192.0.2.99:2379",), is_learner=True)
        for number in range(MAX_LISTED_MEMBERS)
    )
    found = observe_unlisted(nornir(), world.cluster, world.observe())
    assert (len(found), len(threads) <= MAX_PARALLEL_QUERIES) == (MAX_LISTED_MEMBERS, True)


def test_a_list_of_more_members_than_any_cluster_has_is_refused(monkeypatch: pytest.MonkeyPatch) -> None:
    made_up = messages.MemberListResponse(members=[{"ID": one} for one in range(1, MAX_LISTED_MEMBERS + 2)])
    monkeypatch.setattr(rpc, "call_etcd", lambda *_, **__: made_up)  # no etcd can be brought to have as many
    client: Any = SimpleNamespace(endpoint_in_use=SimpleNamespace(netloc="192.0.2.11:2379"))
    with pytest.raises(EtcdRefused, match="expected at most 100 members, found 101"):
        rpc.member_list(client, linearizable=True, timeout=1)


def test_a_client_url_that_is_none_is_an_answer_that_is_not_known() -> None:
    world = deployed(3)
    urls = ("https://192.0.2.99:99999", "https://[::1", "unix://x", "http://192.0.2.99:2379", "\x1b[2J")
    world.more = tuple(MemberInfo(number, "", PEER, (url,), is_learner=True) for number, url in enumerate(urls, 1))
    found = observe_unlisted(nornir(), world.cluster, world.observe())
    assert len(found) == len(urls)
    for one in found.values():
        assert isinstance(one.status, Unknown)
        assert one.status.reason.startswith("its client URL cannot be dialled: '")
        assert one.status.reason.isprintable()
