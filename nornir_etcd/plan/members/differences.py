"""Finds the membership changes that turn the live member list into the inventory's members.

etcd calls this runtime reconfiguration (https://etcd.io/docs/v3.5/op-guide/runtime-configuration/). The hard part is to
tell which host is which member, because addresses change, disks are lost or copied, and names are reused. A member is
identified by the member and cluster ID in its host's data, otherwise by its exact peer URL, but never by its name. A
member that has lost its data never starts again under its old ID, because it has forgotten its votes.

For example, the member list has member 1a at 10.0.0.1. The result for a host depends on its address and its data:

    address     data               result
    10.0.0.1    member 1a          no change
    10.0.0.9    member 1a          update the peer URL of 1a
    10.0.0.1    none, 1a is down   remove 1a, and add the host as a new member (a repair)
    10.0.0.9    none               add the host as a new member
    10.0.0.9    another cluster    refuse

A member that no host matches is removed only if the operator names it as a failed join. `order.py` sorts the changes.
"""

from collections.abc import Collection, Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from typing import Literal, NamedTuple

from nornir_etcd.etcd.urls import normal_url
from nornir_etcd.model.ids import hexadecimal
from nornir_etcd.model.member_state import MemberState
from nornir_etcd.model.own_urls import (
    LISTEN_PEER_URLS,
    absent_addresses,
    addresses_in,
    advertises_expected_url,
    advertises_other_urls,
    has_only_listed_urls,
    lost_addresses,
    own_url_flags,
    peer_urls,
)
from nornir_etcd.model.paths import CA, CERTIFICATE, KEY
from nornir_etcd.model.refusal import Refusal
from nornir_etcd.plan.apiserver.reliance import etcd_files_in_use
from nornir_etcd.plan.live import LiveMember
from nornir_etcd.plan.member_data import lacks_log
from nornir_etcd.plan.members.data_directory import MOVE_AWAY, describe_contents, obsolete_data
from nornir_etcd.plan.mounts import unmounted_data
from nornir_etcd.plan.unlisted import REMOVE_MEMBER_REMEDY, UNLISTED, is_joining, never_started, unlisted_remedy
from nornir_etcd.unknown import Unknown

PAIR = 2
COUNTS_AS_DOWN = "it counts as down for the quorum"

Kind = Literal["remove", "add", "resume", "update", "settle", "clear"]
"""The kind of a membership change.

- remove: remove a member from the member list.
- add: add a learner, start it and promote it.
- resume: start and promote an existing learner.
- update: change a member's peer URL.
- settle: start a member with its own manifest, at its address in the member list.
- clear: clear the host of a removed member, or only rename its data if the host joins again.
"""

Purpose = Literal["add", "remove", "repair", "re-address", "start", "failed join"]
"""The reason for a membership change. It follows from the inventory or the state of a host.

The exception is "failed join", for which the operator names the member.
"""


class MembershipChange(NamedTuple):
    """A membership change.

    Attributes:
        kind: what is done.
        purpose: why it is done.
        name: the host's name in the inventory; for an unlisted member, its hexadecimal ID.
        id: the member's ID in the member list; 0 if it is not in the list yet.
        peer_url: the member's new peer URLs, or the URLs that it gives up, separated by commas.
        votes: whether the member is or becomes a voter.
        healthy: whether the member is healthy before the change; None if that is unknown.
        takes: the names, peer URLs and IDs that must be free before the change.
        frees: the names, peer URLs and IDs that are free after the change.
        clears: for a member that leaves, whether its host is cleared afterwards; for a repair, whether there is old
            data to rename first.
        runs: whether an existing learner runs, or a member already listens at its new peer URL.
        damage: for a repair, why the member cannot stay on its data; empty if the data is lost.
    """

    kind: Kind
    purpose: Purpose
    name: str
    id: int
    peer_url: str
    votes: bool = True
    healthy: bool | None = False
    takes: frozenset[str] = frozenset()
    frees: frozenset[str] = frozenset()
    clears: bool = False
    runs: bool = False
    damage: str = ""

    @property
    def removes_learner(self) -> bool:
        """Whether the change removes a learner."""
        return self.kind == "remove" and not self.votes


@dataclass
class Differences:
    """The unordered membership changes, with refusals and notes. If there are refusals, nothing is changed."""

    changes: list[MembershipChange] = field(default_factory=list)
    refusals: list[Refusal] = field(default_factory=list)
    notes: list[str] = field(default_factory=list)


def member_differences(
    hosts: Sequence[MemberState],
    entries: Sequence[LiveMember],
    cluster_id: int,
    corrupt: Mapping[str, str],
    given_up: Collection[str] = (),
) -> Differences:
    """Return the changes that turn the live member list into the inventory's.

    Args:
        hosts: the hosts in the inventory, including those that must no longer be members.
        entries: the complete live member list.
        cluster_id: ID of the live cluster.
        corrupt: the result of `member_data.data_to_replace`.
        given_up: hexadecimal IDs of unlisted members whose join has failed.
    """
    differences = Differences()
    with_data = _match_by_data(hosts, entries, cluster_id, differences)
    unmatched = [entry for entry in entries if entry not in with_data.values()]
    for host in hosts:
        entry = with_data.get(host.name) or next(
            (entry for entry in unmatched if host.peer_url in entry.peer_urls), None
        )
        if entry in unmatched:
            unmatched.remove(entry)
        if host.settings.etcd_member == "absent":
            _evaluate_leaving(host, entry, cluster_id, differences)
        elif entry is None and obsolete_data(host, cluster_id):
            aside = MembershipChange("clear", "repair", host.name, 0, host.peer_url, votes=False)
            differences.changes += aside, _add_change(host, "add")
        elif entry is None and (unfit := _new_member_refusal(host)):
            differences.refusals.append(unfit)
        elif entry is None:
            differences.changes.append(_add_change(host, "add"))
        elif host.name not in with_data and never_started(entry) and obsolete_data(host, cluster_id):
            differences.changes += _repair_changes(
                host, entry
            )  # Someone else has removed the member and added it again.
        elif host.name in corrupt:
            changes = _repair_changes(host, entry, corrupt[host.name])
            is_pair = entry.healthy and [other.is_learner for other in entries].count(False) == PAIR
            differences.changes += _removing_first(*changes) if is_pair and not entry.is_learner else changes
        elif host.name in with_data:
            _evaluate_with_data(host, entry, differences)
        else:
            _evaluate_without_data(host, entry, differences)
    _evaluate_unlisted(unmatched, differences, given_up)
    differences.refusals += _name_conflicts(differences.changes, entries)
    differences.refusals += _missing_address_refusals(differences.changes, hosts)
    differences.notes += _lost_address_notes(differences.changes, hosts)
    return differences


def _name_conflicts(changes: Sequence[MembershipChange], entries: Sequence[LiveMember]) -> Iterator[Refusal]:
    """Yield a refusal for each host that needs the name or peer URL of a member that stays.

    In --initial-cluster, two members with the same name count as one member with two peer URLs. etcd refuses to start
    with that (VerifyBootstrap in server/config/config.go).
    """
    freed = {name for change in changes for name in change.frees}
    for change in changes:
        for entry in entries:
            if taken := ({entry.name, *entry.peer_urls} & change.takes) - freed:
                remedy = f"give this host another name or address; to remove that member, {REMOVE_MEMBER_REMEDY}"
                yield Refusal(
                    "member.taken",
                    change.name,
                    f"member {hexadecimal(entry.id)} already has {', '.join(sorted(taken))}",
                    remedy=remedy,
                )


def _missing_address_refusals(changes: Sequence[MembershipChange], hosts: Sequence[MemberState]) -> Iterator[Refusal]:
    """Yield a refusal for each joining host that lacks one of its additional peer addresses: etcd would not start."""
    joining = {change.name for change in changes if change.kind == "add"}
    for host in hosts:
        further = set(addresses_in(own_url_flags(host), [LISTEN_PEER_URLS])) - {host.address}
        if host.name in joining and host.paths.foreign and (missing := absent_addresses(sorted(further), host)):
            source = "etcd's flags" if host.has_definition else host.paths.former
            fault = f"etcd is to listen at {', '.join(missing)}, which its host does not have"
            yield Refusal(
                "member.unbindable",
                host.name,
                fault,
                remedy=f"add the address to the host, or remove its URLs from {source}",
            )


def _lost_address_notes(changes: Sequence[MembershipChange], hosts: Sequence[MemberState]) -> Iterator[str]:
    """Yield a note for each member that moves from several addresses to a single address."""
    moving = {change.name for change in changes if change.kind == "update"}
    for host in hosts:
        if host.name in moving and len(lost := lost_addresses(host)) > 1:
            remedy = "to give it further URLs, add them to its flags and run `etcdctl member update` afterwards"
            yield f"{host.name}: {host.address} replaces all of {', '.join(lost)}, which its host has lost; {remedy}"


def _match_by_data(
    hosts: Sequence[MemberState], entries: Sequence[LiveMember], cluster_id: int, differences: Differences
) -> dict[str, LiveMember]:
    """Return the member list entry for each host that holds a member's data. Copies add a refusal to `differences`."""
    by_id = {entry.id: entry for entry in entries}
    with_data: dict[str, LiveMember] = {}
    holders: dict[int, str] = {}
    for host in hosts:
        data = host.data
        if isinstance(data, Unknown) or data.state != "member" or data.cluster_id != cluster_id:
            continue
        if data.node_id in holders:
            both = f"holds the data of member {hexadecimal(data.node_id)}, as {holders[data.node_id]} does"
            remedy = "find out which host runs etcd with it, and move the copy on the other one away"
            differences.refusals.append(Refusal("data.copy", host.name, both, remedy=remedy))
        elif data.node_id in by_id:
            holders[data.node_id] = host.name
            with_data[host.name] = by_id[data.node_id]
    return with_data


def _evaluate_with_data(host: MemberState, entry: LiveMember, differences: Differences) -> None:
    """Add to `differences` what is needed for a member whose data is on `host`."""
    has_moved = host.peer_url not in entry.peer_urls
    member = f"member {hexadecimal(entry.id)}"
    if has_moved and entry.runs and host.host.is_idle:
        copy = f"the data of {member}, which runs at {', '.join(entry.peer_urls)}"
        differences.refusals.append(
            Refusal("data.copy", host.name, f"holds {copy}, and no etcd runs here: it is a copy", remedy="move it away")
        )
    elif entry.is_learner:
        # etcd's update turns a learner's entry into a voter's (UpdateMember in server/etcdserver/api/v3rpc/member.go).
        # So remove the learner and add it again: it has no vote, and its data is only a copy.
        differences.changes += _repair_changes(host, entry) if has_moved else (_resume_change(host, entry),)
    elif has_moved:
        frees = frozenset(entry.peer_urls)
        takes = _expected_urls(host) - frees
        runs = advertises_expected_url(
            host
        )  # The member may have been started at its new address while no quorum answered.
        change = _settle_change(host, entry, "re-address")
        differences.changes.append(change._replace(kind="update", takes=takes, frees=frees, runs=runs))
    elif advertises_other_urls(host):
        differences.changes.append(_settle_change(host, entry, "re-address"))
    elif entry.healthy is False and host.lacks_definition and not host.is_moving:
        # If a repair was interrupted after it removed the manifest and before it renamed the data, the damage may
        # become visible only when the member runs again.
        differences.changes.append(_settle_change(host, entry, "start"))
    elif entry.healthy is False:
        note = (
            f"{member} has its data, but is not healthy: {COUNTS_AS_DOWN}; "
            f"`nornir-etcd verify` shows why, and what to do"
        )
        differences.notes.append(f"{host.name}: {note}")


def _settle_change(host: MemberState, entry: LiveMember, purpose: Purpose) -> MembershipChange:
    return MembershipChange("settle", purpose, host.name, entry.id, ",".join(peer_urls(host)), healthy=entry.healthy)


def _evaluate_leaving(host: MemberState, entry: LiveMember | None, cluster_id: int, differences: Differences) -> None:
    """Add to `differences` what is needed for a host with `etcd_member: absent`."""
    data = host.data
    has_files = host.has_definition or _has_unused_certificates(host)
    if entry is not None:
        clears = not isinstance(data, Unknown)
        differences.changes.append(_remove_change(entry, "remove", host.name)._replace(clears=clears))
    if isinstance(data, Unknown):
        differences.notes.append(
            f"{host.name}: its host could not be read, and is not cleared: {_unread_reason(host, data)}"
        )
        return
    is_foreign = data.state == "member" and data.cluster_id != cluster_id and not host.replaced_cluster
    if data.state == "other" or is_foreign:
        differences.refusals.append(
            Refusal(
                "data.foreign",
                host.name,
                f"its data directory holds data that is not this cluster's: {describe_contents(data)}",
                remedy=MOVE_AWAY,
            )
        )
    elif entry is None and (has_files or data.state not in {"absent", "empty"}):
        clear = MembershipChange("clear", "remove", host.name, data.node_id, host.peer_url, votes=False, clears=True)
        differences.changes.append(clear)


def _has_unused_certificates(host: MemberState) -> bool:
    """Whether clearing a host would remove certificate files. Those of its API server stay, and so their folder."""
    paths = host.paths
    if paths.foreign:
        return False
    used = etcd_files_in_use(host)
    unused = [f"{paths.etcd}/{name}" for name in (CERTIFICATE, KEY, CA) if name not in used]
    return any(map(host.host.has, unused)) if used else host.host.has(paths.etcd)


def _evaluate_unlisted(entries: Sequence[LiveMember], differences: Differences, given_up: Collection[str]) -> None:
    """Add to `differences` what is needed for members that are not in the inventory.

    Someone else has added these members, so they are only removed if the operator declares that their join has failed.
    """
    kinds = {change.kind for change in differences.changes}
    for entry in entries:
        member = f"member {entry.label} ({', '.join(entry.peer_urls)}) is live and not in the inventory"
        if hexadecimal(entry.id) in given_up and is_joining(entry):
            differences.changes.append(_remove_change(entry, "failed join", hexadecimal(entry.id)))
        elif never_started(entry) and kinds & {"add", "remove", "update"}:
            # This member's --initial-cluster has the member list from when it was added. It would not start if the list
            # changed.
            differences.refusals.append(
                Refusal("member.unlisted", "", f"{member}, and has not started yet", remedy=unlisted_remedy(entry))
            )
        elif entry.is_learner and "add" in kinds:
            # --max-learners is 1 (https://etcd.io/docs/v3.5/learning/design-learner/).
            fault = "and is a learner: etcd allows only one learner at a time"
            differences.refusals.append(
                Refusal("member.unlisted", "", f"{member}, {fault}", remedy=unlisted_remedy(entry))
            )
        elif not entry.is_learner and not entry.healthy and "add" in kinds:
            fault = "and is not known to be healthy: no member is added until it is"
            differences.refusals.append(Refusal("member.unlisted", "", f"{member}, {fault}", remedy=UNLISTED))
        else:
            differences.notes.append(f"{member}; it is left unchanged; {unlisted_remedy(entry)}")


def _resume_change(host: MemberState, entry: LiveMember) -> MembershipChange:
    # A learner that runs without its own manifest is about to stop, as after a failed join. It must not be promoted.
    stays = not host.lacks_definition and not advertises_other_urls(host)
    runs = stays and entry.runs and not never_started(entry) and not host.has_just_crashed
    return MembershipChange("resume", "add", host.name, entry.id, host.peer_url, healthy=entry.healthy, runs=runs)


def _lists_other_urls(host: MemberState, entry: LiveMember) -> bool:
    """Whether a learner's listed peer URLs differ from those in its definition. etcd needs an exact match to start."""
    if not host.paths.foreign or not own_url_flags(host):
        return has_only_listed_urls(host)
    return set(entry.spelled_peer_urls) != set(peer_urls(host))


def _add_change(host: MemberState, purpose: Purpose) -> MembershipChange:
    return MembershipChange(
        "add", purpose, host.name, 0, ",".join(peer_urls(host)), takes=_expected_urls(host) | {host.etcd_name}
    )


def _expected_urls(host: MemberState) -> frozenset[str]:
    return frozenset(map(normal_url, peer_urls(host)))


def _repair_changes(
    host: MemberState, entry: LiveMember, damage: str = ""
) -> tuple[MembershipChange, MembershipChange]:
    """Return the changes that remove a member and add it again. Its data is renamed first.

    Otherwise, an interrupted run would leave the data of a removed member, which looks like another cluster's.
    """
    is_empty = not isinstance(host.data, Unknown) and host.data.state in {"absent", "empty", "guard"}
    removal = _remove_change(entry, "repair", host.name)
    # The step that sets the data aside also saves the member's URLs, so it may be needed even without data.
    is_cleared = is_empty and host.lacks_definition and not has_only_listed_urls(host)
    removal = removal._replace(damage=damage, clears=not is_cleared)
    addition = _add_change(host, "repair")
    return removal, addition._replace(damage=damage, takes=addition.takes | {hexadecimal(entry.id)})


def _removing_first(removal: MembershipChange, addition: MembershipChange) -> tuple[MembershipChange, ...]:
    """Return the repair of one of two voters. It has to run until it is removed, because the quorum needs both."""
    aside = removal._replace(kind="clear", votes=False, takes=removal.frees, frees=frozenset())
    return removal._replace(clears=False), aside, addition


def _remove_change(entry: LiveMember, purpose: Purpose, name: str) -> MembershipChange:
    frees = frozenset({entry.label, hexadecimal(entry.id), *entry.peer_urls})
    urls = ",".join(entry.peer_urls)
    return MembershipChange(
        "remove", purpose, name, entry.id, urls, votes=not entry.is_learner, healthy=entry.healthy, frees=frees
    )


def _unread_reason(host: MemberState, data: Unknown) -> str:
    """Return why a host's data is unknown, for a note. A finding shows why a host was not reached."""
    return f"{host.name} was not reached" if host.host.error else data.reason


def _new_member_refusal(host: MemberState) -> Refusal | None:
    """Return a refusal if a new member must not start on a host; None if its data directory is missing or empty."""
    if unmounted := unmounted_data(host):
        return unmounted.refusal("data.unmounted", host.name)
    data = host.data
    if isinstance(data, Unknown):
        problem = f"not added: its data directory could not be read: {data.reason}"
        return Refusal("data.unreadable", host.name, problem)
    if data.state in {"member", "other"}:
        return Refusal(
            "data.foreign", host.name, f"its data directory is not empty: {describe_contents(data)}", remedy=MOVE_AWAY
        )
    return None


def _evaluate_without_data(host: MemberState, entry: LiveMember, differences: Differences) -> None:
    """Add to `differences` what is needed for a member that has the peer URL of `host`, but no known data there."""
    member = f"member {hexadecimal(entry.id)}"
    remedy = "set etcd_data_dir to the directory with its data"
    data = host.data
    has_started = not never_started(entry)
    is_mounted = unmounted_data(host) is None
    if isinstance(data, Unknown) and entry.healthy:
        if entry.is_learner:
            differences.changes.append(_resume_change(host, entry))
    elif isinstance(data, Unknown) and not entry.is_learner:
        replace = "set `etcd_member: absent` on this host, and add another one to the inventory"
        remedy = f"make its host readable; only if it is lost for good, {replace}"
        fault = f"is not known to be healthy, and its host could not be read: {_unread_reason(host, data)}"
        differences.notes.append(f"{host.name}: {member} {fault}; {COUNTS_AS_DOWN}; {remedy}")
    elif not entry.healthy and has_started and not isinstance(data, Unknown) and lacks_log(data) and is_mounted:
        differences.changes += _repair_changes(host, entry)
    elif unfit := _new_member_refusal(host):
        differences.refusals.append(unfit)
    elif entry.is_learner and not has_started:
        differences.changes += (
            _repair_changes(host, entry) if _lists_other_urls(host, entry) else (_resume_change(host, entry),)
        )
    elif not entry.is_learner and entry.name and not has_started and host.is_prepared:
        differences.notes.append(f"{host.name}: {member} is prepared for its first start; run `nornir-etcd deploy`")
    elif entry.healthy:
        differences.refusals.append(
            Refusal(
                "data.elsewhere",
                host.name,
                f"{member} is healthy, but its data directory is absent or empty",
                remedy=remedy,
            )
        )
    elif entry.healthy is None and not entry.is_learner:
        silent = "an etcd on its host gives no answer: nothing is changed"
        differences.refusals.append(
            Refusal("data.elsewhere", host.name, f"{member} has no data in etcd_data_dir, and {silent}", remedy=remedy)
        )
    else:
        differences.changes += _repair_changes(host, entry)
