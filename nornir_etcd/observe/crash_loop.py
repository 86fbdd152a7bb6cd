"""Finds members that may have been observed between a restart and their next crash.

Only the log of an etcd that has exited shows why it crashes. For a moment after each restart, a member with damaged
data looks like one that is about to answer, and a plan would wait for it instead of replacing it.
"""

from nornir_etcd.model.member_state import MemberState
from nornir_etcd.unknown import Unknown

CRASH_SECONDS = 1.0
"""The pause before such a member is observed again. It is shorter than the delay before the next restart."""


def may_be_between_crashes(member: MemberState) -> bool:
    """Return whether a member has just been restarted, and has neither answered nor exited again."""
    container = member.host.container
    if container is None or not isinstance(member.endpoint.status, Unknown):
        return False
    if container.running or container.is_starting:
        return member.has_just_crashed
    return member.endpoint.client_port is True  # It ran just before or after its host was read.
