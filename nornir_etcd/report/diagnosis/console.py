"""Renders the parts of a diagnosis for a terminal. Its causes are shown like other problems, with their evidence."""

from collections.abc import Iterator

from rich.console import RenderableType
from rich.text import Text

from nornir_etcd.report.data.cluster import ClusterData
from nornir_etcd.report.data.finding import Finding
from nornir_etcd.report.diagnosis.text import FIGURE_HEADINGS, evidence_rows, figure_table, is_slow, remarks
from nornir_etcd.report.layout import TableView

SPARE_COLUMNS = ("sent", "keys written", "commit", "cores")
"""The columns of the figures that are omitted on a narrow terminal, in this order."""


def evidence_lines(finding: Finding) -> list[RenderableType]:
    """Return a line for each piece of a cause's evidence."""
    return _labelled_lines(evidence_rows(finding))


def diagnosis_blocks(cluster: ClusterData, headline: str, *, verbose: bool) -> Iterator[list[RenderableType]]:
    """Yield the blocks that follow the causes: what was ruled out or not read, and the members' figures."""
    yield _labelled_lines(remarks(cluster, headline, verbose=verbose))
    headings, rows = figure_table(cluster)
    if rows and (verbose or is_slow(cluster)):
        yield [TableView(headings, rows, SPARE_COLUMNS, FIGURE_HEADINGS)]


def _labelled_lines(rows: list[tuple[str, str]]) -> list[RenderableType]:
    return [Text.assemble((f"{label}: ", "dim"), text) for label, text in rows]
