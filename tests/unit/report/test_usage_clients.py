"""Leases and watchers: from a member's metrics to every output format."""

from __future__ import annotations

import pytest

from nornir_etcd.etcd.metrics import MEMORY, WATCH_STREAMS, WATCHERS, parse_metrics
from nornir_etcd.report.html import to_cell
from nornir_etcd.report.outputs import RENDERERS
from nornir_etcd.report.usage.clients import member_usage
from nornir_etcd.report.usage.model import MemberUsage
from tests.unit.report.terminal import printed
from tests.unit.report.usage import counted, report_of


def test_an_impossible_gauge_is_unknown_and_spoils_no_other() -> None:
    scrape = parse_metrics(f"{WATCHERS} -3\n{WATCH_STREAMS} 2\n{MEMORY} 1.5e+08\n".encode())
    assert member_usage("a", scrape) == MemberUsage(name="a", watch_streams=2, memory=150_000_000)


@pytest.mark.parametrize("suffix", [*RENDERERS, "cell", "console"])
def test_every_format_shows_many_leases_and_watchers(suffix: str) -> None:
    members = [MemberUsage(name="node-1", watchers=8123, watch_streams=1), MemberUsage(name="node-2")]
    report = report_of(counted([], live=True, lease_count=6123, members=members))
    text = (RENDERERS | {"cell": to_cell, "console": printed})[suffix](report).replace(",", "")
    assert "8123" in text
    assert "6123" in text
    assert text.count("keeps growing") == (0 if suffix in {".prom", ".xml"} else 2)


def test_usual_numbers_are_shown_without_advice() -> None:
    usage = counted([], lease_count=180, members=[MemberUsage(name="node-1", watchers=456)])
    text = printed(report_of(usage))
    assert usage.advice == []
    assert "etcd has 180 leases" in text
    assert "456" in text
