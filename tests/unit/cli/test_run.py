"""`nornir-etcd run FILE` behaves like `python FILE`, with plain errors."""

import signal
import subprocess
import sys
from pathlib import Path

import pytest

from nornir_etcd.cli.completion import EXIT_OFFER_FILES
from nornir_etcd.cli.main import COMPLETION_VARIABLE
from nornir_etcd.util.installation import install_command
from tests.mentions import Mentions
from tests.unit.program import PROGRAM, RUNBOOKS, TIMEOUT, run, start
from tests.unreachable_fleet import write_fleet

NOT_FORKED = {"PYTHONUTF8": "1"}
"""With any variable of Python, `run` starts the installed program."""
DEFINITION = """
from pathlib import Path
from nornir_etcd import runbook
from nornir_etcd.cli import script

FOLDER = Path("a")

@runbook(reads_only=True)
def own(run, count: int = 1):
    import sibling
    run.read(task=lambda task: sibling.WORD * count, name="show")
"""
SHOW_PROCESS = """
import atexit, gc, pickle, signal, sys, warnings
import sibling
from nornir_etcd.spelling import current_options

def function(value: int, option="--help"): ...

print(__name__, __file__, __package__, __spec__, sys.argv, sys.path[0], sibling.__file__, function.__annotations__)
print(signal.getsignal(signal.SIGINT), gc.get_threshold(), dict(current_options()))
warnings.warn("shown")
atexit.register(lambda: print(pickle.dumps(function)))
sys.exit(7)
"""


@pytest.fixture
def script(tmp_path: Path) -> Path:
    (tmp_path / "runbooks").mkdir()
    (tmp_path / "runbooks/sibling.py").write_text("WORD = 'ab'\n")
    return tmp_path / "runbooks/own.py"


@pytest.mark.costly
@pytest.mark.parametrize("file", ["runbooks/own.py", "link"])
def test_a_script_sees_the_same_process_as_with_python(tmp_path: Path, script: Path, file: str) -> None:
    script.write_text(SHOW_PROCESS)
    (tmp_path / "link").symlink_to(script)
    words = ("--help", "--", "", "~", "--version")
    done = run(PROGRAM, "run", file, "--", *words, cwd=tmp_path, env=NOT_FORKED)
    assert done == run(sys.executable, file, *words, cwd=tmp_path)
    assert done.code == 7


@pytest.mark.costly
def test_workers_find_the_runbook_its_sibling_and_the_modules_of_the_workspace(tmp_path: Path, script: Path) -> None:
    script.write_text(f"import company\n{DEFINITION}\nif __name__ == '__main__':\n    script(own)\n")
    words = ("runbooks/own.py", "--count", "3", "--processes", "1", "--config", "fleet/config.yaml", "-v")
    (write_fleet(tmp_path / "fleet", [""]) / "company.py").touch()
    done = run(PROGRAM, "run", *words, cwd=tmp_path, env=NOT_FORKED)
    assert (done.code, done.err, done.out) == (0, "", Mentions("ababab"))


@pytest.mark.costly
@pytest.mark.parametrize(("folder", "options"), [(".", []), ("team", ["--config=team/config.yaml", "--help"])])
def test_a_module_of_the_workspace_hides_no_other(
    tmp_path: Path, script: Path, folder: str, options: list[str]
) -> None:
    (tmp_path / folder).mkdir(exist_ok=True)
    for name in ("company", "sibling", "colorsys"):
        (tmp_path / folder / f"{name}.py").write_text(f"print('{name} of the workspace')")
    script.write_text(f"import colorsys, company, sibling\n{DEFINITION}\nscript(own)")
    done = run(PROGRAM, "run", "runbooks/own.py", *options, cwd=tmp_path)
    assert [line for line in done.out.splitlines() if line.endswith("of the workspace")] == ["company of the workspace"]


@pytest.mark.costly
def test_a_usage_error_advises_a_command_that_can_be_typed() -> None:
    done = run(PROGRAM, "run", "verify.py", "--no-such-option", cwd=RUNBOOKS)
    assert (done.code, done.err) == (2, Mentions("nornir-etcd run verify.py --help"))


@pytest.mark.costly
@pytest.mark.parametrize(
    ("source", "code", "facts"),
    [
        (b"print(1)\ndef (", 2, ["line 2", "SyntaxError"]),
        (b"return", 2, ["line 1", "SyntaxError"]),
        (b"'\xff'", 2, ["SyntaxError"]),
        ("print(1)".encode("utf-16"), 2, ["UTF-8"]),
        (b"\nimport no_such.module", 2, ["line 2", "no_such", "pip install"]),
        (b"import nornir_etcd.no_such", 2, ["nornir_etcd.no_such"]),
        (b"import json\njson.loads('')", 1, ["line 2", "JSONDecodeError"]),
        (DEFINITION.encode(), 2, ["script(own)"]),
    ],
)
def test_a_broken_script_is_one_line(script: Path, source: bytes, code: int, facts: list[str]) -> None:
    script.write_bytes(source)
    done = run(PROGRAM, "run", script.name, cwd=script.parent)
    assert (done.code, done.out, done.err) == (code, "", Mentions("own.py", *facts, lines=1))


@pytest.mark.costly
@pytest.mark.parametrize(
    ("file", "fact"),
    [("own", "runbooks/own.py"), ("runbooks", "directory"), ("a.ipynb", "Python"), ("runbooks/b.py", "adopt")],
)
def test_a_wrong_path_is_one_line_and_unknown_for_nagios(tmp_path: Path, script: Path, file: str, fact: str) -> None:
    script.touch()
    done = run(PROGRAM, "run", file, "--exit-style", "nagios", cwd=tmp_path)
    assert (done.code, done.out, done.err) == (3, Mentions("UNKNOWN", lines=1), Mentions(file, fact, lines=1))


@pytest.mark.costly
def test_ctrl_c_reaches_the_script_and_claims_nothing(script: Path) -> None:
    script.write_text("try:\n    print(flush=True)\n    while True: str()\nfinally:\n    print('cleaned')")
    pipes = {"stdout": subprocess.PIPE, "stderr": subprocess.PIPE}
    with start(PROGRAM, "run", script.name, cwd=script.parent, env=None, **pipes) as process:
        try:
            assert process.stdout
            process.stdout.readline()
            process.send_signal(signal.SIGINT)
            out, err = process.communicate(timeout=TIMEOUT)
        finally:
            process.kill()
    assert (process.returncode, out) == (130, b"cleaned\n")
    assert err.decode() == Mentions("interrupted", without="nothing", lines=1)


@pytest.mark.costly
@pytest.mark.parametrize("name", sorted(path.name for path in RUNBOOKS.glob("*.py")))
def test_each_shipped_file_takes_options(name: str) -> None:
    done = run(PROGRAM, "run", name, "--help", cwd=RUNBOOKS)
    assert (done.code, done.err) == (0, "")
    assert done.out.startswith(f"Usage: nornir-etcd run {name} ")


@pytest.mark.costly
@pytest.mark.parametrize("source", ["print('ran')", "def (", f"print('ran'){DEFINITION}script(own)"])
def test_completion_never_runs_the_file(script: Path, source: str) -> None:
    script.write_text(source)
    done = run(PROGRAM, "run", script.name, "--", cwd=script.parent, env={COMPLETION_VARIABLE: "1"})
    assert (done.code, done.out, done.err) == (EXIT_OFFER_FILES, "", "")


@pytest.mark.costly
@pytest.mark.parametrize("source", ["", "print(1)", f"{DEFINITION}own(load_workspace())", f"{DEFINITION}sys.exit()"])
def test_a_script_that_forgets_no_runbook_is_no_error(tmp_path: Path, script: Path, source: str) -> None:
    script.write_text(f"import sys\nfrom nornir_etcd import load_workspace\n{source}")
    done = run(PROGRAM, "run", str(script), cwd=write_fleet(tmp_path, [""]))
    assert done.code == 0, done.err


@pytest.mark.parametrize(
    ("marker", "words"),
    [("pipx_metadata.json", "pipx inject"), ("uv-receipt.toml", "uv pip install"), ("pyvenv.cfg", "-m pip install")],
)
def test_a_package_is_added_with_the_tool_that_has_installed_the_program(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, marker: str, words: str
) -> None:
    (tmp_path / marker).touch()
    monkeypatch.setattr(sys, "prefix", str(tmp_path))
    assert install_command("boto3") == Mentions(words, "boto3")
