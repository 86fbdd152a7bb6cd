"""Each part of `nightly` breaks for three nights, with the command lines of the shipped timers.

Exit code, mail, metrics and alerts show it each night, and the hourly job does not hide it.
"""

from __future__ import annotations

import os
import shlex
from contextlib import contextmanager

import pytest
import yaml

from tests.lab.databases import fragment
from tests.lab.maintenance import NIGHTLY_QUOTA, deployed
from tests.lab.upgrades import leader
from tests.lab.workspace import ETCDCTL
from tests.mentions import Mentions
from tests.unit.backups.samples import key_file
from tests.unit.program import PROGRAM, run
from tests.unit.schedules import INSTALLED, SCHEDULE, fired

pytestmark = pytest.mark.lab

FAILED = "nornirEtcdNightlyFailed"
CRITICAL = "nornirEtcdCriticalFinding"
UNKNOWN = "nornirEtcdChecksUnknown"


@pytest.fixture
def workspace(fresh_lab, tmp_path):
    return deployed(fresh_lab, tmp_path, **NIGHTLY_QUOTA)


def job(workspace, name):
    """Run a job as cron does, but with the metrics in the workspace."""
    *words, _ = shlex.split((SCHEDULE / "cron" / f"nornir-etcd-{name}").read_text().rpartition(INSTALLED)[2])
    return workspace.finish(workspace.start(*words, "etcd.prom"))


def assert_alerts(workspace, *alerts):
    code, said = fired((workspace.directory / "etcd.prom").read_text(), set(alerts), workspace.directory)
    assert code == 0, said


@contextmanager
def changed_inventory(workspace, **data):
    path = workspace.directory / "groups.yaml"
    before = path.read_text()
    groups = yaml.safe_load(before)
    groups["etcd"]["data"] |= data
    path.write_text(yaml.safe_dump(groups))
    yield
    path.write_text(before)


@contextmanager
def no_store(workspace):
    """A new store that takes no file, and is empty."""
    with changed_inventory(workspace, etcd_backup_store="/proc/self/task"):
        yield


@contextmanager
def no_key(workspace):
    with changed_inventory(workspace, etcd_backup_recipients=[key_file(workspace.directory / "backup.key")]):
        yield


@contextmanager
def wrong_key(workspace):
    key_file(workspace.directory / "other.key")
    with no_key(workspace), changed_inventory(workspace, etcd_backup_identity="other.key"):
        yield


@contextmanager
def foreign_lock(workspace):
    fragment(workspace.lab)
    lease = workspace.lab.run("node-1", f"{ETCDCTL} lease grant 3600").stdout.split()[1]
    workspace.lab.run("node-1", f"{ETCDCTL} put --lease={lease} nornir-etcd/lock 'by hand'")
    yield
    workspace.lab.run("node-1", f"{ETCDCTL} lease revoke {lease}")


@contextmanager
def no_ca_key(workspace):
    key = workspace.directory / "certs/example/ca-key.pem"
    away = key.rename(workspace.directory / "ca-key.away")
    with changed_inventory(workspace, etcd_cert_days=800, etcd_renew_days=400):
        yield
    away.rename(key)


@pytest.mark.parametrize(
    ("fault", "mail", "codes", "alerts"),
    [
        (no_store, "/proc/self/task", (3, 1), (FAILED, CRITICAL)),
        (no_key, "etcd_backup_identity", (4, 4), (UNKNOWN,)),
        (wrong_key, "test restore failed", (3, 1), (FAILED, CRITICAL)),
        (foreign_lock, "locked", (3, 0), (FAILED,)),
        (no_ca_key, "ca-key.pem", (3, 0), (FAILED,)),
    ],
)
def test_a_part_that_fails_is_reported_every_night_and_all_day(workspace, fault, mail, codes, alerts):
    with fault(workspace):
        for number in range(3):
            night = job(workspace, "nightly")
            assert (night.code, night.out) == (codes[0], Mentions(mail)), number
            assert_alerts(workspace, *alerts)
            hour = job(workspace, "verify")
            assert hour.code == codes[1], hour.out
            assert_alerts(workspace, *alerts)
            assert not number or not hour.out
    night = job(workspace, "nightly")
    assert (night.code, night.out) == (0, Mentions("better")), night.out
    assert job(workspace, "verify").code == 0
    assert_alerts(workspace)
    assert job(workspace, "nightly").out == ""


def test_an_aborted_night_is_reported_every_night_and_all_day(workspace):
    assert job(workspace, "verify").code == 0
    for _ in range(3):
        with changed_inventory(workspace, etcd_cert_days="many"):
            night = job(workspace, "nightly")
        assert (night.code, night.err) == (2, Mentions("etcd_cert_days"))
        assert_alerts(workspace, "nornirEtcdRunAborted", FAILED)
        assert job(workspace, "verify").code == 0
        assert_alerts(workspace, "nornirEtcdRunAborted", FAILED)
    assert job(workspace, "nightly").out == Mentions("works again")
    assert_alerts(workspace)


def test_a_cluster_that_stays_unwell_is_mailed_once_and_alerted_always(workspace):
    workspace.lab.kill(max({"node-2", "node-3"} - {leader(workspace)}))
    for number in range(3):
        night = job(workspace, "nightly")
        assert (night.code, bool(night.out)) == (1, not number), night.out
        assert_alerts(workspace, CRITICAL)


def test_a_damaged_backup_stays_critical_until_a_newer_one_passes(workspace):
    def command(*words):
        return workspace.finish(workspace.start(*words)).code

    assert job(workspace, "nightly").code == 0
    (archive,) = workspace.directory.glob("backups/example/*.tar.zst")
    os.truncate(archive, archive.stat().st_size - 10)
    assert command("backup", "check") == 1
    (finding,) = workspace.verify(code=1).findings("backup.proven", "critical")
    assert finding["remedy"] == Mentions("nornir-etcd backup create", "nornir-etcd backup check --rehearse")
    for _ in range(2):
        assert command("backup", "create", *(f"--set=etcd_backup_keep_{kind}=1" for kind in ("last", "hourly"))) == 0
    assert workspace.verify(code=1).findings("backup.proven", "critical")
    assert command("backup", "check", "--rehearse") == 0
    assert workspace.verify().findings("backup.proven", "ok")


def test_verify_needs_no_writable_workspace(workspace):
    read_only = 'mount --bind -o ro "$PWD" "$PWD" && cd "$PWD" && exec "$@"'
    for has_log in (True, False):
        if not has_log:
            (workspace.directory / "nornir.log").unlink()
        done = run("unshare", "-m", "sh", "-c", read_only, "sh", PROGRAM, "verify", cwd=workspace.directory)
        assert (done.code, done.err) == (0, ""), done.out
        workspace.verify()


@contextmanager
def client_port_closed(lab):
    """Close it for the hosts themselves too, which would otherwise lend the controller a tunnel."""
    chain = "chain in { type filter hook input priority 0; tcp dport 2379 reject with tcp reset; }"
    try:
        for node in lab.nodes:
            lab.run(node.name, f"nft 'table inet audit {{ {chain}; }}'")
        yield
    finally:
        for node in lab.nodes:
            lab.run(node.name, "nft delete table inet audit", check=False)


def test_an_audit_that_cannot_ask_etcd_is_not_ok(workspace):
    audit = workspace.verify("--check", "cis", "--output", "audit.md", "--output", "audit.html")
    results = {row["number"]: row["result"] for row in audit.cluster["controls"]}
    assert (results["1.1.11"], results["1.1.12"], results["2.2"]) == ("pass", "fail", "pass")
    assert results["2.7"] == "waived", "the lab's inventory waives the shared CA"
    for name in ("audit.md", "audit.html"):
        assert (workspace.directory / name).read_text() == Mentions(*results)
    with client_port_closed(workspace.lab):
        blind = workspace.verify("--check", "cis", code=4)
    assert {row["result"] for row in blind.cluster["controls"] if row["number"] == "1.2.27"} == {"unknown"}
