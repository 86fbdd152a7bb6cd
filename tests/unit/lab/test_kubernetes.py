"""Where the lab finds the programs of Kubernetes, and what it reports without them."""

from __future__ import annotations

import shutil
from typing import TYPE_CHECKING

import pytest
from typer.testing import CliRunner

from nornir_etcd.lab import Lab, LabError
from nornir_etcd.lab.cli import app
from nornir_etcd.lab.kubernetes.programs import (
    FOLDER_VARIABLE,
    HOST_BINARIES,
    IMAGE_BINARIES,
    RELEASE,
    KubernetesBinaries,
    find_programs,
)
from tests.needs import kubernetes_programs

if TYPE_CHECKING:
    from pathlib import Path

ALL = (*HOST_BINARIES, *IMAGE_BINARIES)


@pytest.fixture
def path(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    """The only folder in PATH, on a machine without the lab's cache."""
    folder = tmp_path / "path"
    folder.mkdir()
    for name in ("cp", "mkdir"):
        (folder / name).symlink_to(shutil.which(name))
    monkeypatch.setenv("PATH", str(folder))
    monkeypatch.setenv("XDG_CACHE_HOME", str(tmp_path / "cache"))
    monkeypatch.delenv(FOLDER_VARIABLE, raising=False)
    return folder


def write_script(path: Path, text: str) -> None:
    path.parent.mkdir(exist_ok=True)
    path.write_text(f"#!/bin/sh\n{text}\n")
    path.chmod(0o755)


def folder_with(folder: Path, names: tuple[str, ...]) -> Path:
    for name in names:
        write_script(folder / name, "echo v1.35.1")
    return folder


def test_a_named_folder_is_used_with_its_own_version(tmp_path: Path) -> None:
    folder = folder_with(tmp_path / "bin", ALL)
    assert find_programs(folder) == KubernetesBinaries(folder, "v1.35.1")


def test_every_program_that_a_folder_lacks_is_named(tmp_path: Path) -> None:
    folder = folder_with(tmp_path / "bin", ALL[:-1])
    (folder / "kubelet").chmod(0o644)
    with pytest.raises(LabError, match="no executable kubelet, kube-scheduler;"):
        find_programs(folder)


@pytest.mark.parametrize("installer", ["micromamba", "conda"])
def test_they_are_installed_once_and_a_failed_installation_is_not_kept(
    installer: str, path: Path, tmp_path: Path
) -> None:
    source = folder_with(tmp_path / "bin", ALL)
    copy = f'for word; do case $word in --prefix=*) to=${{word#*=}};; esac; done; mkdir "$to"; cp -a {source} "$to"'
    write_script(path / installer, f"{copy}; echo 'the network is down' >&2; exit 1")
    with pytest.raises(LabError, match="the network is down"):
        find_programs()
    write_script(path / installer, copy)
    installed = find_programs()
    (path / installer).unlink()
    assert find_programs() == installed
    assert installed.folder == tmp_path / f"cache/nornir-etcd/lab/kubernetes-{RELEASE}/bin"


@pytest.mark.usefixtures("path")
@pytest.mark.parametrize(("ci", "end"), [("", pytest.skip.Exception), ("true", pytest.fail.Exception)])
def test_without_them_tests_are_skipped_and_in_ci_they_fail(
    ci: str, end: type[BaseException], monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("CI", ci)
    with pytest.raises(end, match=f"install micromamba or conda, or set {FOLDER_VARIABLE} to a folder"):
        kubernetes_programs()


@pytest.mark.usefixtures("path")
@pytest.mark.parametrize(
    ("words", "problem"),
    [([], "install micromamba or conda"), (["--keep"], "omit --keep"), (["--as", "kubeadm"], "omit one")],
)
def test_the_command_refuses_in_one_line(words: list[str], problem: str) -> None:
    result = CliRunner().invoke(app, ["up", "--name", "never-up", "--kubernetes", *words])
    (line,) = result.output.splitlines()
    assert (result.exit_code, problem in line) == (2, True)


def test_a_real_kubelet_gets_systemd_and_no_docker(tmp_path: Path) -> None:
    programs = KubernetesBinaries(tmp_path, "v1.35.1")
    assert Lab("x", kubernetes=programs).systemd
    with pytest.raises(LabError, match="needs containerd"):
        Lab("x", docker=1, kubernetes=programs)
