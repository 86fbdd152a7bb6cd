"""Stops a static Pod by taking its manifest out, and starts it by putting that back."""

from __future__ import annotations

import secrets
from typing import TYPE_CHECKING

from nornir_etcd.forms import form_of
from nornir_etcd.model.definition import command_flags, image_of
from nornir_etcd.model.fault import Fault
from nornir_etcd.offline.base import Offline, StartReading, tools_of
from nornir_etcd.ssh.script import load_scripts
from nornir_etcd.texts.pod import container, pod
from nornir_etcd.unknown import Unknown

if TYPE_CHECKING:
    from nornir_etcd.etcd.versions import Version
    from nornir_etcd.model.member_state import MemberState

SEE_KUBELET = "`journalctl --unit=kubelet` shows why on the host"


class OfflinePod(Offline):
    """A static Pod. Its tool is that of the image that runs."""

    def reading(self, member: MemberState, release: Version) -> str:  # noqa: ARG002 - as in Offline
        """Return the functions that look into the container's image."""
        image = member.host.container.image_id if member.host.container else ""
        name = f"etcd-PROGRAM-{secrets.token_hex(4)}"
        ask = member.form.runtime.run(image, name, (), "PROGRAM", "version", isolated=True)
        return load_scripts("offline/static_pod.sh", ask=ask, image=image)

    def start_fault(self, member: MemberState, reading: StartReading | None) -> Fault | None:
        """Return that the kubelet would not start it, or not as it runs now."""
        path = member.paths.definition
        if member.definition is None:
            return Fault(f"its manifest is not at {path}", "put it there, or correct etcd_manifest_path")
        try:
            fault = _kubelet_fault(member) or _image_fault(member, member.definition)
            return fault or (_flag_fault(member, member.definition, reading) if reading else None)
        except ValueError as error:
            return Fault(f"{path}: {error}", "correct it")

    def tool_fault(self, member: MemberState, release: Version) -> Fault:
        """The runtime's own client runs the image, because crictl cannot."""
        tools = " or ".join(tools_of(release))
        image = image_of(member.definition or "")
        client = member.form.runtime.run("", "", (), "").split()[0]
        remedy = f"make sure that `{client} run` works on the host; if the image has no such program, upgrade etcd"
        return Fault(f"no {tools} of {release} could be run from {image}", remedy)

    def can_get_tool(self, member: MemberState) -> bool:  # noqa: ARG002
        """Only its image has them."""
        return False

    def tool(self, member: MemberState, reading: StartReading, name: str, folder: str, *arguments: str) -> str:
        """Return the command for a program of the image."""
        words = (reading.first("tool"), *arguments)
        return member.form.runtime.run(reading.first("image"), name, [folder], *words, isolated=True)

    def stop(self, member: MemberState) -> str:
        """Return the script that takes the manifest out, and waits until the kubelet has forgotten the Pod."""
        settings = member.settings
        return load_scripts(
            "offline/end_watches.sh",
            "offline/take_out.sh",
            manifest=member.paths.definition,
            out=member.paths.taken_out,
            port=member.client_port,
            pause=f"{settings.etcd_restart_pause_ms / 1000:g}",
            await_stop=form_of(settings).runtime.await_stop(settings.etcd_start_timeout),
        )

    def start(self, member: MemberState) -> str:
        """Return the script that puts the manifest back."""
        paths = member.paths
        aside = f"{paths.staging}/etcd.yaml.next"
        return load_scripts("offline/put_back.sh", manifest=paths.definition, out=paths.taken_out, next=aside)


def _kubelet_fault(member: MemberState) -> Fault | None:
    """Return that no kubelet is known to run the member from its manifest."""
    details = member.host_details
    folder = member.paths.manifests
    if isinstance(details.kubelets, Unknown):
        return Fault(f"it is not known whether a kubelet runs: {details.kubelets.reason}", "look at it on the host")
    if not details.kubelets:
        return Fault("no kubelet runs", "run `systemctl start kubelet` on the host")
    if all(kubelet.verdict != "same" for kubelet in details.kubelets):
        return Fault(f"no kubelet is known to run static Pods from {folder}", "see staticPodPath in its configuration")
    if not isinstance(details.manifests, Unknown) and details.manifests.etcd:
        fault = f"{folder} holds another Pod or container named etcd: {', '.join(details.manifests.etcd)}"
        return Fault(fault, "find out which file the running etcd comes from, and move the others out")
    if member.host.is_idle:
        return Fault("its etcd does not run in a container of the kubelet", "let the kubelet run it")
    return None


def _image_fault(member: MemberState, manifest: str) -> Fault | None:
    """Return that the kubelet would need a registry, or start another image than the one that runs."""
    images = member.host.images
    running = member.host.container
    image = image_of(manifest)
    if isinstance(images, Unknown) or running is None:
        return Fault("its containers and images are not known", "make sure that the runtime answers on the host")
    name, _, digest = image.partition("@")
    is_latest = not digest and (name.endswith(":latest") or ":" not in name.rpartition("/")[2])
    if container(pod(manifest), "etcd").get("imagePullPolicy", "Always" if is_latest else "") == "Always":
        fault = f"the kubelet pulls {image} at every start, and the registry may not answer"
        return Fault(fault, f"set imagePullPolicy: IfNotPresent in {member.paths.definition}, on one host at a time")
    if digest:  # a runtime may list such an image without a name; the search for the tool shows whether it is there
        return None
    # A runtime completes a short name, and Docker shortens a complete one.
    ids = {image_id for tag, image_id in images.items() if f"/{tag}".endswith(f"/{name}") or name.endswith(f"/{tag}")}
    if not ids:
        return Fault(f"the host no longer has the image {image}", "pull it there, or run `nornir-etcd images load`")
    digests = member.host_details.digests
    known = () if isinstance(digests, Unknown) else [both for both in digests.values() if both & ids]
    if running.image_id.rpartition("@")[2] not in ids.union(*known):
        remedy = "put that image back under this name, or correct the manifest"
        return Fault(f"{image} is not the image that runs", remedy)
    return None


def _flag_fault(member: MemberState, manifest: str, reading: StartReading) -> Fault | None:
    """Return that the manifest was edited, and the kubelet has not started what it says."""
    if not member.is_older_than_definition:
        return None
    if member.hidden_by:
        fault = f"{member.paths.definition} was changed after etcd started, and {member.hidden_by}"
        return Fault(fault, "if you want that change, restart its Pod, on one host at a time")
    words = reading.all("word")
    flags = command_flags(manifest)
    running = dict(word[2:].partition("=")[::2] for word in words if word.startswith("--"))
    differing = flags.keys() ^ running.keys()
    for name in flags.keys() & running.keys():
        is_same = flags[name] == running[name] or (not running[name] and flags[name] in words)
        if not is_same and "$(" not in flags[name]:  # the kubelet puts variables in
            differing.add(name)
    if not differing:
        return None
    return Fault(f"--{min(differing)} in {member.paths.definition} is not what etcd runs with", SEE_KUBELET)
