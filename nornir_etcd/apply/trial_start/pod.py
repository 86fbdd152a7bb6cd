"""Builds the part of a trial start's script that runs a static Pod's container without the kubelet."""

from nornir_etcd.deployment.files.invocation import Invocation
from nornir_etcd.deployment.files.pod import find_container, parse_pod, user_of
from nornir_etcd.deployment.runtimes import runtime
from nornir_etcd.deployment.runtimes.base import TrialContainer
from nornir_etcd.model.definition import image_of
from nornir_etcd.plan.start.next_start import NextStart
from nornir_etcd.unknown import Unknown
from nornir_etcd.util.shell_scripts import load_scripts

SCRATCH = "/trial"


def pod_script(start: NextStart, trial: Invocation, name: str, folder: str) -> str:
    """Return the variables and functions that trial.sh needs for a static Pod.

    Raises:
        ValueError: the manifest cannot be read, or a variable cannot be passed on; the message has one line.
    """
    if any("\n" in variable for variable in trial.variables):
        raise ValueError("a variable of the Pod has a line break")
    manifest = parse_pod(start.definition)
    user = user_of(manifest["spec"], find_container(manifest, "etcd"))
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
    )
    return load_scripts(
        "apply/trial_start/pod.sh",
        folder=folder,
        environment="".join(f"{variable}\n" for variable in trial.variables),
        config=trial.config,
        sweep=host_runtime.sweep_trials(),
        start=f'{host_runtime.run_trial(trial_container)}\necho "trial: exit status $?"',
    )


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
