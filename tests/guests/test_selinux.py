"""One member under Debian's enforcing policy: the labels of its files, and what users read if something is denied."""

from __future__ import annotations

import re
from typing import TYPE_CHECKING

import pytest

from tests.guests.cluster import START_SECONDS, GuestCluster
from tests.guests.lab import guests_for_tests
from tests.lab.releases import LATER
from tests.lab.workspace import MANIFEST
from tests.mentions import Mentions
from tests.steps.stage import comes_true

if TYPE_CHECKING:
    from collections.abc import Iterator
    from pathlib import Path

    from tests.guests.lab import GuestLab

pytestmark = pytest.mark.lab

HOST = "node-1"
PROGRAM = "/usr/local/bin/etcd"
KEY = "/etc/kubernetes/pki/etcd/etcd-key.pem"
SWITCHES_OFF = r"(?i)setenforce|permissive|disable"


@pytest.fixture
def lab() -> Iterator[GuestLab]:
    with guests_for_tests(1, selinux=True) as made:
        yield made


def types(lab: GuestLab, *paths: str) -> list[str]:
    return [label.split(":")[2] for label in lab.run(HOST, f"stat -L -c %C {' '.join(paths)}").stdout.split()]


def forbid_programs_from_homes(lab: GuestLab) -> None:
    """Add a rule to Debian's policy, which lets systemd run a file with any label."""
    guest = lab.node(HOST)
    guest.kill()
    guest.edit_disk("""
        echo '(deny init_t user_home_t (file (execute execute_no_trans)))' >root/homes.cil
        chroot . semodule --noreload --install /root/homes.cil
        chroot . setfiles -m /etc/selinux/default/contexts/files/file_contexts /etc/selinux /var/lib/selinux""")
    lab.start(HOST)


def test_replaced_files_keep_their_labels_and_a_denied_program_is_named(lab: GuestLab, tmp_path: Path) -> None:
    forbid_programs_from_homes(lab)
    cluster = GuestCluster(lab, tmp_path, "systemd", [HOST])
    cluster.type("deploy")
    assert cluster.wrong_labels(HOST) == ""
    own = {KEY: "cert_t", "/usr/local/bin/etcdctl": "usr_t", "/var/lib/etcd/member": "var_lib_t"}
    for path, label in own.items():
        lab.run(HOST, f"chcon -t {label} {path}")
    cluster.type("certs renew --force")
    cluster.want(LATER)
    cluster.type("upgrade --accept-downtime")
    cluster.type("backup create")
    cluster.type("restore --confirm example")
    assert types(lab, *own, "/var/lib/etcd/member/snap/db") == [*own.values(), "var_lib_t"]

    # This is what `mv` from a home directory leaves.
    lab.run(HOST, f"chcon -t user_home_t {PROGRAM}")
    denial = Mentions("SELinux denied { execute }", "user_home_t")
    assert cluster.type("deploy --accept-downtime --set etcd_snapshot_count=20000", code=3).out == denial
    assert cluster.statuses(), "the member still runs"
    lab.run(HOST, "systemctl --no-block restart etcd", timeout=120)
    assert comes_true(lambda: not cluster.holds(HOST, "pgrep -x etcd"), START_SECONDS)
    (finding,) = cluster.type("verify", code=1).findings("container.down", "critical")
    assert finding["message"] == denial
    assert not re.search(SWITCHES_OFF, finding["remedy"])
    assert PROGRAM in lab.run(HOST, re.search("`(restorecon [^`]*)`", finding["remedy"])[1]).stdout


def test_a_pod_that_is_denied_its_data_says_why(lab: GuestLab, tmp_path: Path) -> None:
    cluster = GuestCluster(lab, tmp_path, "manifest", [HOST])
    cluster.want(etcd_data_dir="/data/etcd", etcd_start_timeout=25, etcd_health_timeout=20)

    failed = cluster.type("deploy", code=3)
    assert failed.out == Mentions("SELinux denied { search }", 'name="data"', "default_t", "restorecon")
    lab.run(HOST, "chcon -R -t var_lib_t /data")
    cause = Mentions("StartError", "SELinux denied { mounton }", 'path="/data/etcd"', "var_lib_t")
    assert cluster.type("deploy", code=3).out == cause
    lab.run(HOST, "chcon -R -t container_file_t /data/etcd")
    cluster.want(etcd_data_dir="/data/etcd")
    cluster.type("deploy")

    lab.run(HOST, "chcon -R -t var_lib_t /data && pkill -x etcd")
    assert comes_true(lambda: cluster.holds(HOST, "crictl inspect $(crictl ps -ql) | grep StartError"), START_SECONDS)
    verified = cluster.type("verify", code=1)
    assert verified.out.partition("\n")[0] == cause
    assert not re.search(SWITCHES_OFF, failed.out + verified.out)


def test_a_running_pod_gets_its_type_only_with_a_restart(lab: GuestLab, tmp_path: Path) -> None:
    cluster = GuestCluster(lab, tmp_path, "manifest", [HOST])
    cluster.type("deploy")
    before = cluster.workspace.containers()[HOST]
    # A runtime that labels no container is the usual way to run a Pod without the type.
    unlabelled = "sed -i /enable_selinux/d /etc/containerd/config.toml && systemctl restart containerd"
    lab.run(HOST, f"{unlabelled} && sed -i /seLinuxOptions/d {MANIFEST}", timeout=120)
    assert comes_true(lambda: cluster.workspace.containers()[HOST] not in {"", before}, START_SECONDS)
    cluster.await_members([HOST])
    assert cluster.type("deploy").cluster["outcome"] == "unchanged"
    cluster.type("verify")
    assert not cluster.holds(HOST, f"grep spc_t {MANIFEST}")
    cluster.want(etcd_ca="intermediate")
    cluster.type("certs rotate-ca --accept-downtime --clients-trust-new --clients-use-new")
    assert cluster.holds(HOST, f"grep spc_t {MANIFEST}")
    assert cluster.type("deploy").cluster["outcome"] == "unchanged"
