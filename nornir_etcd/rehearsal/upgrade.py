"""Starts a release on a copy of a running member's data, on its host, until it has applied the committed entries.

A slow copy of a database that is in use is torn: bbolt writes to a page again two commits after it was freed, some
200 ms later. It does not while a reader still needs the page. So during the copy, the controller keeps a snapshot open
without reading it to its end. The snapshot's first pages point to the pages of that moment, and replace those of the
copy (Tx.WriteTo in go.etcd.io/bbolt).
"""

import re
import secrets
from collections.abc import Iterator
from contextlib import closing
from typing import Any

from nornir.core.task import Result, Task

from nornir_etcd.etcd.log import exit_reason, quoted_message
from nornir_etcd.etcd.versions import parse_version
from nornir_etcd.etcd_client.connection import LOOKAHEAD
from nornir_etcd.exceptions import StepFailed, argument
from nornir_etcd.model.cluster import Cluster
from nornir_etcd.model.member_state import MemberState
from nornir_etcd.model.observation import ClusterObservation
from nornir_etcd.model.paths import REHEARSAL
from nornir_etcd.model.state import cluster_state
from nornir_etcd.observe.connect import etcd_client
from nornir_etcd.plan.upgrade.rehearsal import METRICS_PORT, flags_for_copy
from nornir_etcd.runtimes import runtime_of
from nornir_etcd.ssh.result import Completed, last_lines
from nornir_etcd.ssh.run import run_script
from nornir_etcd.ssh.script import load_scripts

HEAD = 128 * 1024
"""Bytes of the two meta pages of a database, with the largest pages."""
SMALL = 2 * LOOKAHEAD
"""gRPC receives a smaller snapshot before it is read, which ends it. So such a one is used as a whole."""
SLOWEST = 2 * 1024 * 1024
"""Bytes a second that a copy takes at least."""
ATTEMPTS = 2
"""A copy may miss a file that etcd has just created or removed. A release that fails on the data fails on each copy."""
EXITED, STUCK = 3, 4
"""Exit codes of upgrade.sh if etcd has failed."""
_OF_THE_RUNTIME = r"^(?:ctr: |docker: |Error: no etcd |Failed to start transient )|^\w+: .*: (?:command )?not found$"
"""Lines that show that etcd was never started."""


def rehearse_upgrade(task: Task, cluster: Cluster, observation: ClusterObservation, *, planned: str) -> Result:
    """Start the expected release on a copy of the data of the host's member. The member only notices a snapshot.

    Args:
        task: the Nornir task.
        cluster: the host's cluster.
        observation: known state of the hosts and members.
        planned: the member's new manifest.

    Raises:
        StepFailed: the release does not start on the copy, or the host cannot try it.
        EtcdError: the member does not send a snapshot.
        RemoteError: the host could not be read.
    """
    member = cluster_state(cluster, observation).member(task.host.name)
    for _ in range(ATTEMPTS):
        tried = _try_on_copy(task, member, planned)
        if tried.exit_status != EXITED:
            break
    if tried.exit_status:
        raise _failure(member, tried)
    return Result(task.host)


def _try_on_copy(task: Task, member: MemberState, planned: str) -> Completed:
    from nornir_etcd.etcd_client import rpc  # noqa: PLC0415 - gRPC costs 0.1 s of CPU, and many runs do not need it

    settings, database = member.settings, member.status.db_size if member.status else 0
    deadline = settings.etcd_snapshot_timeout + database / SLOWEST + settings.etcd_start_timeout
    client = etcd_client(task.host, task.nornir.config, member)
    with closing(rpc.snapshot(client, timeout=deadline)) as chunks:
        head, size = _beginning(chunks)
        script, host, config = _script(member, planned, len(head), size), task.host, task.nornir.config
        return run_script(host, config, script, deadline=deadline, payload=head, check=False, purpose="rehearsal")


def _beginning(chunks: Iterator[Any]) -> tuple[bytes, int]:
    """Return the first pages of a snapshot, or all of a small one, and the size of its database."""
    blobs, length = [], 0
    for chunk in chunks:
        blobs.append(chunk.blob)
        length += len(chunk.blob)
        size = length + chunk.remaining_bytes
        if length >= (HEAD if size > SMALL else size):
            return b"".join(blobs), size
    return b"".join(blobs), length


def _script(member: MemberState, planned: str, head: int, size: int) -> str:
    settings, paths, token = member.settings, member.paths, secrets.token_hex(4)
    runtime, name, copy = runtime_of(settings), f"rehearsal-{token}", f"{paths.data}/{REHEARSAL}{token}"
    flags = flags_for_copy(planned, parse_version(settings.etcd_version), copy)
    return load_scripts(
        "ssh/failing.sh",
        "ssh/finally.sh",
        "rehearsal/upgrade.sh",
        work="rehearsal",
        member=paths.guard,
        wal=member.flag("wal-dir") or f"{paths.guard}/wal",
        copies=f"{paths.data}/{REHEARSAL}",
        copy=copy,
        head=head,
        size=size,
        reserve=settings.etcd_free_data_bytes,
        start=runtime.run(settings.etcd_image, name, [copy], "etcd", *flags, isolated=True),
        clean=load_scripts("rehearsal/upgrade_clean.sh", copy=copy, kill=runtime.kill(name)),
        port=METRICS_PORT,
        seconds=settings.etcd_start_timeout,
    )


def _failure(member: MemberState, tried: Completed) -> StepFailed:
    """Return the error of a rehearsal, in etcd's own words if it has failed."""
    version, detail = member.settings.etcd_version, last_lines(tried.stderr).removeprefix("rehearsal: ")
    log = [line for line in tried.stdout.decode(errors="replace").splitlines() if line.strip(".")]
    reason = exit_reason(log) or (quoted_message(log[-1]) if log else "it exited without output")
    of_runtime = next((quoted_message(line) for line in log if re.search(_OF_THE_RUNTIME, line)), "")
    if of_runtime or tried.exit_status not in {EXITED, STUCK}:
        problem = f"etcd {version} was not rehearsed: {of_runtime or detail or 'the script was killed'}"
        remedy = f"correct that, or pass {argument('skip_rehearsal', '=True')} to upgrade without a rehearsal"
        return StepFailed(problem, host=member.name, remedy=remedy)
    return StepFailed(
        f"etcd {version} does not start on a copy of this member's data",
        host=member.name,
        expected="that it applies all committed entries",
        found=detail if tried.exit_status == STUCK else reason,
        remedy="the member was not changed; look this up in etcd's issues, and choose another release",
    )
