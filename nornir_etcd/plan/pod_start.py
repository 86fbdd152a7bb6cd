"""Decides whether the kubelet and the container runtime can start a member's Pod."""

import re
import shlex
from collections.abc import Iterator, Sequence

from nornir_etcd.model.fault import Fault
from nornir_etcd.model.machine import FSTAB, Boot, RuntimeStart
from nornir_etcd.model.member_state import MemberState
from nornir_etcd.plan.mounts import is_masked, starts_at_boot, unit_name
from nornir_etcd.unknown import Maybe, Unknown

CORRECT_IT = "correct that on the host"


def pod_faults(member: MemberState, boot: Boot) -> Iterator[Maybe[Fault | None]]:
    """Yield why a member's Pod would not start after the kubelet and the runtime have read their files again."""
    if boot.runtime and boot.runtime.problem:
        yield Fault(boot.runtime.problem, CORRECT_IT)
    yield _kubelet_fault(member, boot)
    yield _swap_fault(boot)
    if boot.kubelet and boot.kubelet.has_failed:  # The containers keep running after the kubelet has failed.
        yield Fault(
            "the kubelet has failed", f"read `{member.deploy_mode.start_log}` on the host, and correct what it shows"
        )
    if boot.runtime and boot.runtime.sandbox_image:
        yield _image_fault(member, boot.runtime, [boot.runtime.sandbox_image])


def _kubelet_fault(member: MemberState, boot: Boot) -> Fault | None:
    if boot.kubelet is None:
        return None
    if boot.kubelet.problem:
        return Fault(boot.kubelet.problem, CORRECT_IT)
    config = boot.kubelet.config
    # The kubelets' static Pod folders were read from their configuration files, as a restarted kubelet would read them.
    kubelets = member.host_details.kubelets
    if isinstance(kubelets, Unknown) or len(kubelets) != 1 or kubelets[0].source != config:
        return None
    if kubelets[0].verdict in {"same", "unreadable"} or kubelets[0].path == member.paths.definition:
        return None
    folder = member.paths.manifests
    return Fault(f"with {config}, the kubelet runs no static Pods from {folder}", f"set staticPodPath: {folder} there")


def _swap_fault(boot: Boot) -> Maybe[Fault | None]:
    """Return a fault if swap would be on after a reboot. The kubelet then exits, unless failSwapOn is false."""
    kubelet = boot.kubelet
    if kubelet is None or kubelet.accepts_swap:
        return None
    swap = next(_swap_at_boot(boot), None)
    if swap is None:
        if boot.disks.swaps:  # Swap was switched on by hand, or by a service that does so at every boot.
            return Unknown(f"swap is on ({boot.disks.swaps[0]}), and the kubelet does not start if it returns at boot")
        return None
    if kubelet.accepts_swap is None:
        return Unknown(f"{swap.problem}, and the kubelet's failSwapOn could not be read")
    accept = f"set failSwapOn: false in {kubelet.config}" if kubelet.config else "pass --fail-swap-on=false to it"
    return Fault(f"{swap.problem}, and the kubelet does not start with swap", f"{swap.remedy}, or {accept}")


def _swap_at_boot(boot: Boot) -> Iterator[Fault]:
    disks = boot.disks
    has_target = not is_masked("swap.target", disks)
    for entry in disks.fstab:
        is_automatic = has_target and entry.type == "swap" and "noauto" not in entry.options
        if is_automatic and not is_masked(unit_name(entry.source, "swap"), disks):
            yield Fault(f"{FSTAB} switches on the swap {entry.source} at boot", "comment out that line")
    for unit in disks.units.values():
        is_wanted = has_target or set(unit.wanted_by) - {"swap.target"}
        if unit.name.endswith(".swap") and is_wanted and starts_at_boot(unit, boot):
            command = shlex.join(["systemctl", "disable" if unit.state == "enabled" else "mask", unit.name])
            yield Fault(f"{unit.name} switches on swap at boot", f"run `{command}` on the host")


def sandbox_fault(member: MemberState) -> Maybe[Fault | None]:
    """Return a fault if the running containerd lacks the sandbox image for new Pods; None for other runtimes."""
    if not member.deploy_mode.is_run_by_kubelet:
        return None
    boot = member.host.error or member.host.boot
    if isinstance(boot, Unknown):
        return boot
    if boot.runtime is None or not boot.runtime.sandbox_image:
        return None
    if boot.runtime.present_sandbox_images:
        return _image_fault(member, boot.runtime, boot.runtime.present_sandbox_images)
    fault = _image_fault(member, boot.runtime, [boot.runtime.sandbox_image])
    return fault and Unknown("it is not known which sandbox image the running containerd uses")


def _image_fault(member: MemberState, runtime: RuntimeStart, images: Sequence[str]) -> Maybe[Fault | None]:
    """Return a fault if a host has none of these sandbox images. Only a pull would show whether a registry has them."""
    tags = member.host.images
    if isinstance(tags, Unknown):
        return tags
    if any(_full_name(image) in tags or image.rpartition("@")[2] in runtime.digests for image in images):
        return None
    problem = f"containerd's sandbox image {images[0]} is not on the host, and no Pod starts unless it can be pulled"
    otherwise = f"if that fails, set another sandbox image in {runtime.config}, and restart containerd"
    return Fault(problem, f"run `crictl pull {shlex.quote(images[0])}` on the host; {otherwise}")


def _full_name(image: str) -> str:
    """Return the name under which containerd lists an image: with the default registry, namespace and tag."""
    if not re.match(r"(localhost|[^/.:]*[.:][^/]*)/", image):
        image = f"docker.io/{image}"
    image = re.sub(r"^docker\.io/(?=[^/]*$)", "docker.io/library/", image)
    return image if ":" in image.rpartition("/")[2] else f"{image}:latest"


def kubelet_error(member: MemberState) -> str:
    """Return the kubelet's recent error as a clause; empty if it has none, or only waits after a crash of etcd."""
    boot = member.host.boot
    error = "" if isinstance(boot, Unknown) or boot.kubelet is None else boot.kubelet.last_error
    return f"the kubelet reports: {error}" if error and "CrashLoopBackOff" not in error else ""


def stopped_runtime(member: MemberState) -> Fault | None:
    """Return a fault if the container runtime of a member's Pod neither answers nor has a process."""
    boot = member.host.boot
    if isinstance(boot, Unknown) or boot.runtime is None:
        return None
    if boot.runtime.is_running or not isinstance(member.host.containers, Unknown):
        return None
    name = member.deploy_mode.runtime.name
    remedy = f"run `systemctl start {name}` on the host; `journalctl --unit={name}` shows why it ended"
    if boot.runtime.problem:
        remedy = f"{CORRECT_IT}; then run `systemctl start {name}` there"
    return Fault(boot.runtime.problem, remedy).within(f"{name} is stopped")


def unstarted_pod(member: MemberState) -> Fault | None:
    """Return a fault if a member is down because of its kubelet or runtime, which nornir-etcd does not repair."""
    host = member.host
    boot = host.boot
    if isinstance(boot, Unknown) or boot.kubelet is None or not host.is_idle or not member.has_definition:
        return None
    error = kubelet_error(member)
    read_log = f"read `{member.deploy_mode.start_log}` on the host, and correct what it shows"
    if member.host_details.kubelets == ():
        fault = Fault(
            error, f"run `systemctl start kubelet` on the host; `{member.deploy_mode.start_log}` shows why it ended"
        )
        if boot.kubelet.problem:
            fault = Fault(boot.kubelet.problem, f"{CORRECT_IT}; then run `systemctl start kubelet` there")
        elif "swap on" in error:
            lasting = next(_swap_at_boot(boot), "find out what has switched it on")
            fault = Fault(error, f"run `swapoff -a` and `systemctl start kubelet` on the host; {lasting}")
        return fault.within("etcd does not run, because no kubelet runs")
    if not host.is_down_since_boot and "sandbox" not in error.lower():
        return None
    subject = "its Pod has not started since the host booted" if host.is_down_since_boot else "its Pod does not start"
    cause = _kubelet_fault(member, boot) or sandbox_fault(member)
    if isinstance(cause, Fault):
        remedy = f"{cause.remedy}; `{member.deploy_mode.start_log}` shows more"
        return Fault(error or cause.problem, remedy).within(subject)
    return Fault(error, read_log).within(subject)
