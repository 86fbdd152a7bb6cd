"""Checks whether the kubelet and the container runtime would start a member's static Pod again."""

from __future__ import annotations

import posixpath
from typing import TYPE_CHECKING

from nornir_etcd.deployment.files.pod import find_container, mappings_in, parse_pod
from nornir_etcd.model.definition import image_of
from nornir_etcd.model.fault import Fault
from nornir_etcd.unknown import Maybe, Unknown

if TYPE_CHECKING:
    from collections.abc import Iterator

    from nornir_etcd.model.member_state import MemberState
    from nornir_etcd.plan.start.next_start import NextStart


def differences(start: NextStart) -> Iterator[str]:
    """Yield a difference if the manifest's image name now refers to another image than the running container's."""
    member = start.member
    image = image_of(start.definition)
    ids = _image_ids(member, image)
    digests = member.host_details.digests
    aliases = () if isinstance(digests, Unknown) else [both for both in digests.values() if both & ids]
    running = member.host.container
    if ids and running is not None and running.image_id.rpartition("@")[2] not in ids.union(*aliases):
        yield f"{image} is not the image that runs"


def faults(start: NextStart) -> Iterator[Maybe[Fault]]:
    """Yield why the kubelet would not start the Pod. A trial start bypasses the kubelet, so it cannot show this."""
    member = start.member
    image = image_of(start.definition)
    if not image:  # The manifest is invalid, which another rule reports.
        return
    for volume in mappings_in(parse_pod(start.definition)["spec"], "volumes"):
        source = volume["hostPath"] if isinstance(volume.get("hostPath"), dict) else {}
        path = posixpath.normpath(str(source.get("path")))
        if source.get("type") in ("Directory", "File") and start.last.lacks(path):
            yield Fault(f"{path} is missing, which the Pod mounts", "put it back")
    if start.planned:  # Preflight has checked the host, and an earlier step pulls the image.
        return
    manifests = member.host_details.manifests
    if not isinstance(manifests, Unknown) and manifests.etcd:
        problem = f"{member.paths.manifests} holds another Pod or container named etcd: {', '.join(manifests.etcd)}"
        yield Fault(problem, "find out which file the running etcd comes from, and move the others out")
    if isinstance(member.host.images, Unknown):
        yield member.host.images
    # A reference by digest is not checked, because a runtime may list such an image without its name.
    elif "@" not in image and not _image_ids(member, image):
        yield Fault(f"the host no longer has the image {image}", "pull it there, or run `nornir-etcd images load`")
    yield from _ignored_edit_faults(start)


def kubelet_faults(member: MemberState) -> Iterator[Maybe[Fault]]:
    """Yield why moving the manifest out of the kubelet's folder and back would not stop and start the member."""
    kubelets = member.host_details.kubelets
    if isinstance(kubelets, Unknown):
        yield Fault(f"it is not known whether a kubelet runs: {kubelets.reason}", "look at it on the host")
    elif not kubelets:
        yield Fault("no kubelet runs", "run `systemctl start kubelet` on the host")
    elif all(kubelet.verdict != "same" for kubelet in kubelets):
        problem = f"no kubelet is known to run static Pods from {member.paths.manifests}"
        yield Fault(problem, "see staticPodPath in its configuration")
    if member.host.is_idle:
        yield Fault("its etcd does not run in a container of the kubelet", "let the kubelet run it")


def pull_policy_fault(member: MemberState) -> Fault | None:
    """Return a fault if the kubelet pulls the image at every start, because the registry may be down then."""
    manifest = member.definition or ""
    image = image_of(manifest)
    if not image:
        return None
    is_latest = "@" not in image and (image.endswith(":latest") or ":" not in image.rpartition("/")[2])
    if find_container(parse_pod(manifest), "etcd").get("imagePullPolicy", "Always" if is_latest else "") != "Always":
        return None
    problem = f"the kubelet pulls {image} at every start, and the registry may not answer"
    return Fault(problem, f"set imagePullPolicy: IfNotPresent in {member.paths.definition}, on one host at a time")


def _image_ids(member: MemberState, name: str) -> set[str]:
    """Return the image IDs for a name. A runtime completes a short name, and Docker shortens a complete one."""
    images = {} if isinstance(member.host.images, Unknown) else member.host.images
    return {image_id for tag, image_id in images.items() if f"/{tag}".endswith(f"/{name}") or name.endswith(f"/{tag}")}


def _ignored_edit_faults(start: NextStart) -> Iterator[Fault]:
    """Yield a fault if the kubelet is overdue in applying an edited manifest: it may not start that Pod at all."""
    if not start.changed_sources or start.member.is_restarting or not start.running_flags or "$(" in start.definition:
        return
    if differing := [flag for flag in start.flags if start.changes_flag(flag)]:
        problem = f"--{differing[0]} in {start.member.paths.definition} is not what etcd runs with"
        yield Fault(problem, "`journalctl --unit=kubelet` shows why on the host")
