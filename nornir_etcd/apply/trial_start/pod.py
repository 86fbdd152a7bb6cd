"""Builds the part of a trial start's script that runs a static Pod's container without the kubelet."""

import posixpath
from collections.abc import Iterator
from typing import Any

from nornir_etcd.apply.trial_start.alone import is_log_file
from nornir_etcd.deployment.files.invocation import Invocation
from nornir_etcd.deployment.files.pod import (
    find_container,
    innermost_mount,
    mappings_in,
    parse_pod,
    to_host_path,
    user_of,
)
from nornir_etcd.deployment.runtimes import runtime
from nornir_etcd.deployment.runtimes.base import TrialContainer
from nornir_etcd.model.definition import image_of
from nornir_etcd.plan.start.next_start import NextStart
from nornir_etcd.unknown import Unknown
from nornir_etcd.util.shell_scripts import load_scripts, shell_call

SCRATCH = "/trial"


def pod_script(start: NextStart, trial: Invocation, name: str, folder: str) -> str:
    """Return the variables and functions that trial.sh needs for a static Pod.

    Raises:
        ValueError: the manifest cannot be read, or a variable cannot be passed on; the message has one line.
    """
    if any("\n" in variable for variable in trial.variables):
        raise ValueError("a variable of the Pod has a line break")
    manifest = parse_pod(start.definition)
    container = find_container(manifest, "etcd")
    user = user_of(manifest["spec"], container)
    context = container.get("securityContext")
    host_runtime = runtime(start.member.settings.container_runtime)
    trial_container = TrialContainer(
        image=_full_image_name(start),
        name=name,
        words=trial.words,
        environment_file=f"{folder}/environment",
        directory=trial.directory,
        user=start.last.rows.first("ids") if start.last.rows.first("ids").startswith(f"{user}:") else str(user),
        scratch=SCRATCH,
        mounts=_mounts(start) | {f"{SCRATCH}/config": f"{folder}/config"},
        is_read_only=isinstance(context, dict) and context.get("readOnlyRootFilesystem") is True,
    )
    return load_scripts(
        "ssh/labels.sh",
        "apply/trial_start/pod.sh",
        folder=folder,
        environment="".join(f"{variable}\n" for variable in trial.variables),
        config=trial.config,
        probe="\n".join(_log_probes(start, container, user)),
        sweep=host_runtime.sweep_trials(),
        start=f'{host_runtime.run_trial(trial_container)}\necho "trial: exit status $?"',
    )


def private_logs(start: NextStart) -> list[str]:
    """Return a Pod's log files outside all volumes. They are the container's own, so a trial may open them."""
    files = _log_files(start) if start.member.deploy_mode.is_run_by_kubelet else {}
    return [output for output, path in files.items() if innermost_mount(start.mounts, path) is None]


def _log_files(start: NextStart) -> dict[str, str]:
    """Return the path of each file in --log-outputs. With rotation, etcd starts even if it cannot open its file."""
    if isinstance(start.invocation, Unknown) or start.flags.get("enable-log-rotation", "false") != "false":
        return {}
    outputs = [output for output in start.flags.get("log-outputs", "").split(",") if is_log_file(output)]
    return {output: posixpath.join("/", start.invocation.directory, output) for output in outputs}


def _log_probes(start: NextStart, container: dict[str, Any], user: int) -> Iterator[str]:
    """Yield the checks of the log files in volumes, which a trial must not write to."""
    read_only = [
        str(mount.get("mountPath")) for mount in mappings_in(container, "volumeMounts") if mount.get("readOnly")
    ]
    for path in _log_files(start).values():
        mount = innermost_mount(start.mounts, path)
        if mount and mount.path in map(posixpath.normpath, read_only):
            yield shell_call("would_fail", f"its log {path} is in a read-only volume")
        elif mount and mount.host_path:
            # A step or the kubelet may still create the folder of the volume.
            check = shell_call("can_log", to_host_path(start.mounts, path), str(user))
            yield f"{shell_call('test ! -e', mount.host_path)} || {check}"


def _full_image_name(start: NextStart) -> str:
    """Return the image's fully qualified name as the runtime lists it, because ctr does not accept short names."""
    image = image_of(start.definition)
    listed = () if isinstance(start.member.host.images, Unknown) else start.member.host.images
    return min((tag for tag in listed if f"/{tag}".endswith(f"/{image}")), key=len, default=image)


def _mounts(start: NextStart) -> dict[str, str]:
    """Return the trial's mounts, as host paths by container path.

    The data volume is only mounted if it holds a file that etcd needs to start.
    """
    data = start.member.paths.data
    mounts = {}
    for path, host_path in sorted(start.mounts):
        has_data = f"{host_path}/".startswith(f"{data}/") or path == start.flags.get("wal-dir")
        is_needed = any(f"{file.path}/".startswith(f"{host_path}/") for file in start.files)
        if host_path and not start.last.lacks(host_path) and (is_needed or not has_data):
            mounts[path] = host_path
    return mounts
