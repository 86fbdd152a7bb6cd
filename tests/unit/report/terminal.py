"""These helpers return what a terminal shows of a report."""

from __future__ import annotations

import io

from rich.console import Console

from nornir_etcd.report.console import report_view
from nornir_etcd.report.model import Report


def drawn(report: Report, width: int = 120, *, verbose: bool = False, colours: bool = False) -> str:
    """Return what a terminal of that width shows."""
    stream = io.StringIO()
    console = Console(file=stream, width=width, force_terminal=colours, color_system="truecolor" if colours else None)
    console.print(report_view(report, verbose=verbose))
    return stream.getvalue()


def printed(report: Report) -> str:
    text = io.StringIO()
    Console(file=text, width=1000).print(report_view(report))
    return text.getvalue()
