"""Rehearses an upgrade: starts the new release on a copy of a running member's data, on the member's host.

The rehearsal succeeds when that etcd has applied all committed entries of the WAL.

A slow copy of a database that is in use is inconsistent: bbolt reuses a page two commits after it was freed, some 200
ms later. But bbolt does not reuse a page that a reader still needs. So during the copy, the controller keeps a snapshot
stream open without reading it to its end. The snapshot's meta pages point to the pages of that moment, and replace the
meta pages of the copy (Tx.WriteTo in go.etcd.io/bbolt). The snapshot is opened after the WAL was copied: see
rehearsal.sh.
"""

import re
import secrets
from collections.abc import Iterator
from contextlib import closing
from functools import partial
from typing import Any

from nornir.core.task import Result, Task

from nornir_etcd.apply.deployment.write import render_without_plan
from nornir_etcd.apply.task_host import member_state
from nornir_etcd.apply.temporary_etcd.supervise import supervision_script
from nornir_etcd.deployment.modes import deploy_mode_of
from nornir_etcd.deployment.runtimes.identity import IDENTITY
from nornir_etcd.etcd.durations import seconds_to_read
from nornir_etcd.etcd.log import exit_reason, quoted_message
from nornir_etcd.etcd.urls import METRICS_PORT
from nornir_etcd.etcd.versions import parse_version, version_or_none
from nornir_etcd.etcd_client import rpc
from nornir_etcd.etcd_client.connection import LOOKAHEAD_BYTES
from nornir_etcd.etcd_client.route import etcd_client
from nornir_etcd.exceptions import StepFailed, argument
from nornir_etcd.model.cluster import Cluster
from nornir_etcd.model.definition import image_of
from nornir_etcd.model.member_state import MemberState
from nornir_etcd.model.observation import ClusterObservation
from nornir_etcd.model.paths import REHEARSAL_PREFIX
from nornir_etcd.model.state import cluster_state
from nornir_etcd.plan.data.leftovers import room_remedy
from nornir_etcd.plan.upgrade.rehearsal import flags_for_copy
from nornir_etcd.ssh.deadline import ProgressDeadline
from nornir_etcd.ssh.result import CompletedScript, last_lines
from nornir_etcd.ssh.run import DeferredInput, run_script
from nornir_etcd.util.shell_scripts import load_scripts

META_PAGES_BYTES = 128 * 1024
"""Size of the two meta pages at the start of a bbolt database, at the largest page size."""
SMALL_SNAPSHOT_BYTES = 2 * LOOKAHEAD_BYTES
"""The size up to which a snapshot is sent to the host as a whole.

gRPC may buffer all of such a snapshot. That ends the stream, which then no longer protects the pages during a copy.
"""
MIN_BYTES_PER_SECOND = 2 * 1024 * 1024
"""The slowest copy speed for which the snapshot stays open. Meanwhile, the member cannot reuse freed pages."""
MAX_ATTEMPTS = 2
"""Maximum attempts of a rehearsal, each on a new copy.

A copy may miss a file that etcd has just created or removed. A release that cannot use the data fails on every copy.
"""
# These are the exit codes of rehearsal.sh, whose header explains them.
EXIT_ETCD_EXITED = 3
EXIT_STUCK = 4
EXIT_BAD_COPY = 5
EXIT_NO_SPACE = 6
PROMPT = "the log is copied"
"""The line that rehearsal.sh prints to ask the controller for the snapshot."""
UNCLEAR_CAUSE = "its current release could not be tried for comparison, so the cause may be the new release or the data"
_RUNTIME_ERRORS = r"^(?:ctr: |docker: |Error: no etcd |Failed to start transient )|^\w+: .*: (?:command )?not found$"
"""The pattern of errors from the runtime or the shell, which show that etcd was never started."""


def rehearse_upgrade(
    task: Task,
    cluster: Cluster,
    observation: ClusterObservation | None = None,
    *,
    planned: str | None = None,
    dry_run: bool | None = None,
) -> Result:
    """Start the expected release on a copy of the member's data. The running member only has to serve a snapshot.

    Args:
        task: the Nornir task.
        cluster: the host's cluster.
        observation: known state of the hosts and members; read again if not given.
        planned: the member's new manifest. If None, it is rendered now.
        dry_run: overrides Nornir's setting.

    Raises:
        StepFailed: the release does not start on the copy, or the host cannot try it.
        EtcdError: the member does not send a snapshot.
        RemoteError: the host could not be read.
    """
    if task.is_dry_run(dry_run):
        return Result(task.host)
    member = cluster_state(cluster, observation).member(task.host.name) if observation else member_state(task, cluster)
    planned = planned or render_without_plan(task, member, cluster, observation, None)
    for _ in range(MAX_ATTEMPTS):
        tried = _try_on_copy(task, member, member.settings.etcd_image, planned)
        if tried.exit_status not in {EXIT_ETCD_EXITED, EXIT_BAD_COPY}:
            break
    if not tried.exit_status:
        return Result(task.host)
    if not _has_etcd_failed(tried):
        raise _not_rehearsed_error(member, tried)
    raise StepFailed(
        f"etcd {member.settings.etcd_version} does not start on a copy of this member's data",
        host=member.name,
        found=_failure_cause(tried),
        remedy=f"the member was not changed; {_diagnose_failure(task, member, tried)}",
    )


def _diagnose_failure(task: Task, member: MemberState, tried: CompletedScript) -> str:
    """Try the member's current release on a copy too, and return the remedy for a failed rehearsal.

    The new release is only at fault if the current release does start.
    """
    definition = member.active_definition or ""
    image = image_of(definition)
    is_other_image = image != member.settings.etcd_image
    if is_other_image and version_or_none(image.rpartition(":")[2]):
        tried = _try_on_copy(task, member, image, definition)
    elif is_other_image:
        return UNCLEAR_CAUSE
    if not tried.exit_status:
        return "look this up in etcd's issues, and choose another release"
    if not _has_etcd_failed(tried):
        return UNCLEAR_CAUSE
    cause = "its current release does not start on a copy either, so the cause is its data or its host"
    if tried.exit_status == EXIT_STUCK:
        return f"{cause}: on a slow host, raise etcd_start_timeout"
    return f"{cause}: try again, and if it fails again, save a backup and do not restart the member until you know why"


def _try_on_copy(task: Task, member: MemberState, image: str, definition: str) -> CompletedScript:
    settings = member.settings
    database = member.database_bytes
    deadline = ProgressDeadline(settings.etcd_snapshot_timeout + settings.etcd_start_timeout)
    timeout = deadline.seconds + database / MIN_BYTES_PER_SECOND + seconds_to_read(database)
    client = etcd_client(task.host, task.nornir.config, member)
    script = _rehearsal_script(member, image, definition, database)
    with closing(rpc.snapshot(client, timeout=timeout)) as chunks:  # The snapshot only begins at the first read.
        reply = DeferredInput(f"{PROMPT}\n".encode(), partial(_snapshot_reply, chunks))
        tried = run_script(
            task.host,
            task.nornir.config,
            script,
            deadline=deadline,
            reply=reply,
            check=False,
            purpose="rehearse the upgrade",
        )
        if tried.exit_status in {EXIT_ETCD_EXITED, EXIT_STUCK}:
            _require_open_stream(chunks)
    return tried


def _snapshot_reply(chunks: Iterator[Any]) -> bytes:
    head, size = _read_snapshot_head(chunks)
    return f"{len(head)} {size}\n".encode() + head


def _require_open_stream(chunks: Iterator[Any]) -> None:
    """Raise an error if the snapshot stream has broken off, in which case the copy may be inconsistent.

    To find that out, this reads more of the stream than gRPC buffers.
    """
    length = 0
    for chunk in chunks:
        length += len(chunk.blob)
        if length > SMALL_SNAPSHOT_BYTES:
            return


def _read_snapshot_head(chunks: Iterator[Any]) -> tuple[bytes, int]:
    """Read the first pages of a snapshot, or all of a small snapshot. Return them with the size of the database."""
    blobs = []
    length = 0
    for chunk in chunks:
        blobs.append(chunk.blob)
        length += len(chunk.blob)
        size = length + chunk.remaining_bytes
        if length >= (META_PAGES_BYTES if size > SMALL_SNAPSHOT_BYTES else size):
            return b"".join(blobs), size
    return b"".join(blobs), length


def _rehearsal_script(member: MemberState, image: str, definition: str, size: int) -> str:
    settings = member.settings
    paths = member.paths
    token = secrets.token_hex(4)
    runtime = deploy_mode_of(settings).runtime
    name = f"rehearsal-{token}"
    copy = f"{paths.data}/{REHEARSAL_PREFIX}{token}"
    flags = flags_for_copy(definition, parse_version(image.rpartition(":")[2]), copy)
    rehearsal = load_scripts(
        "ssh/failing.sh",
        *IDENTITY,
        "apply/upgrade/rehearsal.sh",
        work="rehearsal",
        member=paths.guard,
        wal=member.flag("wal-dir") or f"{paths.guard}/wal",
        copies=f"{paths.data}/{REHEARSAL_PREFIX}",
        copy=copy,
        prompt=PROMPT,
        size=size,
        reserve=settings.etcd_free_data_bytes,
        start=runtime.run(image, name, [copy], "etcd", *flags, isolated=True),
        port=METRICS_PORT,
        seconds=settings.etcd_start_timeout + seconds_to_read(size),
    )
    return f"{supervision_script(copy, runtime.kill(name))}\n{rehearsal}"


def _log_lines(tried: CompletedScript) -> list[str]:
    lines = tried.stdout.decode(errors="replace").splitlines()
    return [line for line in lines if line not in {"", PROMPT}]


def _runtime_error(tried: CompletedScript) -> str:
    return next((quoted_message(line) for line in _log_lines(tried) if re.search(_RUNTIME_ERRORS, line)), "")


def _has_etcd_failed(tried: CompletedScript) -> bool:
    """Return whether etcd itself failed: it was started on the copy, but exited or did not apply the WAL in time."""
    return tried.exit_status in {EXIT_ETCD_EXITED, EXIT_STUCK} and not _runtime_error(tried)


def _failure_cause(tried: CompletedScript) -> str:
    """Return why a rehearsal has failed, in etcd's own words if it has exited."""
    if error := _runtime_error(tried):
        return error
    if tried.exit_status != EXIT_ETCD_EXITED:
        return last_lines(tried.stderr).removeprefix("rehearsal: ") or "the script was killed"
    log = _log_lines(tried)
    return exit_reason(log) or (quoted_message(log[-1]) if log else "it exited without output")


def _not_rehearsed_error(member: MemberState, tried: CompletedScript) -> StepFailed:
    """Return the error for a rehearsal that could not be carried out, and so shows nothing about the release."""
    advice = {EXIT_BAD_COPY: "try again", EXIT_NO_SPACE: "make room"}.get(tried.exit_status, "correct that")
    remedy = f"{advice}, or pass {argument('skip_rehearsal', '=True')} to upgrade without a rehearsal"
    if tried.exit_status == EXIT_NO_SPACE:
        remedy = room_remedy(member, remedy)
    problem = f"etcd {member.settings.etcd_version} was not rehearsed: {_failure_cause(tried)}"
    return StepFailed(problem, host=member.name, remedy=remedy)
