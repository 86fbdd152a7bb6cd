"""Messages name options in a command and arguments in Python, also in one process and in all threads of a run."""

from __future__ import annotations

import ast
import sys
import threading
from concurrent.futures import ThreadPoolExecutor
from contextlib import nullcontext
from typing import TYPE_CHECKING, Any

import pytest
from nornir.plugins.runners import ThreadedRunner

from nornir_etcd import load_workspace, verify
from nornir_etcd.engine import reading
from nornir_etcd.engine.isolation import isolated_nornir
from nornir_etcd.exceptions import InventoryError, argument
from nornir_etcd.spelling import use_option_names
from nornir_etcd.util.threads import ThreadPool
from nornir_etcd.workspace import create_workspace
from tests.mentions import Mentions
from tests.unit.builders import deployed
from tests.unit.engine.hosts import whole
from tests.unit.program import run
from tests.unit.source_files import MODULES

if TYPE_CHECKING:
    from pathlib import Path

OPTIONS = {"ssh": "--no-ssh"}
COMMAND_THEN_PYTHON = """
import sys
from contextlib import suppress
from nornir_etcd import load_workspace, verify
from nornir_etcd.cli.main import main
from nornir_etcd.exceptions import InventoryError

for words in (["--hosts", "nobody"], ["--config", "nothing/nowhere"]):
    sys.argv = ["nornir-etcd", "verify", *words]
    with suppress(SystemExit):
        main()
for call in (lambda: verify(load_workspace("."), hosts=["nobody"]), lambda: load_workspace("nothing/nowhere")):
    try:
        call()
    except InventoryError as error:
        print(error)
"""


def spelling(*_: object) -> str:
    return argument("ssh", "=False")


@pytest.mark.costly
def test_a_python_call_after_a_command_names_arguments(tmp_path: Path) -> None:
    create_workspace(tmp_path)
    done = run(sys.executable, "-c", COMMAND_THEN_PYTHON, cwd=tmp_path)
    command_hosts, command_config = done.err.splitlines()
    python_hosts, python_config = done.out.splitlines()
    assert command_hosts.startswith("error: --hosts: nobody is not")
    assert python_hosts.startswith("hosts: nobody is not")
    assert command_config == Mentions("--config")
    assert python_config == Mentions("folder", "nornir-etcd init", without="--config")


def test_a_block_adds_to_the_outer_one_and_leaves_nothing_behind_after_an_error(tmp_path: Path) -> None:
    with use_option_names(OPTIONS):
        with use_option_names({"config": "-c"}):
            assert spelling() == "--no-ssh"
        with pytest.raises(InventoryError, match=r"with -c\b"), use_option_names({"config": "-c"}):
            load_workspace(tmp_path / "nothing")
        assert argument("config") == "config"
    assert spelling() == "ssh=False"


def test_calls_at_the_same_time_keep_their_own_spelling() -> None:
    both = threading.Barrier(2, timeout=60)

    def call(options: dict[str, str]) -> str:
        with use_option_names(options):
            both.wait()
            name = spelling()
            both.wait()
            return name

    with ThreadPool(2) as pool:
        assert list(pool.map(call, [OPTIONS, {}])) == ["--no-ssh", "ssh=False"]


def test_a_thread_of_a_pool_has_the_spelling_of_each_caller() -> None:
    with ThreadPool(1) as pool:
        with use_option_names(OPTIONS):
            assert pool.submit(spelling).result() == "--no-ssh"
        assert pool.submit(spelling).result() == "ssh=False"


def test_tasks_of_a_run_have_its_spelling() -> None:
    caller = whole().with_runner(ThreadedRunner(3))
    with use_option_names(OPTIONS), isolated_nornir(caller, caller.inventory.hosts.values()) as nr:
        results = nr.run(task=spelling)
    assert [(result.name, result.result) for result in results.values()] == [("spelling", "--no-ssh")] * 3


@pytest.mark.parametrize("has_own_pool", [False, True])
def test_the_thread_of_a_cluster_has_the_spelling_of_the_command(
    has_own_pool: bool, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.chdir(tmp_path)
    monkeypatch.setattr(reading, "observe", lambda *_, **__: deployed().observe())
    monkeypatch.setattr("nornir_etcd.engine.reading.observe_exposures", lambda *_, **__: {})
    monkeypatch.setattr("nornir_etcd.engine.all_clusters.check_access", lambda *_, **__: None)
    monkeypatch.setattr("nornir_etcd.engine.outcome.observe_running_change", lambda *_: None)

    def notes(executor: Any) -> str:
        return "\n".join(verify(whole(), ssh=False, executor=executor).clusters[0].notes)

    with ThreadPoolExecutor(1) if has_own_pool else nullcontext() as executor:
        with use_option_names(OPTIONS):
            assert "(--no-ssh)" in notes(executor)
        assert "(ssh=False)" in notes(executor)


def test_every_pool_of_the_package_passes_the_spelling_on() -> None:
    plain_pools = [
        f"{path}:{node.lineno}: use util.threads.ThreadPool"
        for module, path in MODULES.items()
        if not module.startswith("nornir_etcd.lab")
        and "ThreadPoolExecutor" in (source := path.read_text(encoding="utf-8"))
        for node in ast.walk(ast.parse(source))
        if isinstance(node, ast.Call) and ast.unparse(node.func).endswith("ThreadPoolExecutor")
    ]
    assert plain_pools == []
