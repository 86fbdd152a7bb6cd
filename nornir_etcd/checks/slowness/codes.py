"""The kinds of findings of `diagnose`. They stand apart from its rules, which other commands need not load."""

from nornir_etcd.checks.kinds import ENDPOINT, HOST, Kind, Sources


def _kind(code: str, reads: Sources, text: str, *, of_member: bool = True, settings: tuple[str, ...] = ()) -> Kind:
    question, _, description = text.partition("\n")
    return Kind(code, question, reads, "warning", settings, of_member=of_member, description=description)


DISK = _kind(
    "slow.disk",
    ENDPOINT,
    """Does a disk keep the member waiting?

    A mean above the limit in the settings counts if requests are slow. Twice the limit for an fsync, or four times that
    for a commit, always counts.

    Cause: The disk is slow or limited, or another process keeps it busy.

    Remedy: Limit that process or give it another disk, or move the data to a fast disk of its own.
    """,
    settings=("etcd_wal_fsync_warning_ms", "etcd_backend_commit_warning_ms"),
)
NETWORK = _kind(
    "slow.network",
    ENDPOINT,
    """Does the network between two members delay or lose packets, or is it cut?

    Loss is only visible over SSH.

    Cause: A link is long, congested or faulty.

    Remedy: Repair the path between these hosts, or place the members closer together.
    """,
)
CPU = _kind(
    "slow.cpu",
    HOST,
    """Does the member wait for a CPU?

    Cause: Its own limit stops it, other processes use the CPUs, or the hypervisor gives them to other machines.

    Remedy: Remove the limit, move or limit the other processes, or give the host dedicated CPUs.
    """,
)
MEMORY = _kind(
    "slow.memory",
    HOST,
    """Does the member have to read its memory back from a disk?

    Cause: Its own limit is too low, or the host is short of memory and swaps or drops the database from its cache.

    Remedy: Raise the limit, or free memory on the host.
    """,
)
STALL = _kind(
    "slow.stall",
    ENDPOINT,
    """Did the member stand still, or restart?

    Cause: Something has stopped or frozen the process, or has paused its whole machine.

    Remedy: Look in the host's journal and the hypervisor's events for that time.
    """,
)
READS = _kind(
    "slow.reads",
    ENDPOINT,
    """Does a client read too much?

    The prefix and the client are only visible over SSH.

    Cause: A client lists many keys again and again.

    Remedy: Make it watch the keys, or list fewer at a time.
    """,
)
WRITES = _kind(
    "slow.writes",
    ENDPOINT,
    """Do clients write more than the cluster can take?

    Cause: A client writes very often, or writes large values.

    Remedy: Slow that client down, or move its keys to another cluster.
    """,
    of_member=False,
)
WATCHERS = _kind(
    "slow.watchers",
    ENDPOINT,
    """Do watchers fall behind?

    Cause: A client reads its events more slowly than they arise.

    Remedy: Restart or repair that client, or write less to the keys that it watches.
    """,
)
MAINTENANCE = _kind(
    "slow.maintenance",
    ENDPOINT,
    """Is the member busy with work of its own?

    Cause: It defragments or hashes its database, and serves no write meanwhile. Or it compacts, or sends a snapshot.

    Remedy: Schedule that work for a quiet time, and for one member at a time.
    """,
)
UNEXPLAINED = _kind(
    "slow.unexplained",
    ENDPOINT,
    """Is the cluster slow although no cause shows?

    Cause: The cause was too brief, could not be read, or is none of those that `nornir-etcd diagnose` measures.

    Remedy: See what the report has ruled out and what it could not read, and watch for longer.
    """,
    of_member=False,
)
UNMEASURED = _kind(
    "slow.unmeasured",
    ENDPOINT,
    """Could every member be measured?

    Severity: always unknown, never a warning.

    Cause: A member is down, cannot be reached, or refuses the controller's requests.

    Remedy: Run `nornir-etcd verify`.
    """,
    of_member=False,
)
KINDS = (DISK, NETWORK, CPU, MEMORY, STALL, READS, WRITES, WATCHERS, MAINTENANCE, UNEXPLAINED, UNMEASURED)
