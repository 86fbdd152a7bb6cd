"""No option of `nornir-etcd run FILE` is ignored by accident, least of all --dry-run."""

import sys
from pathlib import Path

import pytest

from tests.mentions import Mentions
from tests.unit.program import PROGRAM, Done, run
from tests.unreachable_fleet import write_fleet

pytestmark = pytest.mark.costly

HEAD = """import contextlib, sys, threading
from nornir_etcd import deploy, load_workspace, runbook
from nornir_etcd.cli import script
from nornir_etcd.tasks import put_file
nr = load_workspace()
def roll(): print("dry" if deploy(nr, dry_run=False).dry_run else "real")
"""
OWN = "from nornir_etcd import runbook\n@runbook\ndef own(run): ...\n"
IN_THREAD = "thread = threading.Thread(target=roll)\nthread.start()\nthread.join()\n"


def run_source(folder: Path, source: str, *words: str, encoding: str = "utf-8") -> Done:
    (write_fleet(folder, [""]) / "own.py").write_bytes(source.encode(encoding))
    return run(PROGRAM, "run", "own.py", *words, cwd=folder)


@pytest.mark.parametrize(
    ("word", "subject"),
    [("--dry-run", "--dry-run"), ("--set=password=secret", "--set"), ("-h", "-h"), ("secret", "arguments")],
)
def test_a_plain_script_is_not_started_with_options(tmp_path: Path, word: str, subject: str) -> None:
    done = run_source(tmp_path, "'''A script, not a runbook.'''\nprint('ran')  # script(deploy)\n# @runbook", word)
    assert (done.code, done.out, done.err) == (2, "", Mentions(subject, "script(", "`--`", without="secret", lines=1))


@pytest.mark.parametrize("words", ["-- own.py --dry-run", "--dry-run own.py"])
def test_an_option_in_another_place_is_refused_too(tmp_path: Path, words: str) -> None:
    (tmp_path / "own.py").write_text("print('ran')")
    done = run(PROGRAM, "run", *words.split(), cwd=tmp_path)
    assert (done.code, done.out, done.err) == (2, "", Mentions("--dry-run"))


def test_any_file_gets_the_arguments_after_two_dashes_and_may_call_commands(tmp_path: Path) -> None:
    done = run_source(tmp_path, f"{HEAD}print(sys.argv[1:])\nroll()", "--", "--site", "west")
    assert (done.code, done.out) == (0, "['--site', 'west']\nreal\n")


@pytest.mark.parametrize(("encoding", "newline"), [("utf-8", "\n"), ("utf-8-sig", "\r\n")])
@pytest.mark.parametrize(
    "source",
    [
        "from nornir_etcd import cli, deploy\ncli.script(deploy)",
        "from nornir_etcd.cli import script as main\nfrom nornir_etcd import deploy\nmain(deploy)",
        "import nornir_etcd, starts\n@nornir_etcd.runbook\ndef own(run): ...\nstarts.main(own)",
    ],
)
def test_a_file_that_uses_runbook_or_script_takes_options(
    tmp_path: Path, source: str, encoding: str, newline: str
) -> None:
    (tmp_path / "starts.py").write_text("from nornir_etcd.cli import script as main")
    done = run_source(tmp_path, source.replace("\n", newline), "--help", encoding=encoding)
    assert (done.code, done.out) == (0, Mentions("--dry-run"))


def test_a_file_in_utf_16_is_named_as_such(tmp_path: Path) -> None:
    done = run_source(tmp_path, f"{HEAD}script(deploy)", "--dry-run", encoding="utf-16")
    assert (done.code, done.err) == (2, Mentions("UTF-16", lines=1))


@pytest.mark.parametrize("words", ["--help", "--dry-rn", "--hosts h0", "--hosts h0 --dry-run"])
def test_no_command_runs_before_the_options_are_read(tmp_path: Path, words: str) -> None:
    done = run_source(tmp_path, f"{HEAD}roll()\nscript(deploy)", *words.split())
    assert (done.code, done.out, done.err) == (2, "", Mentions("own.py: line 6", "`script`", "`--`", lines=1))


@pytest.mark.parametrize(
    "call",
    [
        IN_THREAD,
        "with contextlib.suppress(Exception): roll()\n",
        "nr.run(put_file, path='/etc/motd', text='hello')\n",
        "sys.exit(nr.run(put_file, path='/etc/motd', text='hello').failed)\n",
    ],
)
def test_a_file_does_not_continue_without_a_refused_call(tmp_path: Path, call: str) -> None:
    done = run_source(tmp_path, f"{HEAD}{call}script(deploy)", "--hosts", "h0")
    assert (done.code, done.out, done.err.splitlines()[-1]) == (2, "", Mentions("own.py", "before `script`"))


def test_no_command_runs_after_a_mistyped_option(tmp_path: Path) -> None:
    done = run_source(tmp_path, f"{HEAD}try:\n    script(deploy)\nfinally:\n    roll()", "--dry-rn")
    assert (done.code, done.out, done.err) == (2, "", Mentions("--dry-rn"))


@pytest.mark.parametrize("ending", ["", "raise SystemExit(0)"])
@pytest.mark.parametrize("option", ["--dry-run", "--hosts=h0"])
def test_a_file_that_never_reads_its_options_is_an_error(tmp_path: Path, option: str, ending: str) -> None:
    done = run_source(tmp_path, OWN + ending, option)
    assert (done.code, done.err) == (2, Mentions("script(own)", "`--`", lines=1))


@pytest.mark.parametrize("words", [("--dry-run",), ("--", "--dry-run")])
def test_a_dry_run_holds_from_the_start_in_all_threads(tmp_path: Path, words: tuple[str, ...]) -> None:
    done = run_source(tmp_path, f"{HEAD}roll()\n{IN_THREAD}script(deploy)", *words)
    assert done.out.splitlines()[:2] == ["dry", "dry"]


def test_under_python_a_dry_run_holds_from_the_call_of_script(tmp_path: Path) -> None:
    (write_fleet(tmp_path, [""]) / "own.py").write_text(f"{HEAD}try:\n    script(deploy)\nfinally:\n    roll()")
    assert run(sys.executable, "own.py", "--dry-run", cwd=tmp_path).out.splitlines()[-1] == "dry"


def test_a_dry_run_holds_in_a_worker_from_its_start(tmp_path: Path) -> None:
    source = (
        "from nornir_etcd.engine.restraint import is_within_dry_run\n"
        "print(__name__, is_within_dry_run(), flush=True)\n"
        f"{OWN}if __name__ == '__main__':\n    from nornir_etcd.cli import script\n    script(own)\n"
    )
    (write_fleet(tmp_path, [""]) / "own.py").write_text(source)
    words = ("run", "own.py", "--", "--dry-run", "--processes=1")
    done = run(PROGRAM, *words, cwd=tmp_path, env={"PYTHONUTF8": "1"})  # With it, the real program starts.
    assert done.out.splitlines()[:2] == ["__main__ True", "__mp_main__ True"]
