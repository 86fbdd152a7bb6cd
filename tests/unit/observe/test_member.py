"""Answers of /version that no etcd at hand can be made to give; the rest is asked of real members (contract/)."""

from __future__ import annotations

import pytest

from nornir_etcd.etcd_client.https import HttpAnswer
from nornir_etcd.observe.examination import _cluster_version
from nornir_etcd.unknown import Unknown
from tests.mentions import Mentions


@pytest.mark.parametrize("version", ["3.5.0", "not_decided", ""])
def test_the_clusters_version_is_taken_as_it_is_reported(version: str) -> None:
    body = f'{{"etcdserver":"3.6.14","etcdcluster":"{version}","storage":"3.5.0"}}'
    assert _cluster_version(HttpAnswer(200, body.encode())) == version


@pytest.mark.parametrize(
    ("answer", "reason"),
    [
        (None, Mentions("/version: no answer in time")),
        (HttpAnswer(404, b"404 page not found\n"), Mentions("/version", "200", "found 404")),
        (HttpAnswer(200, b"etcd 2.0"), Mentions("/version", "etcdcluster", "b'etcd 2.0'")),
        (HttpAnswer(200, b'"3.5.0"'), Mentions("/version", "etcdcluster", "b'\"3.5.0\"'")),
        (
            HttpAnswer(200, b'{"etcdcluster":3}'),
            Mentions("/version", "etcdcluster", "b'{\"etcdcluster\":3}'"),
        ),
        (HttpAnswer(200, b"{}"), Mentions("/version", "etcdcluster", "b'{}'")),
        (HttpAnswer(200, b"\xff\xfe"), Mentions("/version", "etcdcluster", "b'\\xff\\xfe'")),
        (HttpAnswer(200, b"[" * 200_000), Mentions("/version", "etcdcluster", f"b'{'[' * 40}'")),
    ],
)
def test_another_answer_is_unknown_in_one_line(answer: HttpAnswer | None, reason: Mentions) -> None:
    assert _cluster_version(answer) == Unknown(reason)
