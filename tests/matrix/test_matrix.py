"""A run that starts with a healthy cluster ends with a healthy cluster, whatever the controller can see of it.

Each cell of the matrix is a command, run five times in a row while clients write. Each run works, or refuses in one
clear line and changes nothing. `make faults` runs so many cells that every pair of values occurs. With MATRIX=all, it
runs all of them: `MATRIX=all pytest tests/matrix/test_matrix.py -k kubeadm` runs those of one kind.
"""

from __future__ import annotations

import shutil
from contextlib import ExitStack
from typing import TYPE_CHECKING

import pytest

from nornir_etcd.signers.store import CertificateStore
from nornir_etcd.testing import lab_for_tests
from tests.contract.releases import DEBIAN, programs
from tests.lab.upgrades import way
from tests.lab.workspace import Workspace
from tests.lab.writer import Writer
from tests.matrix.cells import CHOSEN, RUNS, Cell
from tests.matrix.clusters import FOLDER, KINDS, clean
from tests.matrix.verdict import changes, faults, harm, state

if TYPE_CHECKING:
    from collections.abc import Iterator
    from pathlib import Path

    from nornir_etcd.lab import Lab

pytestmark = pytest.mark.lab

STORE_FILES = ("cacert", "cert", "key")


class Clusters:
    """Builds clusters, one at a time, and keeps the last one for as long as nobody has changed it."""

    def __init__(self, lab: Lab, directory: Path, stack: ExitStack) -> None:
        self._labs = {(False, False): lab}
        self._directory = directory
        self._stack = stack
        self._built = ""
        self._before: dict[str, str] = {}

    def lab(self, kind: str) -> Lab:
        """Return the lab whose hosts are right for a kind."""
        docker, systemd = needed = KINDS[kind].docker, KINDS[kind].systemd
        if needed not in self._labs:
            suffix = f"-matrix-{'docker' if docker else 'systemd'}"
            self._labs[needed] = self._stack.enter_context(
                lab_for_tests(suffix, docker=3 if docker else 0, systemd=systemd)
            )
        return self._labs[needed]

    def standing(self, kind: str) -> Path:
        """Return the directory of whoever has built the cluster of a kind that now stands."""
        lab = self.lab(kind)
        directory = self._directory / kind
        if self._built != kind or state(lab) != self._before:
            self._built = ""
            shutil.rmtree(directory, ignore_errors=True)
            KINDS[kind].build(clean(lab), directory)
            self._built = kind
            self._before = state(lab)
        return directory


@pytest.fixture(scope="module")
def clusters(lab: Lab, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Clusters]:
    with ExitStack() as stack:
        stack.callback(clean, lab)  # nobody else knows how to end what stands there
        yield Clusters(lab, tmp_path_factory.mktemp("clusters"), stack)


def follow(workspace: Workspace, writer: Writer, number: int) -> None:
    """Let the clients have what a rotation of the CA wants them to have by now: copies of what the controller has."""
    files = CertificateStore(workspace.directory / FOLDER).client_files()
    own = tuple(workspace.directory / f"writer-{number}-{name}.pem" for name in STORE_FILES)
    for name, path in zip(STORE_FILES, own, strict=True):
        shutil.copy(files[name], path)
    writer.change(identities=[(own[0], own[1], own[2])])


@pytest.mark.parametrize("cell", CHOSEN, ids=str)
def test_five_runs_keep_every_write_or_refuse_and_change_nothing(
    cell: Cell, clusters: Clusters, tmp_path: Path
) -> None:
    standing = clusters.standing(cell.kind)
    lab = clusters.lab(cell.kind)
    workspace = Workspace(lab, tmp_path)
    workspace.inventory(**cell.inventory(lab))
    if cell.settings != "none":
        shutil.copytree(standing / FOLDER, tmp_path / FOLDER)
        (tmp_path / FOLDER).parent.chmod(0o700)
    for tag in DEBIAN[-2:] if KINDS[cell.kind].systemd else ():
        programs(tag, tmp_path / "programs")
    cacert, cert, key = (standing / FOLDER / name for name in KINDS[cell.kind].client)
    urls = [f"https://{node.address}:2379" for node in lab.nodes]
    found: list[str] = []
    first = ""
    with Writer(tmp_path / "writer", urls, [(cacert, cert, key)], interval=0.05) as writer:
        before = state(lab)
        for number in range(RUNS):
            words = cell.words(number, way(lab)[-1])
            run = workspace.run(*words)
            after = state(lab)
            amiss = [f"run {number + 1}: {fault}" for fault in faults(run, changes(before, after))]
            if amiss and not found:
                first = f"$ nornir-etcd {' '.join(words)}\n{run.out}\n{run.err}"
            found = found + amiss
            before = after
            if (tmp_path / FOLDER / "trust.json").exists() and cell.settings != "none":
                follow(workspace, writer, number)
        found += harm(writer.stop())
    assert not found, "\n".join([*found, first])
