"""What holds back the commands that a user's code calls by itself."""

from concurrent.futures import ThreadPoolExecutor

import pytest
from nornir.core import Nornir
from nornir.core.inventory import Hosts, Inventory

import nornir_etcd
from nornir_etcd.engine.restraint import begin_command, commands_refused, is_within_dry_run, users_code
from nornir_etcd.exceptions import InventoryError

CALLS = {
    "deploy": nornir_etcd.deploy,
    "verify": nornir_etcd.verify,
    "runbook": nornir_etcd.runbook(lambda _: None),
    "adopt": lambda _: nornir_etcd.adopt([]),
    "safe_to_stop": lambda nr: nornir_etcd.safe_to_stop(nr, "master-1"),
    "release_hold": lambda nr: nornir_etcd.release_hold(nr, "master-1"),
}


@pytest.mark.parametrize("name", CALLS)
def test_a_refused_command_raises_the_reason(name):
    with commands_refused("not now"), pytest.raises(InventoryError, match=r"^not now$"):
        CALLS[name](Nornir(Inventory(Hosts())))


def test_a_refusal_affects_no_other_thread_and_ends_with_its_block():
    with ThreadPoolExecutor(1) as pool:
        pool.submit(begin_command).result()
        with commands_refused("not now"):
            pool.submit(begin_command).result()
    begin_command()


def test_a_task_that_asks_for_the_dry_run_is_refused_too():
    with commands_refused("not now"), pytest.raises(InventoryError, match="not now"):
        is_within_dry_run()


def test_adopt_writes_nothing_in_a_dry_run(tmp_path):
    with users_code(dry_run=True), pytest.raises(InventoryError, match="dry run"):
        nornir_etcd.adopt([], tmp_path / "new" / "etcd")
    assert list(tmp_path.iterdir()) == []
