"""The command, its function and `nightly` run the same file."""

import re

import pytest
from nornir import InitNornir

import nornir_etcd
from nornir_etcd import InventoryError, deploy, news, nightly, runbook, upgrade, verify
from tests.mentions import Mentions
from tests.unit.runbooks.files import PLAN, insert, left_undone
from tests.unit.simulation.harness import NEW

pytestmark = pytest.mark.costly

DECORATOR = "@runbook(options_of=nornir_etcd.deploy)\n"
AUDITED = """from functools import wraps

def audited(function):
    @wraps(function)
    def call(*arguments, **keywords):
        CALLS.append(function.__name__)
        return function(*arguments, **keywords)
    return call

CALLS = []
"""


def test_a_freeze_holds_for_the_command_and_the_function_unless_they_decline(harness):
    insert(harness, "upgrade", "run.stop('change freeze')", PLAN)
    assert harness.cli("upgrade", "--to", NEW).stdout.splitlines()[0] == Mentions("INCOMPLETE", "upgrade-member")
    assert left_undone(upgrade(harness.nr.filter(name="master-2"), to=NEW)) == Mentions("change freeze")
    assert harness.log == []
    assert upgrade(harness.nr, to=NEW, hosts="master-2", builtin=True).exit_code == 0
    assert harness.cli("upgrade", "--to", NEW, "--builtin").code == 0
    assert set(harness.running.values()) == {"3.5.30"}


def test_another_nornir_and_a_command_inside_a_runbook_get_the_built_in_one(harness, monkeypatch):
    insert(harness, "verify", "run.stop('not now')", PLAN)
    reports = []

    @runbook(reads_only=True)
    def outer(run):
        reports.extend([verify(harness.nr), run.verify()])

    outer(harness.nr)
    monkeypatch.chdir(harness.workspace)
    reports.append(verify(InitNornir(config_file="config.yaml")))
    assert [report.exit_code for report in reports] == [0, 0, 0]


def test_the_packaged_file_is_what_runs(drifted, monkeypatch):
    named = []
    apply = nornir_etcd.Plan.apply
    monkeypatch.setattr(nornir_etcd.Plan, "apply", lambda plan, task: named.append(task.__name__) or apply(plan, task))
    shipped = re.findall(r"plan.apply\((\w+)\)", (drifted.workspace / "runbooks/deploy.py").read_text())
    (drifted.workspace / "runbooks/deploy.py").unlink()
    report = deploy(drifted.nr)
    assert (named, report.exit_code, report.clusters[0].runbook_files) == (shipped, 0, [])


@pytest.mark.parametrize(
    ("decorator", "words"),
    [
        (DECORATOR.replace("options_of", "option_of"), ("line ", "option_of")),
        ("@runbook\n", ("@runbook(options_of=nornir_etcd.deploy)", "found none")),
        (DECORATOR.replace("deploy", "upgrade"), ("found none",)),
        (f"@company.audited\n{DECORATOR}", ("below `@runbook`",)),
        ("@company.audited\n", ("no `@runbook`",)),
    ],
)
def test_a_changed_file_without_a_usable_runbook_is_an_error(drifted, decorator, words):
    drifted.write("company.py", AUDITED)
    drifted.edit("runbooks/deploy.py", DECORATOR, f"import company\n{decorator}")
    result = drifted.cli("deploy")
    assert (result.code, result.stderr) == (2, Mentions("runbooks/deploy.py", *words, "--builtin", lines=1))
    with pytest.raises(InventoryError, match="builtin=True"):
        deploy(drifted.nr)
    assert drifted.log == []


def test_a_decorator_from_the_workspaces_root_works_below_ours_and_follows_edits(harness):
    harness.write("company.py", AUDITED.replace("CALLS.append(function.__name__)", "arguments[0].stop('first')"))
    harness.edit("runbooks/deploy.py", DECORATOR, f"import company\n{DECORATOR}@company.audited\n")
    assert left_undone(deploy(harness.nr)) == Mentions("first")
    harness.edit("company.py", "'first'", "'the second'")
    assert harness.cli("deploy").stdout == Mentions("the second")


@pytest.mark.parametrize("call", ["script(deploy)", "nornir_etcd.deploy(nornir_etcd.load_workspace())"])
def test_commands_refuse_to_run_while_a_file_is_imported(drifted, call):
    drifted.edit("runbooks/deploy.py", 'if __name__ == "__main__":\n    script(deploy)', call)
    result = drifted.cli("deploy")
    assert (result.code, result.stderr, drifted.log) == (2, Mentions("line ", "__main__", "--builtin", lines=1), [])


def test_neither_help_nor_a_plain_script_is_run(harness):
    touch = "open('imported', 'w').close()\n"
    harness.edit("runbooks/deploy.py", DECORATOR, touch + DECORATOR)
    assert harness.cli("deploy", "--help").stdout == Mentions("runbooks/deploy.py", "--yes", "--skip-unfinished")
    harness.write("runbooks/deploy.py", f"# {DECORATOR}{touch}")
    assert harness.cli("deploy").code == 2
    assert not (harness.workspace / "imported").exists()


def test_an_edit_during_the_run_has_no_effect_on_it(drifted):
    insert(drifted, "deploy", "open(__file__, 'w').close()")
    assert deploy(drifted.nr, plan=None).exit_code == 0


@pytest.mark.parametrize("name", ["certs", "maintain"])
def test_nightly_reports_a_broken_file_each_night_and_does_its_other_parts(harness, name):
    harness.edit(f"runbooks/{name}.py", "options_of", "option_of")
    insert(harness, "verify", "raise SystemExit", PLAN)
    first, second = (nightly(harness.nr, without="prove") for _ in range(2))
    (finding,) = (finding for finding in second.causes if finding.severity == "critical")
    assert (finding.code, finding.message) == ("runbook.file", Mentions(f"{name}.py", "builtin=True"))
    assert (second.exit_code, len(harness.hosts_of("save-backup"))) == (1, 2)
    assert Mentions(f"{name}.py") in news(first, second)[1:]
    assert nightly(harness.nr, without="prove", builtin=True).exit_code == 0


def test_a_check_in_a_runbooks_file_does_not_reach_nightly(harness):
    check = "@nornir_etcd.check.cluster('acme.no', 'endpoint', 'critical')\n"
    check += "def no(check): return check.critical('no', '')\n"
    harness.edit("runbooks/certs.py", "@runbook(", f"{check}@runbook(")
    assert [nightly(harness.nr, without="prove").exit_code for _ in range(2)] == [0, 0]


def test_processors_see_public_names(harness):
    class Names(set):
        show_event = None

        def __getattr__(self, _method):
            return lambda task, *_: self.add(task.name)

    names = Names()
    assert upgrade(harness.nr.with_processors([names]), to=NEW).exit_code == 0
    assert {"pull_image", "save_backup", "move_leader", "upgrade_member"} <= names
    assert [name for name in names if not re.fullmatch("[a-z][a-z0-9_-]+", name)] == []
