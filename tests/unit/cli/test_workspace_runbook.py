"""Which commands run a workspace's file, on a cluster whose host refuses connections."""

import json
from shutil import copytree

import pytest

import nornir_etcd
from nornir_etcd.runbooks.catalogue import commands
from nornir_etcd.runbooks.custom.files.workspace_file import find_runbook_file, load_runbook
from tests.mentions import Mentions
from tests.unit.program import PROGRAM, RUNBOOKS, run
from tests.unit.releases import RELEASES
from tests.unreachable_fleet import write_fleet

OWN = """import nornir_etcd
from nornir_etcd.cli import script
from words_of_the_site import WORD


@nornir_etcd.runbook(options_of=nornir_etcd.COMMAND)
def own(run, ending="."):
    run.read(task=lambda task: WORD + ending, name="greet")


if __name__ == "__main__":
    script(own)
"""
TOUCH = 'open("imported", "w").close()\n'


@pytest.fixture
def workspace(tmp_path):
    folder = write_fleet(tmp_path / "etcd", [""])
    copytree(RUNBOOKS, folder / "runbooks")
    (folder / "runbooks/words_of_the_site.py").write_text('WORD = "hello"\n')
    return folder


def save(workspace, name, text=OWN, command=None):
    (workspace / f"runbooks/{name}.py").write_text(text.replace("COMMAND", command or name))


def report_of(workspace, *words):
    done = run(PROGRAM, *words, "--config", "etcd/config.yaml", "--output", "report.json", cwd=workspace.parent)
    return done, json.loads((workspace.parent / "report.json").read_text())


@pytest.mark.costly
@pytest.mark.parametrize(
    ("words", "name", "command"),
    [
        ("deploy", "deploy", "deploy"),
        ("verify", "verify", "verify"),
        ("certs", "certs", "certs"),
        ("certs renew", "certs", "certs"),
        ("certs renew", "certs_renew", "certs_renew"),
        ("members apply", "members", "members_apply"),
    ],
)
def test_a_changed_file_runs_under_the_commands_name_with_its_own_options(workspace, words, name, command):
    save(workspace, name, command=command)
    done, report = report_of(workspace, *words.split(), "--ending", "!")
    (cluster,) = report["clusters"]
    assert (report["runbook"], cluster["runbook_files"]) == (words, [f"runbooks/{name}.py"])
    assert [step["output"] for step in cluster["plan"]] == ["hello!"]
    assert f"runbooks/{name}.py" in done.out
    (cluster,) = report_of(workspace, *words.split(), "--builtin")[1]["clusters"]
    assert (cluster["runbook_files"], cluster["plan"]) == ([], [])


def test_no_file_takes_the_place_of_a_backup_or_of_a_command_for_disasters(workspace):
    for name in ("backup", "restore", "recover", "undelete", "nightly"):
        save(workspace, name)
        assert find_runbook_file(workspace, commands()[name]) is None


@pytest.mark.parametrize(
    "folder",
    [RUNBOOKS, *(release / "workspace/runbooks" for release in RELEASES)],
    ids=["current", *(release.name for release in RELEASES)],
)
@pytest.mark.parametrize(("mark", "newline"), [(b"", b"\n"), (b"\xef\xbb\xbf", b"\r\n")])
def test_a_file_as_any_release_has_written_it_is_not_run(workspace, folder, mark, newline):
    for path in folder.glob("*.py"):
        (workspace / "runbooks" / path.name).write_bytes(mark + path.read_bytes().replace(b"\n", newline))
    assert not any(find_runbook_file(workspace, command) for command in commands().values())


@pytest.mark.parametrize("name", ["certs", "deploy", "maintain", "members_apply", "upgrade", "verify"])
def test_a_shipped_file_is_found_once_it_is_changed(workspace, name):
    path = workspace / "runbooks" / f"{name.removesuffix('_apply')}.py"
    path.write_bytes(b"\xef\xbb\xbf# caf\xc3\xa9\r\n" + path.read_bytes())
    file = find_runbook_file(workspace, commands()[name])
    assert (file.path, load_runbook(file, workspace).__name__) == (f"runbooks/{path.name}", name)


@pytest.mark.parametrize(
    "text",
    [
        "import nornir_etcd\nnornir_etcd.deploy(nornir_etcd.load_workspace())\n",
        "# @runbook(options_of=nornir_etcd.deploy)\n",
        "",
    ],
)
def test_a_file_without_the_decorator_is_refused_without_an_import(workspace, monkeypatch, text):
    monkeypatch.chdir(workspace)
    save(workspace, "deploy", TOUCH + text)
    with pytest.raises(nornir_etcd.InventoryError, match=r"no `@runbook`.*builtin=True"):
        nornir_etcd.deploy(nornir_etcd.load_workspace())
    assert not (workspace / "imported").exists()


@pytest.mark.costly
def test_a_plain_script_in_the_place_of_a_runbook_still_runs_by_itself(workspace):
    save(workspace, "verify", "import nornir_etcd\nprint(nornir_etcd.verify(nornir_etcd.load_workspace()).exit_code)\n")
    assert run(PROGRAM, "run", "runbooks/verify.py", cwd=workspace).out == "1\n"


@pytest.mark.costly
@pytest.mark.parametrize(
    ("text", "line", "word"),
    [
        (OWN.replace("def own(", "def own(("), 7, "SyntaxError"),
        (OWN.replace("import WORD", "import NOTHING"), 3, "ImportError"),
        (OWN.replace("words_of_the_site", "absent"), 3, "absent is missing"),
        (OWN + "raise SystemExit(0)\n", 13, "SystemExit"),
        (OWN.replace("ending=", "hosts="), 6, "every runbook has the argument hosts"),
        (OWN + "script(own)\n", 13, "would run a command"),
        (OWN + "nornir_etcd.deploy(nornir_etcd.load_workspace('etcd'))\n", 13, "would run a command"),
        (OWN + OWN.replace("own", "second"), 0, "found 2"),
    ],
)
def test_a_broken_file_is_one_line_and_reaches_the_outputs(workspace, text, line, word):
    save(workspace, "verify", text)
    done, report = report_of(workspace, "verify")
    assert (done.code, done.out) == (2, "")
    assert done.err == Mentions("runbooks/verify.py: " + (f"line {line}: " if line else ""), word, "--builtin", lines=1)
    assert "runbooks/verify.py" in report["clusters"][0]["error"]
    assert report_of(workspace, "verify", "--builtin")[0].code == 1


def test_a_file_in_utf_16_names_the_cause(workspace):
    (workspace / "runbooks/deploy.py").write_text(OWN, encoding="utf-16")
    with pytest.raises(nornir_etcd.InventoryError, match=r"deploy\.py.*UTF-8"):
        nornir_etcd.deploy(nornir_etcd.load_workspace(workspace))


def test_in_python_the_command_runs_the_file_with_its_own_arguments(workspace):
    save(workspace, "verify")
    nr = nornir_etcd.load_workspace(workspace)
    assert [step.output for step in nornir_etcd.verify(nr, ending="!").plan] == ["hello!"]
    assert nornir_etcd.verify(nr, builtin=True).plan == []


@pytest.mark.costly
@pytest.mark.parametrize("differing", [None, "runbooks/verify.py", "runbooks/words_of_the_site.py", "company.py"])
def test_a_worker_runs_the_same_file_or_refuses(workspace, differing):
    check = '@nornir_etcd.check.cluster("acme.own", "endpoint", "warning")\ndef _own(check): return check.ok("ok")\n'
    save(workspace, "verify", OWN.replace('"greet")\n', '"greet")\n    run.verify()\n') + check)
    (workspace / "runbooks/words_of_the_site.py").write_text("from company import WORD\n")
    (workspace / "company.py").write_text('WORD = "hello"\n')
    copy = copytree(workspace, workspace.with_name("worker"))
    if differing:
        with (copy / differing).open("a") as file:
            file.write(f"open({str(copy / 'imported')!r}, 'w').close()\n")
    environment = {"NORNIR_ETCD_WORKSPACE": str(copy), "PYTHONWARNINGS": "ignore"}
    done = run(PROGRAM, "verify", "--processes", "1", "--output", "report.json", cwd=workspace, env=environment)
    (cluster,) = json.loads((workspace / "report.json").read_text())["clusters"]
    if differing:
        assert (done.code, cluster["error"]) == (3, Mentions("worker on", differing, "same files", lines=1))
        assert not (copy / "imported").exists()
    else:
        assert (done.code, [step["output"] for step in cluster["plan"]]) == (1, ["hello."])
