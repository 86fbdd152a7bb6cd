"""Saved reports, and all that is made of one."""

from __future__ import annotations

import io
import json
from contextlib import redirect_stdout
from typing import TYPE_CHECKING

from nornir_etcd.etcd import metrics
from nornir_etcd.exceptions import InventoryError
from nornir_etcd.report.console import print_report
from nornir_etcd.report.diff import differences, differences_to_json, to_text
from nornir_etcd.report.disk_counters import scrapes_in
from nornir_etcd.report.growth import with_growth
from nornir_etcd.report.json_text import to_json, to_json_lines
from nornir_etcd.report.news import news
from nornir_etcd.report.outputs import RENDERERS
from nornir_etcd.report.saved import read_report
from tests.unit.parsers.disks import as_path
from tests.unit.parsers.reader import Reader
from tests.unit.parsers.texts import DATA
from tests.unit.parsers.trees import of_json
from tests.unit.report import samples

if TYPE_CHECKING:
    from random import Random

    from nornir_etcd.report.model import Report

_RELEASED = ("report.json", "backup.json", "usage.json", "deploy.json")


def _read(content: bytes) -> Report:
    with as_path(content) as path:
        return read_report(path, lambda _: None)


def _shortened(value: object) -> object:
    """Return a document with only the first and the last item of each list. The others have the same fields."""
    if isinstance(value, list):
        return [_shortened(item) for item in value[:1] + value[1:][-1:]]
    return {key: _shortened(item) for key, item in value.items()} if isinstance(value, dict) else value


def _samples() -> list[bytes]:
    released = [json.loads((DATA / "releases/aa3f642/workspace" / name).read_bytes()) for name in _RELEASED]
    made = [json.loads(to_json(make())) for make in (samples.failed_step, samples.findings_of_each_severity)]
    lines = [json.loads(line) for line in to_json_lines(samples.two_clusters()).splitlines()]
    files = [*([document] for document in (*released, *made)), lines]
    return ["\n".join(json.dumps(_shortened(document)) for document in file).encode() for file in files]


def saved() -> list[Reader]:
    return [Reader(_samples(), of_json(), _read, (InventoryError,), memory_per_byte=1000)]


def _shown(report: Report, chance: Random) -> None:
    with redirect_stdout(io.StringIO()) as shown:
        print_report(report, verbose=chance.random() < 0.5)
    assert "\x1b" not in shown.getvalue()
    shown.getvalue().encode()


def _compared(valid: Report, report: Report) -> None:
    for before, after in ((valid, report), (report, valid)):
        changes = differences(before, after)
        to_text(changes).encode()
        differences_to_json(changes).encode()
    news(report, valid)


def _as_last_run(valid: Report, report: Report, chance: Random) -> None:
    """Use a report as `verify` and `usage` use that of their last run."""
    scrapes = scrapes_in(valid.members)
    for name, first in scrapes_in(report.members).items():
        if name in scrapes and metrics.is_continuation(last := scrapes[name]._replace(at=scrapes[name].at + 60), first):
            metrics.may_be_slow(metrics.WAL_FSYNC, 0.01, last, first)
            metrics.read_metrics(last, first, window=last.at - first.at)
    if any(cluster.usage for cluster in valid.clusters):
        chance.choice(list(RENDERERS.values()))(with_growth(valid, report))


def _reader(sample: bytes) -> Reader:
    valid = _read(sample)

    def use(report: Report, chance: Random) -> None:
        _compared(valid, report)
        _as_last_run(valid, report, chance)
        for form in chance.sample(list(RENDERERS.values()), 2):
            form(report)
        if chance.randrange(2):
            _shown(report, chance)

    return Reader([sample], of_json(), _read, (InventoryError,), use, memory_per_byte=1000)


def rendered() -> list[Reader]:
    return [_reader(sample) for sample in _samples()]
