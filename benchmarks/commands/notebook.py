"""A running Python with one Nornir object, like a notebook. The Python of the measured program runs this file.

Each line on stdin is a request, and each line on stdout its answer. It only uses names that the manual gives, so
that it can also measure an earlier version.
"""

import importlib
import json
import pkgutil
import sys
import time
from contextlib import redirect_stdout, suppress
from pathlib import Path
from typing import Any

from nornir.core import Nornir

import nornir_etcd
from nornir_etcd.adoption.session import SshLogin

NOT_FOR_SCRIPTS = ("nornir_etcd.cli", "nornir_etcd.lab", "nornir_etcd.testing")


def main() -> None:
    """Answer requests until stdin ends."""
    _import_everything()
    nr = nornir_etcd.load_workspace()
    for line in sys.stdin:
        with redirect_stdout(sys.stderr):
            answer = _answer(nr, **json.loads(line))
        print(json.dumps(answer), flush=True)
    nr.close_connections(on_failed=True)


def _import_everything() -> None:
    for module in pkgutil.walk_packages(nornir_etcd.__path__, "nornir_etcd."):
        if not module.name.startswith(NOT_FOR_SCRIPTS):
            with suppress(ImportError, nornir_etcd.NornirEtcdError):  # The module needs an extra.
                importlib.import_module(module.name)


def _answer(nr: Nornir, name: str, arguments: dict[str, Any], variables: dict[str, Any], report: str) -> dict[str, Any]:
    """Time one call. `variables` are those that have changed in the inventory's files since it was loaded."""
    nr.inventory.groups["etcd"].data.update(variables)
    function = getattr(nornir_etcd, name)
    if name == "adopt":
        arguments["login"] = SshLogin(key=Path(arguments.pop("key")))
        arguments |= {"hosts": [arguments["hosts"]], "trust": lambda _: True}
    else:
        arguments["nr"] = nr
    began = time.monotonic()
    result = function(**arguments)
    seconds = time.monotonic() - began
    if isinstance(result, nornir_etcd.Report):
        result.save(report)
    has_failed = getattr(result, "exit_code", 0) or getattr(result, "errors", ())
    return {"seconds": seconds, "error": repr(result) if has_failed else ""}


if __name__ == "__main__":
    main()
