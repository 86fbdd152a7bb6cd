"""Removes a member's files from its host after the member has left the cluster.

The scripts check each file before they change it, and print what they do. A new run can continue after an interrupted
one.
"""

import posixpath
import time
from collections.abc import Sequence
from shlex import quote
from typing import NamedTuple

from nornir.core.task import Result, Task

from nornir_etcd.apply.deployment.await_member import await_stop, stop_remedy
from nornir_etcd.apply.deployment.move import stop_other_mode
from nornir_etcd.apply.task_host import PUSH_DEADLINE_SECONDS, control_member, member_state, write_to_host
from nornir_etcd.deployment.modes import ChangeableMode
from nornir_etcd.etcd.durations import seconds_to_read
from nornir_etcd.exceptions import StepFailed
from nornir_etcd.model.cluster import Cluster, Member
from nornir_etcd.model.member_state import MemberState
from nornir_etcd.model.observation import ApiServerState, ClusterObservation
from nornir_etcd.model.paths import CA, CERTIFICATE, KEY, MANIFEST_MODE, PURGED_INFIX, REMOVED_INFIX, Layout
from nornir_etcd.observe.database_sizes import read_database_sizes
from nornir_etcd.plan.apiserver.reliance import etcd_files_in_use
from nornir_etcd.plan.certificates.installed import has_certificate_in_advance
from nornir_etcd.plan.deployment.other_tools import unneeded_pki_files
from nornir_etcd.ssh.push import RunScript, WriteFile
from nornir_etcd.ssh.result import last_lines, script_error
from nornir_etcd.ssh.run import run_script
from nornir_etcd.unknown import Unknown
from nornir_etcd.util.shell_scripts import PLACING, load_scripts, shell_call

PURGE_DEADLINE_SECONDS = 120.0
"""Time limit for deleting a member's data, in addition to the time for the size of its database."""
UNUSED_SCRIPTS = ("plan/stop_start/database.sh", "apply/data/unused.sh")
"""The scripts that define `require_unused`, which comes before every rename of a member's data."""
_EXIT_TIMEOUT = 1
CERTIFICATE_FILE_NAMES = (CERTIFICATE, KEY, CA)
"""The names of the certificate, key and CA files in etcd's certificate folder."""


class ClearOptions(NamedTuple):
    """The files and data to remove from the host of a member that has left the cluster.

    Args:
        certificates: etcd's certificate files, by name in its folder.
        purge: delete the data instead of renaming it, if it is identified.
        identified: whether the data is known to be a member's. Data from an interrupted purge always is.
        stamp: a time (20260102T030405Z) for the new name of the data.
        kept: files of another tool to move to a folder that only root may enter.
        client_files: the certificate and key that were placed for an API server that the host does not run.
        formers: the paths of former manifests and units whose dated copies to remove, because the cluster ends.
    """

    certificates: tuple[str, ...]
    purge: bool
    identified: bool
    stamp: str
    kept: tuple[str, ...] = ()
    client_files: tuple[str, ...] = ()
    formers: tuple[str, ...] = ()


def clear_member(  # noqa: PLR0913 - the arguments of every task, and three keywords
    task: Task,
    cluster: Cluster,
    observation: ClusterObservation | None = None,
    *,
    certificates: bool = False,
    purge: bool = False,
    dry_run: bool | None = None,
) -> Result:
    """Stop the host's etcd, remove its files and rename its data directory, after the member has left the cluster.

    Removes the manifest first, so that the kubelet stops the Pod. Changes nothing else until no etcd runs and none can
    start. If it is interrupted, run the same task again to continue.

    The data directory is renamed to `DATA.removed-20260102T030405Z`. If it is a link or a mount point, its folder
    `member` is renamed instead. An empty directory is removed. Other files in it stay.

    If another tool built the cluster, the manifest is kept as `etcd.yaml.former`, and keys with their certificates in
    `FOLDER.removed-20260102T030405Z`, which only root may enter.

    This task does not check whether the member has left the member list.

    Args:
        task: the Nornir task.
        cluster: the host's cluster.
        observation: known state of the hosts; read again if not given.
        certificates: also remove etcd's certificate, key and CA from etcd's folder, and the Ansible role's links to
            them; in another tool's cluster, move them. The cluster's CA stays, as do files that an API server on
            the host uses.
        purge: delete the data instead, if the observation has identified it as a member's. This applies to `member` and
            nothing else in the directory. Other data is renamed.
        dry_run: overrides Nornir's setting.

    Returns:
        changed if there was something to remove; the diff names each removed path, and the new path of the data.

    Raises:
        StepFailed: it is unknown which files the host's API server uses, the container did not stop in time, or the
            runtime does not answer. The data is then unchanged.
        RemoteError: the host could not be read, or a path could not be removed; the error names it.
    """
    member = member_state(task, cluster, observation)
    is_dry_run = task.is_dry_run(dry_run)
    paths = member.paths
    deploy_mode = member.deploy_mode
    clearance = ClearOptions(
        certificates=_removable_files(member) if certificates and not paths.foreign else (),
        purge=purge,
        identified=member.has_data,
        stamp=time.strftime("%Y%m%dT%H%M%SZ", time.gmtime()),
        kept=unneeded_pki_files(member) if certificates and paths.foreign else (),
        client_files=_unused_client_files(member, cluster) if certificates else (),
        formers=(paths.former, paths.other.former, paths.stopped) if cluster.is_retiring and not paths.foreign else (),
    )
    if not is_dry_run:
        if paths.foreign and member.definition is not None:
            write_to_host(
                task, [WriteFile(paths.former, member.definition.encode(), MANIFEST_MODE), _copy_manifest_script(paths)]
            )
        elif paths.foreign and member.is_stopped:
            write_to_host(task, [_copy_manifest_script(paths)])
        stop_other_mode(task, member)
        if isinstance(deploy_mode, ChangeableMode) and (stop := deploy_mode.stop()):
            control_member(task, member, stop, "remove etcd from the host")
    diff = _run_removal(
        task, stop_script(paths, dry_run=is_dry_run, is_retired=cluster.is_retiring), PUSH_DEADLINE_SECONDS
    )
    if not is_dry_run:
        _require_stop(task, member)
    stopped = member.deploy_mode.runtime.await_stop(0)
    deadline = PURGE_DEADLINE_SECONDS
    if purge and not is_dry_run:
        deadline += seconds_to_read(sum(read_database_sizes(task, member)))
    script = clear_script(paths, clearance, member.possible_definitions, stopped=stopped, dry_run=is_dry_run)
    diff += _run_removal(task, script, deadline)
    return Result(task.host, changed=bool(diff), diff=diff)


def _copy_manifest_script(paths: Layout) -> RunScript:
    """Return the script that copies the manifest with its owner and mode, or as a symlink, for a later rejoin."""
    functions = load_scripts(*PLACING, work="clear")
    copies = (
        f"[ ! -e {quote(path)} ] && [ ! -L {quote(path)} ] || {shell_call('duplicate', path, paths.cleared)}"
        for path in (paths.stopped, paths.definition)
    )
    return RunScript("\n".join((functions, *copies)))


def _removable_files(member: MemberState) -> tuple[str, ...]:
    """Return the names of etcd's certificate files that no API server on the host uses.

    Raises:
        StepFailed: it is unknown which files the API server uses.
    """
    apiserver = member.host.apiserver
    paths = member.paths
    manifest = apiserver.manifest if isinstance(apiserver, ApiServerState) else apiserver
    if apiserver is not None and (manifest is None or isinstance(manifest, Unknown)):
        raise StepFailed(
            "nothing was removed, because it is unknown which of etcd's certificate files the host's API server uses",
            host=member.name,
            found=manifest.reason if manifest else f"it runs, but has no manifest at {paths.apiserver_manifest}",
            remedy="set etcd_apiserver_manifest, or keep the certificates",
        )
    return tuple(name for name in CERTIFICATE_FILE_NAMES if name not in etcd_files_in_use(member))


def _unused_client_files(member: MemberState, cluster: Cluster) -> tuple[str, ...]:
    """Return the files that `deploy` has placed for an API server, in advance or in a cluster that ends."""
    paths = member.paths
    is_ours = not paths.foreign and (has_certificate_in_advance(member) or cluster.is_retiring)
    if not is_ours or member.host.apiserver is not None:
        return ()
    return paths.apiserver_key, paths.apiserver_certificate


def _run_removal(task: Task, script: str, deadline: float) -> str:
    purpose = "remove etcd from the host"
    completed = run_script(task.host, task.nornir.config, script, deadline=deadline, purpose=purpose)
    return completed.stdout.decode(errors="replace")


def _require_stop(task: Task, member: Member) -> None:
    """Wait until no etcd runs and none can start.

    Raises:
        StepFailed: etcd did not stop in time, or the runtime does not answer.
    """
    waited = await_stop(task, member)
    seconds = member.settings.etcd_start_timeout
    if waited.exit_status == _EXIT_TIMEOUT:
        raise StepFailed(
            f"etcd did not stop within {seconds} s, so its data was not touched",
            host=member.name,
            found=last_lines(waited.stderr),
            remedy=stop_remedy(member),
        )
    if error := script_error(waited, member.name, "stop etcd"):
        runtime = member.settings.container_runtime if member.deploy_mode.is_run_by_kubelet else "systemd"
        raise StepFailed(
            "it is unknown whether etcd runs, so its data was not touched",
            host=member.name,
            found=f"{runtime} does not answer: {last_lines(waited.stderr) or error.found}",
            remedy="start the runtime and run again",
        )


def stop_script(paths: Layout, *, dry_run: bool, is_retired: bool = False) -> str:
    """Return the script that removes the manifests, so that the kubelet stops the Pod.

    Args:
        paths: file paths on the host.
        dry_run: only report.
        is_retired: whether the cluster ends, so that the definition of a stopped member is never put back.
    """
    removed = [paths.definition] if paths.foreign else [paths.definition, paths.former]
    if paths.deploy_mode.is_run_by_kubelet:  # An unfinished restart would put this manifest back.
        removed.insert(0, paths.taken_out)
    if is_retired:
        removed += [paths.stopped] if paths.foreign else [paths.stopped, paths.other.stopped]
    return "\n".join([_script_functions(dry_run=dry_run), *(shell_call("remove", path) for path in removed)])


def clear_script(
    paths: Layout, clearance: ClearOptions, definitions: Sequence[str], *, stopped: str, dry_run: bool
) -> str:
    """Return the script that removes certificate files and renames or deletes the data of a stopped member.

    It does nothing if one of `definitions` exists, a process has the data open, or `stopped` fails. It prints each
    removed path after `- `, and the new path of its content after `+ `.

    Args:
        paths: file paths on the host.
        clearance: what to remove.
        definitions: the paths of the manifests and units that could start etcd on the data.
        stopped: a script that exits with 0 if no etcd runs.
        dry_run: only report, whether etcd runs or not.
    """
    certificates = clearance.certificates
    stamp = clearance.stamp
    deletes = clearance.purge and clearance.identified
    lines = [_script_functions(dry_run=dry_run, purge=deletes)]
    if not dry_run:
        lines.append(shell_call("refuse_running", paths.data, stopped, *definitions))
    links = {path: target for path, target in paths.links.items() if posixpath.basename(target) in certificates}
    lines += [shell_call("remove_link", path, target) for path, target in links.items()]
    lines += [shell_call("remove_file", paths.etcd, name) for name in certificates]
    lines += [shell_call("remove", path) for path in clearance.client_files]
    lines += [shell_call("remove_dated", path) for path in clearance.formers]
    if set(certificates) == set(CERTIFICATE_FILE_NAMES):
        lines.append(shell_call("remove_folder", paths.etcd))
    if clearance.kept:
        lines.append(shell_call("keep_files", f"{paths.etcd}{REMOVED_INFIX}{stamp}", *clearance.kept))
    if clearance.purge:  # Also delete what an interrupted purge has left.
        lines.append(shell_call("remove_purged", f"{paths.guard}{PURGED_INFIX}"))
    suffix = f"{PURGED_INFIX if deletes else REMOVED_INFIX}{stamp}"
    return "\n".join((*lines, shell_call("clear_data", paths.data, suffix, *sorted(paths.certificates_in_data))))


def _script_functions(*, dry_run: bool, purge: bool = False) -> str:
    switches = {"dry": "yes" if dry_run else "", "purge": "yes" if purge else ""}
    return load_scripts(*PLACING, *UNUSED_SCRIPTS, "apply/members/clear.sh", work="clear", **switches)
