"""How much a restore sends to the hosts, and whether there is space for it."""

from collections.abc import Iterator, Sequence

from nornir_etcd.model.member_state import MemberState
from nornir_etcd.model.refusal import Refusal
from nornir_etcd.plan.data.leftovers import room_remedy
from nornir_etcd.plan.data.restoration import Restoration
from nornir_etcd.plan.data.sizes import mib
from nornir_etcd.unknown import Unknown

_SMALLEST_SHOWN_BYTES = 100_000  # Less would be shown as 0.0 MiB.
LOG_BYTES = 128 * 1024 * 1024
"""Space for two WAL files, which etcd allocates in advance (server/storage/wal/file_pipeline.go)."""


def transfer_notes(members: Sequence[MemberState], restoration: Restoration) -> Iterator[str]:
    """Yield how much is sent to these members, which lack the restored data."""
    unsent = {member.name: size for member in members if (size := _unsent_bytes(member, restoration))}
    if not unsent:
        return
    total = sum(unsent.values()) * restoration.compressed_size // restoration.size
    hosts = f"each of {len(unsent)} hosts" if len(unsent) > 1 else next(iter(unsent))
    rest = "the rest of " if min(unsent.values()) < restoration.size else ""
    sent, database = (mib(max(size, _SMALLEST_SHOWN_BYTES)) for size in (total, restoration.size))
    note = f"about {sent} to send: {rest}a database of {database} to {hosts}, compressed"
    targets = restoration.targets
    if lacking := [name for name in unsent if name in targets and not targets[name].has_zstd]:
        note += f"; more without zstd, which is missing on {', '.join(lacking)}"
    yield note


def space_refusals(members: Sequence[MemberState], restoration: Restoration) -> Iterator[Refusal]:
    """Yield where space is missing to give these members the restored data. Each step checks its space again."""
    if members and restoration.controller_refusal:
        yield restoration.controller_refusal
    for member in members:
        if refusal := _data_disk_refusal(member, restoration) or _upload_refusal(member, restoration):
            yield refusal


def _data_disk_refusal(member: MemberState, restoration: Restoration) -> Refusal | None:
    volumes = member.host_details.volumes
    if isinstance(volumes, Unknown) or member.paths.data not in volumes:
        return None
    free = volumes[member.paths.data].free
    needed = restoration.size + LOG_BYTES
    purpose = "beside the present data"
    if target := restoration.targets.get(member.name):
        needed -= target.abandoned
        if target.is_on_data_disk:
            needed += _unsent_bytes(member, restoration)
            purpose += ", for the snapshot and the restored data"
    if free >= needed:
        return None
    remedy = room_remedy(member, "make room", needed - free)
    shortage = f"{member.settings.etcd_data_dir}: {_shortage(free, needed)} {purpose}"
    return Refusal("restore.space", member.name, shortage, remedy=remedy)


def _upload_refusal(member: MemberState, restoration: Restoration) -> Refusal | None:
    target = restoration.targets.get(member.name)
    needed = _unsent_bytes(member, restoration)
    if target is None or target.free >= needed:
        return None
    shortage = f"{target.upload_folder}: {_shortage(target.free, needed)} for the snapshot"
    return Refusal("restore.space", member.name, shortage, remedy="make room, or mount another disk at that folder")


def _unsent_bytes(member: MemberState, restoration: Restoration) -> int:
    target = restoration.targets.get(member.name)
    return max(0, restoration.size - (target.uploaded if target else 0))


def _shortage(free: int, needed: int) -> str:
    return f"{mib(free)} free, {mib(needed)} are needed"
