"""Reads whether clients have written to the data that an unfinished restore or recovery has put in place.

A member's revision would not show that: it also rises when a lease of the backup expires, and a stopped member has its
last writes only in its WAL. Restored data begins with an empty WAL, so that holds every later write.
"""

from nornir.core.task import Task

from nornir_etcd.etcd.raft_log import decode_write, intact_entries
from nornir_etcd.model.cluster import Cluster
from nornir_etcd.model.own_keys import is_by_client
from nornir_etcd.model.paths import layout
from nornir_etcd.ssh.download import read_file
from nornir_etcd.ssh.run import run_script
from nornir_etcd.unknown import Maybe, Unknown, read_or_unknown
from nornir_etcd.util.shell_scripts import shell_call

FIRST_WAL = "0000000000000000-0000000000000000.wal"
"""The name of a WAL's first file. etcd begins the next one after 64 MB."""
PURPOSE = "read the WAL"


def read_new_writes(task: Task, cluster: Cluster) -> Maybe[bool]:
    """Return whether the WAL of the host's member has a write of a client, committed or not. The member may run."""
    try:
        return read_or_unknown(lambda: _has_writes(task, cluster))
    except ValueError as error:
        return Unknown(f"{task.host.name}: its WAL: {error}")


def _has_writes(task: Task, cluster: Cluster) -> bool:
    settings = cluster.member(task.host.name).settings
    config = task.nornir.config
    folder = f"{layout(settings).guard}/wal"
    script = f"{shell_call('cd', folder)} && stat -c '%n %s' *.wal"
    listed = run_script(task.host, config, script, deadline=settings.etcd_host_timeout, purpose=PURPOSE)
    sizes = dict(line.split() for line in listed.stdout.decode().splitlines())
    if list(sizes) != [FIRST_WAL]:
        return True
    wal = read_file(task.host, config, f"{folder}/{FIRST_WAL}", int(sizes[FIRST_WAL]), purpose=PURPOSE)
    writes = (decode_write(entry.data) for entry in intact_entries(wal) if entry.type == 0)
    return any(write.keys and is_by_client(write) for write in writes if write)
