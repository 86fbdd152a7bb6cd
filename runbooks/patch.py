r"""Install updates and reboot, one host at a time. Your own runbook: change it as you need.

nornir-etcd run runbooks/patch.py --dry-run
nornir-etcd run runbooks/patch.py --output patch.html
nornir-etcd run runbooks/patch.py --drain --delete-emptydir-data
nornir-etcd run runbooks/patch.py --refresh "dnf -y --refresh '--setopt=*.skip_if_unavailable=0' makecache" \
    --pending "dnf check-update" --install "dnf -y upgrade"
"""

import logging
import time
from typing import Annotated

from nornir.core.task import Result, Task

from nornir_etcd import Member, Run, runbook
from nornir_etcd.cli import script
from nornir_etcd.tasks import shell

# Without --error-on, apt only warns about a mirror that it cannot reach, and the host seems up to date.
REFRESH = "apt-get update --error-on=any"

# A new kernel is a new package. An interrupted update may have left dependencies to install.
UPGRADE = "upgrade --with-new-pkgs --fix-broken --no-remove"

# This script prints what apt keeps back. A package that dpkg has not finished counts as an update (dpkg-query(1)).
PENDING = f"""
plan=$(apt-get --simulate --quiet=1 {UPGRADE}) || exit 1
echo "$plan" | awk '/^[^ ]/ {{ show = /kept back|due to phasing/ }} show'
if echo "$plan" | grep -q '^Inst ' || dpkg --list | grep -q '^[a-z][HUFWt]'; then exit 100; fi
"""

# No package prompts, edited configuration files are kept, and needrestart does not restart etcd without the safety
# checks. dpkg first finishes an interrupted update. If that fails, apt may have a version that works.
INSTALL = f"""
export DEBIAN_FRONTEND=noninteractive NEEDRESTART_SUSPEND=1
dpkg --force-confold --configure --pending
apt-get -y -o Dpkg::Options::=--force-confold {UPGRADE}
"""

# A reboot removes this file.
UNFINISHED = "/run/nornir-etcd-patch"

# This script succeeds if a reboot is due. Only some of Debian's packages create /run/reboot-required, on which kured
# acts too, and dnf never does. So it also asks dnf, and looks for a kernel that was installed after init had started.
REBOOT_DUE = f"""
booted=$(awk 'NR == 1 {{ ticks = $22 }} /^btime/ {{ printf "%d", $2 + ticks / 100 + 1 }}' /proc/1/stat /proc/stat)
test -e {UNFINISHED} || test -e /run/reboot-required ||
    find /boot -maxdepth 1 -name 'vmlinu[xz]-*' -newerct "@$booted" 2>/dev/null | grep -q . ||
    {{ needs-restarting -r || dnf -C needs-restarting -r; }} 2>/dev/null | grep -q '^Reboot is required'
"""

LOCK_SECONDS = 600


@runbook
def patch(  # noqa: PLR0913 - one parameter for each option
    run: Run,
    refresh: Annotated[str, "Command that fetches the list of updates, instead of apt."] = "",
    pending: Annotated[str, "Command that exits with 100 if there are updates, and with 0 if not."] = "",
    install: Annotated[str, "Command that installs them."] = "",
    *,
    drain: Annotated[bool, "Drain a host's Kubernetes node before its updates, and uncordon it afterwards."] = False,
    drain_timeout: Annotated[int, "With --drain: seconds until a node's Pods must be gone."] = 600,
    delete_emptydir_data: Annotated[bool, "With --drain: also evict Pods that lose an emptyDir volume."] = False,
    delete_bare_pods: Annotated[bool, "With --drain: also evict Pods that no controller replaces."] = False,
) -> None:
    """Install updates and reboot, one host at a time, the leader last. Hosts that are up to date are left alone."""

    def is_patched(member: Member) -> bool:
        name = "look for updates (a dry run does not refresh the list)" if run.dry_run else "look for updates"
        command = f"({pending or PENDING}\n) || exit\nif ({REBOOT_DUE}); then exit 100; fi"
        # INFO shows this read without -v, because its output names the updates that are kept back.
        result = member.read(
            task=shell, name=name, command=command, accept=(0, 100), timeout=300, severity_level=logging.INFO
        )
        return bool(result.exit_code == 0)

    run.backup()
    run.on_all_hosts(task=when_unlocked, name="refresh the list of updates", command=refresh or REFRESH, changes=False)
    for member in run.one_at_a_time(is_done=is_patched):
        if drain:  # An update may already restart the container runtime or the network.
            member.drain(
                timeout=drain_timeout, delete_emptydir_data=delete_emptydir_data, delete_bare_pods=delete_bare_pods
            )
        member.run(task=shell, command=f"touch {UNFINISHED}", harmless=True)
        member.run(task=when_unlocked, name="install updates", command=install or INSTALL, timeout=1800)
        member.reboot()
    run.verify()


def when_unlocked(task: Task, command: str, *, timeout: float = 300, changes: bool = True) -> Result:
    """Run a command, and repeat it while another program, such as unattended-upgrades, holds one of apt's locks.

    apt's own DPkg::Lock::Timeout covers neither the lock of its lists nor that of its downloads.
    """
    deadline = time.monotonic() + LOCK_SECONDS
    while True:
        result = shell(task, command, timeout=timeout, changes=changes)
        is_locked = any(line.startswith("E: Could not get lock") for line in str(result.result).splitlines()[-3:])
        if not result.failed or not is_locked or time.monotonic() > deadline:
            return result
        time.sleep(5)


if __name__ == "__main__":
    script(patch)
