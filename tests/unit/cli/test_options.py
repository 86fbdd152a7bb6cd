"""Which hosts and variables the options mean."""

from __future__ import annotations

from contextlib import contextmanager
from inspect import signature
from pathlib import Path
from typing import TYPE_CHECKING, Any

import pytest
from nornir.core import Nornir
from nornir.core.inventory import Defaults, Group, Groups, Host, Hosts, Inventory, ParentGroups

import nornir_etcd
from nornir_etcd.cli import prompts
from nornir_etcd.cli.handlers.arguments import arguments_for
from nornir_etcd.cli.handlers.startup import check_command_options
from nornir_etcd.cli.options import CommonOptions
from nornir_etcd.cli.parameters import (
    REQUIRED_ARGUMENTS,
    typer_parameters,
)
from nornir_etcd.cli.progress import ProgressProcessor
from nornir_etcd.exceptions import InventoryError
from nornir_etcd.runbooks.catalogue import commands
from tests.mentions import Mentions

if TYPE_CHECKING:
    from collections.abc import Iterator

NONE = CommonOptions()


def given(
    nr: Nornir, *, runbook: Any = nornir_etcd.deploy, session: CommonOptions = NONE, **values: Any
) -> dict[str, Any]:
    """Return the arguments of a runbook for these options."""
    return arguments_for(runbook, nr, session, values)


@pytest.fixture
def nr() -> Nornir:
    """Three members in two clusters, and a host that is no member."""
    etcd = Group("etcd", data={"deploy_name": "blue", "production": True})
    hosts = {
        "node-1": Host("node-1", groups=ParentGroups([etcd]), data={"racks": ["a", "b"]}),
        "node-2": Host("node-2", groups=ParentGroups([etcd]), data={"deploy_name": "green"}),
        "node-3": Host("node-3", groups=ParentGroups([etcd]), data={"url": "https://x?a=b"}),
        "bastion": Host("bastion"),
    }
    return Nornir(Inventory(Hosts(hosts), Groups({"etcd": etcd}), Defaults()))


def test_no_selection_leaves_it_to_the_runbook(nr: Nornir) -> None:
    assert given(nr) == {"hosts": None, "overrides": {}, "ask": None, "offer": None, "events": None}


@pytest.mark.parametrize(
    ("filters", "chosen"),
    [
        (("deploy_name=blue",), ["node-1", "node-3"]),
        (("deploy_name=green",), ["node-2"]),
        (("deploy_name=blue", "racks=b"), ["node-1"]),
        (("production=true",), ["node-1", "node-2", "node-3"]),
        (("url=https://x?a=b",), ["node-3"]),
        (("name=node-2",), ["node-2"]),
        (("name=bastion",), []),
        (("deploy_name=",), []),
        (("nothing=blue",), []),
    ],
)
def test_filters_choose_members_by_the_values_that_they_have(
    nr: Nornir, filters: tuple[str, ...], chosen: list[str]
) -> None:
    assert given(nr, session=CommonOptions(filters=list(filters)))["hosts"] == chosen


def test_hosts_and_filters_together_choose_what_both_allow(nr: Nornir) -> None:
    session = CommonOptions(filters=["deploy_name=green"])
    assert given(nr, session=session, hosts=["node-1", "node-2"])["hosts"] == ["node-2"]


def test_names_that_are_no_member_are_left_for_the_runbook_to_refuse(nr: Nornir) -> None:
    assert given(nr, hosts=["node-1", "bastion", "nobody"])["hosts"] == ["node-1", "bastion", "nobody"]
    assert given(nr, session=CommonOptions(filters=["deploy_name=green"]), hosts=["nobody"])["hosts"] == ["nobody"]


def test_the_last_of_several_values_of_a_variable_counts(nr: Nornir) -> None:
    settings = ["etcd_version=3.5.1-0", " etcd_extra_args ={a: b=c}", "etcd_version=3.5.16-0", "x="]
    assert given(nr, overrides=settings)["overrides"] == {
        "etcd_version": "3.5.16-0",
        "etcd_extra_args": "{a: b=c}",
        "x": "",
    }


@pytest.mark.parametrize("option", ["--set", "--filter"])
def test_every_malformed_pair_is_reported(nr: Nornir, option: str) -> None:
    pairs = ["novalue", "=noname", " =blank", "good=one"]
    with pytest.raises(InventoryError) as caught:
        given(nr, overrides=pairs) if option == "--set" else given(nr, session=CommonOptions(filters=pairs))
    assert caught.value.problems == tuple(f"{option}: expected KEY=VALUE, found '{text}'" for text in pairs[:3])


def test_verify_hands_its_selection_on(nr: Nornir) -> None:
    selection: dict[str, Any] = {"check": ["cert", "cluster"], "skip": ["cert.placed"], "min_severity": "critical"}
    arguments = given(nr, runbook=nornir_etcd.verify, ssh=True, **selection)
    assert {name: arguments[name] for name in ("check", "skip", "min_severity")} == selection
    assert arguments["ssh"] is False, "--no-ssh"
    assert given(nr, runbook=nornir_etcd.verify)["ssh"] is True
    session = CommonOptions(endpoints="10.0.0.1", cacert=Path("ca.pem"))
    assert given(nr, runbook=nornir_etcd.verify, session=session)["ssh"] is False


@pytest.mark.parametrize(
    ("session", "values", "problems"),
    [
        (NONE, {}, []),
        (CommonOptions(endpoints="10.0.0.1", cacert=Path("ca")), {}, []),
        (CommonOptions(endpoints="10.0.0.1", cacert=Path("ca"), cert=Path("c"), key=Path("k")), {}, []),
        (CommonOptions(endpoints="10.0.0.1"), {}, [Mentions("--endpoints:", "--cacert")]),
        (
            CommonOptions(cacert=Path("ca"), key=Path("k")),
            {},
            [Mentions("--cacert:", "--endpoints"), Mentions("--key:", "--endpoints")],
        ),
        (NONE, {"to": "3.5.33-0"}, []),
        (NONE, {"to": "v3.6.14"}, []),
        (NONE, {"to": "nonsense"}, [Mentions("--to:", "such as", "'nonsense'")]),
        (NONE, {"to": ""}, [Mentions("--to:", "such as", "''")]),
        (NONE, {"to": "2.3.8"}, [Mentions("--to:", "3.4, 3.5, 3.6, 3.7", "'2.3.8'")]),
        (
            NONE,
            {"to": "3.5.33-0", "overrides": ["etcd_version=3.5.33-0"]},
            [Mentions("--to:", "--set etcd_version")],
        ),
        (NONE, {"pause": True}, [Mentions("--pause:", "no terminal")]),
        (NONE, {"to": "x", "pause": True}, [Mentions("--to:", "version"), Mentions("--pause:", "no terminal")]),
    ],
)
def test_what_is_wrong_with_the_options_is_reported_before_the_run(
    monkeypatch: pytest.MonkeyPatch, session: CommonOptions, values: dict[str, Any], problems: list[Mentions]
) -> None:
    monkeypatch.setenv("CI", "true")  # where nobody is asked
    if not problems:
        check_command_options(session, values)
        return
    with pytest.raises(InventoryError) as caught:
        check_command_options(session, values)
    assert list(caught.value.problems) == problems


def test_somebody_is_asked_while_nothing_is_drawn(nr: Nornir, monkeypatch: pytest.MonkeyPatch) -> None:
    told: list[str] = []

    class Drawing(ProgressProcessor):
        @contextmanager
        def paused(self) -> Iterator[None]:
            told.append("paused")
            yield
            told.append("drawn again")

    def confirm(question: str) -> bool:
        told.append(question)
        return True

    monkeypatch.setattr(prompts, "confirm", confirm)
    asked = given(nr.with_processors([Drawing()]), runbook=nornir_etcd.upgrade, pause=True)["pause"]
    assert asked("next node-2") is True
    assert told == ["paused", "next node-2", "drawn again"]


def test_what_was_agreed_to_is_handed_on(nr: Nornir, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(prompts, "is_interactive", lambda: False)
    agreed = {"accept_no_margin": True, "repair": True, "purge": True, "update_apiserver": False}
    arguments = given(nr, runbook=nornir_etcd.members_apply, **agreed)
    assert agreed.items() <= arguments.items()
    assert arguments["ask"] is None
    monkeypatch.setattr(prompts, "is_interactive", lambda: True)
    assert given(nr, runbook=nornir_etcd.members_apply)["ask"] is not None


@pytest.mark.parametrize("name", commands())
def test_a_runbook_offers_every_option_that_applies_to_it_and_no_other(nr: Nornir, name: str) -> None:
    runbook = commands()[name]
    keywords = set(signature(runbook).parameters) - {"nr"}
    shown = {option.name: option.default.default for option in typer_parameters(runbook)}
    no_options = {"ask", "offer", "executor", "results", *(() if name == "usage" else ["last"])}
    assert set(shown) - set(CommonOptions._fields) == keywords - no_options
    session = {option for option in shown if option in CommonOptions._fields and option not in runbook.extra_options}
    assert session == {
        option for option in CommonOptions._fields if REQUIRED_ARGUMENTS.get(option, "events") in keywords
    }
    values = {option: shown.get(option) for option in keywords - {"ask", "offer", "last"}}
    assert set(given(nr, runbook=runbook, session=CommonOptions(only_changes=Path("none.json")), **values)) == keywords


@pytest.mark.parametrize(("command", "name"), [("restore", "file"), ("undelete", "to_folder"), ("usage", "source")])
def test_a_relative_path_refers_to_the_working_directory_and_not_to_the_workspace(nr, command, name):
    session = CommonOptions(config=Path("/elsewhere/config.yaml"))
    assert (
        given(nr, runbook=commands()[command], session=session, **{name: Path("saved")})[name] == Path.cwd() / "saved"
    )


def test_a_function_of_a_user_has_the_options_of_its_arguments() -> None:
    def mine(nr, hosts=None, dry_run=None, mood="good"):  # type: ignore[no-untyped-def]
        """Do it."""

    options = {option.name for option in typer_parameters(mine)}
    assert {"hosts", "filters", "dry_run", "events", "output"} <= options
    assert not {"mood", "purge", "lock"} & options
