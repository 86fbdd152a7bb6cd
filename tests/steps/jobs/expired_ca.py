"""The jobs that sign an expired CA again. The CA expires while clients write."""

from __future__ import annotations

import hashlib
import json
import shutil
from typing import TYPE_CHECKING

from cryptography import x509
from cryptography.hazmat.primitives.serialization import load_pem_private_key

from tests.faults.any_cluster import signed
from tests.faults.faults import wait_for
from tests.lab import apiserver
from tests.lab.apiserver import PKI
from tests.lab.workspace import MANIFEST
from tests.steps.jobs.job import Job, adopt_kubeadm, place_kubeadm_apiserver, program, want
from tests.steps.leftovers import AFTER_EXPIRY
from tests.steps.stage import THREE, comes_true

if TYPE_CHECKING:
    from collections.abc import Callable
    from pathlib import Path

    from tests.steps.stage import Stage


def _signing(expire: Callable[[], None], is_done: Callable[[], bool]) -> Job:
    return Job(program("certs --yes"), is_done, begin=expire, has_expired_ca=True, kept=AFTER_EXPIRY)


def _expired(ca_file: Path) -> str:
    """Return the CA of a file on the controller as it would be after its last day."""
    ca = x509.load_pem_x509_certificate(ca_file.read_bytes())
    key = load_pem_private_key(ca_file.with_name("ca-key.pem").read_bytes(), None)
    return signed(ca, ca.public_key(), key, days=(-3650, -1)).decode()


def _run_members_with(stage: Stage, path: str, ca: str) -> None:
    """Restart all members with another text in their CA file, which they only read when they start."""
    for host in THREE:
        stage.lab.run(host, f"printf %s '{ca}' >{path}; mv {MANIFEST} /root/")
    for host in THREE:
        stage.workspace.await_stop(host)
    for host in THREE:
        stage.lab.run(host, f"mv /root/etcd.yaml {MANIFEST}")
    # A kubelet may first wait 34 s for its API server, which cannot delete the mirror Pod without etcd.
    wait_for(lambda: stage.holds_everywhere("ss -Hltn sport = 2379 | grep ."), "the members listen", 34 + 30)


def _is_installed(stage: Stage, path: str) -> bool:
    """Whether all hosts have the controller's CA, and it is valid."""
    ca = stage.identity[0].read_text(encoding="utf-8")
    is_same = all(stage.lab.run(host, f"cat {path}").stdout == ca for host in THREE)
    return is_same and stage.holds_everywhere(f"openssl x509 -in {path} -noout -checkend 0")


def shared_ca(stage: Stage) -> Job:
    """A clone takes the team's CA, signs it again, and shares it."""
    folder = stage.workspace.directory
    shared = folder / "ca/example.json"
    path = f"{PKI}/etcd/ca.pem"
    want(stage, etcd_ca="dedicated", etcd_shared_ca_dir="ca")
    shutil.copy(stage.lab.key_file.with_suffix(".pub"), folder / "backup.pub")
    stage.workspace.deploy()

    def expire() -> None:
        ca = _expired(stage.identity[0])
        content = json.loads(shared.read_text(encoding="utf-8"))
        content["certificates"][content["signer"]] = ca
        shared.write_text(json.dumps(content), encoding="utf-8")
        _run_members_with(stage, path, ca)
        shutil.rmtree(folder / "certs")

    def shared_signer() -> str:
        content = json.loads(shared.read_text(encoding="utf-8"))
        return content["certificates"][content["signer"]] if content["signer"] in content["with_keys"] else ""

    def is_done() -> bool:
        return _is_installed(stage, path) and shared_signer() == stage.identity[0].read_text(encoding="utf-8")

    return _signing(expire, is_done)._replace(is_intact=lambda: bool(shared_signer()))


def ca_of_kubeadm(stage: Stage) -> Job:
    """No manifest records the CA here, so only the time of its start shows that a program has to restart."""
    path = f"{PKI}/etcd/ca.crt"
    adopt_kubeadm(stage)
    place_kubeadm_apiserver(stage, "node-1")

    def expire() -> None:
        ca = _expired(stage.identity[0])
        stage.identity[0].write_text(ca, encoding="utf-8")
        _run_members_with(stage, path, ca)

    def is_done() -> bool:
        # If it has exited while its member was cut off, the kubelet backs off for 40 s.
        writes = comes_true(lambda: apiserver.alive(stage.lab, "node-1"), 60)
        # The line about its start may be missing from the log of a disk that was full.
        digest = hashlib.sha256(stage.identity[0].read_bytes()).hexdigest()
        return _is_installed(stage, path) and writes and digest in apiserver.connections(stage.lab, "node-1")[-1].text

    return _signing(expire, is_done)
