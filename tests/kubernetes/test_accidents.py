"""Accidents and their sequels on a real control plane. `accidents/rule.py` has what must hold after `undelete`."""

from __future__ import annotations

import shutil
from typing import TYPE_CHECKING, NamedTuple

import pytest

from tests.kubernetes.accidents.admin import Admin
from tests.kubernetes.accidents.application import APPLY, SEED, Application
from tests.kubernetes.accidents.comparison import Name, definition_named, namespace_named, with_dependents
from tests.kubernetes.accidents.rule import Trial, output_faults, run_undelete
from tests.kubernetes.undelete import compact
from tests.lab.workspace import Workspace

if TYPE_CHECKING:
    from collections.abc import Iterator
    from pathlib import Path

    from tests.kubernetes.accidents.comparison import Objects
    from tests.kubernetes.plane import Plane

pytestmark = pytest.mark.lab
ACCIDENTS = ("namespace", "kind", "owner", "definition", "manifest", "helm")
SEQUELS = {
    "nothing": (),
    "backup_only": ("backup",),
    "compaction_only": ("compact",),
    "backup_compaction": ("backup", "compact"),
    "compaction_backup": ("compact", "backup"),
    "made_again": ("make",),
    "deleted_again": ("make", "delete"),
}
IMPLIED = ("nothing", "compaction_only")
"""One accident meets these. With a later backup, `undelete` searches the same sources, and that backup too."""
CASES = [
    (accident, sequel)
    for accident in ACCIDENTS
    for sequel in SEQUELS
    if accident == "namespace" or sequel not in IMPLIED
]
DELETE = "delete --ignore-not-found --wait=false"


class Damage(NamedTuple):
    """The arguments of `undelete` that a user would type after an accident, and the objects that they ask for."""

    words: str
    requested: set[Name]


def name_of(item: pytest.Item) -> str:
    return item.callspec.id.replace("_", "-")


@pytest.fixture(scope="module")
def plane(request: pytest.FixtureRequest) -> Plane:
    """One host, whose API server never compacts."""
    return request.getfixturevalue("small")


@pytest.fixture(scope="module")
def admin(plane: Plane) -> Admin:
    return Admin(plane.lab, plane.directory)


@pytest.fixture
def workspace(plane: Plane, tmp_path: Path) -> Workspace:
    """A copy, so that each case has only its own backups."""
    return Workspace(plane.lab, shutil.copytree(plane.workspace.directory, tmp_path / "etcd"))


@pytest.fixture
def application(admin: Admin, accident: str, request: pytest.FixtureRequest) -> Iterator[Application]:
    """The definitions of the next cases come with it, so that those do not wait for the garbage collector."""
    cases = [item for item in request.session.items if item.path == request.path]
    coming = cases[cases.index(request.node) :][:3]
    definitions = [Application(admin, name_of(item)).definition() for item in coming]
    admin.kubectl(APPLY, definitions)
    admin.kubectl("wait --for condition=established", definitions[:1])
    installed = Application(admin, name_of(request.node), uses_helm=accident == "helm")
    try:
        installed.install()
        yield installed
    finally:
        installed.remove()


@pytest.fixture
def before(plane: Plane, application: Application) -> Objects:
    """All objects before the accident. The history has nothing of earlier cases."""
    objects = application.admin.settled_objects()
    compact(plane)
    return objects


def cause(accident: str, application: Application, before: Objects, *, loses_password: bool = False) -> Damage:
    """Delete something, and wait until its dependents are gone. The seed chooses the kind, the owner and the order."""
    admin = application.admin
    name = application.name
    choose = application.random.choice
    in_namespace = with_dependents(before, lambda other: other == namespace_named(name))
    if accident == "helm":
        admin.helm(f"uninstall app --namespace {name}")
        admin.await_gone(with_dependents(before, lambda other: _release_of(before[other]["metadata"]) == name))
        return Damage(name, in_namespace)
    if accident == "manifest":
        objects = application.foundation() + application.manifest()
        application.random.shuffle(objects)
        admin.kubectl(DELETE, objects)
        damage = Damage(name, in_namespace)
    elif accident == "namespace":
        admin.kubectl(f"{DELETE} namespace {name}")
        damage = Damage(name, in_namespace)
    elif accident == "definition":
        definition = definition_named(application.databases)
        damage = Damage(f"crd/{definition.name}", with_dependents(before, lambda other: other == definition))
        admin.kubectl(f"{DELETE} {damage.words}")
    elif accident == "kind":
        kinds = ("secrets", "deployments", "statefulsets", "services", "persistentvolumeclaims")
        kind = kinds[0] if loses_password else choose(kinds)
        requested = with_dependents(before, lambda other: (other.resource, other.namespace) == (kind, name))
        damage = Damage(f"{kind} -n {name}", requested)
        admin.kubectl(f"{DELETE} {damage.words} --all")
    else:
        database = Name("databases", application.group, name, "main")
        workloads = (Name("deployments", "apps", name, "web"), Name("statefulsets", "apps", name, "queue"))
        owner = database if loses_password else choose((database, *workloads))
        requested = with_dependents(before, lambda other: other == owner)
        damage = Damage(f"{owner.resource}.{owner.group}/{owner.name} -n {name}", requested)
        admin.kubectl(f"{DELETE} {damage.words} --cascade={choose(('background', 'foreground'))}")
    admin.await_gone(damage.requested)
    return damage


def _release_of(metadata: dict[str, dict[str, str]]) -> str:
    return metadata.get("annotations", {}).get("meta.helm.sh/release-namespace", "")


def back_up(workspace: Workspace) -> None:
    run = workspace.run("backup", "create")
    assert run.code == 0, run.out + run.err


def make_again(application: Application, *, deletes: bool) -> Objects:
    """Make a part again, and return its objects."""
    admin = application.admin
    remaining = admin.settled_objects()
    part = application.make_part_again(remaining)
    remade = {name: body for name, body in admin.settled_objects().items() if name not in remaining}
    if deletes:
        if application.uses_helm:
            admin.helm(f"uninstall app --namespace {application.name}")
        admin.kubectl(DELETE, part)
        admin.await_gone(set(remade))
    return remade


@pytest.mark.parametrize(("accident", "sequel"), CASES)
def test_every_difference_is_gone_or_has_a_remedy_that_works(  # noqa: PLR0913 - fixtures
    *, plane: Plane, workspace: Workspace, application: Application, before: Objects, accident: str, sequel: str
) -> None:
    steps = SEQUELS[sequel]
    if steps[:1] == ("compact",):
        back_up(workspace)
    damage = cause(accident, application, before, loses_password="make" in steps)
    trial = Trial(application.admin, workspace, before, damage.requested)
    for step in steps:
        if step == "backup":
            back_up(workspace)
        elif step == "compact":
            compact(plane)
        elif step == "make":
            trial.remade = make_again(application, deletes="delete" in steps)

    after = trial.undelete(damage.words)
    trial.repeat(damage.words, after)
    trial.follow_remedies(damage.words)
    if trial.faults:
        pytest.fail("\n".join([f"FAULT_SEED={SEED}", *dict.fromkeys(trial.faults)]), pytrace=False)
    assert trial.runs[0].code == 0
    application.deploy(application.manifest(3))


@pytest.mark.parametrize("accident", ["namespace", "kind", "helm"], ids="{}-no_source".format)
def test_what_no_source_has_is_not_reported_as_a_success(
    plane: Plane, workspace: Workspace, application: Application, before: Objects, accident: str
) -> None:
    damage = cause(accident, application, before)
    application.admin.settled_objects()
    compact(plane)
    run = run_undelete(workspace, *damage.words.split())
    assert run.code == 3
    assert output_faults(run, before) == []
