"""The work of `nornir-etcd checks`."""

from typing import Literal

from nornir_etcd.engine.checks_list import catalogue
from nornir_etcd.report.catalogue import PRINTERS


def print_checks(output_format: Literal["table", "markdown", "json"]) -> None:
    """Print the list of all checks in this format."""
    PRINTERS[output_format](catalogue())
