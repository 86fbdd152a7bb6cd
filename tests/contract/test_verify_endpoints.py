"""verify on the command line without any inventory: a real etcd, its endpoints and a client certificate."""

from __future__ import annotations

import json
from typing import TYPE_CHECKING

import pytest

from tests.contract.clients import endpoints
from tests.contract.etcd_cluster import EtcdCluster
from tests.contract.readings import verify
from tests.mentions import Mentions
from tests.unit.program import PROGRAM, run

if TYPE_CHECKING:
    from collections.abc import Iterator
    from pathlib import Path

pytestmark = pytest.mark.contract

SOUND = ("--check", "cluster", "--check", "client", "--check", "member.*", "--skip", "member.disk")
"""What holds of members that are healthy, however old their release and however short-lived their certificates."""


@pytest.fixture
def three(tmp_path: Path) -> Iterator[EtcdCluster]:
    """Three members, healthy."""
    with EtcdCluster(tmp_path, 3) as cluster:
        cluster.wait_healthy()
        yield cluster


def test_endpoints_alone_are_verified_and_nothing_is_left_behind_but_the_reports(three: EtcdCluster) -> None:
    before = {path.name for path in three.directory.iterdir()}
    done = verify(three, *SOUND, "--output", "report.json", "--output", "etcd.prom")
    assert (done.code, done.err) == (0, "")
    assert {path.name for path in three.directory.iterdir()} - before == {"report.json", "etcd.prom"}
    (cluster,) = json.loads((three.directory / "report.json").read_text(encoding="utf-8"))["clusters"]
    assert [member["healthy"] for member in cluster["members"]] == [True] * 3
    assert {one["severity"] for one in cluster["findings"]} == {"ok"}
    assert {"cluster.hash", "member.db.size", "member.unhealthy"} <= {one["code"] for one in cluster["findings"]}
    assert cluster["mesh"] == [], "of peer ports nothing is known"


def test_certificates_saved_by_windows_give_the_same_result(three: EtcdCluster) -> None:
    """With a byte-order mark, as Notepad saves them; in UTF-16, as PowerShell does; all in one file."""
    files = [three.ca.path, three.client_files.cert, three.client_files.key]
    texts = [path.read_text(encoding="ascii") for path in files]
    for encoding in ("utf-8-sig", "utf-16"):
        for path, text in zip(files, texts, strict=True):
            path.write_text(text, encoding=encoding, newline="\r\n")
        done = verify(three, *SOUND)
        assert (done.code, done.err) == (0, ""), done.out
    export = three.directory / "export.pem"
    export.write_text("Bag Attributes\n" + "".join(reversed(texts[1:])), encoding="utf-8-sig")
    done = verify(three, *SOUND, "--cert", str(export), "--key", str(export))
    assert (done.code, done.err) == (0, ""), done.out


def test_a_member_that_is_down_is_critical_and_every_doubt_is_reported(three: EtcdCluster) -> None:
    three.nodes[2].stop()
    nagios = verify(three, *SOUND, "--exit-style", "nagios", "--output", "report.json")
    assert (nagios.code, nagios.err) == (2, "")
    first, *_ = nagios.out.splitlines()
    assert first.startswith(f"ETCD CRITICAL - endpoints: {three.nodes[2].address}:2379: ")
    assert first == Mentions("2 of 3", "one more failure")
    (cluster,) = json.loads((three.directory / "report.json").read_text(encoding="utf-8"))["clusters"]
    gone = {one["code"]: one["severity"] for one in cluster["findings"] if three.nodes[2].address in one["subject"]}
    assert gone["client.unreachable"] == gone["member.unhealthy"] == "critical"
    assert gone["member.db.size"] == "unknown"


def test_invalid_arguments_are_reported_before_anything_is_asked(three: EtcdCluster) -> None:
    other = str(three.directory / "none.pem")
    wrong = verify(three, "--cacert", other)
    assert (wrong.code, wrong.out) == (2, "")
    assert wrong.err.splitlines()[0] == Mentions("error:", other, "No such file")


def test_the_summary_counts_the_members_whose_endpoints_were_not_given(three: EtcdCluster) -> None:
    _, *certificates = endpoints(three)
    done = run(PROGRAM, "verify", "--endpoints", three.nodes[0].client_url, *certificates, cwd=three.directory)
    assert done.out.splitlines()[-1] == Mentions("1 of 1", "2 more not checked")
