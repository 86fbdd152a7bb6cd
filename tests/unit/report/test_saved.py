"""A saved report is read as shells, editors and killed runs leave it."""

from __future__ import annotations

import gzip
import json
import os
from contextlib import suppress
from pathlib import Path
from tempfile import TemporaryDirectory

import pytest
from hypothesis import given
from hypothesis import strategies as st

from nornir_etcd.exceptions import InventoryError
from nornir_etcd.report.document import to_json, to_json_lines
from nornir_etcd.report.model import Report
from nornir_etcd.report.saved import read_report
from tests.effort import examples
from tests.mentions import Mentions
from tests.unit.backups.snapshots import S390X
from tests.unit.program import PROGRAM, run
from tests.unit.report.samples import two_clusters

REPORT = two_clusters()
WHOLE = to_json(REPORT)
LINES = to_json_lines(REPORT)
FIRST = LINES.splitlines(keepends=True)[0]


def read(content: str | bytes) -> tuple[Report, list[str]]:
    """Return the report in a file with this content, and the warnings without the file's name."""
    warnings: list[str] = []
    with TemporaryDirectory() as folder:
        path = Path(folder, "saved")
        path.write_bytes(content.encode() if isinstance(content, str) else content)
        return read_report(path, warnings.append), [line.removeprefix(f"{path}: ") for line in warnings]


@pytest.mark.parametrize("encoding", ["utf-8", "utf-8-sig", "utf-16", "utf-16-le", "utf-16-be", "utf-32"])
@pytest.mark.parametrize("text", [WHOLE, LINES], ids=["json", "jsonl"])
def test_a_report_is_the_same_however_windows_saves_it(text: str, encoding: str) -> None:
    assert read(text.replace("\n", "\r\n").encode(encoding)) == (REPORT, [])


@pytest.mark.parametrize(("encoding", "name"), [("gbk", "北京"), ("cp1252", "Zürich"), ("shift_jis", "東京")])
def test_a_report_in_a_code_page_is_refused_for_its_encoding(encoding: str, name: str) -> None:
    text = json.dumps(json.loads(WHOLE) | {"runbook": "NAME"}).replace("NAME", name)
    with pytest.raises(InventoryError) as caught:
        read(text.encode(encoding))
    assert str(caught.value) == Mentions("saved: line 1", "encoding", "UTF-8", lines=1)


def test_a_last_line_may_be_cut_off_inside_a_character() -> None:
    report, warnings = read(f'{FIRST}{{"summary": "北'.encode()[:-1])
    assert (report.clusters, warnings) == (REPORT.clusters[:1], [Mentions("line 2", "cut off")])


def test_files_may_be_joined_each_with_its_mark_or_put_into_a_list() -> None:
    lines = LINES.splitlines(keepends=True)
    assert read(b"".join(line.encode("utf-8-sig") for line in lines)) == (REPORT, [])
    assert read(json.dumps([json.loads(line) for line in lines], indent=2)) == (REPORT, [])


@examples(200)
@given(
    st.integers(len(FIRST) + 1, len(LINES) - 2),
    st.sampled_from(["", "\n", "\0" * 9]),
    st.sampled_from(["utf-8", "utf-16"]),
)
def test_a_last_line_that_is_cut_off_anywhere_is_left_out(length: int, rest: str, encoding: str) -> None:
    report, warnings = read((LINES[:length] + rest).encode(encoding))
    assert report.clusters == REPORT.clusters[:1]
    assert warnings == [Mentions("line 2", "cut off")]


def test_other_text_and_earlier_reports_are_left_out_with_a_warning() -> None:
    assert read(f"[INFO] start\n{WHOLE}done\n") == (REPORT, [Mentions("no report", "line 1")])
    assert read(LINES * 2) == (REPORT, [Mentions("several reports", "last")])


def test_fields_of_later_releases_are_ignored_on_every_level() -> None:
    assert read(WHOLE.replace("{\n", '{"later": [{}],\n')) == (REPORT, [])


FAULTS: dict[str, str | bytes] = {
    "no JSON: the file is empty": "",
    "cut off in line 3": "".join(WHOLE.splitlines(keepends=True)[:3]),
    "cut off in line 1": FIRST[:500],
    "damaged in line 2": f"{FIRST}{FIRST[:500]}\n{FIRST}",
    "a file compressed with gzip": gzip.compress(WHOLE.encode()),
    "the events of a run": '{"event": "planned", "runbook": "deploy"}\n',
    "one that PowerShell has shortened": json.dumps(json.loads(WHOLE) | {"clusters": ["@{name=blue}"]}),
    "1 difference from its schema, first dry_run": json.dumps(json.loads(WHOLE) | {"dry_run": []}),
    "a number with too many digits": f'{{"clusters": {"1" * 5000}}}',
}


@pytest.mark.parametrize("cause", FAULTS)
def test_what_cannot_be_read_is_named(cause: str) -> None:
    with pytest.raises(InventoryError, match=f"saved: expected .*, found .*{cause}"):
        read(FAULTS[cause])


@pytest.mark.parametrize("line_break", ["\n", "\u2028"])
def test_a_key_with_a_line_break_is_named_in_one_line(line_break: str) -> None:
    document = json.loads(WHOLE)
    document["clusters"][0]["findings"][0]["evidence"] = {f"a{line_break}b": []}
    with pytest.raises(InventoryError) as raised:
        read(json.dumps(document))
    (line,) = str(raised.value).splitlines()
    assert f"first clusters.0.findings.0.evidence.{f'a{line_break}b'!r}: " in line


@examples(500)
@given(st.sampled_from([WHOLE, LINES]), st.integers(0, len(LINES)), st.binary(max_size=4))
def test_any_damage_is_an_error_of_ours_or_a_report(text: str, at: int, noise: bytes) -> None:
    content = text.encode()
    with suppress(InventoryError):
        assert read(content[:at] + noise + content[at + 4 :])[0].clusters


def test_a_report_may_come_through_a_pipe() -> None:
    reader, writer = os.pipe()
    os.write(writer, FIRST.encode())
    os.close(writer)
    assert read_report(Path(f"/dev/fd/{reader}"), pytest.fail).clusters == REPORT.clusters[:1]
    os.close(reader)


def test_the_commands_take_files_of_windows_and_of_killed_runs(tmp_path: Path) -> None:
    (tmp_path / "before.json").write_text(FIRST, encoding="utf-16", newline="\r\n")
    (tmp_path / "after.jsonl").write_text(LINES[:-500], encoding="utf-8-sig")
    done = run(PROGRAM, "report", "diff", "before.json", "after.jsonl", cwd=tmp_path)
    assert (done.code, done.out.count("0 ")) == (0, 5)
    assert done.err == Mentions("warning: after.jsonl:", "line 2", "cut off", lines=1)


@pytest.mark.costly
def test_the_format_of_another_package_wins_over_the_built_in_one(tmp_path: Path) -> None:
    files = {
        "acme.py": "def to_jsonl(report): return f'{len(report.clusters)} of acme'",
        "acme-1.dist-info/METADATA": "Metadata-Version: 2.1\nName: acme\nVersion: 1\n",
        "acme-1.dist-info/entry_points.txt": "[nornir_etcd.outputs]\njsonl = acme:to_jsonl\n",
    }
    for name, text in files.items():
        (tmp_path / name).parent.mkdir(exist_ok=True)
        (tmp_path / name).write_text(text, encoding="utf-8")
    words = ("usage", f"--from={S390X}", "--output=own.jsonl", "--output=built-in.json")
    done = run(PROGRAM, *words, cwd=tmp_path, env={"PYTHONPATH": str(tmp_path)})
    assert (done.code, done.err) == (0, "")
    assert (tmp_path / "own.jsonl").read_text(encoding="utf-8") == "1 of acme"
    assert read_report(tmp_path / "built-in.json", pytest.fail).runbook == "usage"
