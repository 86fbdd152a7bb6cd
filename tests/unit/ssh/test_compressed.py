"""A long script reaches a host compressed, or as it is if the host has no gzip."""

import os
import subprocess
from types import SimpleNamespace

import pytest

from nornir_etcd.ssh.compressed import run_compressed


@pytest.mark.parametrize(("path", "attempts"), [(os.defpath, 1), ("/nowhere", 2)])
def test_the_script_runs_once(path: str, attempts: int) -> None:
    outputs = []

    def run(script: str, payload: bytes = b"") -> SimpleNamespace:
        done = subprocess.run(  # noqa: S603 - a shell of this machine
            ["/bin/sh", "-c", script], input=payload, env={"PATH": path}, capture_output=True, check=False
        )
        outputs.append(done.stdout)
        return SimpleNamespace(exit_status=done.returncode)

    assert run_compressed(run, "echo 'a  $b'\nexit 3").exit_status == 3
    assert (b"".join(outputs), len(outputs)) == (b"a  $b\n", attempts)
