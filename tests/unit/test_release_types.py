"""A type that a public signature, field or result of a release names is public: it stays where programs import it."""

from __future__ import annotations

import inspect
import json
import sys
from hashlib import sha256
from pathlib import Path

import pytest

from nornir_etcd import earlier_names
from tests.public_types import RELEASES, public_types
from tests.unit.program import ROOT, run

LISTS = {
    "45a4f7b": "8e9f3d981465abaff8f13a0cbf6645667b806ba9ee6fecc35234d109b9d29758",
    "927b9dc": "fdf7931f6aa5c573dbebe08e68a02c9df758986d4dd28acaf4edfd880e36c180",
    "aa3f642": "437eea3a885b14179cefb0ad832faf42c2e0dcbbdd31628db411e66781bff29b",
    "cbc0b46a": "18bd9206d6ba9f827c59b4ff61340bc113f096b6161ccb41d8dd66e0da950408",
}
"""SHA-256 of the types of each release."""
ONLY_RETURNED = ("ClusterObservation",)
"""Programs get these from one task and pass them to the next."""
REMEDY = "import each in its earlier module; if that module is gone, add a row to earlier_names.TYPES"


def recorded(release: str) -> dict[str, list[str]]:
    types: dict[str, list[str]] = json.loads((RELEASES / release / "types.json").read_text(encoding="utf-8"))
    return types


def imported(path: str) -> object:
    """Return what `from MODULE import NAME` gives a program; None if it fails."""
    module, _, name = path.rpartition(".")
    try:
        return getattr(__import__(module, fromlist=[name]), name)
    except (ImportError, AttributeError):
        return None


def test_each_release_has_its_list_which_never_changes() -> None:
    assert {path.name: sha256((path / "types.json").read_bytes()).hexdigest() for path in RELEASES.iterdir()} == LISTS


@pytest.mark.parametrize("release", LISTS)
def test_its_types_are_imported_from_where_they_were(release: str) -> None:
    assert [path for path in recorded(release) if imported(path) is None] == [], REMEDY


@pytest.mark.parametrize("release", LISTS)
def test_what_programs_create_takes_the_same_arguments_and_is_what_todays_functions_take(release: str) -> None:
    documented = json.loads((RELEASES / release / "public.json").read_text(encoding="utf-8"))["documented"]["imports"]
    today = [imported(path) for path in public_types(ROOT, documented)]
    for path, arguments in recorded(release).items():
        kind = imported(path)
        assert not arguments or kind in today, path
        if arguments and not path.endswith(ONLY_RETURNED):
            names = [earlier_names.KEYWORDS.get(name, name) for name in arguments]
            parameters = list(inspect.signature(kind).parameters.values())  # type: ignore[arg-type]  # a class
            assert [parameter.name for parameter in parameters[: len(names)]] == names, path
            assert all(parameter.default is not parameter.empty for parameter in parameters[len(names) :]), path


def test_an_earlier_module_hides_none_of_today() -> None:
    names = [*earlier_names.MODULES, *(f"nornir_etcd.{name}" for name in earlier_names.TYPES)]
    paths = [ROOT.joinpath(*name.split(".")) for name in names]
    assert [path for path in paths if path.with_suffix(".py").exists() or (path / "__init__.py").exists()] == []


def test_every_row_is_for_a_type_of_a_release() -> None:
    rows = {f"nornir_etcd.{module}.{name}" for module, types in earlier_names.TYPES.items() for name in types}
    assert rows <= {path for release in LISTS for path in recorded(release)}


@pytest.mark.costly
def test_an_earlier_module_may_be_the_first_import_of_a_program(tmp_path: Path) -> None:
    names = [*earlier_names.MODULES, *(f"nornir_etcd.{name}" for name in earlier_names.TYPES)]
    program = f"""
import sys
for name in {names}:
    for loaded in [module for module in sys.modules if module.startswith("nornir_etcd")]:
        del sys.modules[loaded]
    __import__(name)
"""
    done = run(sys.executable, "-c", program, cwd=tmp_path)
    assert (done.code, done.err) == (0, "")


@pytest.mark.costly
def test_earlier_imports_leave_todays_names_alone(tmp_path: Path) -> None:
    program = """
from nornir_etcd.verify.kinds import Check as Earlier
from nornir_etcd.adoption.session import Login
from nornir_etcd.plan import certs
from nornir_etcd import Check, adopt, observation, verify
assert Earlier is Check and callable(verify) and certs.Renewal(force=True).force and observation.Unknown
assert adopt.__kwdefaults__["login"] == Login()
"""
    done = run(sys.executable, "-c", program, cwd=tmp_path)
    assert (done.code, done.err) == (0, "")


def test_the_list_follows_imports_aliases_fields_and_results(tmp_path: Path) -> None:
    files = {
        "__init__": "if TYPE_CHECKING:\n from nornir_etcd.a import run\n__all__ = ['run']",
        "tasks": "__all__ = []",
        "a": """
from nornir_etcd import b
from nornir_etcd.b import Ask as A
def run(x: b.Given, y: 'A') -> b.Result: ...
""",
        "b": """
Ask = Callable[[Question], Literal["Unused"]]
class Given:
    port: Annotated[Port, Unused()]
    _hidden: Unused
class Result:
    @property
    def part(self) -> list[Part]: ...
    def _hidden(self) -> Unused: ...
class Part(Base): ...
"""
        + "".join(f"class {name}: ...\n" for name in ("Base", "Port", "Question", "Unused")),
    }
    (tmp_path / "nornir_etcd").mkdir()
    for name, text in files.items():
        (tmp_path / "nornir_etcd" / f"{name}.py").write_text(text, encoding="utf-8")
    types = {path.removeprefix("nornir_etcd.b."): names for path, names in public_types(tmp_path, []).items()}
    assert sorted(types) == ["Ask", "Base", "Given", "Part", "Port", "Question", "Result"]
    assert (types["Given"][0], types["Result"]) == ("port", [])
