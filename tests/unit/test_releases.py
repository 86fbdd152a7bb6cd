"""What users stored with a release opens in every later one.

tests/data/releases/COMMIT has a workspace that was used with the release. Nothing in it is changed or removed.
"""

from __future__ import annotations

import re
import shutil
import subprocess
import sys
from datetime import timedelta
from hashlib import sha256
from pathlib import Path

import pytest

from nornir_etcd import clusters_in, load_workspace
from nornir_etcd.apply.deployment.template import render
from nornir_etcd.apply.locks.holder import Holder, read_holder
from nornir_etcd.cli import last_run
from nornir_etcd.model.own_keys import LOCK_KEY
from nornir_etcd.model.running import LOCK_FOLDER
from nornir_etcd.report.document import from_json
from nornir_etcd.workspace import create_workspace
from tests.mentions import Mentions
from tests.unit.folders import files_of
from tests.unit.program import PROGRAM, ROOT, run
from tests.unit.releases import PROMISED, RELEASES, copy_of
from tests.unit.tools import need

NOBODY = Mentions("error: --hosts:", "nobody", "node-1, node-2, node-3", lines=1)
RELEASED_FILES = [
    line.split()
    for line in (ROOT / "nornir_etcd" / "released_files.txt").read_text(encoding="utf-8").splitlines()
    if not line.startswith("#")
]
RELEASED = {name for _, _, name in RELEASED_FILES}
MIDDLE_RELEASES = list(dict.fromkeys(commit for commit, _, _ in RELEASED_FILES))[1:-2]
"""All but the first and the last two. CI opens all their files, but leaves out the other costly tests to save time."""
long_for_middle_releases = pytest.mark.parametrize(
    "release",
    [
        pytest.param(path, id=path.name, marks=pytest.mark.long if path.name in MIDDLE_RELEASES else ())
        for path in RELEASES
    ],
)


@pytest.fixture(params=RELEASES, ids=lambda path: path.name)
def release(request: pytest.FixtureRequest) -> Path:
    """The folder of a release."""
    folder: Path = request.param
    return folder


@pytest.fixture
def workspace(release: Path, tmp_path: Path) -> Path:
    """A copy of its workspace, with the modes that Git does not keep."""
    return copy_of(release, tmp_path / "etcd")


@pytest.mark.filterwarnings("ignore::nornir.core.exceptions.ConflictingConfigurationWarning")
def test_its_templates_give_the_same_manifest_and_unit(release: Path, workspace: Path) -> None:
    """Otherwise, the next `deploy` would restart its members."""
    nr = load_workspace(workspace)
    rendered = {}
    for path in workspace.glob("templates/*.j2"):
        mode = "systemd" if "service" in path.name else "manifest"
        (cluster,), _ = clusters_in(nr.inventory, {"etcd_deploy_mode": mode})
        text = render(nr, cluster.members[0], cluster, template=path.read_text(encoding="utf-8"), trusted=b"CA")
        rendered[f"{release.name}-{path.stem}"] = text
    stored = PROMISED.glob(f"rendered/{release.name}-*")
    assert rendered == {path.name: path.read_text(encoding="utf-8") for path in stored} != {}


@pytest.mark.costly
@pytest.mark.parametrize("name", sorted(path.name for path in PROMISED.glob("workspace/runbooks/*.py")))
def test_the_runbooks_of_the_promised_release_run_unchanged(name: str, tmp_path: Path) -> None:
    workspace = copy_of(PROMISED, tmp_path / "etcd")
    done = run(sys.executable, f"runbooks/{name}", "--hosts", "nobody", cwd=workspace)
    assert (done.code, done.err) == (2, NOBODY)


@pytest.mark.costly
@long_for_middle_releases
def test_its_reports_are_read_shown_and_compared(workspace: Path) -> None:
    before = "upgrade.json" if (workspace / "upgrade.json").exists() else "deploy.json"
    after = "report.json"
    for name in (before, after):
        report = from_json((workspace / name).read_text(encoding="utf-8"))
        assert report.clusters[0].members[0].healthy
        shown = run(PROGRAM, "report", "show", name, cwd=workspace)
        assert shown.code == 0
        assert "3 of 3 members healthy" in shown.out
    assert run(PROGRAM, "report", "diff", before, after, cwd=workspace).err == ""


def test_all_that_its_commands_have_reported_is_read(release: Path) -> None:
    """The reports of --only-changes, too: otherwise every known problem would be mailed again."""
    for path in release.glob("workspace/*.json"):
        assert last_run.read_last_report(path) is not None, path.name


@pytest.mark.costly
@long_for_middle_releases
def test_all_that_its_commands_have_reported_is_shown(workspace: Path) -> None:
    for path in workspace.glob("*.json"):
        shown = run(PROGRAM, "report", "show", path.name, cwd=workspace)
        assert (shown.code, shown.err) == (0, ""), path.name


def test_its_metrics_have_the_same_names_and_labels(workspace: Path) -> None:
    """Alerts and dashboards use them."""
    series = r"^(nornir_etcd_\w+)\{(.*)\}"
    before = (workspace / "etcd.prom").read_text(encoding="utf-8")
    report = from_json((workspace / "report.json").read_text(encoding="utf-8"))
    report.save(workspace / "today.prom")
    found = [
        {(name, *re.findall(r'(\w+)="', labels)) for name, labels in re.findall(series, text, re.MULTILINE)}
        for text in (before, (workspace / "today.prom").read_text(encoding="utf-8"))
    ]
    assert len(found[0]) > 10
    assert found[0] - found[1] == set()


@pytest.mark.costly
def test_its_inventory_images_and_backups_are_read_without_a_warning(workspace: Path) -> None:
    images, listed = (run(PROGRAM, *words, cwd=workspace) for words in (("images", "list"), ("backup", "list")))
    assert (images.code, images.err, listed.code, listed.err) == (0, "", 0, "")
    assert "etcd:3.5.30-0" in images.out
    backups = sorted(path.stem for path in workspace.glob("backups/example/*.json"))
    assert [line.split()[1] for line in listed.out.splitlines()[1:]] == backups
    for backup in backups:
        done = run(PROGRAM, "backup", "check", backup, cwd=workspace)
        assert (done.code, done.err) == (0, ""), backup


@pytest.mark.costly
@long_for_middle_releases
def test_init_offers_what_is_new_and_keeps_what_a_person_has_changed(workspace: Path, tmp_path: Path) -> None:
    own = {"runbooks/deploy.py": "# mine\n", "inventory/groups.yaml": "# mine\n"}
    for name, text in own.items():
        with (workspace / name).open("a", encoding="utf-8") as file:
            file.write(text)
    (workspace / "notebooks" / "ops.ipynb").unlink()  # removing is a change, too
    (workspace / "runbooks" / "verify.py").chmod(0o755)
    create_workspace(tmp_path / "today")
    before = files_of(workspace)
    today = files_of(tmp_path / "today")
    shipped = today.keys() & RELEASED  # a release may have had files that this version no longer writes
    has_news = any(today[name] != before.get(name) for name in shipped - {*own, "notebooks/ops.ipynb"})

    done = run(PROGRAM, "init", ".", cwd=workspace)
    assert files_of(workspace) == before
    assert (done.code, "pass --yes" in done.err) == ((2, True) if has_news else (0, False))

    done = run(PROGRAM, "init", ".", "--yes", cwd=workspace)
    assert (done.code, done.err) == (0, "")
    after = files_of(workspace)
    mine = {name for name in before if name not in today or name in own or name.startswith(("config", "inventory/"))}
    assert {name: after[name] for name in mine} == {name: before[name] for name in mine}
    key = {"backup.pub", "certs/backup.key"}
    assert all(after[name] != today[name] for name in key)
    assert {name: content for name, content in after.items() if name not in {*mine, *key}} == {
        name: content for name, content in today.items() if name not in {*mine, *key, "notebooks/ops.ipynb"}
    }
    assert (workspace / "runbooks" / "verify.py").stat().st_mode & 0o777 == 0o755
    assert "all files of this version" in run(PROGRAM, "init", ".", cwd=workspace).out


def test_the_files_of_each_release_are_known(release: Path) -> None:
    """`init` updates only files that are as a release wrote them."""
    listed = {name: digest for commit, digest, name in RELEASED_FILES if commit == release.name}
    assert listed
    found = {name: sha256((release / "workspace" / name).read_bytes()).hexdigest() for name in listed}
    assert listed == found


@pytest.mark.costly
@long_for_middle_releases
def test_git_ignores_its_secrets_from_the_first_command_on(workspace: Path) -> None:
    assert run(PROGRAM, "images", "list", cwd=workspace).code == 0
    git = need("git", "git")
    for words in (("init", "--quiet"), ("add", "--all")):
        subprocess.run([git, *words], cwd=workspace, check=True, timeout=60)  # noqa: S603 - arguments of the test's own
    added = subprocess.run([git, "ls-files"], cwd=workspace, check=True, timeout=60, capture_output=True, text=True)  # noqa: S603
    assert not [name for name in added.stdout.split() if name.endswith((".pem", ".db", ".zst", ".age"))]


@pytest.mark.costly
@long_for_middle_releases
def test_a_missing_inventory_of_another_workspace_is_not_replaced_by_the_one_here(
    release: Path, tmp_path: Path
) -> None:
    production, staging = (copy_of(release, tmp_path / name) for name in ("production", "staging"))
    shutil.rmtree(staging / "inventory")
    for folder, config in ((production, "../staging/config.yaml"), (tmp_path, "staging/config.yaml")):
        done = run(PROGRAM, "images", "list", "--config", config, cwd=folder)
        assert (done.code, done.out) == (2, "")
        assert "inventory/hosts.yaml: no such file" in done.err


def test_its_notes_about_who_holds_a_lock_are_read(release: Path) -> None:
    """Old and new versions exclude each other: the places of the locks are the same, too."""
    note = (release / "lock.json").read_text(encoding="utf-8")
    holder = read_holder(note)
    assert isinstance(holder, Holder)
    assert holder.runbook == "deploy"
    assert (LOCK_FOLDER, LOCK_KEY) == ("/run/nornir-etcd", b"nornir-etcd/lock")


@pytest.mark.parametrize("path", [path for release in RELEASES for path in release.glob("hold.json")])
def test_its_hold_is_read(path: Path) -> None:
    holder = read_holder(path.read_text(encoding="utf-8"))
    assert isinstance(holder, Holder)
    assert holder.member == "node-2"
    assert holder.until == holder.since + timedelta(minutes=30)
