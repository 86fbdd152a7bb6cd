"""runbooks/patch.py installs a real new kernel, which only qemu boots. The member is back after the reboot."""

from __future__ import annotations

import sys
from typing import TYPE_CHECKING

import pytest

from nornir_etcd.lab import debian
from tests.guests.cluster import GuestCluster
from tests.guests.lab import guests_for_tests
from tests.lab.runs import WAIVED
from tests.unit.program import ROOT

if TYPE_CHECKING:
    from pathlib import Path

    from tests.guests.lab import Guest

pytestmark = pytest.mark.lab

SECONDS = 3600


def offer_new_kernel(guest: Guest, folder: Path) -> None:
    """Put the kernel of Debian's backports into a repository on the guest's disk."""
    suites = (debian.SUITE, f"{debian.SUITE}-backports")
    sources = folder / "sources.list"
    sources.write_text(
        "".join(f"deb [signed-by={debian.KEYRING}] {debian.debian_mirror()} {it} main\n" for it in suites)
    )
    guest.kill()
    guest.edit_disk(f"""
        mkdir -p srv/repo/partial {folder}/lists/partial
        apt() {{
            apt-get -qq -oDir::Etc::SourceList={sources} -oDir::Etc::SourceParts=/dev/null -oDir::Cache={folder} \\
                -oDir::State::Lists={folder}/lists -oDir::State::Status=$PWD/var/lib/dpkg/status \\
                -oDir::Cache::Archives=$PWD/srv/repo -oAPT::Sandbox::User=root "$@"
        }}
        apt update --error-on=any
        apt install --yes --download-only --no-install-recommends --target-release {suites[1]} linux-image-cloud-amd64
        echo 'deb [trusted=yes] copy:/srv/repo ./' >etc/apt/sources.list
        # apt keeps a package back if the repository lacks what it newly recommends.
        echo 'APT::Install-Recommends "false";' >etc/apt/apt.conf.d/recommends
        # An emulated processor needs minutes to compress an initramfs with every driver.
        printf 'MODULES=list\\nCOMPRESSLEVEL=1\\n' >etc/initramfs-tools/conf.d/small.conf
        printf 'virtio_pci\\nvirtio_blk\\nvirtio_net\\next4\\n' >>etc/initramfs-tools/modules
        cd srv/repo
        for file in *.deb; do
            dpkg-deb --field "$file"
            printf 'Filename: ./%s\\nSize: %s\\nSHA256: %.64s\\n\\n' "$file" "$(wc -c <"$file")" "$(sha256sum "$file")"
        done >Packages
        cd ../..
        chroot . apt-get -qq update -oAPT::Sandbox::User=root
        chroot . apt-get --simulate upgrade --with-new-pkgs | grep '^Inst linux-image-cloud-amd64 '
        """)
    guest.boot()
    guest.wait()


def test_patch_boots_a_new_kernel(tmp_path: Path) -> None:
    with guests_for_tests(1, kernel="qemu") as lab:
        (guest,) = lab.nodes
        offer_new_kernel(guest, tmp_path)
        guest.run("systemctl disable --now kubelet", timeout=300)
        cluster = GuestCluster(lab, tmp_path, "systemd", [guest.name])
        clock = {"code": "host.clock", "reason": "the guest takes its time from a clock with whole seconds"}
        cluster.want(etcd_waivers=[*WAIVED["etcd_waivers"], clock])
        cluster.type("deploy")
        cluster.put("earlier")
        former = guest.run("uname -r").stdout
        workspace = cluster.workspace
        patch = (sys.executable, str(ROOT / "runbooks/patch.py"), "--accept-downtime", "--output", "report.json")
        run = workspace.finish(workspace.launch(*patch), SECONDS)
        assert run.code == 0, run.out + run.err
        assert [step["status"] for step in run.steps("reboot")] == ["done"]
        running = guest.run("uname -r").stdout
        print("kernels:", former, running)  # noqa: T201 - for the manual
        assert running != former
        assert guest.run("readlink /vmlinuz").stdout == f"boot/vmlinuz-{running}"
        assert cluster.has(guest.name, "earlier")
        assert workspace.finish(workspace.launch(*patch), SECONDS).cluster["outcome"] == "unchanged"
