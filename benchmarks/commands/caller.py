"""Calls the functions of nornir_etcd in the Python that `notebook` keeps running."""

from __future__ import annotations

import json
import select
import subprocess
from pathlib import Path
from typing import TYPE_CHECKING, Any

from benchmarks.cost import PATIENCE, SECONDS, RunFailed, environment
from benchmarks.subject import PYTHON

if TYPE_CHECKING:
    from collections.abc import Mapping

NOTEBOOK = Path(__file__).with_name("notebook.py")


class Caller:
    """Starts that Python in a workspace. Each call that returns a report saves it as `report`, after it was timed."""

    def __init__(self, directory: Path, report: Path) -> None:
        self._report = report
        self._log = directory / "notebook.txt"
        # With -P, the modules beside the script do not hide those of the standard library.
        argv: list[str | Path] = [PYTHON, "-P", NOTEBOOK]
        with self._log.open("w") as log:
            self._process = subprocess.Popen(  # noqa: S603 - the program under test
                argv, cwd=directory, env=environment(), stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=log
            )

    def call(self, name: str, arguments: Mapping[str, Any], variables: Mapping[str, Any]) -> float:
        """Set variables of the group etcd, call a function, and return its seconds.

        Raises:
            RunFailed: the function has raised an exception, or its command would not have exited with 0.
        """
        requests = self._process.stdin
        answers = self._process.stdout
        if not requests or not answers:
            raise RunFailed(f"{name}: Python has no pipes")
        request = {"name": name, "arguments": arguments, "variables": variables, "report": str(self._report)}
        requests.write(f"{json.dumps(request)}\n".encode())
        requests.flush()
        if not select.select([answers], [], [], SECONDS)[0]:
            raise RunFailed(f"{name}: no answer within {SECONDS} s")
        line = answers.readline()
        if not line:
            raise RunFailed(f"{name}: Python has exited\n{self._log.read_text()[-6000:]}")
        answer = json.loads(line)
        if answer["error"]:
            raise RunFailed(f"{name}: {answer['error']}")
        return float(answer["seconds"])

    def close(self) -> None:
        """End the Python, and with it the connections that it has kept."""
        try:
            self._process.communicate(timeout=PATIENCE)
        except subprocess.TimeoutExpired:
            self._process.kill()
            self._process.wait()
