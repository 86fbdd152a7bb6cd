"""Reads the files with an API server's keys, and adds the keys of a backup while a restore has stopped it."""

from collections.abc import Collection, Mapping

from nornir.core.task import Result, Task

from nornir_etcd.apply.task_host import write_to_host
from nornir_etcd.exceptions import StepFailed
from nornir_etcd.model.cluster import Cluster
from nornir_etcd.model.key_files import KeyFiles, SavedKeys
from nornir_etcd.model.paths import KEY_MODE, layout
from nornir_etcd.plan.data.key_additions import KeyAdditions, edited_files
from nornir_etcd.ssh.push import RewriteFile, WriteFile
from nornir_etcd.ssh.read_files import read_files
from nornir_etcd.util.shell_scripts import shell_call


def read_key_files(task: Task, cluster: Cluster) -> KeyFiles:
    """Read the manifest of the host's API server, even if a restore has stopped it, and the files with its keys.

    Raises:
        StepFailed: there is no manifest, or its flags cannot be read.
        RemoteError: the host could not be read.
    """
    paths = layout(cluster.member(task.host.name).settings)
    manifests = read_contents(task, cluster, (paths.apiserver_manifest, paths.apiserver_stopped))
    try:
        manifest = manifests.get(paths.apiserver_manifest) or manifests.get(paths.apiserver_stopped, b"")
        files = KeyFiles(paths, manifest.decode())
        key_paths = [path for path in (files.config_path, *files.server.token_key_files) if path]
    except ValueError as error:
        raise StepFailed("the API server's manifest cannot be read", host=task.host.name, found=str(error)) from error
    return KeyFiles(paths, files.manifest, read_contents(task, cluster, key_paths))


def read_contents(task: Task, cluster: Cluster, paths: Collection[str]) -> dict[str, bytes]:
    """Return the content of those of these files that exist on the task's host, by path."""
    timeout = cluster.member(task.host.name).settings.etcd_host_timeout
    files = read_files(task.host, task.nornir.config, tuple(paths), timeout)
    return {path: content for path, (_, content) in files.items()}


def add_keys(task: Task, cluster: Cluster, additions: KeyAdditions, saved: SavedKeys) -> Result:
    """Add keys to the files of the host's stopped API server: all of them or none. Keys that it has are skipped.

    Returns:
        changed if a key was missing. The diff names the files, and never has their content.

    Raises:
        StepFailed: a file cannot be edited.
        RemoteError: the host could not be read or changed.
    """
    files = read_key_files(task, cluster)
    try:
        edited = edited_files(files, additions, saved)
    except ValueError as error:
        problem = f"keys cannot be added to {additions.config_path}"
        raise StepFailed(problem, host=task.host.name, found=str(error), remedy="run the same command again") from None
    if edited:
        write_to_host(task, _file_items(files, edited))
    return Result(task.host, changed=bool(edited), diff="".join(f"~ {path}\n" for path in edited))


def check_script(files: KeyFiles, additions: KeyAdditions, saved: SavedKeys) -> str:
    """Return the script for `unwritable_refusals` that checks the files which `add_keys` would write."""
    edited = edited_files(files, additions, saved)
    return "\n".join(shell_call("can_write", path, str(len(content))) for path, content in edited.items())


def _file_items(files: KeyFiles, edited: Mapping[str, bytes]) -> list[RewriteFile | WriteFile]:
    """Return the items that write these files. Each keeps its mode, owner and links; a new one is the API server's."""
    existing = {*files.contents, files.paths.apiserver_stopped}
    owner = str(files.server.user or "")
    return [
        RewriteFile(path, content, KEY_MODE) if path in existing else WriteFile(path, content, KEY_MODE, owner=owner)
        for path, content in edited.items()
    ]
