"""Reads whether a host can take a snapshot, before the operator confirms a restore. It changes nothing."""

import re

from nornir.core.task import Task

from nornir_etcd.exceptions import RemoteError, one_line
from nornir_etcd.images.provide import platform_from_uname
from nornir_etcd.model.cluster import Cluster
from nornir_etcd.model.paths import RESTORED_INFIX, layout
from nornir_etcd.plan.data.restoration import RestoreTarget
from nornir_etcd.ssh.frames import FIND_DECOMPRESSOR
from nornir_etcd.ssh.run import run_script
from nornir_etcd.ssh.upload import UPLOAD_FOLDER, upload_path
from nornir_etcd.unknown import Maybe, Unknown
from nornir_etcd.util.shell_scripts import load_scripts

_ANSWER = (
    rb"(?P<machine>\w{1,40}) (?P<free>\d{1,18}) (?P<uploaded>\d{1,18}) (?P<abandoned>\d{1,18})"
    rb" (?P<upload_device>\d+) (?P<data_device>\d+)\n(?P<decompressor>[a-z]+)\n"
)


def read_restore_target(task: Task, cluster: Cluster, sha256: str) -> Maybe[RestoreTarget]:
    """Return what matters for sending the snapshot with this SHA-256 to the task's host."""
    settings = cluster.member(task.host.name).settings
    paths = layout(settings)
    values = {"part": upload_path(sha256), "data": paths.data, "restored": f"{paths.guard}{RESTORED_INFIX}"}
    script = f"{load_scripts('observe/restore_target.sh', **values)}\n{FIND_DECOMPRESSOR}"
    purpose = "read the free space"
    try:
        answer = run_script(task.host, task.nornir.config, script, deadline=settings.etcd_host_timeout, purpose=purpose)
    except RemoteError as error:
        return Unknown(one_line(error))
    fields = re.fullmatch(_ANSWER, answer.stdout)
    if fields is None:
        return Unknown("unexpected output of df, du or stat")
    return RestoreTarget(
        platform=platform_from_uname(fields["machine"].decode()),
        has_zstd=fields["decompressor"] == b"zstd",
        upload_folder=UPLOAD_FOLDER,
        free=int(fields["free"]) * 1024,
        uploaded=int(fields["uploaded"]),
        abandoned=int(fields["abandoned"]) * 1024,
        is_on_data_disk=fields["upload_device"] == fields["data_device"],
    )
