"""Loads the checks that other packages add, and lists all checks for `nornir-etcd checks`."""

from __future__ import annotations

from importlib.metadata import entry_points
from typing import TYPE_CHECKING

from nornir_etcd.checks import KINDS, plugins
from nornir_etcd.checks.kinds import Kind
from nornir_etcd.exceptions import InventoryError, one_line
from nornir_etcd.settings.defaults import Settings

if TYPE_CHECKING:
    from nornir_etcd.report.catalogue import CheckDescription

GROUP = "nornir_etcd.checks"
"""Each entry point in this group names a module that declares checks with `nornir_etcd.check`."""


def added_kinds() -> tuple[Kind, ...]:
    """Return the kinds of findings that users and other packages declare.

    If a built-in check has the same code, both run. So a new built-in code never breaks a user's check.

    Raises:
        InventoryError: lists the entry points that cannot be loaded.
    """
    problems = []
    for entry in entry_points(group=GROUP):
        try:
            entry.load()
        except Exception as error:  # noqa: BLE001 - the module of another package may raise anything
            reason = f"{type(error).__name__}: {one_line(error)}"
            problems.append(f"the checks in {entry.value} cannot be loaded: {reason}; repair or uninstall them")
    if problems:
        raise InventoryError(*problems)
    return tuple(plugins.check.kinds)


def catalogue() -> list[CheckDescription]:
    """Return every kind of finding, in the order of the checks."""
    from nornir_etcd.report.catalogue import CheckDescription  # noqa: PLC0415 - loads rich

    return [
        CheckDescription(kind.code, kind.asks, tuple(sorted(kind.reads)), kind.worst, _defaults(kind), kind.rule)
        for kind in (*KINDS, *added_kinds())
    ]


def _defaults(kind: Kind) -> dict[str, str]:
    fields = Settings.model_fields
    defaults = {name: fields[name].default for name in kind.settings if name in fields}
    return {name: "none" if default in (None, ()) else str(default) for name, default in defaults.items()}
