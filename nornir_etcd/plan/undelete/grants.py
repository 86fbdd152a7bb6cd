"""Withholds deleted objects that grant access, unless a source shows that the accident has deleted them.

Access is revoked by deleting such an object. If one is missing after `undelete`, the report names it with its command,
and a client is denied. If one returns by mistake, nobody notices. So in doubt it stays deleted until it is named.
"""

from bisect import bisect_left
from collections.abc import Mapping, Sequence
from datetime import datetime

from nornir_etcd.model.objects import ObjectId
from nornir_etcd.plan.undelete.accident import SAME_COMMAND, DeletedObject, last_command_start, significant_deletions
from nornir_etcd.plan.undelete.request import ResolvedTarget

MAY_BE_REVOKED = "it grants access, and may have been revoked on purpose"
_RBAC_RESOURCES = frozenset({"roles", "clusterroles", "rolebindings", "clusterrolebindings"})


def grants_access(name: ObjectId) -> bool:
    """Return whether an object is a role, its binding, or a token of kubeadm. Other tokens stay invalid."""
    is_system_secret = (name.resource, name.namespace) == ("secrets", "kube-system")
    is_token = is_system_secret and name.name.startswith("bootstrap-token-")
    return is_token or name.resource in _RBAC_RESOURCES


def without_doubtful_grants(
    accident: Mapping[ObjectId, DeletedObject], target: ResolvedTarget, *, has_chosen_time: bool
) -> dict[ObjectId, DeletedObject]:
    """Return the accident, in which the objects that may have been revoked are marked as skipped.

    An object that grants access only returns with the last command, or after the chosen time. A source must also show
    that it went with its namespace or owner, or between two other objects, as `helm uninstall` deletes it. If the
    target is its resource, as in `rolebindings`, it is enough that a source shows its deletion.
    """
    start = None if has_chosen_time else last_command_start(accident.values())
    # The target stands for all that a source shows to belong to its deletion, even if that took long.
    target_time = accident[target.name].times.latest if target.name in accident else None
    if start and target_time and target_time >= start:
        start = None
    others = [
        deleted.times.deleted_at
        for deleted in significant_deletions(accident.values())
        if not (grants_access(deleted.stored.id) or deleted.is_taken_along or deleted.stored.id == target.name)
    ]
    neighbours = sorted(filter(None, others))

    def is_certain(grant: DeletedObject) -> bool:
        time = grant.times.deleted_at
        if grant.is_stale or (start and time and time < start):
            return False
        if grant.is_taken_along:
            return True
        return time is not None and (grant.stored.is_named or _lies_between(time, neighbours))

    result = dict(accident)
    for name, deleted in accident.items():
        is_wanted = not (deleted.stored.skipped or deleted.stored.exists)
        if grants_access(name) and name != target.name and is_wanted and not is_certain(deleted):
            result[name] = deleted.skip(MAY_BE_REVOKED)
    return result


def _lies_between(time: datetime, times: Sequence[datetime]) -> bool:
    """Return whether some of the sorted times lie just before and just after a time."""
    position = bisect_left(times, time)
    if not 0 < position < len(times):
        return False
    return time - times[position - 1] <= SAME_COMMAND and times[position] - time <= SAME_COMMAND
