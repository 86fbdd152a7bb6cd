"""Stops a member for work on its data, and starts it again as it was. No file of it is edited.

There is one module for each thing that starts etcd, whatever the form of its files: the kubelet, and systemd.
"""

from nornir_etcd.model.member_state import MemberState
from nornir_etcd.plan.stop_start.base import Offline
from nornir_etcd.plan.stop_start.service import OfflineService
from nornir_etcd.plan.stop_start.static_pod import OfflinePod


def offline_of(member: MemberState) -> Offline:
    """Return how a member is stopped and started again. Its form must have `can_start`."""
    return OfflinePod() if member.form.is_watched else OfflineService()
