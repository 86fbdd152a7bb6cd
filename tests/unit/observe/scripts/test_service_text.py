"""The script that shows a service finds the files and the program that its reader needs."""

from __future__ import annotations

import os
import shutil
import subprocess
from typing import TYPE_CHECKING

import pytest

from nornir_etcd.deployment.files.pod import MAX_FILE_BYTES
from nornir_etcd.deployment.files.service import WRAPPERS, effective_flags, executable_path, release_of
from nornir_etcd.util.shell_scripts import load_scripts, shell_call
from tests.contract.etcd_cluster import etcd_binary
from tests.effort import SHELLS

if TYPE_CHECKING:
    from pathlib import Path

ETCD = str(etcd_binary())


def shown(shell: str, folder: Path, lines: str, variables: str = "") -> str:
    """Return the text of a service in a folder. `DIR` stands for this folder."""
    if shutil.which(shell) is None:
        pytest.skip(f"needs {shell}")
    unit = folder / "shown.service"
    unit.write_text(f"[Service]\nEnvironmentFile=-DIR/%H.env\n{lines}\n".replace("DIR", str(folder)))
    (folder / f"{os.uname().nodename}.env").write_text(variables.replace("DIR", str(folder)))
    (folder / "shown.yml").write_text("name: from-file")
    functions = load_scripts("observe/scripts/service.sh", limit=MAX_FILE_BYTES, wrappers=" ".join(WRAPPERS))
    command = [shell, *(["sh"] if shell == "busybox" else []), "-c", f"{functions}\n{shell_call('service', str(unit))}"]
    return subprocess.check_output(command, text=True)  # noqa: S603 - a script of the package


@pytest.mark.costly
@pytest.mark.parametrize("shell", SHELLS)
@pytest.mark.parametrize(
    ("lines", "variables"),
    [
        ("ExecStart=ETCD_ \\\n\t--config-file \\\n\tDIR/%p.yml", "# no end of line"),
        ("ExecStart=ETCD_", "ETCD_CONFIG_FILE=DIR/shown.yml"),
        ("ExecStart=ETCD_ $ARGS", '#ARGS=--config-file /old\r\nARGS="-config-file=DIR/shown.yml"\r\n'),
        ("ExecStart=ETCD_ --config-file ${FILE}", "FILE='DIR/shown.yml'\nOTHER_FILE=/other\n"),
        ("WorkingDirectory=DIR/\nExecStart=/bin/sh -c 'exec ETCD_ --config-file=./shown.yml'", ""),
    ],
    ids=["command", "variable", "arguments", "path in a variable", "relative"],
)
def test_the_configuration_file_is_found(shell: str, lines: str, variables: str, tmp_path: Path) -> None:
    flags = effective_flags(shown(shell, tmp_path, lines.replace("ETCD_", ETCD), variables))
    assert (flags["name"], flags["config-file"]) == ("from-file", f"{tmp_path}/shown.yml")


@pytest.mark.costly
@pytest.mark.parametrize("wrapper", ["/usr/bin/env A=b nice -n 5 {}", '/bin/bash -c "GOMAXPROCS=$(nproc) {}"'])
def test_the_program_behind_a_wrapper_is_asked_for_its_release(wrapper: str, tmp_path: Path) -> None:
    text = shown("dash", tmp_path, f"ExecStart={wrapper.format(ETCD)}", "ETCD_NAME=m1\n")
    assert (executable_path(text), effective_flags(text)["name"]) == (ETCD, "m1")
    assert release_of(text).startswith("3.")
