"""A real Dask scheduler with a worker in each of two sites. No host answers: this is about where a cluster goes."""

from __future__ import annotations

import sys
from types import SimpleNamespace
from typing import TYPE_CHECKING

import pytest

from nornir_etcd import InventoryError
from nornir_etcd.engine.dask import SiteExecutor
from nornir_etcd.report.document import from_json
from tests.dask_cluster import Dask, certificate, client_environment, dask_cluster
from tests.mentions import Mentions
from tests.unit.program import PROGRAM, run
from tests.unreachable_fleet import write_fleet

if TYPE_CHECKING:
    from collections.abc import Iterator
    from pathlib import Path

pytestmark = [pytest.mark.contract, pytest.mark.costly]

SITES = ["east", "west", "west", "east", "", "north"]


@pytest.fixture(scope="module")
def dask(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Dask]:
    folder = tmp_path_factory.mktemp("fleet")
    with dask_cluster(folder / "dask", [(write_fleet(folder / site, SITES), site) for site in SITES[:2]]) as running:
        yield running


def test_a_cluster_goes_to_a_worker_of_its_site_which_reads_its_own_workspace(dask: Dask, tmp_path: Path) -> None:
    words = ("verify", "--dask", dask.address, "--hosts", "h0,h1,h2,h3,h4", "--output", "fleet.jsonl")
    done = run(PROGRAM, *words, cwd=write_fleet(tmp_path, SITES), env=dask.env)
    assert (done.code, done.err) == (1, "")
    clusters = sorted(from_json((tmp_path / "fleet.jsonl").read_text()).clusters, key=lambda cluster: cluster.name)
    assert [cluster.outcome for cluster in clusters] == ["checked"] * 5
    for cluster, site in zip(clusters, SITES[:4], strict=False):
        assert f"/{site}/certs/{cluster.name}" in cluster.model_dump_json(), "where the worker looks for certificates"


@pytest.mark.long
def test_a_site_without_a_worker_fails_alone(dask: Dask, tmp_path: Path) -> None:
    script = f"""
import logging
from distributed import Client
from nornir_etcd import load_workspace, verify
from nornir_etcd.engine import dask
dask.WORKER_SECONDS, logging.lastResort = 1, logging.NullHandler()
with Client("{dask.address}") as client:
    report = verify(load_workspace(), hosts=["h0", "h5"], executor=client.get_executor())
print(*(cluster.error or cluster.outcome for cluster in report.clusters), sep="\\n")
"""
    done = run(sys.executable, "-c", script, cwd=write_fleet(tmp_path, SITES), env=dask.env)
    missing = Mentions("c5:", "no worker", "1 s", "--resources site-north=16")
    assert (done.out.splitlines(), done.err) == (["checked", missing], "")


@pytest.mark.long
def test_a_job_that_no_worker_takes_is_cancelled_before_the_run_returns(dask: Dask, tmp_path: Path) -> None:
    """Otherwise the caller closes the client meanwhile, and Dask prints a traceback."""
    script = f"""
import time
from distributed import Client
from nornir_etcd import load_workspace, verify
from nornir_etcd.engine import dask
class Slow(Client):
    def cancel(self, *arguments, **options):
        time.sleep(1)
        super().cancel(*arguments, **options)
        print("cancelled")
dask.WORKER_SECONDS = 1
with Slow("{dask.address}") as client:
    verify(load_workspace(), hosts=["h5"], executor=client.get_executor())
    print("returned")
"""
    done = run(sys.executable, "-c", script, cwd=write_fleet(tmp_path, SITES), env=dask.env)
    assert done.out.splitlines() == ["cancelled", "returned"], done.err


@pytest.mark.long
def test_the_client_holds_no_job_once_the_run_has_returned(dask: Dask, tmp_path: Path) -> None:
    """Otherwise the garbage collector may release one while the client closes, and Dask prints a traceback."""
    script = f"""
import gc
from distributed import Client
from nornir_etcd import load_workspace, verify
from nornir_etcd.engine import dask
dask.WORKER_SECONDS = 1
gc.disable()
with Client("{dask.address}") as client:
    verify(load_workspace(), hosts=["h0", "h5"], executor=client.get_executor())
    client.scheduler_info()  # its event loop has then done what it was asked before
    print(dict(client.refcount))
"""
    done = run(sys.executable, "-c", script, cwd=write_fleet(tmp_path, SITES), env=dask.env)
    assert done.out.splitlines() == ["{}"], done.err


def test_a_client_without_its_certificate_gets_one_line(dask: Dask, tmp_path: Path) -> None:
    stranger = certificate(tmp_path / "stranger")
    for env in ({}, client_environment(stranger[0], *stranger)):
        done = run(PROGRAM, "verify", "--dask", dask.address, cwd=write_fleet(tmp_path, SITES), env=env)
        assert (done.code, done.out, len(done.err.splitlines())) == (2, "", 1), done.err
        assert done.err.splitlines()[0] == Mentions("error: --dask:", "cannot connect", dask.address)


@pytest.mark.parametrize(("own", "worker"), [("tcp://192.0.2.1:1", "tls://a:1"), ("tls://a:1", "tcp://192.0.2.1:1")])
def test_a_scheduler_or_worker_that_others_reach_without_tls_is_refused(own: str, worker: str) -> None:
    """A real one would be open to this machine's network."""
    client = SimpleNamespace(
        scheduler=SimpleNamespace(address="tcp://127.0.0.1:1"),
        scheduler_info=lambda **_: {"address": own, "workers": {worker: {"resources": {}}}},
    )
    with pytest.raises(InventoryError, match=r"tcp://192\.0\.2\.1:1.*run code"):
        SiteExecutor(client)
