"""The record which shows that the members of a cluster have different data. Each host has a copy of it.

A comparison takes every member's snapshot, and needs a majority to answer. So its result is kept, for the commands that
do not compare, for other copies of the workspace, and for the time when a member of the majority is down. The record is
not in etcd, whose data is in doubt, and which would refuse all writes under an alarm.

It names members by their IDs. A replaced member has another ID, so the record no longer applies to it.
"""

from contextlib import suppress

from pydantic import AwareDatetime, Field, ValidationError

from nornir_etcd.model.backup_manifest import StoredRecord
from nornir_etcd.model.ids import hexadecimal
from nornir_etcd.model.member_state import MemberState
from nornir_etcd.model.state import ClusterState
from nornir_etcd.unknown import Unknown


class Divergence(StoredRecord):
    """The result of the last comparison that has found different data, or has found it equal again.

    All IDs are hexadecimal. A host that was down may have an old copy, so the copy with the highest number counts.
    """

    number: int = Field(ge=1)
    at: AwareDatetime  # when the difference was first found
    cluster_id: str
    majority: tuple[str, ...]  # the members with the right data; empty if no majority has shown which that is
    others: tuple[tuple[str, ...], ...]  # the other members, in groups with equal data; empty if the data is equal

    @property
    def suspects(self) -> frozenset[str]:
        """The members whose data is wrong, or may be."""
        return frozenset(member_id for group in self.others for member_id in group)

    @property
    def text(self) -> str:
        """The content of the file on the hosts."""
        return f"{self.model_dump_json()}\n"


def identity(member: MemberState, state: ClusterState) -> tuple[str, str]:
    """Return the IDs of the cluster and of the member whose data a host has; empty texts if they are unknown."""
    if member.status is not None:
        return hexadecimal(member.status.cluster_id), hexadecimal(member.status.member_id)
    if isinstance(member.data, Unknown):
        return (hexadecimal(state.cluster_id), hexadecimal(member.entry.id)) if member.entry else ("", "")
    return (hexadecimal(member.data.cluster_id), hexadecimal(member.data.node_id)) if member.has_data else ("", "")


def recorded_divergence(state: ClusterState) -> Divergence | None:
    """Return the newest record on the hosts that is about this cluster; None if there is none."""
    records = []
    for text in {host.host.texts.get(host.paths.divergence, "") for host in state.hosts} - {""}:
        with suppress(ValidationError):
            records.append(Divergence.model_validate_json(text))
    if not records:
        return None
    clusters = {hexadecimal(state.cluster_id)} if state.member_list else _clusters_on_hosts(state)
    own = (record for record in records if record.cluster_id in clusters)
    return max(own, key=lambda record: (record.number, len(record.suspects), record.text), default=None)


def _clusters_on_hosts(state: ClusterState) -> set[str]:
    return {identity(member, state)[0] for member in state.members if not member.replaced_cluster}
