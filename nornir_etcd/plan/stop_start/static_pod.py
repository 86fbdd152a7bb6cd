"""Stops a static Pod by moving its manifest out of the kubelet's folder, and starts it by moving the manifest back."""

from __future__ import annotations

import secrets
from typing import TYPE_CHECKING

from nornir_etcd.deployment.modes import deploy_mode_of
from nornir_etcd.model.definition import image_of
from nornir_etcd.model.fault import Fault
from nornir_etcd.plan.stop_start.base import StopStart, tools_of
from nornir_etcd.util.shell_scripts import load_scripts

if TYPE_CHECKING:
    from nornir_etcd.etcd.versions import Version
    from nornir_etcd.model.member_state import MemberState
    from nornir_etcd.model.rows import ScriptRows


class PodStopStart(StopStart):
    """The stop and start scripts for a static Pod. etcd's tool comes from the Pod's image."""

    def reading(self, member: MemberState, release: Version) -> str:  # noqa: ARG002 - as in Offline
        """Return the shell functions that look for etcd's tool in the container's image."""
        image = member.host.container.image_id if member.host.container else ""
        name = f"etcd-PROGRAM-{secrets.token_hex(4)}"
        ask = member.deploy_mode.runtime.run(image, name, (), "PROGRAM", "version", isolated=True)
        return load_scripts("plan/stop_start/static_pod.sh", ask=ask, image=image)

    def tool_fault(self, member: MemberState, release: Version) -> Fault:
        """Return the fault for a missing tool. It names the runtime's own client, because crictl cannot run images."""
        tools = " or ".join(tools_of(release))
        image = image_of(member.definition or "")
        client = member.deploy_mode.runtime.run("", "", (), "").split()[0]
        remedy = f"make sure that `{client} run` works on the host; if the image has no such program, upgrade etcd"
        return Fault(f"no {tools} of {release} could be run from {image}", remedy)

    def can_get_tool(self, member: MemberState) -> bool:  # noqa: ARG002
        """Return False, because a static Pod only uses the tool in its image."""
        return False

    def tool(self, member: MemberState, reading: ScriptRows, name: str, folder: str, *arguments: str) -> str:
        """Return the command that runs etcd's tool from the image."""
        words = (reading.first("tool"), *arguments)
        return member.deploy_mode.runtime.run(reading.first("image"), name, [folder], *words, isolated=True)

    def stop(self, member: MemberState) -> str:
        """Return the script that takes the manifest out, and waits until the kubelet has forgotten the Pod."""
        settings = member.settings
        return load_scripts(
            "plan/stop_start/end_watches.sh",
            "plan/stop_start/take_out.sh",
            manifest=member.paths.definition,
            out=member.paths.taken_out,
            port=member.client_port,
            pause=f"{settings.etcd_restart_pause_ms / 1000:g}",
            await_stop=deploy_mode_of(settings).runtime.await_stop(settings.etcd_start_timeout),
        )

    def start(self, member: MemberState) -> str:
        """Return the script that puts the manifest back."""
        paths = member.paths
        aside = f"{paths.staging}/etcd.yaml.next"
        return load_scripts("plan/stop_start/put_back.sh", manifest=paths.definition, out=paths.taken_out, next=aside)

    def restart(self, member: MemberState) -> str:
        """Return the script that ends the container. Its Pod stays, so the kubelet restarts it by itself."""
        container = member.host.container
        return member.deploy_mode.runtime.kill(container.id, "SIGTERM") if container else ""
