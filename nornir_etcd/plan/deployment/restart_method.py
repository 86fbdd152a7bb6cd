"""Chooses the quickest safe method to restart a static Pod with another manifest.

A kubelet that finds a changed manifest stops the old Pod, and looks at the new one again only 10 to 15 s later
(backOffPeriod in pkg/kubelet/pod_workers.go). It starts the Pod at once if the old one was gone before. But meanwhile
it deletes the old Pod's mirror, and its whole loop waits for that: see `plan.apiserver.reliance`.
"""

from collections.abc import Collection
from itertools import pairwise
from typing import Literal

from nornir_etcd.model.member_state import MemberState
from nornir_etcd.model.observation import ApiServerState
from nornir_etcd.model.state import ClusterState
from nornir_etcd.plan.actions import Action
from nornir_etcd.plan.apiserver.reliance import apiserver_on, apiservers_failing_without, endpoint_lists
from nornir_etcd.plan.step import Step
from nornir_etcd.unknown import Unknown

RestartMethod = Literal["take-out", "end-apiserver", "replace"]
"""A method of restarting a static Pod.

- take-out: move the manifest out of the kubelet's folder until the old Pod has gone.
- end-apiserver: end the host's API server, and then replace the manifest.
- replace: just replace the manifest.
"""
BACK_OFF_RESET_SECONDS = 600
"""Seconds after which a kubelet forgets that it has restarted a container."""


def restart_method(member: MemberState, state: ClusterState) -> RestartMethod:
    """Return how to restart a member. If something is not known, its manifest is only replaced."""
    is_serving = member.name in state.healthy - state.restarting
    if not member.deploy_mode.is_run_by_kubelet or not member.has_definition or not is_serving:
        return "replace"
    failing = apiservers_failing_without(state, {member.name})
    if member.name in failing:
        return "replace" if _is_backed_off(member) else "end-apiserver"
    # The kubelet may use an API server on any host.
    if failing or len(state.healthy) == 1 or not member.settings.etcd_restart_pause_ms:
        return "replace"
    if not _can_be_renamed(member):
        return "replace"
    healthy_peers = state.healthy - {member.name}
    used = [set(endpoints.hosts_by_url.values()) for endpoints in endpoint_lists(state).get(member.name, ())]
    has_other_endpoints = any(used) and all(names & healthy_peers for names in used if names)
    return "take-out" if has_other_endpoints or apiserver_on(member) is None else "replace"


def _can_be_renamed(member: MemberState) -> bool:
    """Whether the manifest can be swapped by renames. A symlink would be lost, and `mv` copies across file systems."""
    volumes = member.host_details.volumes
    folders = (member.paths.manifests, member.paths.staging)
    mounts = set() if isinstance(volumes, Unknown) else {volumes[path].mount for path in folders if path in volumes}
    return member.host.files[member.paths.definition].kind != "link" and len(mounts) <= 1


def _is_backed_off(member: MemberState) -> bool:
    """Whether the kubelet has recently restarted the host's API server twice.

    Stopping the API server normally shortens etcd's restart. But the kubelet doubles its back-off before each further
    start (measured: 18, 36 and 51 s), which then cancels that saving.
    """
    apiserver = member.host.apiserver
    if (
        not isinstance(apiserver, ApiServerState)
        or isinstance(apiserver.containers, Unknown)
        or not apiserver.container
    ):
        return False
    times = [member.host.clock, *(container.created_ns / 1e9 for container in apiserver.containers[:2])]
    return apiserver.container.attempt > 1 and all(
        later - start < BACK_OFF_RESET_SECONDS for later, start in pairwise(times)
    )


def put_back_steps(state: ClusterState, scope: Collection[str]) -> tuple[Step, ...]:
    """Return the steps that put back manifests which a restart left moved out, for example after a power failure."""
    return tuple(
        Step(
            member.name,
            Action.PUT_MANIFEST_BACK,
            f"a restart was interrupted, and left the manifest at {member.paths.taken_out}",
        )
        for member in state.on(scope)
        if member.is_taken_out
    )
