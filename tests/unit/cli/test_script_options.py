"""`nornir-etcd run` does not start a file that would ignore an option."""

import ast
from pathlib import Path

import pytest

from nornir_etcd.cli.script_options import ignored_option_problem
from nornir_etcd.runbooks.custom.files.names import Script
from tests.mentions import Mentions
from tests.unit.program import PROGRAM, RUNBOOKS, run

HEAD = """
import argparse, os, subprocess, sys
import nornir_etcd as n
from nornir_etcd import deploy, load_workspace, runbook
from nornir_etcd.cli import script
nr = load_workspace()
"""
OWN = "@runbook\ndef own(run, unit='a', wait: bool = True):\n    run.command(deploy)\n"
PARSER = "parser = argparse.ArgumentParser()\nparser.add_argument('--site')\n"
SIBLINGS = {
    "starts": "from nornir_etcd import deploy\nfrom nornir_etcd.cli import script\ndef main(): script(deploy)",
    "rolls": "import nornir_etcd\nnornir_etcd.deploy(nornir_etcd.load_workspace())",
    "guarded": f"{HEAD}{OWN}if __name__ == '__main__':\n    script(own)",
}


def problem(folder: Path, source: str, words: str) -> str:
    for name, text in SIBLINGS.items():
        (folder / f"{name}.py").write_text(text)
    return ignored_option_problem(Script(ast.parse(HEAD + source), folder / "own.py"), words.split(), "run own.py")


@pytest.mark.parametrize("words", ["--dry-run", "--hosts a", "--set=password=secret", "--help", "-h", "secret"])
@pytest.mark.parametrize(
    "source",
    [
        "n.deploy(nr).print()",
        "'''script(deploy) --dry-run'''\ndeploy(nr)  # script(deploy)",
        "def main(): script(deploy)\ndeploy(nr)",
        "def script(name): print(name)\nscript('--dry-run')",
        "print(sys.argv[0])\ndeploy(nr)",
        f"{PARSER}parser.parse_args([])\ndeploy(nr)",
        "import guarded\nguarded.own(nr)",
        "from acme.cli import main\nmain()",
    ],
)
def test_a_file_without_options_takes_no_argument(tmp_path: Path, source: str, words: str) -> None:
    assert problem(tmp_path, source, words) == Mentions("takes no options", "script(", without="secret")


@pytest.mark.parametrize(
    ("source", "call"),
    [
        ("n.backup(nr)\nscript(deploy)", "`backup` in line 7"),
        ("from nornir_etcd import deploy as roll\nagain = roll\nagain(nr)\nscript(deploy)", "`again`"),
        (f"{OWN}own(nr)\nscript(own)", "`own`"),
        ("def prepare(): nr.run(print)\nprepare()\nscript(deploy)", "`run`"),
        ("class Job:\n    def go(self): deploy(nr)\nJob().go()\nscript(deploy)", "`deploy`"),
        ("if os.isatty(0): script(deploy)\nelse: deploy(nr)", "`deploy`"),
        ("script(deploy(nr))", "`deploy`"),
        ("import rolls\nscript(deploy)", "line 2 of rolls.py"),
        (f"{PARSER}deploy(nr)\nparser.parse_args()", "read the options first"),
        ("import click\n@click.command()\ndef main(): ...\ndeploy(nr)\nmain()", "`deploy`"),
    ],
)
def test_no_command_runs_before_or_beside_the_parser(tmp_path: Path, source: str, call: str) -> None:
    assert problem(tmp_path, source, "--dry-run") == Mentions(call, "without --dry-run")


@pytest.mark.parametrize(
    "source",
    [
        "deploy(nr, hosts=sys.argv[1])",
        "import logging\nlogging.info(sys.argv)\ndeploy(nr)",
        "'''Has no --dry-run.'''\ndeploy(nr, canary='--force' in sys.argv)",
        f"{PARSER}parser.parse_known_args()\ndeploy(nr)",
        "import fire\ndef main(site): deploy(nr)\nfire.Fire(main)",
    ],
)
def test_a_file_without_a_strict_parser_must_name_the_option(tmp_path: Path, source: str) -> None:
    assert problem(tmp_path, source, "a --dry-run") == Mentions("does not name --dry-run")
    assert problem(tmp_path, source, "a -5") == ""


@pytest.mark.parametrize(
    ("source", "words", "fact"),
    [
        ("script(n.verify)", "--dry-run", "--dry-run"),
        ("script(n.undelete)", "shop --dryrun", "nearest is --dry-run"),
        (f"{OWN}script(own)", "--wait --no-unit", "--no-unit"),
        ("def deploy(nr, hosts=None): ...\nscript(deploy)", "--dry-run", "--dry-run"),
        ("from guarded import own\nscript(own)", "--site=a", "--site"),
    ],
)
def test_an_option_that_the_runbook_lacks_is_refused(tmp_path: Path, source: str, words: str, fact: str) -> None:
    assert problem(tmp_path, source, words) == Mentions("no option", fact, "`run own.py --help`")


@pytest.mark.parametrize(
    ("source", "words"),
    [
        ("subprocess.run(['git', 'pull'])\nscript(deploy)", "--dry-run --hosts a -vK --set a=b --help"),
        (f"{OWN}script(own)", "--unit --now --no-wait -h"),
        ("def main(nr, dry_run=False): return deploy(nr)\nscript(main)", "--dry-run"),
        ("def verify(nr, dry_run=False): ...\nscript(verify)", "--dry-run"),
        ("from acme import verify\nscript(verify)", "--dry-run"),
        ("script(n.verify if os.isatty(0) else deploy)", "--dry-run"),
        ("@runbook(reads_only=os.isatty(0))\ndef own(run): ...\nscript(own)", "--dry-run"),
        ("from starts import main\nmain()", "--dry-run"),
        ("from starts import *\nsys.exit(main())", "--dry-run"),
        (f"{PARSER}site = parser.parse_args().site\ndeploy(nr)", "--site a --dry-run"),
        (f"{PARSER}def roll(): deploy(nr)\nparser.set_defaults(do=roll)\nparser.parse_args().do()", "--help"),
        (f"{PARSER}def main(argv=None):\n    parser.parse_args(argv)\n    deploy(nr)\nmain()", "--site a"),
        (f"{PARSER}def main(): parser.parse_args()\nimport acme\nacme.retry(main)", "--site a"),
        (f"{PARSER}class App:\n    def __init__(self): parser.parse_args()\nApp()", "--site a"),
        (f"{PARSER}parser.parse_known_args()\ndeploy(nr)", "--si a --help"),
        (f"{PARSER}_, sys.argv[1:] = parser.parse_known_args()\nscript(deploy)", "--site a --dry-run"),
        ("deploy(nr, dry_run='--dry-run' in sys.argv)", "--dry-run"),
        ("import typer\napp = typer.Typer()\n@app.command()\ndef main(site): deploy(nr)\napp()", "--site a"),
        ("import click\n@click.command()\ndef main(): deploy(nr)\nmain()", "--help"),
        ("import fire\ndef main(dry_run): deploy(nr)\nfire.Fire(main)", "--dry-run"),
        ("from acme.cli import main\nmain(sys.argv[1:])", "--dry-run"),
        ("subprocess.run(['nornir-etcd', 'deploy', *sys.argv[1:]])", "--dry-run"),
    ],
)
def test_a_file_that_reads_its_options_runs(tmp_path: Path, source: str, words: str) -> None:
    assert problem(tmp_path, source, words) == ""


@pytest.mark.costly
def test_the_runbooks_of_this_and_the_last_release_keep_their_options() -> None:
    paths = [*RUNBOOKS.glob("*.py"), *(RUNBOOKS.parent / "tests/data/releases/2a1d22af").glob("*/runbooks/*.py")]
    for path in paths:
        assert ignored_option_problem(Script(ast.parse(path.read_text()), path), ["--hosts", "a"], "") == "", path


@pytest.mark.costly
@pytest.mark.parametrize("words", ["own.py --dry-run", "-- own.py --dry-run", "--dry-run own.py"])
@pytest.mark.parametrize("ending", ["", "from nornir_etcd import verify, cli\ncli.script(verify)"])
def test_the_first_line_of_a_refused_file_does_not_run(tmp_path: Path, words: str, ending: str) -> None:
    (tmp_path / "own.py").write_text(f"print('ran')\n{ending}")
    done = run(PROGRAM, "run", *words.split(), cwd=tmp_path)
    assert (done.code, done.out, done.err) == (2, "", Mentions("--dry-run"))
