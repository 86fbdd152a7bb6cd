"""The age of an EncryptionConfiguration is compared with that of a real container."""

from __future__ import annotations

from typing import TYPE_CHECKING

import pytest

from tests.faults.faults import wait_for
from tests.lab import apiserver
from tests.lab.workspace import Workspace
from tests.mentions import Mentions

if TYPE_CHECKING:
    from pathlib import Path

    from nornir_etcd.lab import Lab

pytestmark = pytest.mark.lab

FILE = f"{apiserver.PKI}/encryption.yaml"
CONFIG = "resources: [{resources: [secrets], providers: [{aescbc: {keys: [{name: key1, secret: SECRET}]}}]}]"
FLAGS = {"encryption-provider-config": FILE}
RELOADS = {"node-1": "false", "node-2": "true"}


def start(lab: Lab, name: str, flags: dict[str, str]) -> None:
    def container() -> str:
        return lab.run(name, "crictl ps -q --name '^kube-apiserver$'").stdout.strip()

    before = container()
    apiserver.place(lab, name, more_flags=flags)
    wait_for(lambda: container() not in {"", before}, "a new API server runs")


def test_a_replaced_key_is_a_warning_until_it_is_loaded(fresh_lab: Lab, tmp_path: Path) -> None:
    workspace = Workspace(fresh_lab, tmp_path)
    workspace.inventory()
    workspace.deployed()
    for name, reloads in RELOADS.items():
        fresh_lab.node(name).write(FILE, CONFIG.replace("SECRET", "A" * 32), 0o600)
        start(fresh_lab, name, FLAGS | {"encryption-provider-config-automatic-reload": reloads})
    loaded = workspace.verify("--check", "encryption", "--check", "cis.1.2")
    assert [len(loaded.findings(code, "ok")) for code in ("encryption.unloaded", "apiserver.tls")] == [2, 2]

    for name in RELOADS:
        fresh_lab.run(name, f"sleep 1; sed -i s/AAAA/BBBB/ {FILE}")
    assert workspace.run("verify", "--check", "encryption").amiss == [("warning", "encryption.unloaded", "node-1")]
    start(fresh_lab, "node-1", FLAGS)
    assert workspace.verify("--check", "encryption").amiss == []


def test_a_host_that_has_joined_without_the_file_is_told_where_to_get_it(fresh_lab: Lab, tmp_path: Path) -> None:
    workspace = Workspace(fresh_lab, tmp_path)
    workspace.inventory()
    workspace.deployed()
    config = CONFIG.replace("SECRET", "A" * 32)
    fresh_lab.node("node-1").write(FILE, config, 0o600)
    for name in RELOADS:
        start(fresh_lab, name, FLAGS)
    (finding,) = workspace.verify(code=1).findings("encryption.unreadable", "critical")
    assert (finding["subject"], finding["message"]) == ("node-2", Mentions("cannot start", FILE))
    assert finding["remedy"] == Mentions(f"copy {FILE} from node-1")
    fresh_lab.node("node-2").write(FILE, config, 0o600)
    workspace.verify()
