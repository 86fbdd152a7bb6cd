"""Reads which of etcd's programs a host can run, and how large its data is, before a restore or recovery."""

import re
import secrets
from collections.abc import Iterator, Sequence
from contextlib import suppress

from nornir.core.task import Task

from nornir_etcd.deployment.files.service import docker_image, docker_options, executable_path, release_of
from nornir_etcd.deployment.runtimes import Runtime, runtime
from nornir_etcd.deployment.runtimes.identity import IDENTITY
from nornir_etcd.deployment.runtimes.systemd import RELEASES_FOLDER
from nornir_etcd.etcd.versions import parse_version, version_or_none
from nornir_etcd.model.member_state import MemberState
from nornir_etcd.model.rows import ScriptRows
from nornir_etcd.model.state import ClusterState
from nornir_etcd.observe.offline_tool import CONTAINER_SECONDS
from nornir_etcd.plan.data.prerequisites import HostPrerequisites, Program
from nornir_etcd.plan.stop_start.base import tools_of
from nornir_etcd.ssh.run import run_script
from nornir_etcd.unknown import Maybe, Unknown, read_or_unknown
from nornir_etcd.util.shell_scripts import load_scripts, shell_call

_PROGRAM = r"(etcd|etcdutl|etcdctl) (\S+) ([0-9]{1,10}) (.+)"
_SIZE = r"([0-9]{1,15}) ?(.*)"


def read_prerequisites(task: Task, state: ClusterState, *, is_used_after_stop: bool) -> Maybe[HostPrerequisites]:
    """Read the task's host, and run `version` of each program that it has.

    Args:
        task: the Nornir task.
        state: the cluster's state.
        is_used_after_stop: whether the programs must be found again once the member has stopped. A program that only
            the running process leads to does not count then.
    """
    member = state.member(task.host.name)
    functions = load_scripts(*IDENTITY, "observe/prerequisites.sh", member=member.paths.guard, releases=RELEASES_FOLDER)
    script = "\n".join((functions, *_program_calls(member, is_used_after_stop=is_used_after_stop), "show_data"))
    deadline = member.settings.etcd_host_timeout + CONTAINER_SECONDS
    done = read_or_unknown(
        lambda: run_script(task.host, task.nornir.config, script, deadline=deadline, purpose="find etcd's programs")
    )
    return done if isinstance(done, Unknown) else parse_prerequisites(done.stdout.decode(errors="replace"))


def _program_calls(member: MemberState, *, is_used_after_stop: bool) -> Iterator[str]:
    """Yield the lines of the script that look for programs: on the host for a service, or else in its image."""
    definition = member.last_definition or ""
    release = parse_version(member.settings.etcd_version)
    images = member.host.images
    # An image is only tried if the host has it, because Docker would pull it.
    if not member.deploy_mode.uses_host_binaries:
        if not isinstance(images, Unknown) and member.settings.etcd_image in images:
            yield _image_calls(member.deploy_mode.runtime, member.settings.etcd_image, tools_of(release))
        return
    on_host = [shell_call("show_host_programs", _started_binary(definition))]
    if not is_used_after_stop:
        on_host.append(shell_call("show_running_programs", member.deploy_mode.unit))
    image = docker_image(definition)
    if not image or release_of(definition) != str(release):
        yield from on_host
        return
    has_image = f"{shell_call('docker', 'image', 'inspect', image)} >/dev/null 2>&1"
    yield f"if {has_image} && {{ {_image_calls(runtime('docker'), image, tools_of(release))}; }}; then"
    yield shell_call("echo", f"image {image}")
    yield shell_call("echo", f"program etcd {release} 0 etcd")
    yield from ("else", *on_host, "fi")


def _image_calls(host_runtime: Runtime, image: str, tools: Sequence[str]) -> str:
    """Return the command that tries the tools of an image until one of them runs."""
    commands = (host_runtime.run(image, f"etcd-version-{secrets.token_hex(4)}", (), tool, "version") for tool in tools)
    return " || ".join(shell_call("show_image_program", *call) for call in zip(tools, commands, strict=True))


def _started_binary(definition: str) -> str:
    """Return the path of the etcd binary that a unit starts; empty if the unit does not show one."""
    with suppress(ValueError):
        if release_of(definition) and not docker_options(definition):
            return executable_path(definition)
    return ""


def parse_prerequisites(text: str) -> HostPrerequisites:
    """Parse the output of prerequisites.sh. Lines of another format are skipped."""
    rows = ScriptRows.parse(text)
    programs = []
    for row in rows.all("program"):
        fields = re.fullmatch(_PROGRAM, row)
        if fields and (release := version_or_none(fields[2])):
            programs.append(Program(fields[1], release, path=fields[4], size=int(fields[3])))
    return HostPrerequisites(
        machine=rows.first("machine"),
        programs=tuple(programs),
        docker_image=rows.first("image"),
        failure=rows.first("failure"),
        data_bytes=_sizes(rows, "data").get("", 0),
        database_bytes=_sizes(rows, "database").get("", 0),
        copies=_sizes(rows, "copy"),
        fixed_by=rows.first("fixed"),
    )


def _sizes(rows: ScriptRows, kind: str) -> dict[str, int]:
    """Return the bytes in the lines of one kind, by the name that follows the number."""
    matches = (re.fullmatch(_SIZE, row) for row in rows.all(kind))
    return {fields[2]: int(fields[1]) * 1024 for fields in matches if fields}
