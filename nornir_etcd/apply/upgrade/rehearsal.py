"""Starts a release on a copy of a running member's data, on its host, until it has applied the committed entries.

A slow copy of a database that is in use is torn: bbolt writes to a page again two commits after it was freed, some
200 ms later. It does not while a reader still needs the page. So during the copy, the controller keeps a snapshot open
without reading it to its end. The snapshot's first pages point to the pages of that moment, and replace those of the
copy (Tx.WriteTo in go.etcd.io/bbolt). The snapshot is opened after the log was copied: see upgrade.sh.
"""

import re
import secrets
from collections.abc import Iterator
from contextlib import closing
from functools import partial
from typing import Any

from nornir.core.task import Result, Task

from nornir_etcd.deployment.modes import form_of
from nornir_etcd.deployment.runtimes.identity import IDENTITY
from nornir_etcd.etcd.log import exit_reason, quoted_message
from nornir_etcd.etcd.urls import METRICS_PORT
from nornir_etcd.etcd.versions import parse_version, version_or_none
from nornir_etcd.etcd_client.connection import LOOKAHEAD
from nornir_etcd.etcd_client.route import etcd_client
from nornir_etcd.exceptions import StepFailed, argument
from nornir_etcd.model.cluster import Cluster
from nornir_etcd.model.definition import image_of
from nornir_etcd.model.member_state import MemberState
from nornir_etcd.model.observation import ClusterObservation
from nornir_etcd.model.paths import REHEARSAL
from nornir_etcd.model.state import cluster_state
from nornir_etcd.plan.data.leftovers import room_remedy
from nornir_etcd.plan.upgrade.rehearsal import flags_for_copy
from nornir_etcd.ssh.result import Completed, last_lines
from nornir_etcd.ssh.run import Reply, run_script
from nornir_etcd.util.shell_scripts import load_scripts

HEAD = 128 * 1024
"""Bytes of the two meta pages of a database, with the largest pages."""
SMALL = 2 * LOOKAHEAD
"""gRPC receives a smaller snapshot before it is read, which ends it. So such a one is used as a whole."""
SLOWEST = 2 * 1024 * 1024
"""Bytes a second that a copy takes at least."""
ATTEMPTS = 2
"""A copy may miss a file that etcd has just created or removed. A release that fails on the data fails on each copy."""
# Exit codes of upgrade.sh.
EXITED = 3
STUCK = 4
BAD_COPY = 5
NO_SPACE = 6
PROMPT = "the log is copied"
"""With this line, upgrade.sh asks for the snapshot."""
UNCLEAR = "its current release could not be tried for comparison, so the cause may be the new release or the data"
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
        tried = _try_on_copy(task, member, member.settings.etcd_image, planned)
        if tried.exit_status not in {EXITED, BAD_COPY}:
            break
    if not tried.exit_status:
        return Result(task.host)
    if not _has_etcd_failed(tried):
        raise _not_rehearsed(member, tried)
    raise StepFailed(
        f"etcd {member.settings.etcd_version} does not start on a copy of this member's data",
        host=member.name,
        found=_cause(tried),
        remedy=f"the member was not changed; {_failure_remedy(task, member, tried)}",
    )


def _failure_remedy(task: Task, member: MemberState, tried: Completed) -> str:
    """Return the remedy after a release has failed. It is only at fault if the one that runs starts on a copy."""
    present = member.present or ""
    image = image_of(present)
    is_other = image != member.settings.etcd_image
    if is_other and version_or_none(image.rpartition(":")[2]):
        tried = _try_on_copy(task, member, image, present)
    elif is_other:
        return UNCLEAR
    if not tried.exit_status:
        return "look this up in etcd's issues, and choose another release"
    if not _has_etcd_failed(tried):
        return UNCLEAR
    cause = "its current release does not start on a copy either, so the cause is its data or its host"
    if tried.exit_status == STUCK:
        return f"{cause}: on a slow host, raise etcd_start_timeout"
    return f"{cause}: try again, and if it fails again, save a backup and do not restart the member until you know why"


def _try_on_copy(task: Task, member: MemberState, image: str, definition: str) -> Completed:
    from nornir_etcd.etcd_client import rpc  # noqa: PLC0415 - gRPC costs 0.1 s of CPU, and many runs do not need it

    settings = member.settings
    database = member.status.db_size if member.status else 0
    deadline = settings.etcd_snapshot_timeout + database / SLOWEST + settings.etcd_start_timeout
    client = etcd_client(task.host, task.nornir.config, member)
    script = _script(member, image, definition, database)
    with closing(rpc.snapshot(client, timeout=deadline)) as chunks:  # it begins with its first read
        reply = Reply(f"{PROMPT}\n".encode(), partial(_snapshot_reply, chunks))
        tried = run_script(
            task.host,
            task.nornir.config,
            script,
            deadline=deadline,
            reply=reply,
            check=False,
            purpose="rehearse the upgrade",
        )
        if tried.exit_status in {EXITED, STUCK}:
            _require_open(chunks)
    return tried


def _snapshot_reply(chunks: Iterator[Any]) -> bytes:
    head, size = _beginning(chunks)
    return f"{len(head)} {size}\n".encode() + head


def _require_open(chunks: Iterator[Any]) -> None:
    """Read more of a snapshot than gRPC holds. This raises an error if it broke off, so that the copy may be torn."""
    length = 0
    for chunk in chunks:
        length += len(chunk.blob)
        if length > SMALL:
            return


def _beginning(chunks: Iterator[Any]) -> tuple[bytes, int]:
    """Return the first pages of a snapshot, or all of a small one, and the size of its database."""
    blobs = []
    length = 0
    for chunk in chunks:
        blobs.append(chunk.blob)
        length += len(chunk.blob)
        size = length + chunk.remaining_bytes
        if length >= (HEAD if size > SMALL else size):
            return b"".join(blobs), size
    return b"".join(blobs), length


def _script(member: MemberState, image: str, definition: str, size: int) -> str:
    settings = member.settings
    paths = member.paths
    token = secrets.token_hex(4)
    runtime = form_of(settings).runtime
    name = f"rehearsal-{token}"
    copy = f"{paths.data}/{REHEARSAL}{token}"
    flags = flags_for_copy(definition, parse_version(image.rpartition(":")[2]), copy)
    return load_scripts(
        "ssh/failing.sh",
        "ssh/finally.sh",
        *IDENTITY,
        "apply/upgrade/rehearsal.sh",
        work="rehearsal",
        member=paths.guard,
        wal=member.flag("wal-dir") or f"{paths.guard}/wal",
        copies=f"{paths.data}/{REHEARSAL}",
        copy=copy,
        prompt=PROMPT,
        size=size,
        reserve=settings.etcd_free_data_bytes,
        start=runtime.run(image, name, [copy], "etcd", *flags, isolated=True),
        clean=load_scripts("apply/temporary_etcd/clean.sh", copy=copy, kill=runtime.kill(name)),
        port=METRICS_PORT,
        seconds=settings.etcd_start_timeout,
    )


def _log(tried: Completed) -> list[str]:
    lines = tried.stdout.decode(errors="replace").splitlines()
    return [line for line in lines if line.strip(".") and line != PROMPT]


def _runtime_error(tried: Completed) -> str:
    return next((quoted_message(line) for line in _log(tried) if re.search(_OF_THE_RUNTIME, line)), "")


def _has_etcd_failed(tried: Completed) -> bool:
    """Whether etcd was started on a copy, and did not apply its entries."""
    return tried.exit_status in {EXITED, STUCK} and not _runtime_error(tried)


def _cause(tried: Completed) -> str:
    """Return why a rehearsal has failed, in etcd's own words if it has exited."""
    if error := _runtime_error(tried):
        return error
    if tried.exit_status != EXITED:
        return last_lines(tried.stderr).removeprefix("rehearsal: ") or "the script was killed"
    log = _log(tried)
    return exit_reason(log) or (quoted_message(log[-1]) if log else "it exited without output")


def _not_rehearsed(member: MemberState, tried: Completed) -> StepFailed:
    """Return the error of a rehearsal that shows nothing about the release."""
    first = {BAD_COPY: "try again", NO_SPACE: "make room"}.get(tried.exit_status, "correct that")
    remedy = f"{first}, or pass {argument('skip_rehearsal', '=True')} to upgrade without a rehearsal"
    if tried.exit_status == NO_SPACE:
        remedy = room_remedy(member, remedy)
    problem = f"etcd {member.settings.etcd_version} was not rehearsed: {_cause(tried)}"
    return StepFailed(problem, host=member.name, remedy=remedy)
