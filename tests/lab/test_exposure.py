"""A URL without TLS is found on real hosts, stops no command, and is gone after its remedy."""

from __future__ import annotations

from typing import TYPE_CHECKING

import pytest

from nornir_etcd.etcd.transport import ATTEMPT_NAME
from nornir_etcd.lab.clusters import build
from tests.lab.adoption import adopt, wrong
from tests.lab.in_place import vary_group
from tests.lab.workspace import Workspace

if TYPE_CHECKING:
    from pathlib import Path

    from nornir_etcd.lab import Lab

pytestmark = pytest.mark.lab

MANIFEST = "/etc/kubernetes/manifests/etcd.yaml"
ADDED = {
    "node-1": ("client", "http://0.0.0.0:4001"),
    "node-2": ("client", "http://127.0.0.1:4001"),
    "node-3": ("peer", "http://0.0.0.0:4001"),
}
ANSWERS = "curl -sf --noproxy '*' http://127.0.0.1:4001/version"
HEALTHY = "curl -sf --noproxy '*' http://127.0.0.1:2381/health"


def edit(lab: Lab, name: str, expression: str, until: str) -> None:
    wait = f"for _ in $(seq 90); do {until} && {HEALTHY} && exit; sleep 1; done; exit 1"
    lab.run(name, f"sed '{expression}' {MANIFEST} > /root/new && cat /root/new > {MANIFEST}; {wait}", timeout=120)


def test_open_urls_are_found_and_stop_no_command(fresh_lab: Lab, tmp_path: Path) -> None:
    build(fresh_lab, "kubeadm")
    for name, (port, url) in ADDED.items():
        edit(fresh_lab, name, f"s#--listen-{port}-urls=#&{url},#", ANSWERS)
    done = adopt(fresh_lab, tmp_path)
    assert done.code == 0, done.err
    workspace = Workspace(fresh_lab, tmp_path / "etcd")
    audit = workspace.verify("--check", "cis", code=1)
    assert sorted(audit.amiss) == [
        ("critical", "tls.open.client", "node-1"),
        ("critical", "tls.open.peer", "node-3"),
        ("warning", "tls.open.client", "node-2"),
    ]
    assert [len(audit.findings(code, "advice")) for code in ("file.manifest", "file.data", "file.pki")] == [0, 3, 0]
    assert workspace.verify("--no-ssh", "--check", "tls").amiss == []  # no member advertises them

    workspace.deploy()
    assert workspace.finish(workspace.start("safe-to-stop", "node-2")).code == 0
    night = workspace.run("nightly", "--without", "prove")
    assert night.code == 1, night.out
    assert night.steps("save-backup")
    assert not [note for note in night.cluster["notes"] if "not maintained" in note]

    vary_group(workspace, etcd_waivers=[{"code": "tls.open", "reason": "a closed network"}])
    workspace.verify("--check", "tls")
    vary_group(workspace, etcd_waivers=[])
    for name, (_, url) in ADDED.items():
        edit(fresh_lab, name, f"s#{url},##", f"! {ANSWERS}")
    assert wrong(workspace.verify("--check", "cis")) == set()


def test_the_port_decides_whatever_the_flags_seem_to_say(fresh_lab: Lab, tmp_path: Path) -> None:
    build(fresh_lab, "kubeadm")
    done = adopt(fresh_lab, tmp_path)
    assert done.code == 0, done.err
    workspace = Workspace(fresh_lab, tmp_path / "etcd")
    serves = "curl -skf --noproxy '*' https://127.0.0.1:2379/version"
    no_flags = "/- --client-cert-auth/d; /- --trusted-ca-file/d"
    # Go takes the second word as the value of the first, so it only looks like a flag.
    ignored = r"s|^\( *\)image: .*|&\n\1args: [--initial-cluster-token, --client-cert-auth=true]|"
    empty = r's|^\( *\)image: .*|&\n\1env: [{name: ETCD_CLIENT_CERT_AUTH, value: ""}]|'
    edit(fresh_lab, "node-2", f"{no_flags}; {ignored}", serves)
    edit(fresh_lab, "node-3", f"{no_flags}; {empty}", serves)

    count = f"crictl logs $(crictl ps -q --name '^etcd$') 2>&1 | grep -cF {ATTEMPT_NAME} || true"
    before = int(fresh_lab.run("node-1", count).stdout)
    audit = workspace.verify("--check", "cis.2", code=1)
    assert sorted(audit.amiss) == [("critical", "tls.open.client", name) for name in ("node-2", "node-3")]
    assert int(fresh_lab.run("node-1", count).stdout) - before == 2
