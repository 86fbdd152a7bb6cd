"""The work of `nornir-etcd checks`."""

from typing import Literal

from nornir_etcd.engine.checks_list import catalogue
from nornir_etcd.report.catalogue import FORMS


def print_checks(form: Literal["table", "markdown", "json"]) -> None:
    """Print the list of all checks in this format."""
    FORMS[form](catalogue())
