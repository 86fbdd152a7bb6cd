"""Switches a lab host on, and on again when it reboots. It runs on the machine, outside the host's namespaces.

Run it as `python -I power.py BOOT RESTART`. Both are commands as JSON lists. The launching process ends with the exit
code of BOOT, as soon as the host's init runs. Its child stays until that init ends, and runs RESTART after a reboot.

In a PID namespace other than the machine's, reboot(2) only ends the namespace's init. Its parent sees SIGHUP after a
reboot, and SIGINT after a power-off (reboot(2), "Behavior inside PID namespaces").
"""

import ctypes
import json
import os
import signal
import subprocess
import sys

PR_SET_CHILD_SUBREAPER = 36
# The exit statuses of an init that mean a reboot: SIGHUP from the kernel, or the exit code 133 from boot.py and from
# systemd without CAP_SYS_BOOT.
REBOOT_STATUSES = (-signal.SIGHUP, 133)


def main() -> None:
    """Boot the host, and wait for its end in the background."""
    boot, restart = map(json.loads, sys.argv[1:])
    reader, writer = os.pipe()
    if os.fork():
        os.close(writer)
        os._exit((os.read(reader, 1) or b"\x01")[0])
    os.chdir("/")
    ctypes.CDLL(None).prctl(PR_SET_CHILD_SUBREAPER, 1, 0, 0, 0)  # the init becomes a child of this process
    exit_code = subprocess.run(boot, check=False).returncode
    os.write(writer, bytes([exit_code % 256]))
    if exit_code == 0 and os.waitstatus_to_exitcode(os.wait()[1]) in REBOOT_STATUSES:
        subprocess.run(restart, check=False)


if __name__ == "__main__":
    main()
