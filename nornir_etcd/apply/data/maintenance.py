"""Compacts, defragments, and disarms the NOSPACE alarm. Each task sends its request to the member on its host."""

import posixpath
import time
from collections.abc import Collection, Iterator
from contextlib import contextmanager, nullcontext
from functools import partial
from typing import NamedTuple

from nornir.core.task import Result, Task

from nornir_etcd.apply.data.diversion import divert_clients
from nornir_etcd.apply.task_host import poll_until_ok
from nornir_etcd.etcd_client import maintenance_rpc, membership_rpc, rpc
from nornir_etcd.etcd_client.route import disconnect, etcd_client
from nornir_etcd.exceptions import EtcdError, EtcdTimeout, StepFailed
from nornir_etcd.model.cluster import Member
from nornir_etcd.model.member_state import MemberState
from nornir_etcd.report.figures import duration, size
from nornir_etcd.ssh.run import run_script
from nornir_etcd.unknown import Unknown, read_or_unknown
from nornir_etcd.util.shell_scripts import load_scripts, shell_call

POLL_SECONDS = 0.1
"""Pause between two reads that check whether a defragmented member answers again."""


class DefragmentResult(NamedTuple):
    """The result of a defragmentation."""

    host: str
    pause_seconds: float  # from the request until the member has answered a linearizable read again
    before: int  # size of the database in bytes, like `after`
    after: int
    not_diverted: str  # why a planned diversion of the member's clients failed; otherwise empty
    was_stopped: bool = False

    @property
    def line(self) -> str:
        """The message for the operator: how long the member was unavailable, and its size before and after."""
        absence = "stopped" if self.was_stopped else "paused"
        line = f"{self.host}: {absence} for {duration(self.pause_seconds)}; {size(self.before)} → {size(self.after)}"
        return f"{line}; its clients had to wait: {self.not_diverted}" if self.not_diverted else line


@contextmanager
def convert_etcd_errors(member: Member, work: str) -> Iterator[None]:
    """Convert an EtcdError in the block to a StepFailed that names the host and the operation (`work`)."""
    try:
        yield
    except EtcdError as error:
        remedy = error.remedy or "see the member's log"
        if isinstance(error, EtcdTimeout):
            remedy = "etcd may still finish it; when the member is healthy, run the same command again"
        thing = f"{work} failed: {error.thing}"
        raise StepFailed(thing, host=member.name, expected=error.expected, found=error.found, remedy=remedy) from error


def compact(task: Task, member: MemberState, revision: int) -> Result:
    """Compact the cluster's history: discard all revisions before `revision`."""
    client = etcd_client(task.host, task.nornir.config, member)
    with convert_etcd_errors(member, "compaction"):
        maintenance_rpc.compact(client, revision=revision, timeout=member.maintenance_seconds)
    return Result(task.host, changed=True)


def defragment(task: Task, member: MemberState, compacted: int, *, divert: bool) -> Result:
    """Defragment a member, wait until it has caught up, and make that durable. The result is a `DefragmentResult`.

    Args:
        task: the Nornir task.
        member: the host's member.
        compacted: the revision up to which the cluster is compacted; 0 if it is not. Each member removes old
            revisions at its own pace. This task waits for that, because remaining revisions would be copied.
        divert: send its clients to the other members meanwhile.
    """
    settings = member.settings
    client = partial(etcd_client, task.host, task.nornir.config, member)
    timeout = member.maintenance_seconds
    request_timeout = settings.etcd_timeout

    def connect() -> None:
        disconnect(task.host)
        rpc.member_status(client(), timeout=request_timeout)

    def try_read() -> str:
        answer = read_or_unknown(lambda: rpc.linearizable_read(client(), timeout=request_timeout))
        return answer.reason if isinstance(answer, Unknown) else ""

    with convert_etcd_errors(member, "defragmentation"):
        if compacted:
            maintenance_rpc.compact(client(), revision=compacted, timeout=timeout)
        before = rpc.member_status(client(), timeout=request_timeout).db_size
        with divert_clients(task, member, connect) if divert else nullcontext("") as not_diverted:
            start = time.monotonic()
            maintenance_rpc.defragment(client(), timeout=timeout)
            problem = poll_until_ok(try_read, settings.etcd_health_timeout, POLL_SECONDS)
            seconds = time.monotonic() - start
        _persist_database(task, member)
        if problem:
            message = "the member does not answer after its defragmentation"
            remedy = "see its log; no other member was defragmented after it"
            raise StepFailed(message, host=member.name, found=problem, remedy=remedy)
        after = rpc.member_status(client(), timeout=request_timeout).db_size
    return Result(task.host, changed=True, result=DefragmentResult(member.name, seconds, before, after, not_diverted))


def _persist_database(task: Task, member: MemberState) -> None:
    """Write the folder of a member's database to the disk, so that a power cut cannot bring back the replaced file.

    Before 3.5.37, 3.6.18 and 3.7.5, etcd renames the defragmented file without doing so (etcd#22998).
    """
    folder = posixpath.dirname(member.paths.database)
    script = f"{load_scripts('ssh/rename.sh')}\n{shell_call('persist', f'{folder}/')}"
    purpose = f"write {folder} to the disk after the defragmentation"
    run_script(task.host, task.nornir.config, script, deadline=member.maintenance_seconds, purpose=purpose)


def disarm_nospace(task: Task, member: Member, member_ids: Collection[int]) -> Result:
    """Disarm the alarm NOSPACE of these members."""
    client = etcd_client(task.host, task.nornir.config, member)
    with convert_etcd_errors(member, "disarming the alarm NOSPACE"):
        for member_id in member_ids:
            membership_rpc.disarm_alarm(
                client, member_id=member_id, kind="NOSPACE", timeout=member.settings.etcd_timeout
            )
    return Result(task.host, changed=True)
