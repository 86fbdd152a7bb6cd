"""These helpers edit the shipped runbooks in a harness's workspace, as a user would."""

from textwrap import dedent, indent

LOOP = "    for member in plan.one_at_a_time():\n"
PLAN = "    plan = run.plan("
TURNS = {
    "deploy": "        member.apply(move_leader)\n        member.apply(replace_manifest)\n",
    "upgrade": "        member.apply(move_leader)\n        member.apply(upgrade_member)\n",
}
IMPORTS = "from nornir_etcd.tasks import put_file, shell\nfrom tests.unit.simulation.harness import Harness\n"


def _edit(harness, name, old, new):
    path = f"runbooks/{name}.py"
    if IMPORTS not in (harness.workspace / path).read_text():
        harness.edit(path, "import nornir_etcd\n", f"import nornir_etcd\n{IMPORTS}")
    harness.edit(path, old, new)


def _block(code, depth):
    return indent(dedent(code).strip("\n") + "\n", "    " * depth)


def insert(harness, name, code, before=LOOP):
    _edit(harness, name, before, _block(code, 1) + before)


def replace_turn(harness, name, code):
    """Replace the body of the loop. APPLY stands for the shipped lines."""
    lines = dedent(code).strip("\n").splitlines()
    shipped = dedent(TURNS[name]).rstrip()
    body = [indent(shipped, line.partition("APPLY")[0]) if "APPLY" in line else line for line in lines]
    _edit(harness, name, TURNS[name], _block("\n".join(body), 2))


def replace_body(harness, name, code):
    """Replace all lines after `run.plan`."""
    text = (harness.workspace / f"runbooks/{name}.py").read_text()
    start = text.index("\n", text.index(PLAN)) + 1
    _edit(harness, name, text[start : text.index("\n\nif __name__")], _block(code, 1))


def left_undone(report):
    """Return the first line of a report whose runbook has left work undone."""
    (cluster,) = report.clusters
    assert (cluster.outcome, report.exit_code) == ("incomplete", 3), report.headline
    assert [refusal.code for refusal in cluster.refused] == ["runbook.incomplete"]
    return report.headline
