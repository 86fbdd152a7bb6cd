"""Mounts and daemons that a member needs at boot, with the real systemd and containerd."""

import base64
from pathlib import Path

import pytest

from nornir_etcd.lab import Lab
from nornir_etcd.model.facts import Fact
from nornir_etcd.model.member_state import MemberState
from nornir_etcd.model.paths import layout
from nornir_etcd.observe.scripts.survey import Survey
from nornir_etcd.plan.boot import boot_fault
from nornir_etcd.plan.pod_start import sandbox_fault
from tests.faults.faults import wait_for
from tests.lab.deployments import deployed
from tests.unit.builders import make_cluster

pytestmark = pytest.mark.lab

UNIT = r"[Mount]\nWhat=/srv/a disk\nWhere=/srv/data\nOptions=bind\n[Install]\nWantedBy=local-fs.target\n"
GENERATOR = "/etc/systemd/system-generators/systemd-fstab-generator"


def after(lab: Lab, command: str, **settings: str) -> MemberState:
    """Return the state of node-1 after a command."""
    lab.run("node-1", command)
    member = make_cluster(**settings).members[0]
    survey = Survey(layout(member.settings), member.deploy_mode.runtime, "token", facts=Fact.HOST)
    output = lab.run("node-1", f"sh <<'SURVEY' | base64\n{survey.script()}\nSURVEY").stdout
    return MemberState.of(member, survey.parse(member.name, base64.b64decode(output)))


def restart(lab: Lab) -> None:
    node = lab.node("node-1")
    node.kill()
    node.boot()
    node.wait()


def test_a_mount_behind_a_link_needs_a_line_or_a_unit(systemd_lab: Lab) -> None:
    def fault(command: str) -> str:
        return str(boot_fault(after(systemd_lab, command)) or "")

    def fstab(source: str, options: str = "bind") -> str:
        return fault(f"printf '%s\\n' '{source} /var/lib/etcd none {options}' > /etc/fstab")

    systemd_lab.run("node-1", "systemctl is-system-running --wait || :")
    systemd_lab.run("node-1", fault(":").split("`")[1])  # An empty host lacks the sandbox image.
    assert not fault("mkdir '/srv/a disk' /srv/data /srv/other; ln -s /srv/data /var/lib/etcd")
    assert "no line in /etc/fstab" in fault("mount --bind '/srv/a disk' /srv/data")
    assert "not what is mounted" in fstab("/srv/other")
    assert "does not exist" in fstab("/srv/gone")
    assert "noauto" in fstab(r"/srv/a\040disk", "bind,noauto")
    assert not fstab(r"/srv/a\040disk")

    systemd_lab.run("node-1", f"rm {GENERATOR}")
    restart(systemd_lab)
    assert not fault("mountpoint /srv/data")
    assert "no line in /etc/fstab" in fault(": > /etc/fstab")
    assert "no line in /etc/fstab" in fault("systemctl daemon-reload")
    disabled = fault(f"printf '{UNIT}' > /etc/systemd/system/srv-data.mount; systemctl daemon-reload")
    assert not fault(disabled.split("`")[1])
    assert "is not enabled" in fault("systemctl disable srv-data.mount")
    requiring = r"printf '[Unit]\nRequiresMountsFor=/srv/data\n' >> /etc/systemd/system/kubelet.service"
    assert not fault(f"{requiring}; systemctl daemon-reload")


def test_a_kubelet_that_keeps_failing_would_start_no_pod_but_a_stopped_one_would(systemd_lab: Lab) -> None:
    assert "kubelet" not in str(boot_fault(after(systemd_lab, "systemctl stop kubelet; systemctl reset-failed")))
    broken = "sed -i 's|^ExecStart=.*|ExecStart=/bin/false|' /etc/systemd/system/kubelet.service"
    member = after(systemd_lab, f"{broken}; systemctl daemon-reload; systemctl start kubelet; sleep 0.3")
    assert "the kubelet has failed" in str(boot_fault(member))


def test_a_service_is_read_without_containerd(systemd_lab: Lab) -> None:
    host = after(systemd_lab, "systemctl stop kubelet containerd", etcd_deploy_mode="systemd").host
    assert (host.containers, host.apiserver) == ((), None)


def test_what_keeps_a_pod_down_is_named_before_and_after_the_boot(systemd_lab: Lab, tmp_path: Path) -> None:
    lab = systemd_lab
    workspace = deployed(lab, tmp_path)
    member = after(lab, "sed -i s/pause:3.6/pause:3.10/ /etc/containerd/config.toml")
    assert "pause:3.10 is not on the host" in str(boot_fault(member))
    assert sandbox_fault(member) is None
    restart(lab)
    wait_for(lambda: "sandbox" in lab.run("node-1", "journalctl -b -u kubelet").stdout, "it has tried", seconds=60)
    (finding,) = workspace.verify(code=1).findings("container.down", "critical")
    assert "failed to get sandbox image" in finding["message"]
    assert "deploy" not in finding["remedy"]

    lab.run("node-1", "mv /var/lib/etcd /srv/disk; mkdir /var/lib/etcd")
    lab.run("node-1", "echo '/srv/disk /var/lib/etcd none bind,noauto' > /etc/fstab")
    for refused in (workspace.deploy(code=3), workspace.run("members", "apply", "--accept-no-margin", "--yes")):
        assert any("`mount /var/lib/etcd`" in line for line in refused.cluster["refusals"])
    lab.run("node-1", "mount /var/lib/etcd; systemctl stop containerd")
    (finding,) = workspace.verify(code=1).findings("container.down", "critical")
    lab.run("node-1", "sed -i s/pause:3.10/pause:3.6/ /etc/containerd/config.toml")
    lab.run("node-1", finding["remedy"].split("`")[1])
    wait_for(lambda: not after(lab, ":").host.is_idle, "etcd runs again", seconds=90)
