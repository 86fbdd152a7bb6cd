"""Finds the tool that defragments the data of a stopped member."""

from nornir.core.task import Task

from nornir_etcd.deployment.runtimes.identity import IDENTITY
from nornir_etcd.etcd.versions import parse_version
from nornir_etcd.model.rows import ScriptRows
from nornir_etcd.model.state import ClusterState
from nornir_etcd.plan.stop_start import stop_start_for
from nornir_etcd.plan.stop_start.base import tools_of
from nornir_etcd.ssh.run import run_script
from nornir_etcd.unknown import Maybe, Unknown, read_or_unknown
from nornir_etcd.util.shell_scripts import load_scripts

CONTAINER_SECONDS = 90.0
"""The time allowed for starting two containers, in addition to `etcd_host_timeout`."""


def find_tool(task: Task, state: ClusterState) -> Maybe[ScriptRows]:
    """Inspect the member's database on the host, and look for the defragmentation tool of its release."""
    member = state.member(task.host.name)
    if member.status is None:
        return Unknown("it does not answer")
    release = parse_version(member.status.version)
    values = {"database": member.paths.database, "release": release, "tools": " ".join(tools_of(release))}
    functions = load_scripts(*IDENTITY, "plan/stop_start/read.sh", **values)
    script = "\n".join([functions, stop_start_for(member).reading(member, release), "read_member"])
    purpose = "find etcd's tool for defragmenting"
    deadline = member.settings.etcd_host_timeout + CONTAINER_SECONDS
    done = read_or_unknown(
        lambda: run_script(task.host, task.nornir.config, script, deadline=deadline, purpose=purpose)
    )
    return done if isinstance(done, Unknown) else ScriptRows.parse(done.stdout.decode(errors="replace"))
