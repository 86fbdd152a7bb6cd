"""Install updates and reboot, one host at a time. Your own runbook: change it as you need.

python runbooks/patch.py --dry-run
python runbooks/patch.py --output patch.html
python runbooks/patch.py --refresh "dnf makecache" --pending "dnf check-update" --install "dnf -y upgrade"
"""

from typing import Annotated

from nornir_etcd import Member, Run, runbook
from nornir_etcd.cli import script
from nornir_etcd.tasks import shell

REFRESH = "apt-get update"
PENDING = "list=$(apt-get --simulate upgrade) && if echo \"$list\" | grep -q '^Inst '; then exit 100; fi"
INSTALL = "DEBIAN_FRONTEND=noninteractive apt-get -y -o Dpkg::Options::=--force-confold upgrade"
NEEDS_REBOOT = "/run/reboot-required"
"""As Debian and Ubuntu name it. A reboot removes it, so a run that ends before one is continued by the next."""


@runbook
def patch(
    run: Run,
    refresh: Annotated[str, "Command that fetches the list of updates."] = REFRESH,
    pending: Annotated[str, "Command that exits with 100 if there are updates, and with 0 if not."] = PENDING,
    install: Annotated[str, "Command that installs them."] = INSTALL,
) -> None:
    """Install updates and reboot, one host at a time, the leader last. Hosts that are up to date are left alone."""

    def is_patched(member: Member) -> bool:
        command = f"test -e {NEEDS_REBOOT} && exit 100\n{pending}"
        result = member.read(task=shell, name="look for updates", command=command, accept=(0, 100), timeout=300)
        return bool(result.exit_code == 0)

    run.backup()
    run.on_all_hosts(task=shell, command=refresh, changes=False, timeout=300)
    for member in run.one_at_a_time(is_done=is_patched):
        member.run(task=shell, command=f"touch {NEEDS_REBOOT}")
        member.run(task=shell, command=install, timeout=1800)
        member.reboot()
    run.verify()


if __name__ == "__main__":
    script(patch)
