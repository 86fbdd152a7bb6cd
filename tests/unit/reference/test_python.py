"""The pages for programs name everything that is public, and nothing that does not exist."""

from __future__ import annotations

import inspect
import re
from operator import attrgetter
from pkgutil import resolve_name

import pytest
from pydantic import BaseModel

import nornir_etcd
from docs.generator.python import ELSEWHERE, GROUPS
from nornir_etcd import Check, MemberLog, exceptions, tasks
from nornir_etcd.model.state import cluster_state
from nornir_etcd.report import model
from nornir_etcd.report.usage import model as usage_model
from tests.unit.builders import deployed
from tests.unit.reference import offered
from tests.unit.reference.offered import attributes
from tests.unit.reference.pages import page, rows, sections

PYTHON = sections("python")
MODELS = {
    name: kind
    for name, kind in (vars(model) | vars(usage_model)).items()
    if isinstance(kind, type(BaseModel)) and name not in {"Part", "ReportData", "ClusterData"}
}


@pytest.mark.parametrize("name", MODELS)
def test_it_has_exactly_what_a_part_of_a_report_offers(name: str) -> None:
    section = sections("report")["The report itself" if name == "Report" else name]
    assert set(rows(section)) == set(attributes(MODELS[name]))


def test_every_exported_name_has_a_link_and_every_function_its_arguments() -> None:
    assert sorted(re.findall(r"\[`(\w+)`\]", PYTHON["What is public"])) == nornir_etcd.__all__
    shared = rows(PYTHON["Shared arguments"])
    for name in nornir_etcd.__all__:
        if inspect.isfunction(function := getattr(nornir_etcd, name)):
            assert set(inspect.signature(function).parameters) <= {*shared, *rows(PYTHON[name])}, name


def test_what_the_manual_imports_is_listed_as_public() -> None:
    exported = {f"{module.__name__}.{name}" for module in (nornir_etcd, tasks, exceptions) for name in dir(module)}
    assert set(offered.documented()) - exported == set(ELSEWHERE), "correct ELSEWHERE in docs/generator/python.py"


def test_a_name_that_is_given_with_its_module_can_be_imported() -> None:
    paths = set(re.findall(r"`(nornir_etcd\.[\w.]+)`", page("python") + page("tasks"))) - set(GROUPS)
    assert len(paths) > 5
    assert all(map(resolve_name, paths))


def test_every_exception_is_in_the_tree() -> None:
    errors = {kind.__name__ for kind in vars(exceptions).values() if inspect.isclass(kind)} - {"_Several"}
    assert errors <= set(re.findall(r"\w+", PYTHON["Exceptions"]))


def test_the_classes_of_runbooks_have_the_listed_attributes() -> None:
    listed = {name: re.findall(r"\w+", row) for name, row in rows(PYTHON["Your own runbooks"]).items()}
    assert listed == {name: attributes(getattr(nornir_etcd, name)) for name in listed}
    assert len(listed) == 4
    methods = {f"{kind}.{name}" for kind in listed for name in vars(getattr(nornir_etcd, kind)) if name[0] != "_"}
    assert all(PYTHON[method].strip() for method in methods)


def test_what_it_promises_to_checks_and_of_logs_exists() -> None:
    world = deployed()
    member = cluster_state(world.cluster, world.observe()).members[0]
    for name, value in {"MemberState": member, "Check": Check, "MemberLog": MemberLog("m", [], 1)}.items():
        cells = re.findall(r"^\| (`.*?) \| .*\n(?!\| ---)", PYTHON[name], re.MULTILINE)
        assert attrgetter(*re.findall(r"`([\w.]+)", " ".join(cells)))(value)
    assert all(f"`{column}`" in PYTHON["MemberLog"] for column in MemberLog("m", [], 1).columns)
    for label, value in {
        "status": member.status,
        "entry": member.entry,
        "host.container": member.host.container,
    }.items():
        (row,) = re.findall(rf"^\| `{label}` \| (.*`None`.*)", page("python"), re.MULTILINE)
        assert attrgetter(*set(re.findall(r"`(\w+)`", row)) - {"None"})(value)


@pytest.mark.parametrize("name", tasks.__all__)
def test_a_task_has_its_arguments_and_changes_nothing_unless_it_has_a_dry_run(name: str) -> None:
    texts = sections("tasks")
    overview = rows(texts["Tasks"])
    arguments = set(inspect.signature(getattr(tasks, name)).parameters)
    assert arguments <= {*overview, *rows(texts[name])}
    assert overview[name].startswith("changes nothing") == (not arguments & {"dry_run", "changes"})


@pytest.mark.parametrize("name", [name for name in tasks.__all__ if name.startswith("etcd_") and name != "etcd_get"])
def test_the_result_of_a_reading_task_has_the_listed_keys(name: str) -> None:
    source = inspect.getsource(getattr(tasks, name)).rpartition('"""')[2]
    keys = set(re.findall(r'"(\w+)"[:,)]', source))
    assert set(re.findall(r"`(\w+)`", sections("tasks")[name].partition("Returns:")[2])) == keys
