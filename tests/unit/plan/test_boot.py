"""What a boot does to a member, from what the survey prints about hosts that the lab cannot build."""

from dataclasses import replace
from typing import Any

import pytest

from nornir_etcd.model.fault import Fault
from nornir_etcd.model.machine import Boot, KubeletStart, RuntimeStart
from nornir_etcd.model.member_state import MemberState
from nornir_etcd.model.observation import DataDirectory
from nornir_etcd.observe.scripts.daemons import parse_kubelet, parse_runtime
from nornir_etcd.observe.scripts.mounts import parse_disks
from nornir_etcd.plan.boot import boot_fault
from nornir_etcd.plan.mounts import unmounted_data
from nornir_etcd.plan.pod_start import sandbox_fault, stopped_runtime, unstarted_pod
from nornir_etcd.unknown import Unknown
from tests.mentions import Mentions
from tests.unit.builders import deployed
from tests.unit.plan.gate.situations import observed


def unit(name: str, since: int, **values: object) -> str:
    values = {"Id": name, "ActiveEnterTimestampMonotonic": since, **values}
    return "".join(f"{key}={value}\n" for key, value in values.items()) + "\n"


def disk(since: int = 900, kind: str = "ext4", **values: object) -> str:
    mount = f"mount 2 1 8:16 / /var/lib/etcd rw shared:2 - {kind} /dev/sdb rw\npath 0|/dev/sdb|/dev/sdb\n"
    return mount + unit("var-lib-etcd.mount", since, Where="/var/lib/etcd", **values)


ROOT = "mount 1 0 8:1 / / rw - ext4 /dev/sda1 rw\n" + unit("basic.target", 100) + unit("multi-user.target", 200)
LINE = '/etc/fstab:UUID="ab" /var/lib/etcd/ ext4 defaults\n'
SWAP = "/etc/fstab:/swap.img none swap sw 0 0\n"
STALE = "/etc/fstab:/dev/sdx /old ext4 defaults\npath 1|/dev/sdx|/dev/sdx\n"
KUBELET = "config /k.yaml\nfile /k.yaml\n|kind: KubeletConfiguration\n"


@pytest.fixture(scope="module")
def member() -> MemberState:
    world = deployed()
    return MemberState.of(world.cluster.member("master-1"), observed(world).hosts["master-1"])


def having(member: MemberState, disks: str = "", host: dict[str, Any] | None = None, **values: Any) -> MemberState:
    boot = Boot((), "ext4", parse_disks(ROOT + disks, ""), **values)
    return replace(member, host=replace(member.host, boot=boot, **(host or {})))


def answer(member: MemberState) -> str:
    fault = boot_fault(member)
    return "not known" if isinstance(fault, Unknown) else str(fault or "it starts")


MOUNTS = {
    "by hand": (disk(), "no line in /etc/fstab"),
    "commented": (disk() + LINE.replace(":", ":  #"), "no line in /etc/fstab"),
    "line removed since the boot": (disk(50, InactiveExitTimestampMonotonic=40), "no line in /etc/fstab"),
    "bound to itself": (disk().replace("8:16 / ", "8:1 /var/lib/etcd "), "it starts"),
    "bound to another folder": (disk().replace("8:16 / ", "8:1 /srv/etcd "), "no line in /etc/fstab"),
    "initrd": (disk(1), "it starts"),
    "rc.local": (disk(150), "not known"),
    "zfs": (disk(kind="zfs"), "it starts"),
    "generator": (disk(UnitFileState="generated", RequiredBy="local-fs.target"), "it starts"),
    "same device": (disk() + LINE + "path 0|/dev/disk/by-uuid/ab|/dev/sdb\n", "it starts"),
    "other device": (disk() + LINE + "path 0|/dev/disk/by-uuid/ab|/dev/sdc\n", "not what is mounted"),
    "btrfs on two devices": (disk(kind="btrfs") + LINE + "path 0|/dev/disk/by-uuid/ab|/dev/sdc\n", "it starts"),
    "other subvolume": (disk(kind="btrfs") + LINE.replace("defaults", "subvol=@old"), "not what is mounted"),
    "missing device": (disk() + LINE + "path 1|/dev/disk/by-uuid/ab|\n", "does not exist"),
    "automount option": (disk() + LINE.replace("defaults", "noauto,x-systemd.automount"), "it starts"),
    "automount unit": (
        disk(UnitFileState="static") + unit("var-lib-etcd.automount", 9, UnitFileState="enabled"),
        "it starts",
    ),
    "masked": (disk(UnitFileState="masked") + LINE, "systemctl unmask"),
    "hidden": (LINE, "would hide its data"),
    "similar name": (LINE.replace("etcd/", "etc"), "it starts"),
    "other disk is gone": (STALE, "emergency mode"),
    "optional disk is gone": (STALE.replace("defaults", "nofail"), "it starts"),
    "container": (STALE + "path 1|/dev/disk|/dev/disk\n", "it starts"),
}


@pytest.mark.parametrize(("disks", "expected"), MOUNTS.values(), ids=MOUNTS)
def test_the_mounts_of_a_member_must_return(member: MemberState, disks: str, expected: str) -> None:
    assert expected in answer(having(member, disks))


def test_no_password_of_fstab_is_kept() -> None:
    assert "sesame" not in repr(parse_disks("/etc/fstab://nas/a /a cifs password=sesame,nofail\n", ""))


@pytest.mark.parametrize(
    ("disks", "kubelet", "expected"),
    [
        (SWAP, KUBELET, "does not start with swap"),
        (SWAP, KUBELET + "|failSwapOn: true\n|failSwapOn: false\n", "it starts"),
        (SWAP, KUBELET + "|# failSwapOn: false\n", "does not start with swap"),
        (SWAP, '--fail-swap-on=false"\n' + KUBELET, "it starts"),
        (SWAP, "--fail-swap-on\n" + KUBELET + "|failSwapOn: false\n", "does not start with swap"),
        (SWAP, "swapoff\n" + KUBELET, "it starts"),
        (SWAP.replace(" sw ", " noauto "), KUBELET, "it starts"),
        (SWAP + unit("swap.target", 0, UnitFileState="masked"), KUBELET, "it starts"),
        (unit("dev-zram0.swap", 0, UnitFileState="generated", WantedBy="swap.target"), KUBELET, "mask dev-zram0.swap"),
        ("/proc/swaps:/swap file 1 0 -2\n", KUBELET, "not known"),
        ("", KUBELET + "|a: [\n", "not valid YAML"),
        ("", "config /k.yaml\nfile /k.yaml\n", "not a KubeletConfiguration"),
    ],
)
def test_the_kubelet_must_start(member: MemberState, disks: str, kubelet: str, expected: str) -> None:
    assert expected in answer(having(member, disks, kubelet=parse_kubelet(kubelet)))
    assert answer(having(member, disks)) == "it starts"


@pytest.mark.parametrize(
    ("text", "after_boot", "now"),
    [
        ('  sandbox_image = "pause:1"', False, False),
        ("  sandbox = 'pause:2'\n  sandbox_image = 'pause:1'", True, True),
        (f"  sandbox = 'pause@sha256:{'a' * 64}'", False, False),
        (f"changed\n{'b' * 64}  docker.io/library/pause:1  runc\n  sandbox = 'pause:2'", True, False),
    ],
)
def test_a_new_sandbox_image_only_counts_for_a_boot(
    member: MemberState, text: str, *, after_boot: bool, now: bool
) -> None:
    runtime = parse_runtime(text, f"sha256:{'a' * 64}")
    member = having(member, host={"images": {"docker.io/library/pause:1": "id"}}, runtime=runtime)
    assert ("`crictl pull pause:2`" in answer(member)) == after_boot
    assert isinstance(sandbox_fault(member), Fault) == now


def test_data_on_a_disk_that_is_not_mounted_is_not_lost(member: MemberState) -> None:
    empty = {"data": DataDirectory("empty")}
    assert "`mount /var/lib/etcd`" in str(unmounted_data(having(member, LINE, empty)))
    assert unmounted_data(having(member, disk() + LINE, empty)) is None


def test_a_pod_that_has_not_started_since_the_boot_gets_the_kubelets_reason(member: MemberState) -> None:
    assert member.host.container
    host = {"containers": (replace(member.host.container, state="CONTAINER_EXITED", created_ns=10**10),), "clock": 99}
    kubelet = parse_kubelet('error E0102 1 a.go:1] "Error syncing pod" err="no \\"runc\\"" pod="kube-system/etcd-a"')
    fault = str(unstarted_pod(having(member, host=host, kubelet=kubelet, booted=20)))
    assert fault == Mentions("kubelet", 'no "runc"', "`journalctl --unit=kubelet`")
    assert unstarted_pod(having(member, host=host, kubelet=KubeletStart(), booted=5)) is None


def test_a_stopped_runtime_is_named(member: MemberState) -> None:
    member = having(member, host={"containers": Unknown("no answer")}, runtime=RuntimeStart(is_running=False))
    assert "`systemctl start containerd`" in str(stopped_runtime(member))
