"""A host with kubeadm's files, read by the same one command."""

from __future__ import annotations

import shutil
import subprocess
from typing import TYPE_CHECKING

import pytest

from nornir_etcd.model.observation import FileState
from nornir_etcd.model.paths import layout
from nornir_etcd.observe.scripts.preflight import TOOLS
from nornir_etcd.util.shell_scripts import load_scripts, shell_call
from tests.effort import SHELLS
from tests.unit.builders import make_layout
from tests.unit.observe.scripts.hosts import Tree

if TYPE_CHECKING:
    from pathlib import Path

    from nornir_etcd.model.paths import Layout

CERTIFICATES = ("etcd/server.crt", "etcd/peer.crt", "etcd/ca.crt", "ca.crt")
KEYS = ("etcd/server.key", "etcd/peer.key")


class Kubeadm(Tree):
    """A host's files as kubeadm lays them."""

    @property
    def paths(self) -> Layout:
        """Where etcd's files lie."""
        base = f"{self.root}/kubernetes"
        return make_layout(f"{base}/pki", base, f"{self.root}/lib/etcd", etcd_preset="kubeadm")

    def deploy(self) -> None:
        """Leave what kubeadm leaves."""
        for name in (*CERTIFICATES, *KEYS):
            self.write(f"{self.paths.ca_dir}/{name}", f"content of {name}\n".encode(), 0o600 if name in KEYS else 0o644)
        self.write(self.paths.definition, b"kind: Pod\n", 0o600)


@pytest.mark.costly
@pytest.mark.parametrize("shell", SHELLS)
def test_certificates_are_read_and_of_keys_the_state_alone(shell: str, tmp_path: Path) -> None:
    tree = Kubeadm(tmp_path, shell=shell)
    tree.deploy()
    output = tree.output()
    for name in KEYS:
        assert f"content of {name}".encode() not in output
    seen = tree.survey()
    paths = tree.paths
    assert seen.error is None
    folder = paths.ca_dir
    assert seen.texts == {
        **{f"{folder}/{name}": f"content of {name}\n" for name in CERTIFICATES},
        paths.definition: "kind: Pod\n",
    }
    assert set(seen.files) == set(paths.observed)
    assert {path: seen.files[path].mode for path in paths.keys} == {f"{folder}/{name}": 0o600 for name in KEYS}
    assert seen.files[paths.data] == FileState("absent")


class Service(Tree):
    """A host whose etcd is a service, beside that of another etcd with the same program."""

    @property
    def paths(self) -> Layout:
        """Where etcd's files lie."""
        paths = super().paths
        unit = {"etcd_deploy_mode": "systemd", "etcd_unit_path": f"{self.root}/system/etcd.service"}
        return layout(paths.deploy_mode.settings.model_copy(update=unit))


@pytest.mark.costly
@pytest.mark.parametrize("shell", SHELLS)
def test_another_service_with_the_same_program_is_found_with_what_it_runs(shell: str, tmp_path: Path) -> None:
    tree = Service(
        tmp_path, shell=shell, tools={*TOOLS, "env", "head", "sed", "sort", "tail", "tr"}, before=f"{tmp_path}/before"
    )
    for name, program in (("etcd", "etcd"), ("etcd-events", "etcd"), ("other", "etcd-other")):
        tree.write(f"{tmp_path}/system/{name}.service", f"[Service]\nExecStart={tmp_path}/{program}\n".encode())
    shutil.copy("/bin/sleep", tmp_path / "etcd")  # any program that prints its release
    release = subprocess.check_output(["/bin/sleep", "--version"], text=True).split("\n")[0].split()[-1]
    for program, expected in ((tmp_path / "etcd", release), ("/bin/sleep", "")):  # no other program is run
        with subprocess.Popen([program, "60"]) as running:  # noqa: S603 - as above
            tree.write(f"{tmp_path}/before/systemctl", f"#!/bin/sh\necho {running.pid}\n".encode(), 0o755)
            beside = tree.survey().beside
            running.kill()
        assert beside == {"etcd-events.service": expected}


@pytest.mark.costly
@pytest.mark.parametrize("shell", ["dash", "bash"])  # busybox prefers its own dpkg
def test_the_package_of_a_file_is_found(shell: str) -> None:
    if shutil.which("dpkg") is None:
        pytest.skip("needs dpkg")
    files = ("/usr/bin/dpkg", "/bin/dpkg", "/etc/dpkg/dpkg.cfg", "/usr/local/bin/etcd", "")
    script = f"{load_scripts('observe/scripts/packages.sh')}\n{shell_call('packages', *files)}"
    shown = subprocess.check_output([shell, "-c", script], text=True)  # noqa: S603 - a shell
    assert shown == "/usr/bin/dpkg|dpkg\n/bin/dpkg|dpkg\n"
