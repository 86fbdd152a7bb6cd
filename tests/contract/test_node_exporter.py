"""The real node exporter serves the files of all commands from one folder."""

from __future__ import annotations

import subprocess
import time
from contextlib import closing, suppress
from http.client import HTTPConnection
from typing import TYPE_CHECKING

import pytest

from tests.ports import free_port
from tests.unit.report.metrics_folder import WRITERS, aborted, collected, file_of, written_by
from tests.unit.tools import need

if TYPE_CHECKING:
    from pathlib import Path

pytestmark = pytest.mark.contract

START = 30
"""Seconds until the exporter answers."""


def scraped(folder: Path) -> tuple[str, str]:
    """Return the exporter's answer to one scrape, and the errors in its log."""
    address = f"127.0.0.1:{free_port()}"
    program = need("prometheus-node-exporter", "prometheus-node-exporter")
    collectors = ("--collector.disable-defaults", "--collector.textfile", f"--collector.textfile.directory={folder}")
    argv = (program, *collectors, f"--web.listen-address={address}", "--log.level=error")
    log = folder / "exporter.log"
    answer = ""
    with log.open("wb") as file, subprocess.Popen(argv, stderr=file) as exporter:  # noqa: S603 - the test's own words
        try:
            deadline = time.monotonic() + START
            while not answer and time.monotonic() < deadline:
                time.sleep(0.05)
                answer = _metrics(address)
        finally:
            exporter.kill()
    return answer, log.read_text(encoding="utf-8")


def _metrics(address: str) -> str:
    with suppress(ConnectionRefusedError), closing(HTTPConnection(address, timeout=START)) as connection:
        connection.request("GET", "/metrics")
        return connection.getresponse().read().decode()
    return ""


def count(text: str) -> int:
    return sum(line.startswith(("nornir_etcd_", "x509_")) for line in text.splitlines())


def test_it_serves_every_series_of_every_command_without_an_error(tmp_path: Path) -> None:
    for writer in WRITERS:
        written_by(writer).save(file_of(writer, tmp_path))
    answer, errors = scraped(tmp_path)
    assert errors == ""
    assert "\nnode_textfile_scrape_error 0\n" in answer
    assert count(answer) == count(collected(tmp_path))


def test_it_serves_the_files_of_aborted_runs_beside_the_others(tmp_path: Path) -> None:
    written_by("verify", "other").save(tmp_path / "other.prom")
    for writer in WRITERS:
        written_by(writer).save(file_of(writer, tmp_path))
        for name in (writer, f"new {writer}", f'"second" new {writer}'):
            aborted(writer).save(file_of(name, tmp_path))
    answer, errors = scraped(tmp_path)
    assert errors == ""
    assert count(answer) == count(collected(tmp_path))
    assert answer.count("\nnornir_etcd_run_aborted{") == 3 * len(WRITERS)


def test_it_would_have_logged_a_series_with_two_writers(tmp_path: Path) -> None:
    for name in ("one.prom", "two.prom"):
        written_by("verify").save(tmp_path / name)
    assert "was collected before with the same name and label values" in scraped(tmp_path)[1]
