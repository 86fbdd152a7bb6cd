"""The texts of a restore: what the operator must know before it, and what remains true after it."""

from collections.abc import Iterator, Mapping
from datetime import timedelta

from nornir_etcd.etcd.urls import has_url
from nornir_etcd.etcd.versions import BUMP_REVISION, has_feature, parse_version
from nornir_etcd.model.backup_manifest import BackupManifest
from nornir_etcd.model.backup_order import is_in_future
from nornir_etcd.model.later_writes import REPLACED_SINCE, OldData, WriteCount, count_later_writes
from nornir_etcd.model.lineage import break_text, current_data_of
from nornir_etcd.model.own_urls import peer_urls
from nornir_etcd.model.state import ClusterState
from nornir_etcd.plan.data import progress
from nornir_etcd.plan.data.restoration import Restoration
from nornir_etcd.plan.desired import DesiredState
from nornir_etcd.plan.members.retired_data import describe_folders, retired_folders
from nornir_etcd.unknown import Maybe, Unknown


def consequence(desired: DesiredState, state: ClusterState, restoration: Restoration) -> str:
    """Return the consequences of the restore, as the text that the operator must confirm."""
    replaced = f"all data would be replaced by {restoration.name}"
    if restoration.manifest is not None:
        replaced += f" ({backup_age(desired, restoration.manifest)}, {_content(state, restoration.manifest)})"
    loss = f"later writes would be lost ({_writes_so_far(state, restoration)})"
    if retired := only_retired_data(state):
        loss = f"any later writes would not be restored; the retired data stays in {describe_folders(retired)}"
    downtime = "etcd would stop meanwhile"
    if any(member.host.apiserver is not None for member in state.members):
        downtime = "etcd and its API servers would stop meanwhile"
    new_ca = [restoration.new_ca.reason] if restoration.new_ca else []
    return "; ".join((replaced, loss, downtime, *new_ca, *_added_keys(restoration), *_key_problems(restoration)))


def only_retired_data(state: ClusterState) -> dict[str, str]:
    """Return the folders with the retired data by host, unless a host shows that the cluster has run since."""
    has_run = any(member.has_data or member.has_definition or member.is_stopped for member in state.members)
    return {} if has_run else retired_folders(state)


def _added_keys(restoration: Restoration) -> list[str]:
    """Return a phrase for each group of hosts whose API servers get the same keys."""
    hosts: dict[str, list[str]] = {}
    for host, additions in restoration.key_additions.items():
        hosts.setdefault(additions.text, []).append(host)
    return [f"{', '.join(names)} would get {text}" for text, names in hosts.items()]


def _key_problems(restoration: Restoration) -> tuple[str, ...]:
    return (*(loss.reason for loss in restoration.losses), *restoration.key_warnings)


def is_started_anew(state: ClusterState, restoration: Restoration) -> bool:
    """Whether the hosts certainly do not continue the backup's cluster: they have another one's data, or none."""
    manifest = restoration.manifest
    if manifest is not None and manifest.cluster != state.name:
        return True
    is_empty = not progress.interrupted_hosts(state) and not any(member.has_data for member in state.members)
    return is_empty or REPLACED_SINCE in (restoration.history, _count(state, restoration, _present_data(state)))


def is_continuing(state: ClusterState, restoration: Restoration) -> bool:
    """Whether the cluster's data certainly continues that of the backup."""
    return not isinstance(_count(state, restoration, _present_data(state)), Unknown)


def _writes_so_far(state: ClusterState, restoration: Restoration) -> str:
    """Return an upper bound for the later writes of a running cluster, or why there is none."""
    count = _count(state, restoration, _present_data(state))
    if isinstance(count, Unknown) or count.most is None:
        return f"number unknown: {count.reason}"
    return f"at most {count.most:,} so far" if count.most else "none so far"


def _present_data(state: ClusterState) -> Maybe[OldData]:
    present = current_data_of(state)
    if any(map(progress.replaced_tokens, state.members)):
        return Unknown("an interrupted run has already replaced data")
    if present is None or present.revision is None:
        return Unknown("no quorum answers")
    return OldData(present.cluster_id, present.revision)


def loss_note(before: ClusterState, restoration: Restoration, by_host: Mapping[str, Maybe[OldData]]) -> str:
    """Return how many later writes a finished restore has discarded: the number, a bound, or why neither is known.

    Args:
        before: the cluster's state before this run changed it.
        restoration: the restored data.
        by_host: the old data of the hosts that had any.
    """
    count = _count(before, restoration, _newest(by_host))
    doubt = _why_incomplete(before, by_host)
    if isinstance(count, Unknown):
        return f"any later writes were lost (number unknown: {count.reason})"
    if count.most is None:
        return f"at least {_lost(count.least)} ({count.reason})"
    if not doubt:
        return f"at most {_lost(count.most)} ({count.reason})" if count.reason else _lost(count.most)
    if count.reason:  # The lower bound may be far too low, and the upper bound no longer holds.
        return f"about {_lost(count.most)} ({count.reason}, and {doubt})"
    if count.least:
        return f"at least {_lost(count.least)} ({doubt})"
    return f"any later writes were lost (none were found, but {doubt})"


def retired_writes_note(before: ClusterState, restoration: Restoration, by_host: Mapping[str, Maybe[OldData]]) -> str:
    """Like `loss_note`, but from the retired data. A member that had crashed may have more writes in its WAL."""
    count = _count(before, restoration, _newest(by_host))
    if isinstance(count, Unknown):
        return f"any later writes were not restored (number unknown: {count.reason})"
    if count.most == 0:
        return "no later writes were found in the retired data"
    if not count.least:
        return f"any later writes are only in the retired data ({count.reason})"
    writes = "1 later write is" if count.least == 1 else f"{count.least:,} later writes are"
    return f"at least {writes} only in the retired data"


def _lost(count: int) -> str:
    if not count:
        return "no writes were lost"
    return "1 later write was lost" if count == 1 else f"{count:,} later writes were lost"


def _newest(by_host: Mapping[str, Maybe[OldData]]) -> Maybe[OldData]:
    """Return the data of the member that has applied the most writes."""
    readable = [old for old in by_host.values() if not isinstance(old, Unknown)]
    if not readable:
        return next(iter(by_host.values()), Unknown("no old data was found"))
    if len({old.cluster_id for old in readable}) > 1:
        return Unknown("the hosts had data of different clusters")
    return max(readable, key=lambda old: (old.revision, len(old.by_clients)))


def _why_incomplete(before: ClusterState, by_host: Mapping[str, Maybe[OldData]]) -> str:
    """Return why the old databases may lack acknowledged writes; empty if this run has stopped a working cluster.

    A member that has crashed may have its last writes only in its WAL.
    """
    if progress.interrupted_hosts(before):
        return "this run continued an interrupted one"
    if before.phase != "live":
        return "the cluster had no quorum"
    running = [member.name for member in before.members if not member.is_surely_down]
    if unread := [name for name in running if not isinstance(by_host.get(name), OldData)]:
        return f"the old data of {', '.join(unread)} could not be read"
    return ""


def _count(state: ClusterState, restoration: Restoration, old: Maybe[OldData]) -> Maybe[WriteCount]:
    manifest = restoration.manifest
    if manifest is None:
        return Unknown("a snapshot records neither its cluster nor its age")
    if manifest.cluster != state.name:
        return Unknown("the backup is of another cluster")
    if isinstance(restoration.history, Unknown):
        return restoration.history
    if isinstance(old, Unknown):
        return old
    return count_later_writes(manifest, restoration.history, old)


def notes_beforehand(state: ClusterState, restoration: Restoration) -> Iterator[str]:
    """Yield what the operator should know before the restore, besides its `consequence`."""
    yield from _warnings(state, restoration)
    if all(member.host.apiserver is None for member in state.members) and not progress.interrupted_hosts(state):
        yield "if API servers on other hosts use this etcd, keep them stopped during the restore"


def notes_afterwards(desired: DesiredState, before: ClusterState, restoration: Restoration) -> Iterator[str]:
    """Yield what a finished restore has restored, and what is left for the operator to do."""
    if (manifest := restoration.manifest) is not None:
        yield f"the backup was {backup_age(desired, manifest)}, and had {_content(before, manifest)}"
    if restoration.new_ca:
        yield "etcd's CA has changed: give clients that CA and new certificates, and run `nornir-etcd backup create`"
    yield from _key_problems(restoration)
    yield from _warnings(before, restoration)


def backup_age(desired: DesiredState, manifest: BackupManifest) -> str:
    """Return a phrase such as `3 h old`."""
    if is_in_future(manifest.created_at, desired.now):
        return f"dated {format_age(manifest.created_at - desired.now)} in the future by a wrong clock"
    return f"{format_age(desired.now - manifest.created_at)} old"


def _content(state: ClusterState, manifest: BackupManifest) -> str:
    keys = "1 key" if manifest.keys == 1 else f"{manifest.keys:,} keys"
    origin = "" if manifest.cluster == state.name else f" of {manifest.cluster}"
    return f"{keys}{origin} at revision {manifest.revision}"


def _warnings(state: ClusterState, restoration: Restoration) -> Iterator[str]:
    """Yield the warnings that hold both before and after the restore."""
    name = restoration.name
    manifest = restoration.manifest
    version = state.members[0].settings.etcd_version
    if manifest is not None:
        yield from (f"{name}: {warning}" for warning in manifest.warnings)
        if manifest.line and manifest.line.breaks:
            yield f"{name}: it is in a new line of backups, which does not continue {break_text(manifest.line.breaks)}"
        yield from _replaced_host_notes(state, manifest)
        yield from _lost_url_notes(state, manifest)
    elif not restoration.checksum:
        why = "it has no checksum, so only its pages can be checked"
        yield f"{name}: {why}; its last writes may only be in the WAL of its data directory"
    if restoration.uncounted:
        yield f"it was not checked whether the API servers have the keys for the data: {restoration.uncounted}"
    if not has_feature(parse_version(version), BUMP_REVISION):
        why = f"etcd {version} cannot raise the revision of restored data"
        yield f"{why}: after the restore, restart everything that watches keys, such as controllers and kubelets"


def _replaced_host_notes(state: ClusterState, manifest: BackupManifest) -> Iterator[str]:
    """Yield a warning if hosts of the backed-up cluster were replaced: restarting them would revive that cluster."""
    expected = {member.peer_url for member in state.members}
    replaced = [member.name for member in manifest.members if not expected & set(member.peer_urls)]
    if replaced and manifest.cluster == state.name:
        why = "the old cluster could start beside the restored one"
        if len(replaced) == 1:
            yield f"if {replaced[0]} was replaced, keep the old host switched off until its disk is cleared: {why}"
        else:
            yield f"if {', '.join(replaced)} were replaced, keep them switched off until their disks are cleared: {why}"


def _lost_url_notes(state: ClusterState, manifest: BackupManifest) -> Iterator[str]:
    """Yield a note for each member that had additional peer URLs which no file on its host records any more."""
    for member in state.members:
        saved_urls = {
            url for saved in manifest.members if member.peer_url in saved.peer_urls for url in saved.peer_urls
        }
        if lost := sorted(url for url in saved_urls if not has_url(peer_urls(member), url)):
            yield f"{member.name}: the restored member lacks {', '.join(lost)}: no file on its host has that peer URL"


def format_age(age: timedelta) -> str:
    """Return a duration in its largest unit, such as `3 h`."""
    seconds = max(0, int(age.total_seconds()))
    units = ((86400, "days"), (3600, "h"), (60, "min"))
    return next((f"{seconds // size} {unit}" for size, unit in units if seconds >= 2 * size), f"{seconds} s")
