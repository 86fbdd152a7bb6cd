"""The walks cover what the page says, their judge allows only what a restore discards, and the page gets the totals."""

from __future__ import annotations

import re
from itertools import product

import pytest

from tests.junit import read_results
from tests.lab.verdict import Attempt
from tests.reliability import walks_total
from tests.steps.losses import Restore, lost_writes
from tests.steps.pairs import COMMANDS, drawn_pairs
from tests.steps.unfinished import MODES, UNFINISHED

SEEDS = pytest.mark.parametrize("seed", ["1", "2", "3", "other"])
OLD, RESTORED, RECOVERED = 1, 2, 3
RESTORE = Restore(cluster=OLD, revision=10, replaced_at=100.0)


@SEEDS
def test_each_unfinished_work_meets_each_command_once(seed):
    assert [(pair.work, pair.command) for pair in drawn_pairs(seed)] == list(product(UNFINISHED, COMMANDS))


@SEEDS
def test_each_work_and_each_command_has_both_modes_and_all_its_sizes(seed):
    pairs = drawn_pairs(seed)
    assert {(pair.work, pair.mode) for pair in pairs} == set(product(UNFINISHED, MODES))
    assert {(pair.command, pair.mode) for pair in pairs} == set(product(COMMANDS, MODES))
    assert {(pair.command, pair.size) for pair in pairs} == set(product(COMMANDS, (1, 3, 5)))
    assert {(pair.mode, pair.size) for pair in pairs} == set(product(MODES, (1, 3, 5)))
    for name, work in UNFINISHED.items():
        own = [pair for pair in pairs if pair.work == name]
        assert {pair.size for pair in own} == set(work.sizes)
        assert {pair.apiservers for pair in own} == set(work.apiservers)
        assert {pair.goes_back for pair in own} == {True, False}


@SEEDS
def test_half_of_the_recoveries_follow_a_lost_quorum(seed):
    without_quorum = [pair for pair in drawn_pairs(seed) if pair.loses_quorum]
    assert [pair.command for pair in without_quorum] == ["recover"] * (len(UNFINISHED) // 2)
    assert min(pair.size for pair in without_quorum) > 1


def test_a_seed_always_draws_the_same_walks():
    assert drawn_pairs("1") == drawn_pairs("1") != drawn_pairs("2")


def write(cluster, revision, sent):
    return Attempt("key", "value", "member", "cert", sent, 0.01, "write", "", revision, cluster)


@pytest.mark.parametrize("missing", [write(OLD, 11, 99.0), write(RECOVERED, 5, 99.0)])
def test_a_restore_may_discard_what_a_replaced_cluster_acknowledged_after_the_backup(missing):
    assert lost_writes([missing], RESTORE, RESTORED) == []


@pytest.mark.parametrize(
    ("missing", "restore", "cluster"),
    [
        pytest.param(write(OLD, 10, 50.0), RESTORE, RESTORED, id="it is in the backup"),
        pytest.param(write(OLD, 30, 101.0), RESTORE, RESTORED, id="an old member was left running"),
        pytest.param(write(RESTORED, 30, 110.0), RESTORE, RECOVERED, id="the restored cluster was replaced"),
        pytest.param(write(OLD, 11, 99.0), RESTORE, OLD, id="the old cluster is back"),
        pytest.param(write(OLD, 11, 99.0), None, RECOVERED, id="there was no restore"),
    ],
)
def test_any_other_missing_write_is_lost(missing, restore, cluster):
    assert lost_writes([missing], restore, cluster) == [missing]


def junit(path, *cases):
    path.write_text(f'<testsuite name="pytest">{"".join(cases)}</testsuite>')
    return path


def walked(outcome="", **figures):
    properties = "".join(f'<property name="{name}" value="{value}"/>' for name, value in figures.items())
    return f'<testcase name="walk"><properties>{properties}</properties>{outcome}</testcase>'


def test_the_page_counts_the_writes_of_all_walks_that_have_run(tmp_path):
    file = junit(
        tmp_path / "walks.xml",
        walked(unfinished="move", writes=900, discarded=40, lost=0),
        walked("<failure/>", unfinished="move", writes=300, discarded=0, lost=7),
        walked(unfinished="join", writes=100, discarded=2, lost=0),
        walked("<skipped/>", unfinished="upgrade"),
    )
    assert re.findall(r"[0-9][0-9,]*[0-9]|[0-9]", walks_total(read_results(file))) == ["3", "1,300", "42", "7"]
