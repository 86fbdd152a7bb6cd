"""Many clusters in one run: their order, where it stops, and what is kept and shown of each."""

from __future__ import annotations

import json
import pickle
import re
import sys
import threading
from concurrent.futures import Executor, Future, ProcessPoolExecutor, ThreadPoolExecutor
from multiprocessing import get_context
from typing import TYPE_CHECKING, Any

import pytest

import nornir_etcd
from nornir_etcd import InventoryError, clusters_in, deploy, load_workspace, upgrade, verify
from nornir_etcd.backups.watched import WatchedFolder
from nornir_etcd.checks import plugins
from nornir_etcd.cli.fleet import JsonLinesWriter
from nornir_etcd.cli.progress import ProgressProcessor
from nornir_etcd.engine import backup_ages, fleet, one_cluster, workers
from nornir_etcd.engine.backup_ages import StorePool
from nornir_etcd.report.document import from_json
from nornir_etcd.report.fleet import FleetTotals
from nornir_etcd.report.html import to_html
from nornir_etcd.report.model import ClusterReport, Outcome, Severity
from nornir_etcd.runbooks.catalogue import commands
from nornir_etcd.runbooks.commands import live_usage
from nornir_etcd.runbooks.custom import sequence
from tests.mentions import Mentions
from tests.unit.program import PROGRAM, full_device, run
from tests.unit.report import samples
from tests.unreachable_fleet import PASSWORD, write_fleet

if TYPE_CHECKING:
    from pathlib import Path

    from nornir.core import Nornir

    from nornir_etcd.engine.context import RunContext
    from nornir_etcd.model.cluster import Cluster
    from nornir_etcd.report.model import Report

COUNT = 24


class Clusters:
    """Stands for the runs of the clusters. Each is changed, and well, unless `states` says otherwise."""

    def __init__(self) -> None:
        self.states: dict[str, str] = {}
        self.begun: list[str] = []

    def run(self, _command: object, _: Nornir, cluster: Cluster, _run: RunContext) -> ClusterReport:
        self.begun.append(cluster.name)
        state = self.states.get(cluster.name, "changed")
        name = cluster.members[0].name
        severity = Severity(state) if state in {"critical", "unknown", "warning"} else Severity.OK
        return ClusterReport(
            name=cluster.name,
            outcome=Outcome(state) if severity is Severity.OK else Outcome.CHANGED,
            members=[samples.member(name, "10.0.0.1", changed=state != "unchanged")],
            findings=[*samples.fine({name: "10.0.0.1"}), samples.finding("member.slow", severity, name, "is slow")],
        )


@pytest.fixture
def clusters(monkeypatch: pytest.MonkeyPatch) -> Clusters:
    found = Clusters()
    monkeypatch.setattr(one_cluster, "run_cluster", found.run)
    monkeypatch.setattr(sequence, "_run_function", lambda _, __, session: found.run(None, None, session.cluster, None))
    # `usage` has a sequence of its own, in which the report takes the place of the situation.
    monkeypatch.setattr(live_usage, "read_cluster", lambda *arguments: found.run(*arguments[:4]))
    monkeypatch.setattr(live_usage, "cluster_report", lambda _, progress: progress.situation)
    monkeypatch.setattr(live_usage, "_live_usage", lambda _: None)
    return found


@pytest.fixture
def nr(tmp_path: Path) -> Nornir:
    return load_workspace(write_fleet(tmp_path, [""] * COUNT))


class Pickling(Executor):
    """Runs each job at once, after it has crossed a line."""

    def __init__(self) -> None:
        self.sent: list[bytes] = []

    def submit(self, function: Any, /, *arguments: Any, **_: Any) -> Future[Any]:
        self.sent.append(pickle.dumps((function, arguments)))
        function, arguments = pickle.loads(self.sent[-1])  # noqa: S301 - our own
        future: Future[Any] = Future()
        try:
            future.set_result(pickle.loads(pickle.dumps(function(*arguments))))  # noqa: S301 - our own
        except Exception as error:  # noqa: BLE001 - as any executor does
            future.set_exception(pickle.loads(pickle.dumps(error)))  # noqa: S301 - our own
        return future


@pytest.mark.costly
@pytest.mark.parametrize("state", ["failed", "refused", "critical", "unknown"])
def test_a_change_stops_at_the_first_bad_cluster_and_the_same_call_continues(
    nr: Nornir, clusters: Clusters, state: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(fleet, "MAX_SESSIONS", 1)
    clusters.states = {"c1": "warning", "c2": state}
    report = deploy(nr)
    assert clusters.begun == ["c0", "c1", "c2"]
    assert [one.outcome for one in report.clusters[3:]] == [Outcome.SKIPPED] * (COUNT - 3)
    assert report.clusters[3].error == Mentions("not started", "c2")
    assert (report.exit_code, report.headline.split()[:2]) == (3, [state.upper(), "c2:"])
    clusters.states = dict.fromkeys(("c0", "c1"), "unchanged")
    assert deploy(nr).exit_code == 0
    assert len(clusters.begun) == 3 + COUNT


@pytest.mark.costly
def test_canaries_are_clusters_that_change_and_batches_wait_for_each_other(nr: Nornir, clusters: Clusters) -> None:
    clusters.states = {"c0": "unchanged", "c3": "failed", "c8": "failed"}
    begun_at_end: list[int] = []
    upgrade(nr, canary=1, batch=5, max_failures=1, results=lambda _: begun_at_end.append(len(clusters.begun)))
    assert [begun_at_end[number] for number in (0, 1, 6, 11, -1)] == [1, 2, 7, 12, 12]


@pytest.mark.costly
def test_no_cluster_is_queued_in_a_pool_to_start_after_a_bad_one(nr: Nornir, clusters: Clusters) -> None:
    clusters.states = {"c1": "failed"}
    with ThreadPoolExecutor(1) as pool:
        deploy(nr, executor=pool)
    assert clusters.begun == ["c0", "c1"]


@pytest.mark.costly
def test_clusters_read_their_backups_through_a_store_that_is_idle_and_has_worked(nr: Nornir) -> None:
    settings = clusters_in(nr.inventory)[0][0].members[0].settings
    stores = StorePool()
    with stores.lent(settings, "c0") as first, stores.lent(settings, "c0") as second:
        assert first is not second
    with stores.lent(settings.model_copy(update={"etcd_backup_store": "other"}), "c0") as other:
        assert other not in (first, second)
    with pytest.raises(TimeoutError), stores.lent(settings, "c0") as broken:
        raise TimeoutError
    with stores.lent(settings, "c0") as kept:
        assert {broken, kept} == {first, second}


@pytest.mark.costly
def test_clusters_that_start_together_share_one_store(nr: Nornir, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(backup_ages, "BUSY_STORE_WAIT_SECONDS", 60)
    settings = clusters_in(nr.inventory)[0][0].members[0].settings
    stores = StorePool()

    def read(cluster: str) -> object:
        with stores.lent(settings, cluster) as store:
            store.names(cluster)
            return store

    with ThreadPoolExecutor(8) as pool:
        assert len(set(pool.map(read, "abcdefgh"))) == 1


@pytest.mark.costly
def test_only_backups_on_the_disk_of_the_workspace_are_read_without_a_process(nr: Nornir, tmp_path: Path) -> None:
    settings = clusters_in(nr.inventory)[0][0].members[0].settings
    workspace = tmp_path / "workspace"
    for cluster in ("plain", "with-link"):
        (workspace / "backups" / cluster).mkdir(parents=True)
    for link in ("drive", "backups/linked", "backups/with-link/backup.json"):
        (workspace / link).symlink_to(tmp_path)

    def is_watched(folder: object, cluster: str, root: Path = workspace) -> bool:
        elsewhere = settings.model_copy(update={"etcd_backup_store": str(folder)})
        with StorePool(root).lent(elsewhere, cluster) as store:
            return isinstance(store, WatchedFolder)

    assert not is_watched(workspace / "backups", "plain")
    assert not is_watched(workspace / "missing", "plain")
    assert is_watched(workspace / "backups", "linked")
    assert is_watched(workspace / "backups", "with-link")
    assert is_watched(workspace / "drive", "plain")
    assert is_watched(workspace / ".." / "backups", "plain")
    assert is_watched(tmp_path / "backups", "plain")
    assert is_watched("/proc/backups", "plain", tmp_path.parents[-1])  # a mount


@pytest.mark.costly
def test_what_changes_no_host_covers_all_clusters(nr: Nornir, clusters: Clusters) -> None:
    clusters.states = {"c0": "failed"}
    deploy(nr, dry_run=True, canary=1)
    with ThreadPoolExecutor(1, thread_name_prefix="mine") as pool:
        threads = set()
        verify(nr, executor=pool, events=lambda _: threads.update(one.name for one in threading.enumerate()))
        nornir_etcd.backup(nr, executor=pool)
    assert len(clusters.begun) == 3 * COUNT
    assert "mine_0" in threads


@pytest.mark.costly
@pytest.mark.parametrize("number", [-1, 1.5, "two", None])
def test_a_number_that_is_none_is_refused(nr: Nornir, clusters: Clusters, number: Any) -> None:
    with pytest.raises(InventoryError) as caught:
        deploy(nr, batch=number)
    assert str(caught.value) == Mentions("batch:", "whole number", "0")
    assert not clusters.begun


@pytest.mark.costly
def test_a_fleet_that_streams_keeps_what_is_wrong_and_counts_the_rest(
    nr: Nornir, clusters: Clusters, tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    clusters.states = {f"c{number}": "checked" for number in range(COUNT)} | {"c5": "warning", "c9": "critical"}
    path = tmp_path / "fleet.jsonl"
    path.write_text("of the last run\n")
    lines = JsonLinesWriter([path, tmp_path / "fleet.html"], whole=False)
    report = lines.with_full_reports(verify(nr, results=lines))
    whole = from_json(path.read_text())
    assert len(path.read_text().splitlines()) == len(whole.clusters) == COUNT
    assert [finding.subject for finding in report.findings] == ["h5", "h9"]
    assert report.count(Severity.OK) == whole.count(Severity.OK) == len(whole.findings) - 2
    page = to_html(report)
    assert page.index(">c9</a>") < page.index(">c5</a>") < page.index(">c0</th>")
    assert page.count('<section class="cluster"') == 2
    report.print()
    headings = [line.split(":")[0] for line in capsys.readouterr().out.splitlines() if re.match(r"\w.*: ", line)]
    assert headings == ["c9 CRITICAL", "c5 WARNING", "22 clusters OK", "verify"]


@pytest.mark.costly
def test_another_format_gets_all_details_and_a_full_disk_stops_no_cluster(
    nr: Nornir, clusters: Clusters, tmp_path: Path
) -> None:
    full = full_device(tmp_path).rename(tmp_path / "full.jsonl")
    lines = JsonLinesWriter([full, tmp_path / "fleet.prom"], whole=False)
    report = lines.with_full_reports(verify(nr, results=lines))
    assert len(clusters.begun) == COUNT
    assert len(report.findings) == report.count(Severity.OK) > COUNT
    assert lines.failures == {full: "No space left on device"}


@pytest.mark.costly
def test_the_live_table_has_the_totals_and_the_worst(nr: Nornir, clusters: Clusters) -> None:
    clusters.states = {f"c{number}": "warning" for number in range(7)} | {"c20": "critical"}
    with ProgressProcessor() as progress:
        verify(nr.with_processors([progress]))
    totals, *worst = (line for _, line in progress._display.standing)
    assert totals == "24 of 24 clusters · 1 critical · 7 warning · 16 changed"
    assert worst[0] == "  CRITICAL  c20  h20 is slow"
    assert len(worst) == 5
    assert FleetTotals(1).lines() == []


ONLY_HERE = {"restore", "recover", "undelete", "move_leader"}


@pytest.mark.costly
@pytest.mark.parametrize("name", sorted(set(commands()) - ONLY_HERE - {"nightly", "diagnose"}))
def test_every_runbook_reaches_a_worker_without_a_secret(nr: Nornir, clusters: Clusters, name: str) -> None:
    executor = Pickling()
    runbook = commands()[name]
    report = runbook(nr, hosts=["h0", "h1"], executor=executor)
    assert clusters.begun == ["c0", "c1"]
    assert report.clusters == runbook(nr, hosts=["h0", "h1"]).clusters
    assert not any(PASSWORD.encode() in job or b"nornir.core" in job for job in executor.sent)


def without_times(report: Report) -> list[str]:
    return [re.sub(r"[0-9-]{10}T[0-9:.]+Z", "", cluster.model_dump_json()) for cluster in report.clusters]


@pytest.mark.costly
def test_a_diagnosis_reaches_a_worker_without_a_secret(nr: Nornir) -> None:
    """It has a sequence of its own, so it really runs. Its hosts refuse the connection."""
    executor = Pickling()
    report = nornir_etcd.diagnose(nr, hosts=["h0", "h1"], duration=5, executor=executor)
    summaries = {cluster.name: cluster.diagnosis.summary for cluster in report.clusters}
    assert summaries == {"c0": Mentions("h0", "measured"), "c1": Mentions("h1", "measured")}
    assert len(executor.sent) == 2
    assert without_times(report) == without_times(nornir_etcd.diagnose(nr, hosts=["h0", "h1"], duration=5))
    assert not any(PASSWORD.encode() in job or b"nornir.core" in job for job in executor.sent)


@pytest.mark.costly
def test_the_nightly_job_covers_all_clusters_also_on_workers(nr: Nornir, clusters: Clusters) -> None:
    clusters.states = {"c0": "critical", "c1": "failed"}
    report = nornir_etcd.nightly(nr, without="prove", executor=Pickling())
    assert [clusters.begun.count(name) for name in ("c0", "c1", "c2", f"c{COUNT - 1}")] == [2, 2, 3, 3]
    assert report.clusters[0].notes == [Mentions("not maintained", "(member.slow)")]
    assert report.clusters == nornir_etcd.nightly(nr, without=["prove"]).clusters


@pytest.mark.costly
@pytest.mark.parametrize(
    ("without", "problem"),
    [("defrag", "expected one of backup, prove, "), ("backup,prove, maintain,renew,verify", "out every part")],
)
def test_only_its_parts_can_be_left_out(nr: Nornir, without: str, problem: str) -> None:
    with pytest.raises(InventoryError, match=problem):
        nornir_etcd.nightly(nr, without=without)


@pytest.mark.costly
def test_clusters_on_the_same_machine_are_changed_one_after_the_other(nr: Nornir, clusters: Clusters) -> None:
    for name in ("h1", "h2"):
        nr.inventory.hosts[name].data["etcd_address"] = nr.inventory.hosts[name].hostname
        nr.inventory.hosts[name].hostname = nr.inventory.hosts["h0"].hostname
    begun_at_end: dict[str, list[str]] = {}
    deploy(nr, results=lambda report: begun_at_end.update({report.clusters[0].name: list(clusters.begun)}))
    assert "c1" not in begun_at_end["c0"]
    assert "c2" not in begun_at_end["c1"]
    assert len(begun_at_end) == COUNT


@pytest.mark.costly
@pytest.mark.parametrize(
    ("file", "old", "new", "found"),
    [
        (
            "groups.yaml",
            "data: {}",
            "data: {etcd_snapshot_count: 5}",
            "same variables",
        ),
        ("hosts.yaml", "port: 1\n", "port: 2\n", "same hosts"),
        ("hosts.yaml", "h0:", "other:", "host h0"),
        ("config.yaml", "inventory", "[", "config.yaml: line "),
    ],
)
def test_a_worker_whose_workspace_differs_changes_nothing(  # noqa: PLR0913, PLR0917
    nr: Nornir, clusters: Clusters, tmp_path: Path, file: str, old: str, new: str, found: str
) -> None:
    (tmp_path / file).write_text((tmp_path / file).read_text().replace(old, new))
    (cluster,) = deploy(nr, hosts="h0", executor=Pickling()).clusters
    assert cluster.error.startswith("c0: worker on ")
    assert found in cluster.error
    assert not clusters.begun


@pytest.mark.costly
def test_so_does_one_with_another_version_template_or_check(
    nr: Nornir, clusters: Clusters, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    executor = Pickling()
    verify(nr, hosts="h0", executor=executor)
    _, (job,) = pickle.loads(executor.sent[0])  # noqa: S301 - our own
    with pytest.raises(Exception, match=r"nornir-etcd 0\.0\.1.*same version"):
        workers.work(job._replace(tool="nornir-etcd 0.0.1"))
    (tmp_path / "templates").mkdir()
    (tmp_path / "templates/etcd.yaml.j2").write_text("mine")
    monkeypatch.setattr(plugins.check, "kinds", [])
    plugins.check.cluster("acme.own", "endpoint", "warning")(lambda check: check.ok("fine"))
    with pytest.raises(Exception, match="templates and checks"):
        workers.work(job)
    assert clusters.begun == ["c0"]


@pytest.mark.costly
def test_what_cannot_work_in_other_processes_is_refused_before_any_starts(nr: Nornir) -> None:
    with (
        ProcessPoolExecutor(1, get_context("fork")) as pool,
        pytest.raises(InventoryError, match="its processes are forked"),
    ):
        verify(nr, executor=pool)
    with pytest.raises(InventoryError, match="workers cannot ask"):
        upgrade(nr, executor=Pickling(), pause=bool)


@pytest.mark.costly
def test_an_executor_that_is_broken_fails_its_clusters_in_one_line(nr: Nornir) -> None:
    with ProcessPoolExecutor(1, get_context("spawn")) as pool:
        pass
    errors = [cluster.error for cluster in verify(nr, hosts=["h0", "h1"], executor=pool).clusters]
    assert errors[1] == Mentions("c1", "no report", "RuntimeError: cannot schedule new futures")


@pytest.mark.costly
@pytest.mark.parametrize(
    ("words", "said"),
    [
        (("--dask", "tcp://192.0.2.1:8786"), Mentions("--dask:", "mutual TLS", "loopback", "tcp://192.0.2.1:8786")),
        (("--dask", "scheduler.invalid:8786"), Mentions("--dask:", "mutual TLS", "loopback")),
        (("--dask", "tcp://[::1"), Mentions("--dask:", "mutual TLS", "loopback")),
        (("--dask", "127.0.0.1:1", "--processes", "2"), Mentions("--dask: cannot be used with --processes")),
        (("--processes", "2", "-K"), Mentions("--processes: cannot be used with --ask-sudo-password")),
    ],
)
def test_the_command_line_refuses_in_one_line(tmp_path: Path, words: tuple[str, ...], said: Mentions) -> None:
    done = run(PROGRAM, "deploy", *words, cwd=write_fleet(tmp_path, [""]))
    assert (done.code, done.out, len(done.err.splitlines())) == (2, "", 1)
    assert done.err.startswith("error: --")
    assert done.err == said


@pytest.mark.costly
def test_processes_report_what_threads_do(tmp_path: Path) -> None:
    def verified(*words: str) -> tuple[Any, ...]:
        done = run(
            sys.executable, PROGRAM, "verify", "--output", "all.jsonl", "--events", "events", *words, cwd=tmp_path
        )
        lines = [json.loads(line) for line in (tmp_path / "events").read_text().splitlines()]
        (tmp_path / "events").unlink()
        events = sorted((line["cluster"], line["event"]) for line in lines if line["event"] != "cluster-sent")
        findings = from_json((tmp_path / "all.jsonl").read_text().replace(f"{tmp_path}/", "")).findings
        return done.code, done.err, events, sorted((one.subject, one.code, one.message) for one in findings)

    write_fleet(tmp_path, [""] * 3)
    assert verified("--processes", "2") == verified()


@pytest.mark.costly
def test_each_of_a_thousand_clusters_gets_its_own_result(tmp_path: Path) -> None:
    write_fleet(tmp_path, [""] * 1000)
    done = run(sys.executable, PROGRAM, "verify", "--quiet", "--output", "all.jsonl", cwd=tmp_path, timeout=900)
    report = from_json((tmp_path / "all.jsonl").read_text())
    assert (done.code, done.err) == (1, "")
    assert sorted(cluster.name for cluster in report.clusters) == sorted(f"c{number}" for number in range(1000))
