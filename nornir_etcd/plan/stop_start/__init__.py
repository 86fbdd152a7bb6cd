"""Builds the scripts that stop a member for work on its data, and start it again unchanged.

The scripts edit none of the member's files, so they also work if nornir-etcd cannot edit its definition. For example, a
static Pod is stopped by moving its manifest out of the kubelet's folder, and started by moving it back.

Begin with the interface in `base.py`. `static_pod.py` implements it for the kubelet, and `service.py` for systemd.
"""

from nornir_etcd.model.member_state import MemberState
from nornir_etcd.plan.stop_start.base import StopStart
from nornir_etcd.plan.stop_start.service import ServiceStopStart
from nornir_etcd.plan.stop_start.static_pod import PodStopStart


def stop_start_for(member: MemberState) -> StopStart:
    """Return the builder of a member's stop and start scripts. Its deploy mode must have `can_start`."""
    return PodStopStart() if member.deploy_mode.is_run_by_kubelet else ServiceStopStart()
