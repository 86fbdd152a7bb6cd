"""Copies etcd's programs from the host of one service to that of another, which then needs no registry."""

import tempfile
from collections.abc import Iterable
from dataclasses import replace
from pathlib import Path

from nornir.core.inventory import Host
from nornir.core.task import Result, Task

from nornir_etcd.apply.deployment.await_member import pull_image
from nornir_etcd.exceptions import StepFailed
from nornir_etcd.model.cluster import Cluster
from nornir_etcd.plan.data.prerequisites import Program
from nornir_etcd.ssh.download import read_file

MAX_PROGRAM_BYTES = 256 * 2**20
"""The size above which a file is not downloaded. etcd's programs have about a tenth of it."""


def copy_programs(task: Task, cluster: Cluster, origin: Host, programs: Iterable[Program]) -> Result:
    """Install the `programs` of the host `origin` as a release on the task's host. The controller never runs them.

    Returns:
        The result of `pull_image`.

    Raises:
        StepFailed: a program is too large, or has changed since it was found.
        ImageError: the copy of etcd does not run on the task's host.
        RemoteError: a host could not be read or changed.
    """
    with tempfile.TemporaryDirectory(prefix="nornir-etcd-programs-") as folder:
        for program in programs:
            size = min(program.size, MAX_PROGRAM_BYTES)
            content = read_file(origin, task.nornir.config, program.path, size, purpose="copy etcd's programs")
            if len(content) != program.size:
                problem = f"{program.path} could not be copied from {origin.name}"
                remedy = "set etcd_programs to a directory or an archive with the programs of this release"
                raise StepFailed(problem, host=task.host.name, remedy=remedy)
            Path(folder, program.name).write_bytes(content)
        member = cluster.member(task.host.name)
        member = replace(member, settings=member.settings.model_copy(update={"etcd_programs": folder}))
        return pull_image(task, replace(cluster, members=(member,)))
