"""A member's history has each object as the writes say."""

from __future__ import annotations

import json
import random
from typing import TYPE_CHECKING, Any

import pytest

from nornir_etcd.apply.undelete.search.history import open_history
from nornir_etcd.apply.undelete.search.listing import list_deleted
from nornir_etcd.apply.undelete.search.reader import ObjectReader
from nornir_etcd.apply.undelete.search.source import ObjectSource
from nornir_etcd.etcd_client.lease import grant
from nornir_etcd.etcd_client.maintenance_rpc import compact
from nornir_etcd.etcd_client.rpc import call_etcd
from nornir_etcd.model.objects import Catalogue, ObjectId
from nornir_etcd.plan.undelete.request import UndeleteRequest
from tests.contract.backups import TIMEOUT, database
from tests.contract.clients import client_of
from tests.contract.etcd_cluster import EtcdCluster
from tests.contract.readings import stored
from tests.contract.releases import RELEASES, programs
from tests.mentions import Mentions

if TYPE_CHECKING:
    from pathlib import Path

pytestmark = pytest.mark.contract
FOLDER = b"/registry/secrets/shop/"
KEYS = [b"%s%d" % (FOLDER, number) for number in range(12)]


def history_of(client: Any) -> Any:
    return open_history(client, TIMEOUT, b"/registry/", lambda _total: lambda _done: None)


@pytest.mark.parametrize("release", RELEASES)
def test_the_history_has_each_key_as_it_was(release: str, tmp_path: Path) -> None:
    etcd = EtcdCluster(tmp_path)
    etcd.nodes[0].binary = programs(release, tmp_path) / "etcd"
    dice = random.Random(1)  # noqa: S311 - repeatable
    with etcd, client_of(etcd) as client:
        for key in (b"/registry/secrets/shop0/a", b"/registry/secrets/shop-2/a"):
            client.put(key, b"another namespace")
        grant(client, 7, ttl=600, timeout=TIMEOUT)
        lease = {"key": FOLDER + b"leased", "lease": 7}
        revision = call_etcd(client, "KV/Txn", TIMEOUT, success=[{"request_put": lease}]).header.revision
        states: dict[int, dict[bytes, bytes]] = {revision: {}}
        for revision in range(revision + 1, 200):  # noqa: B020 - it continues the count
            state = states[revision] = dict(states[revision - 1])
            key = dice.choice(KEYS)
            if key in state and dice.random() < 0.6:
                client.delete(key)
                del state[key]
            else:
                state[key] = b"%d" % revision
                client.put(key, state[key])
        oldest = 60
        compact(client, revision=oldest, timeout=TIMEOUT)
        with history_of(client) as history:
            compact(client, revision=revision, timeout=TIMEOUT)
            assert (history.oldest, history.revision) == (oldest, revision)
            lifetimes = list(history.lifetimes("", "shop"))
            for at in range(oldest, revision + 1):
                names = [lifetime.name for lifetime in lifetimes if lifetime.created <= at <= lifetime.last]
                assert {name.key(b"/registry/"): history.version(name, at).value for name in names} == states[at]
            first = ObjectId("secrets", "shop", "1")
            assert history.lifetimes_of(first) == [lifetime for lifetime in lifetimes if lifetime.name == first]


def test_a_large_folder_is_read_whole_and_its_deleted_keys_are_listed(tmp_path: Path) -> None:
    keys = sorted(b"/registry/configmaps/shop/%x" % (number * 7919) for number in range(5000))
    unlisted = [b"/registry/pods/shop/web", b"/registry/masterleases/10.0.0.1", b"/registry/health", b"/other/a/b"]
    with EtcdCluster(tmp_path) as etcd, client_of(etcd) as client:
        for start in range(0, len(keys) + len(unlisted), 100):
            puts = [{"request_put": {"key": key}} for key in (keys + unlisted)[start : start + 100]]
            revision = call_etcd(client, "KV/Txn", TIMEOUT, success=puts).header.revision
        compact(client, revision=revision, timeout=TIMEOUT)
        for key in (keys[0], keys[-1], *unlisted):
            client.delete(key)
        deleted = [ObjectId("configmaps", "shop", key.rpartition(b"/")[2].decode()) for key in (keys[0], keys[-1])]
        with history_of(client) as history:
            for namespace, expected in {"": deleted, "shop": deleted, "configmaps": []}.items():
                listed, _ = list_deleted(history, UndeleteRequest(namespace=namespace), list, lambda: None)
                assert [missing.name for missing in listed] == expected


def test_a_value_that_is_not_what_its_key_says_is_unreadable(tmp_path: Path) -> None:
    """Otherwise a plan would show a widget, and the API would create something else."""
    changes = {
        "real": {},
        "group": {"apiVersion": "rbac.authorization.k8s.io/v1"},
        "path": {"apiVersion": "rbac.authorization.k8s.io/v1/clusterrolebindings?a="},
        "version": {"apiVersion": "example.com/.."},
        "no-version": {"apiVersion": None},
        "name": {"metadata": {"name": "another"}},
        "no-name": {"metadata": ["a"]},
    }
    names = [ObjectId("widgets.example.com", "shop", name) for name in changes]
    with EtcdCluster(tmp_path) as etcd, client_of(etcd) as client:
        for name in names:
            body = {"apiVersion": "example.com/v1beta1", "metadata": {"name": name.name}} | changes[name.name]
            client.put(name.key(b"/registry/"), json.dumps(body))
        with stored(database(client), tmp_path) as values:
            source = ObjectSource("file", values, b"/registry/")
            reader = ObjectReader(Catalogue(), pytest.fail, lambda: None)
            real, *forged = reader.objects(source, [(name, source.revision) for name in names])
    assert (real.body["metadata"], real.problem) == ({"name": "real"}, "")
    problem = Mentions("apiVersion", "not match", "another backup")
    assert [(entry.body, entry.problem) for entry in forged] == [({}, problem)] * 6


def test_a_version_cannot_end_the_path_of_a_request() -> None:
    name = ObjectId("widgets.example.com", "", "a")
    assert name.url("example.com/v1") == "/apis/example.com/v1/widgets/a"
    assert name.url("apps/v1/daemonsets?a=") == "/apis/apps%2Fv1/daemonsets%3Fa%3D/widgets/a"
