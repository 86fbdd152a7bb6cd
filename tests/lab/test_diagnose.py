"""`diagnose` on test hosts: what it writes, what it reads without SSH, and what it finds in the logs.

tests/slowness/ tries each cause ten times.
"""

import json
import signal
import time
from collections.abc import Iterator
from contextlib import AbstractContextManager
from datetime import UTC, datetime
from random import Random
from typing import Any

import pytest
from etcd3.etcdrpc import rpc_pb2
from nornir.plugins.runners import SerialRunner

import nornir_etcd
from nornir_etcd.lab import Lab
from nornir_etcd.lab.reset import wipe_hosts
from nornir_etcd.model.own_keys import DIAGNOSE_KEY
from nornir_etcd.report.html import to_cell
from tests.faults.faults import wait_for
from tests.lab.slowness.causes import CAUSES
from tests.lab.slowness.scene import Expected
from tests.lab.slowness.stage import Stage, stage
from tests.lab.slowness.verdicts import first_code, names_cause
from tests.lab.workspace import MANIFEST, PROGRAM, Workspace
from tests.mentions import Mentions

pytestmark = pytest.mark.lab

SHORT = "--duration=5s"


@pytest.fixture(scope="module")
def staged(lab: Lab, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Stage]:
    workspace = Workspace(wipe_hosts(lab), tmp_path_factory.mktemp("diagnose"))
    workspace.inventory()
    with stage(workspace) as ready:
        yield ready


@pytest.fixture(autouse=True)
def in_workspace(staged: Stage, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.chdir(staged.workspace.directory)


def cause(staged: Stage, name: str) -> AbstractContextManager[Expected]:
    return CAUSES[name](staged, "node-2", Random(1))  # noqa: S311 - the same case in each run


def revision(staged: Stage) -> int:
    staged.clients["node-1"].get(b"health")
    return staged.clients["node-1"].status().header.revision


def own_key(staged: Stage) -> list[Any]:
    answer = staged.clients["node-1"].call("KV/Range", rpc_pb2.RangeRequest(key=DIAGNOSE_KEY))
    return list(rpc_pb2.RangeResponse.FromString(answer).kvs)


def test_write_finds_the_slow_disk_of_an_idle_cluster_and_leaves_no_key(staged: Stage) -> None:
    before = revision(staged)
    with cause(staged, "slow_disk") as expected:
        run = staged.workspace.run("diagnose", "--write", "--duration=8s")
    assert names_cause(run, expected), run.out
    assert run.cluster["diagnosis"]["wrote"]
    assert 0 < revision(staged) - before < 120
    assert own_key(staged) == []


def test_nothing_is_written_without_the_option_or_in_a_dry_run(staged: Stage) -> None:
    @nornir_etcd.runbook
    def measure(run: Any) -> None:
        run.command(nornir_etcd.diagnose, write=True, duration=5)

    before = revision(staged)
    run = staged.workspace.run("diagnose", SHORT)
    report = measure(staged.workspace.nornir(), dry_run=True)
    assert (run.code, run.cluster["diagnosis"]["unread"]) == (0, [])
    assert "a slow disk" not in run.cluster["diagnosis"]["ruled_out"]
    assert (report.exit_code, report.clusters[0].diagnosis.wrote) == (0, False)
    assert revision(staged) == before


def test_a_valid_waiver_does_not_make_a_measurement_a_verification(staged: Stage) -> None:
    """The lab's inventory has a waiver."""
    for words in (("diagnose", SHORT), ("usage",)):
        run = staged.workspace.run(*words)
        assert "waiver.expired" not in [finding["code"] for finding in run.cluster["findings"]]
        assert "members healthy" not in run.out.partition("\n")[0]
    verified = staged.workspace.run("verify", "--check", "waiver")
    assert [(finding["code"], finding["severity"]) for finding in verified.cluster["findings"]] == [
        ("waiver.expired", "ok")
    ]


def test_the_key_of_a_killed_run_expires(staged: Stage) -> None:
    process = staged.workspace.start("diagnose", "--write", SHORT)
    wait_for(lambda: own_key(staged), "the key is not written")
    process.send_signal(signal.SIGKILL)
    process.wait()
    wait_for(lambda: not own_key(staged), "the key stays", seconds=60)


def test_all_members_are_watched_together_through_tunnels_and_with_a_serial_runner(staged: Stage) -> None:
    nr = staged.workspace.nornir().with_runner(SerialRunner())
    report = nornir_etcd.diagnose(nr, duration="5s", write=True, overrides={"etcd_via": "ssh"})
    diagnosis = report.clusters[0].diagnosis
    assert diagnosis.unread == []
    assert all(member.write_seconds and member.fsync_seconds for member in diagnosis.members)
    assert "<svg" in to_cell(report)


def test_a_worker_process_returns_the_diagnosis(staged: Stage) -> None:
    workspace = staged.workspace
    run = workspace.finish(workspace.launch(str(PROGRAM), "diagnose", SHORT, "--processes=2", "--output=report.json"))
    assert len(run.cluster["diagnosis"]["members"]) == 3


@pytest.mark.parametrize("name", ["slow_disk", "delay", "stall", "lister"])
def test_endpoints_alone_show_the_cause_and_what_needs_ssh(staged: Stage, name: str) -> None:
    addresses = [node.address for node in staged.lab.nodes]
    files = [f"--{option}={path}" for option, path in zip(("cacert", "key", "cert"), staged.files, strict=True)]
    with staged.ordinary_load(), cause(staged, name) as expected:
        run = staged.workspace.run("diagnose", "--duration=10s", f"--endpoints={','.join(addresses)}", *files)
    staged.settle()
    assert names_cause(run, expected._replace(mentions=(addresses[1],))), run.out
    assert run.cluster["diagnosis"]["unread"] == [Mentions("SSH", "log")]


def test_since_finds_a_lister_that_has_ended(staged: Stage) -> None:
    with cause(staged, "lister") as expected:
        began = datetime.now(UTC).isoformat()
        time.sleep(20)
    time.sleep(3)
    run = staged.workspace.run("diagnose", SHORT, "--since", began)
    staged.settle()
    assert [finding["message"] for finding in run.findings("slow.reads", "warning")] == [
        Mentions(*expected.mentions[:2], "UTC")
    ]


def test_the_values_of_a_writer_appear_nowhere(staged: Stage) -> None:
    with cause(staged, "writer") as expected:
        run = staged.workspace.run("diagnose", "--duration=8s", "--since=1min", "-v")
    staged.settle()
    everything = run.out + run.err + json.dumps(run.report) + (staged.workspace.directory / "nornir.log").read_text()
    assert expected.mentions[0] in everything
    assert "vvvvvvvv" not in everything


def test_a_member_that_is_down_is_not_called_fast(staged: Stage) -> None:
    follower = staged.peers(staged.leader())[0]
    staged.lab.run(follower, f"mv {MANIFEST} /root/etcd.yaml")
    staged.workspace.await_stop(follower)
    run = staged.workspace.run("diagnose", SHORT)
    staged.lab.run(follower, f"mv /root/etcd.yaml {MANIFEST}")
    staged.settle()
    assert (run.code, first_code(run)) == (4, "slow.unmeasured")
    assert run.out == Mentions(follower, "nornir-etcd verify")
