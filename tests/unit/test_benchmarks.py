"""The benchmark's tables and page, from made-up and saved figures. Nothing is measured here."""

from dataclasses import asdict
from pathlib import Path

import pytest

from benchmarks import tables
from benchmarks.figures import (
    ANSIBLE,
    BY_HAND,
    CASES,
    FLEET,
    GZIP_ONLY,
    IMPORTS,
    MB,
    OURS,
    PROGRAMS,
    PYINFRA,
    RESTORE,
    RSA,
    START,
    WITHOUT_SSH,
    Cost,
    Figures,
    load,
    save,
)
from benchmarks.page import with_block

PAGE = Path(__file__).parents[2] / "docs/project/performance.md"


def compared(hosts: int, ours: list[float], others: list[float], imports: float = 0.5) -> Figures:
    """Return rounds in which wall and CPU seconds are the same in every case."""
    runs = {
        case: {who: [Cost(seconds, seconds) for seconds in (ours if who == OURS else others)] for who in PROGRAMS}
        for case in CASES
    }
    return Figures(hosts, "today", runs | {IMPORTS: {who: [Cost(cpu=imports)] for who in (OURS, PYINFRA)}})


def scaled(hosts: int, seconds_a_host: float) -> Figures:
    seconds = 1 + (hosts - 3) * seconds_a_host
    return Figures(hosts, "today", {WITHOUT_SSH: {START: [Cost(1, 1, memory=90)], FLEET: [Cost(seconds, seconds)]}})


def row(table: str, start: str) -> list[str]:
    (line,) = [line for line in table.splitlines() if line.startswith(f"| {start}")]
    return [cell.strip() for cell in line.split("|")[2:-1]]


def test_a_ratio_is_the_median_of_the_rounds_and_not_of_the_medians() -> None:
    table = tables.comparison(compared(3, ours=[1, 2, 9], others=[2, 1, 10]))
    assert row(table, "verify | pyinfra")[:3] == ["pyinfra", "2.00 (1.00 to 10.00)", "0.90"]


def test_the_cpu_beyond_imports_is_divided_by_the_hosts() -> None:
    table = tables.comparison(compared(3, ours=[2], others=[1], imports=0.5))
    assert [row(table, f"verify | {who}")[5] for who in PROGRAMS] == ["500", "", "167", ""]


def test_a_program_with_fewer_rounds_is_compared_only_with_these() -> None:
    figures = compared(3, ours=[1, 8, 8], others=[2, 2, 2])
    for case in CASES:
        del figures.runs[case][ANSIBLE][1:]
        del figures.runs[case][PYINFRA]
    table = tables.comparison(figures)
    assert "Rounds: 3; ansible-core only in the first 1." in table
    assert row(table, "verify | ansible-core")[1:3] == ["2.00", "0.50"]
    assert PYINFRA not in table


def test_the_rsa_key_has_rows_of_its_own() -> None:
    figures = compared(30, [1], [1])
    figures.runs[RSA] = {OURS: [Cost(cpu=6, wall=1)], PYINFRA: [Cost(cpu=2, wall=1)]}
    assert row(tables.comparison(figures), f"{RSA} | pyinfra")[3:5] == ["2.00", "3.00"]


def test_the_distance_has_the_measured_delay_and_the_round_trips() -> None:
    figures = compared(3, [1], [2])
    figures.round_trip_ms = 51.26
    figures.round_trips = {who: dict.fromkeys(CASES, 9) for who in PROGRAMS}
    table = tables.distance(figures)
    assert "Measured round trip: 51.3 ms." in table
    assert row(table, "verify | pyinfra") == ["pyinfra", "2.00", "0.50", "9"]


def test_restores_with_and_without_zstd_are_paired_with_the_same_runs_by_hand() -> None:
    seconds = {OURS: [1, 2, 9], BY_HAND: [2, 1, 10], GZIP_ONLY: [4, 3, 10]}
    restores = {who: [Cost(wall, sent=walls[0] * MB) for wall in walls] for who, walls in seconds.items()}
    table = tables.restore(Figures(3, "today", {RESTORE: restores}))
    assert row(table, "restore |")[3:] == ["**0.90**", "0.0", "0.0", "1", "2"]
    assert row(table, f"restore, {GZIP_ONLY}")[3:] == ["**2.00**", "0.0", "0.0", "4", "2"]


def test_discarded_attempts_are_reported() -> None:
    figures = compared(30, [1], [1])
    figures.failures += [OURS, OURS]
    assert "discarded and repeated: nornir-etcd 2." in tables.comparison(figures)


def test_the_cost_of_a_host_leaves_out_the_run_with_one_cluster() -> None:
    assert row(tables.scale([scaled(3000, 0.015)]), "without SSH")[5:7] == ["15.0", "15.0"]


def test_saved_figures_load_with_the_fewest_hosts_first(tmp_path: Path) -> None:
    labs = [compared(hosts, [1.5], [2]) for hosts in (3, 15, 120)]
    for figures in labs:
        save(f"compare-{figures.hosts}", asdict(figures), tmp_path)
    assert load("compare", tmp_path) == labs
    assert load("scale", tmp_path) == []


@pytest.mark.parametrize(
    "name", ["plot", "compare-3", "compare-30", "distance", "scale", "imports", "usage", "restore", "commands"]
)
def test_a_part_replaces_only_its_own_block_of_the_page(name: str) -> None:
    page = PAGE.read_text(encoding="utf-8")
    before = page.partition(f"<!-- {name} -->")[0]
    after = page.partition(f"<!-- /{name} -->")[2]
    written = with_block(with_block(page, name, "old"), name, r"new \1")
    assert written == f"{before}<!-- {name} -->\n\nnew \\1\n\n<!-- /{name} -->{after}"


def test_another_number_of_hosts_is_added_in_order() -> None:
    page = with_block("<!-- compare-3 --><!-- /compare-3 --><!-- compare-30 --><!-- /compare-30 -->", "compare-15", "x")
    assert page.index("/compare-3 ") < page.index("compare-15") < page.index("compare-30")


def test_a_page_without_the_marker_is_refused() -> None:
    with pytest.raises(ValueError, match="<!-- scale -->"):
        with_block("# Performance\n", "scale", "table")
