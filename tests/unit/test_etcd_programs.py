"""How etcd's programs are found on the controller."""

from __future__ import annotations

import threading
from typing import TYPE_CHECKING

import pytest
from nornir.core import Nornir
from nornir.core.inventory import Hosts, Inventory

from nornir_etcd.rehearsal.etcd_programs import programs_for

if TYPE_CHECKING:
    from pathlib import Path


@pytest.mark.costly
def test_a_program_that_is_still_open_for_writing_is_waited_for(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    for name in ("etcd", "etcdutl"):
        (tmp_path / name).write_text(f"#!/bin/sh\necho '{name} version: 3.5.30'\n")
        (tmp_path / name).chmod(0o700)
    monkeypatch.setenv("PATH", str(tmp_path))
    monkeypatch.setenv("XDG_CACHE_HOME", str(tmp_path))
    with (tmp_path / "etcd").open("a") as writer:
        threading.Timer(0.2, writer.close).start()
        assert programs_for(Nornir(Inventory(Hosts())), "3.5.30").etcd == (str(tmp_path / "etcd"),)
