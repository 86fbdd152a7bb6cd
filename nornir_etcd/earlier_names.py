"""What earlier releases called things, with today's names. Programs that were written for these releases keep working.

927b9dc, 45a4f7b and aa3f642 count as releases. Whatever is renamed or removed gets a row here; a renamed class may have
an alias beside it. Help and documentation only have today's names. `tests/unit/test_releases.py` compares the package
with the lists of what each release could do.
"""

import sys
from collections.abc import Callable
from functools import wraps
from importlib import import_module
from types import ModuleType
from typing import Any, TypeVar

MODULES = {
    "nornir_etcd.cluster": "nornir_etcd.model.cluster",
    "nornir_etcd.endpoints": "nornir_etcd.cli.endpoints",
    "nornir_etcd.events": "nornir_etcd.report.events",
    "nornir_etcd.options": "nornir_etcd.cli.earlier_scripts",
    "nornir_etcd.progress": "nornir_etcd.cli.earlier_scripts",
    "nornir_etcd.snapshots": "nornir_etcd.apply.data.database",
    "nornir_etcd.workflows": "nornir_etcd.runbooks",
}
KEYWORDS = {"wanted": "expected", "keep_former": None}
"""Arguments of functions with `accepts_earlier_keywords`. None: it is ignored, because it no longer makes a
difference."""
VARIABLES = {"etcd_snapshot_dir": "etcd_backup_store", "etcd_snapshot_keep": "etcd_backup_keep_last"}
"""Variables of the inventory. They apply if today's variable is not set."""
_RUNBOOKS = (
    *("certs", "certs_renew", "certs_rotate_ca", "certs_status"),
    *("deploy", "members_apply", "members_plan", "members_status", "upgrade", "verify"),
)
OPTIONS = dict.fromkeys(_RUNBOOKS, ("dry_run", "accept_downtime", "ask_ca_passphrase"))
"""Options that a command accepts without showing them, by the name of its runbook."""

_Function = TypeVar("_Function", bound=Callable[..., Any])


class _Module(ModuleType):
    """A module under its earlier name. Today's module is loaded on first use."""

    def __getattr__(self, name: str) -> Any:
        if name.startswith("__"):  # Python looks for __path__ and others during an import
            raise AttributeError(name)
        return getattr(import_module(MODULES[self.__name__]), name)


def add_modules() -> None:
    """Make the earlier modules importable."""
    sys.modules.update({name: _Module(name) for name in MODULES})


def accepts_earlier_keywords(function: _Function) -> _Function:
    """Let a function accept its earlier arguments, by keyword."""

    @wraps(function)
    def call(*args: Any, **keywords: Any) -> Any:
        for earlier in KEYWORDS.keys() & keywords.keys():
            value = keywords.pop(earlier)
            if today := KEYWORDS[earlier]:
                keywords[today] = value
        return function(*args, **keywords)

    return call  # type: ignore[return-value]  # it also takes everything that the function takes
