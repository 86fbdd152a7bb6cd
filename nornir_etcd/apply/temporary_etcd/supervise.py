"""Builds the part of a host's script that starts, watches and cleans up a temporary etcd.

Test restores, upgrade rehearsals, trial starts and the replay of a WAL all use it.
"""

from nornir_etcd.util.shell_scripts import load_scripts

REMOVE_FOLDER = 'rm -rf "$folder" && { sync "${folder%/*}" 2>/dev/null || :; }'
"""Without the flush, a power cut would bring back a copy of the data."""


def supervision_script(folder: str, kill: str, *, afterwards: str = REMOVE_FOLDER) -> str:
    """Return the functions of supervise.sh.

    Args:
        folder: the folder for etcd's log and process ID.
        kill: the command that kills this etcd, and never another process.
        afterwards: the command to run once etcd has stopped, however the script ends.
    """
    stop = load_scripts("apply/temporary_etcd/stop.sh", folder=folder, kill=kill)
    parts = ("ssh/finally.sh", "ssh/uptime.sh", "apply/temporary_etcd/supervise.sh")
    return load_scripts(*parts, folder=folder, clean=f"{stop}\n{afterwards}")
