"""The records of runs: their size, how the hosts' files merge, and which run a fault follows."""

from datetime import timedelta
from types import SimpleNamespace

from hypothesis import given
from hypothesis import strategies as st

from nornir_etcd.apply.steps import step_report
from nornir_etcd.checks.onset import with_runs_before
from nornir_etcd.engine.git import commit_of
from nornir_etcd.engine.recording import Recording
from nornir_etcd.model.history import MAX_LINE_BYTES, Record, merge_records, parse_records, run_before
from nornir_etcd.plan.actions import Action
from nornir_etcd.plan.step import Step
from nornir_etcd.report.model import Finding
from tests.unit.builders import NOW
from tests.unit.repository import git

FORMAT_1 = (
    b'{"format":1,"run":"a","at":"2027-01-06T05:38:11Z","cluster":"c","user":"u","machine":"m","command":"deploy",'
    b'"commit":"94fc","dirty":false,"reviewed":true,"changes":{"place-files":["h"]},"outcome":"done"}\n'
)


def record(seconds, outcome, run="a", **changes):
    at = NOW + timedelta(seconds=seconds)
    return Record(run=run, at=at, cluster="c", user="u", machine="m", command="x", changes=changes, outcome=outcome)


def test_format_1_is_read_and_written_and_a_later_one_is_skipped():
    (parsed,) = parse_records(FORMAT_1 + FORMAT_1.replace(b'"format":1', b'"format":2'))
    assert parsed.line().replace(b'"commit_time":0,"copy_id":"",', b"") == FORMAT_1


@given(st.binary())
def test_a_record_is_found_after_any_damage(damage):
    assert parse_records(damage + FORMAT_1)[-1] == parse_records(FORMAT_1)[0]


@given(st.dictionaries(st.text(max_size=300), st.lists(st.text(max_size=100), max_size=7).map(tuple), max_size=30))
def test_a_record_is_one_short_line_that_cannot_control_a_terminal(changes):
    line = Record(**record(0, "done").model_dump() | {"changes": changes}).line()
    assert len(line) <= MAX_LINE_BYTES
    assert line.count(b"\n") == 1
    (parsed,) = parse_records(line)
    assert all(name.isprintable() for name in parsed.changes)


@given(st.data())
def test_the_hosts_records_merge_into_one_run_in_any_order(data):
    lines = [record(0, "begun", a=("1", "2")), record(2, "begun", b=()), record(3, "done", a=("1",), b=())]
    (run,) = merge_records(data.draw(st.permutations(lines * 2)))
    assert (run.first, run.last_at, run.outcome) == (lines[0], lines[-1].at, "done")
    assert run.changes == {"a": ("1",), "b": ()}


def test_a_killed_run_shows_the_changes_of_all_its_rounds_and_each_is_sent_once():
    sent = []
    run = SimpleNamespace(id="a", name="certs", reviewed={}, options=SimpleNamespace(overrides=None))
    nr = SimpleNamespace(inventory=SimpleNamespace(defaults=SimpleNamespace(data={})))
    situation = SimpleNamespace(nr=nr, run=run, cluster=SimpleNamespace(name="c"))
    recording = Recording(situation, SimpleNamespace(record=sent.append))
    place, start, wait = (
        step_report(Step("h", action, "")) for action in (Action.PLACE_FILES, Action.START_MEMBER, Action.AWAIT_MEMBER)
    )
    for planned in ([place], [place, start], [start, wait]):
        recording.begin(planned)
    (killed,) = merge_records(parse_records(b"".join(sent)))
    assert (len(sent), killed.outcome) == (2, "begun")
    assert list(killed.changes.items()) == [("place-files", ("h",)), ("start-member", ("h",))]


def test_a_fault_only_began_during_a_run_if_its_whole_second_did():
    runs = merge_records([record(0, "begun"), record(10.5, "done")])
    for seconds, when in ((9, "during"), (10, "right after")):
        since = NOW + timedelta(seconds=seconds)
        finding = Finding(code="container.down", severity="critical", subject="h", message="down", since=since)
        (note,) = with_runs_before([finding], runs)[1]
        assert f"began {when} x" in note


def test_a_fault_follows_the_last_run_before_it_and_not_its_repair():
    runs = merge_records(
        record(start + step, outcome, name)
        for name, start in {"old": 0, "cause": 100, "repair": 112}.items()
        for step, outcome in enumerate(("begun", "done"))
    )
    found = {seconds: run_before(runs, NOW + timedelta(seconds=seconds)) for seconds in (-60, 50, 110, 1000)}
    assert {seconds: run and run.first.run for seconds, run in found.items()} == {
        -60: None,
        50: "old",
        110: "cause",
        1000: None,
    }


def test_only_files_that_may_change_a_run_make_a_workspace_dirty(tmp_path):
    workspace = tmp_path / "etcd"
    workspace.mkdir()
    (workspace / "hosts.json").write_text("{}")
    assert commit_of(workspace) == ("", None)
    git(tmp_path, "init", "-q")
    assert commit_of(workspace) == ("", None)
    git(tmp_path, "add", "-A")
    git(tmp_path, "commit", "-qm", "a")
    commit = git(tmp_path, "rev-parse", "HEAD")
    (tmp_path / "beside.py").touch()
    (workspace / "my plan.json").touch()
    assert commit_of(workspace) == (commit, False)
    (workspace / "hosts.json").write_text("[]")
    assert commit_of(workspace) == (commit, True)
    git(tmp_path, "checkout", "-q", ".")
    (workspace / "deploy.py").touch()
    assert commit_of(workspace) == (commit, True)
