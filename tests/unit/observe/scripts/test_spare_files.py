"""Real shells find the files that etcd needs only for a while, and whether a process has them open."""

from __future__ import annotations

import os
from pathlib import Path

import pytest

from nornir_etcd.model.facts import Fact
from nornir_etcd.observe.scripts.preflight import TOOLS as NEEDED
from tests.effort import SHELLS
from tests.unit.observe.scripts.hosts import OWN, TOOLS, Tree, host_details


@pytest.mark.costly
@pytest.mark.parametrize("shell", SHELLS)
def test_only_plain_files_with_etcds_names_are_listed(shell: str, tmp_path: Path) -> None:
    tree = Tree(tmp_path, shell=shell, tools={*TOOLS, *NEEDED, *OWN}, facts=Fact.HOST)
    assert host_details(tree).spare_files == ()
    member = Path(tree.paths.guard)
    busy = f"snap/db.tmp.{os.getpid()}"
    left = ("snap/db.tmp.1x", "snap/tmp2", "snap/00000000000000ff.snap.db", "wal/0-0.wal.broken")
    for name in (busy, *left, "snap/db", "snap/1-2.snap", "wal/0.tmp", "snap/tmp of mine", "snap/tmp3/file"):
        tree.write(str(member / name), os.urandom(65536))
    tree.link(str(member / "snap/tmp4"), "db")
    with (member / "snap/db").open("rb"), (member / busy).open("rb"):
        files = host_details(tree).spare_files
    is_open = {str(Path(file.path).relative_to(member)): file.is_open for file in files}
    assert is_open == {busy: True, **dict.fromkeys(left, False)}
    assert all(file.size >= 65536 for file in files)
