"""`adopt`, `verify`, `backup create` and `certs renew --force` on the layouts of much-used guides and roles."""

from __future__ import annotations

from typing import TYPE_CHECKING

import pytest

from nornir_etcd.lab.certificates import CertificatePaths
from nornir_etcd.lab.machine import run_program
from tests.lab.adoption import adopt, wrong
from tests.lab.layouts import LAYOUTS, build, etcdctl, pair_of
from tests.lab.workspace import Workspace

if TYPE_CHECKING:
    from pathlib import Path

    from nornir_etcd.lab import Lab

pytestmark = pytest.mark.lab

PROCESS = "systemctl show --value -p InvocationID etcd"


@pytest.mark.parametrize("name", LAYOUTS)
def test_a_layout_is_adopted_verified_saved_and_renewed(systemd_lab: Lab, tmp_path: Path, name: str) -> None:
    layout = LAYOUTS[name]
    ca = build(systemd_lab, layout, tmp_path)
    done = adopt(systemd_lab, tmp_path)
    assert done.code == 0, done.out + done.err
    workspace = Workspace(systemd_lab, tmp_path / "etcd")
    lasting = {"tls.open.client"} if layout.loopback == "http" else set()
    repaired = {"cert.shared"} if layout.is_shared else set()
    repaired |= set() if "clientAuth" in layout.server_usages else {"cert.usages"}
    run = workspace.run("verify")
    assert (wrong(run), run.code) == (lasting | repaired, 0), run.out
    run = workspace.run("backup", "create")
    assert (run.code, run.cluster["outcome"]) == (0, "changed"), run.out

    def states() -> dict[tuple[str, str], str]:
        patterns = filter(None, (layout.server, layout.peer, *layout.clients))
        paths = [path for pattern in patterns for path in pair_of(layout, pattern)]
        state = "stat -c '%F %a %U' {0}; sha256sum {0}"
        hosts = [node.name for node in systemd_lab.nodes]
        return {(host, path): systemd_lab.run(host, state.format(path)).stdout for host in hosts for path in paths}

    before = states()
    process = systemd_lab.run("node-2", PROCESS).stdout
    if layout.ca_key == "elsewhere":
        key = "certs/etcd/ca-key.pem"
        assert key in done.out
        (refusal,) = workspace.run("certs", "renew", "--force").cluster["refused"]
        assert (refusal["code"], key in refusal["problem"], states()) == ("ca.no_key", True, before)
        (workspace.directory / key).touch(0o600)
        (workspace.directory / key).write_bytes(ca.key.read_bytes())
    run = workspace.run("certs", "renew", "--force")
    assert run.code == 0, run.out

    for (host, path), state in states().items():
        access, digest = state.splitlines()
        is_of_kubernetes = path.startswith("/etc/kubernetes") and "etcd" not in path
        assert access == before[host, path].splitlines()[0], path
        assert (digest in before[host, path]) == is_of_kubernetes, path
    assert systemd_lab.run("node-2", PROCESS).stdout == process
    systemd_lab.run("node-2", "systemctl restart etcd")
    read = f"for _ in $(seq 30); do {etcdctl(layout)} get key --print-value-only && exit; sleep 1; done"
    assert systemd_lab.run("node-2", read, timeout=60).stdout == "value\n"
    run = workspace.run("verify")
    assert wrong(run) == lasting, run.out
    assert workspace.run("certs").cluster["outcome"] == "unchanged"


@pytest.mark.parametrize("passphrase", ["", "secret"])
def test_the_key_of_an_intermediate_ca_without_its_root_is_used_or_adopt_says_why_not(
    systemd_lab: Lab, tmp_path: Path, passphrase: str
) -> None:
    ca = build(systemd_lab, LAYOUTS["etcdadm"], tmp_path)
    root = CertificatePaths(tmp_path / "root.pem", tmp_path / "root.key")
    root.issue("root", 3650, ["basicConstraints=critical,CA:TRUE"])
    below = run_program(
        "openssl",
        "x509",
        "-in",
        str(ca.certificate),
        "-CA",
        str(root.certificate),
        "-days",
        "900",
        "-CAkey",
        str(root.key),
    )
    for node in systemd_lab.nodes:
        node.write("/etc/etcd/pki/ca.crt", below.stdout)
        if passphrase:
            node.run(f"cd /etc/etcd/pki; openssl pkey -in ca.key -aes256 -passout pass:{passphrase} >k && mv k ca.key")
    done = adopt(systemd_lab, tmp_path)
    assert ("ca.key was not copied: it has a passphrase" in done.out) == bool(passphrase), done.out
    run = Workspace(systemd_lab, tmp_path / "etcd").run("certs", "renew", "--force")
    assert [refusal["code"] for refusal in run.cluster["refused"]] == (["ca.no_key"] if passphrase else []), run.out
    assert run.code == (3 if passphrase else 0)
