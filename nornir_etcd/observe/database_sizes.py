"""Reads the size of a member's database from its disk, for a member that is stopped or does not answer yet."""

import re
from typing import NamedTuple

from nornir.core.task import Task

from nornir_etcd.model.cluster import Member
from nornir_etcd.model.paths import layout
from nornir_etcd.ssh.run import run_script
from nornir_etcd.util.shell_scripts import shell_call

_SIZES_FUNCTION = 'sizes() { cd "$1" && stat -L -c "%s %n" db tmp* [0-9a-f]*.snap.db; }'
"""etcd receives the leader's database as `tmpNUMBER`, and renames it to `INDEX.snap.db` and then to `db`."""


class DatabaseSizes(NamedTuple):
    """The bytes of the databases in a member's folder `snap`. A missing file has 0 bytes."""

    own: int = 0
    received: int = 0  # Snapshots from the leader count here until they replace the member's own database.


def read_database_sizes(task: Task, member: Member) -> DatabaseSizes:
    """Read the sizes on the task's host.

    Raises:
        RemoteError: the host could not be read.
    """
    script = f"{_SIZES_FUNCTION}\n{shell_call('sizes', f'{layout(member.settings).guard}/snap')}"
    deadline = member.settings.etcd_host_timeout
    purpose = "read the size of the database"
    listed = run_script(task.host, task.nornir.config, script, deadline=deadline, purpose=purpose, check=False)
    sizes = {name: int(size) for size, name in re.findall(rb"(?m)^([0-9]{1,12}) (\S+)$", listed.stdout)}
    own = sizes.pop(b"db", 0)
    return DatabaseSizes(own, sum(sizes.values()))
