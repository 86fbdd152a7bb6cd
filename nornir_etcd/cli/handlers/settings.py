"""The work of the option --show-settings."""

from collections.abc import Mapping
from typing import Any

from nornir_etcd.cli.handlers.arguments import selected_hosts
from nornir_etcd.cli.options import CommonOptions, split_pairs
from nornir_etcd.cli.prompts import exit_on_error, warn
from nornir_etcd.engine.nornir_config import init_nornir
from nornir_etcd.report.console import print_view, table_view
from nornir_etcd.runbooks.commands.host_settings import host_settings


def print_settings(session: CommonOptions, values: Mapping[str, Any]) -> None:
    """Print the settings that a command with these options would use."""
    version = {"etcd_version": values["to"]} if values.get("to") and "rehearse_only" in values else {}
    with exit_on_error():
        nr = init_nornir(session.config, warn)
        hosts = selected_hosts(nr, values.get("hosts") or [], session.filters)
        table = host_settings(nr, hosts=hosts, overrides=dict(split_pairs("--set", values.get("overrides"))) | version)
    for row in table:
        if row["setting"] in version:  # The option --to of `upgrade` has set it.
            row["source"] = "--to"
    print_view(table_view(table))
