"""What counts as ready, and which containers a manifest that was just written is about to replace."""

from __future__ import annotations

from contextlib import contextmanager
from typing import TYPE_CHECKING, cast

import pytest

from nornir_etcd.apply.apiserver.pod import ApiServerPod, _outdated_containers
from nornir_etcd.deployment.runtimes.container import Container
from nornir_etcd.etcd_client import https
from nornir_etcd.exceptions import ConnectionLost, EtcdUnreachable, NornirEtcdError, RemoteError
from nornir_etcd.model.apiserver import ApiServer
from nornir_etcd.model.member_state import MemberState
from nornir_etcd.model.observation import FileState, HostObservation
from nornir_etcd.observe.apiserver import query_readiness
from tests.mentions import Mentions
from tests.unit.builders import make_cluster

if TYPE_CHECKING:
    from collections.abc import Iterator

    from nornir.core.task import Task

    from nornir_etcd.ssh.tunnel import Tunnel

SERVER = ApiServer({}, (), "", ())
REFUSED = EtcdUnreachable("https://127.0.0.1:6443", expected="a connection", found="connection refused")


class Session:
    """A fake API server with one answer."""

    dial = None

    def __init__(self, response: int | NornirEtcdError) -> None:
        self.response = response

    @contextmanager
    def session(self, *_: object, **__: object) -> Iterator[Session]:
        """Connect, or fail to."""
        if isinstance(self.response, NornirEtcdError):
            raise self.response
        yield self

    def get(self, path: str) -> https.HttpAnswer:
        """Answer as it was told to."""
        assert path == "/readyz"
        assert isinstance(self.response, int)
        return https.HttpAnswer(self.response, b"")


def ask(response: int | NornirEtcdError, monkeypatch: pytest.MonkeyPatch, server: ApiServer = SERVER) -> object:
    session = Session(response)
    monkeypatch.setattr(https, "session", session.session)
    return query_readiness(cast("Tunnel", session), server)


@pytest.mark.parametrize(
    ("response", "ready", "words"),
    [
        (200, True, Mentions("/readyz on port 6443: HTTP 200")),
        (500, False, Mentions("/readyz on port 6443: HTTP 500")),
        (REFUSED, False, Mentions("/readyz on port 6443: connection refused")),
        (401, None, Mentions("/readyz", "authentication", "HTTP 401")),
        (403, None, Mentions("/readyz", "authentication", "HTTP 403")),
        (RemoteError("sshd lets nobody through"), None, Mentions("not known", "sshd lets nobody through")),
    ],
)
def test_it_is_ready_if_it_reports_so_and_unknown_if_it_cannot_be_asked(
    response: int | NornirEtcdError, ready: bool | None, words: Mentions, monkeypatch: pytest.MonkeyPatch
) -> None:
    assert ask(response, monkeypatch) == (ready, words)


def test_a_session_that_broke_proves_nothing_about_the_api_server(monkeypatch: pytest.MonkeyPatch) -> None:
    with pytest.raises(ConnectionLost):
        ask(ConnectionLost("the SSH session broke"), monkeypatch)


@pytest.mark.parametrize(("written", "outdated"), [(1000, ["old"]), (1100, ["new", "old"]), (600, []), (800, [])])
def test_a_manifest_written_a_moment_ago_replaces_what_is_older(written: int, outdated: list[str]) -> None:
    """The kubelet had 300 s (etcd_start_timeout) for any that is older."""
    cluster = make_cluster(1)
    containers = tuple(
        Container(name, "CONTAINER_RUNNING", "kube-apiserver-m1", 0, "", at * 10**9)
        for name, at in (("new", 1050), ("old", 900))
    )
    host = HostObservation("m1", clock=1110.0)
    manifest = FileState("file", mtime=float(written))
    member = MemberState.of(cluster.members[0], host)
    pod = ApiServerPod(cast("Task", None), cluster, member, manifest, "", containers)
    assert [one.id for one in _outdated_containers(pod)] == outdated
