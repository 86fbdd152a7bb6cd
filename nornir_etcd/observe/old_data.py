"""Reads the newest revisions in the data that a restore has replaced. No etcd runs on that data any longer."""

from collections.abc import Mapping
from contextlib import suppress
from functools import partial

from nornir.core.task import Task

from nornir_etcd.etcd.database import Read, compact_revision
from nornir_etcd.etcd.revisions import newest_revisions
from nornir_etcd.etcd.wal import HEAD_BYTES, member_and_cluster_id
from nornir_etcd.exceptions import NornirEtcdError, one_line
from nornir_etcd.model.cluster import Cluster
from nornir_etcd.model.ids import hexadecimal
from nornir_etcd.model.later_writes import OldData
from nornir_etcd.model.own_keys import OWN_KEYS
from nornir_etcd.ssh.download import read_part
from nornir_etcd.ssh.run import run_script
from nornir_etcd.unknown import Maybe, Unknown
from nornir_etcd.util.shell_scripts import shell_call

BLOCK_BYTES = 128 * 1024
MAX_BLOCKS = 48
"""The number of blocks that are read from a database, one round trip each. A count is not worth a long wait."""
_PURPOSE = "read the old data"
_WAL_HEAD_FUNCTION = f'wal_head() {{ set -- "$1"/wal/*.wal; head -c {HEAD_BYTES} "$1"; }}'


def read_old_data(task: Task, cluster: Cluster, folders: Mapping[str, str], after: int) -> Maybe[OldData]:
    """Read the revisions after `after` from the host's entry in `folders`, which was its folder `member`."""
    host = task.host
    config = task.nornir.config
    folder = folders[host.name]
    script = "\n".join([_WAL_HEAD_FUNCTION, shell_call("wal_head", folder)])
    timeout = cluster.member(host.name).settings.etcd_host_timeout
    read = partial(read_part, host, config, f"{folder}/snap/db", purpose=_PURPOSE)
    try:
        head = run_script(host, config, script, deadline=timeout, purpose=_PURPOSE).stdout
        _, cluster_id = member_and_cluster_id(head)
        return old_data_in(read, hexadecimal(cluster_id), after)
    except NornirEtcdError as error:
        return Unknown(one_line(error))
    except ValueError as error:
        return Unknown(f"{host.name}: {folder}: {error}")


def old_data_in(read: Read, cluster_id: str, after: int) -> OldData:
    """Read a database's revisions from the newest back to `after`, to a revision bump, or to the limit `MAX_BLOCKS`.

    Raises:
        ValueError: not even the newest revision can be read.
    """
    read = _in_blocks(read)
    compacted = compact_revision(read)
    # An empty etcd is at revision 1, and a compaction may have removed the newest revisions.
    newest, _ = next(newest_revisions(read), (1, None))
    by_clients = []
    by_program = []
    bumped_to = 0
    with suppress(ValueError):  # Revisions that are not read only widen the bounds of the count.
        for revision, keys in newest_revisions(read):
            if revision <= after:
                break
            if not keys:
                bumped_to = revision
                break
            if keys <= OWN_KEYS:
                by_program.append(revision)
            else:
                by_clients.append(revision)
    return OldData(cluster_id, max(newest, compacted), tuple(by_clients), tuple(by_program), compacted, bumped_to)


def _in_blocks(read: Read) -> Read:
    """Return a `Read` that fetches whole blocks, each only once, and raises ValueError beyond `MAX_BLOCKS`."""
    blocks: dict[int, bytes] = {}

    def read_cached(start: int, size: int) -> bytes:
        numbers = range(start // BLOCK_BYTES, (start + size - 1) // BLOCK_BYTES + 1)
        missing = [number for number in numbers if number not in blocks]
        if len(blocks) + len(missing) > MAX_BLOCKS:
            raise ValueError("its newest revisions are too large to read")
        blocks.update({number: read(number * BLOCK_BYTES, BLOCK_BYTES) for number in missing})
        offset = start % BLOCK_BYTES
        return b"".join(blocks[number] for number in numbers)[offset : offset + size]

    return read_cached
