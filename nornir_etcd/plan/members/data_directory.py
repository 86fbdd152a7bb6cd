"""Checks that the hosts, their data directories and the member list agree, and that etcd can read its data.

This module plans no membership changes. A mismatch gets a refusal that names the command to run.
"""

from collections import defaultdict
from collections.abc import Iterator, Mapping

from nornir_etcd.deployment.files.pod import capabilities, find_container, parse_pod, user_of
from nornir_etcd.etcd.answers import MemberInfo
from nornir_etcd.model.definition import TEMPLATE, advertised_address
from nornir_etcd.model.ids import bootstrap_ids, hexadecimal
from nornir_etcd.model.member_state import MemberState
from nornir_etcd.model.observation import DataDirectory
from nornir_etcd.model.own_urls import lost_addresses as new_addresses
from nornir_etcd.model.refusal import Refusal
from nornir_etcd.model.state import ClusterState
from nornir_etcd.plan.deployment.origin import data_elsewhere, log_elsewhere, unclaimed_data_refusal
from nornir_etcd.plan.deployment.stopped import unwritable_definitions
from nornir_etcd.plan.member_data import judge_data, lacks_log
from nornir_etcd.plan.mounts import may_be_unmounted, unmounted_data, with_mount_advice
from nornir_etcd.plan.remedies import quorum_remedy, repair_remedy
from nornir_etcd.plan.unlisted import never_started, unlisted_fault
from nornir_etcd.unknown import Unknown

MOVE_AWAY = "if nobody needs it and no etcd runs on it, move it away"
MIXED_UP_REMEDY = "check whether the hosts' addresses or their disks are mixed up"
NO_QUORUM_REMEDY = (
    "without a quorum, nothing shows which data is right: find that out, and only then move the other aside"
)
RUN_MEMBERS_APPLY = "run `nornir-etcd members apply`"
NOT_LISTED_REMEDY = (
    f"if others have removed it, remove it from the inventory too; otherwise {RUN_MEMBERS_APPLY} to add it"
)


def member_refusals(state: ClusterState, new: frozenset[str] = frozenset()) -> Iterator[Refusal]:
    """Yield refusals for mismatches between inventory, member list and data. The joining hosts in `new` are exempt."""
    yield from _list_refusals(state, new)
    yield from unwritable_definitions(state)
    for member in state.members:
        if member.host.error is None and member.name not in new:
            yield from _moved_without_quorum_refusals(member, state) or data_refusals(member, state)


def moved_member_refusals(state: ClusterState) -> list[Refusal]:
    """Return a refusal for each member whose address in the member list differs from the inventory.

    If the listed address belongs to another host, the member has not moved: this host has the other host's data.
    """
    refusals = []
    for member in state.members:
        if (entry := _moved_entry(member, state)) is not None:
            problem = f"etcd_address is {member.address}, but the member list has it at {', '.join(entry.peer_urls)}"
            remedy = f"{RUN_MEMBERS_APPLY} to move the member to {member.address}"
            refusals.append(Refusal("member.moved", member.name, problem, remedy=remedy))
    return refusals


def _moved_entry(member: MemberState, state: ClusterState) -> MemberInfo | None:
    """Return the live member whose data is on the host, if the inventory has no host at its address."""
    entry = state.owner_of_data(member)
    peer_urls = {member.peer_url for member in state.members}
    return entry if entry is not None and not peer_urls & set(entry.peer_urls) else None


def _moved_without_quorum_refusals(member: MemberState, state: ClusterState) -> list[Refusal]:
    """Return a refusal if a member's address has changed while no quorum answers; otherwise an empty list.

    Its peers keep connecting to the old address until a quorum has agreed on the new address.
    """
    path = member.paths.definition
    previous = advertised_address(member.definition or "", member.address)
    if state.member_list is not None or not member.has_data or previous in {"", member.address}:
        return []
    if new_addresses(member):
        return [
            Refusal(
                "member.moved",
                member.name,
                f"its host no longer has the address {previous}, which is in {path}",
                remedy=RUN_MEMBERS_APPLY,
            )
        ]
    return [
        Refusal(
            "member.moved",
            member.name,
            f"etcd_address is {member.address}, but {path} has {previous}, and no member can move without a quorum",
            remedy=f"set it to {previous} again, and run `nornir-etcd deploy`",
        )
    ]


def describe_contents(data: DataDirectory) -> str:
    """Return a short description of a data directory's content."""
    if data.state == "member":
        return f"member {hexadecimal(data.node_id)} of cluster {hexadecimal(data.cluster_id)}"
    return ", ".join(data.content[:5])


def _list_refusals(state: ClusterState, new: frozenset[str]) -> Iterator[Refusal]:
    if state.member_list is None:
        return
    hosts = {member.peer_url: member.name for member in state.members}
    live_urls = {url for info in state.listed for url in info.peer_urls}
    for url in sorted(url for url in hosts.keys() - live_urls if hosts[url] not in new):
        remedy = RUN_MEMBERS_APPLY if state.cluster.managed else NOT_LISTED_REMEDY
        yield Refusal(
            "member.not_listed", hosts[url], f"{url} is not in the live member list of {state.name}", remedy=remedy
        )
    for info in state.listed:
        name = info.name or hexadecimal(info.id)
        if not hosts.keys() & set(info.peer_urls):
            fault = unlisted_fault(info, state.cluster)
            problem = f"member {name} ({', '.join(info.peer_urls)}) {fault.reason}"
            yield Refusal("member.unlisted", state.name, problem, remedy=fault.remedy)
        elif info.is_learner and not new & {hosts.get(url, "") for url in info.peer_urls}:
            yield Refusal("member.learner", name, "is still a learner", remedy=RUN_MEMBERS_APPLY)


def data_refusals(member: MemberState, state: ClusterState) -> Iterator[Refusal]:
    """Yield why etcd must not start from a host's data directory: the data is foreign, doubtful or lost."""
    data = member.host.data
    directory = member.settings.etcd_data_dir
    if unmounted := unmounted_data(member):
        yield unmounted.refusal("data.unmounted", member.name)
    # While etcd runs, its WAL is read wherever it is.
    elif elsewhere := data_elsewhere(member) or (None if member.has_data else log_elsewhere(member)):
        yield elsewhere.refusal("data.elsewhere", member.name)
    elif isinstance(data, Unknown):
        yield Refusal(
            "data.unreadable",
            member.name,
            f"{directory} could not be read: {data.reason}",
            remedy="make it readable for root",
        )
    elif unusable := unusable_data_refusal(member, state):
        yield unusable
    elif lacks_log(data) and member.has_definition:
        yield _lost_log_refusal(member, state)
    elif data.state == "other":
        remedy = "find out what needs it, and empty the directory or set etcd_data_dir to another one"
        yield Refusal(
            "data.foreign",
            member.name,
            f"{directory} holds files that are not etcd's: {describe_contents(data)}",
            remedy=remedy,
        )
    elif _moved_entry(member, state) is not None:
        return  # The data is the member's own; only its address in the member list differs.
    elif data.state == "member":
        yield from list(_foreign_data(member, data, state)) or filter(None, [unclaimed_data_refusal(member)])
    else:
        yield from _lost_data(member, state)


def _lost_log_refusal(member: MemberState, state: ClusterState) -> Refusal:
    why = "its first start was interrupted, or its WAL is lost"
    remedy = "see etcd's log, then run the same command again"
    # The kubelet restarts such a member endlessly.
    if member.entry is not None and not never_started(member.entry):
        why = "its data is missing" if may_be_unmounted(member) else "it has lost its data"
        remedy = with_mount_advice(member, repair_remedy(state, member.name))
    elif state.member_list is None:
        remedy = quorum_remedy(state)
    problem = f"{member.settings.etcd_data_dir} has member/snap but no usable member/wal: {why}"
    return Refusal("data.lost", member.name, problem, remedy=remedy)


def unusable_data_refusal(member: MemberState, state: ClusterState) -> Refusal | None:
    """Return a refusal if a member is down, and cannot or must not start on its data; otherwise None."""
    verdict = judge_data(state)[member.name]
    if verdict.state == "damaged":
        return Refusal("data.damaged", member.name, verdict.problem, remedy=repair_remedy(state, member.name))
    if verdict.is_locked_out or (verdict.state == "divergent" and member.is_surely_down):
        return Refusal("data.divergent", member.name, verdict.problem, remedy=repair_remedy(state, member.name))
    return None


def obsolete_data(member: MemberState, cluster_id: int) -> str:
    """Return why the data on a host that is not a member is obsolete; empty if it may still be needed.

    Obsolete data belongs to a replaced cluster, or to a removed member, whose ID etcd never accepts again.
    """
    data = member.data
    if member.replaced_cluster:
        return f"its data belongs to cluster {hexadecimal(member.replaced_cluster)}, which was replaced"
    if isinstance(data, Unknown) or data.state != "member" or data.cluster_id != cluster_id:
        return ""
    return f"its data belongs to member {hexadecimal(data.node_id)}, which was removed from the cluster"


def _foreign_data(member: MemberState, data: DataDirectory, state: ClusterState) -> Iterator[Refusal]:
    entry = member.entry
    is_member = state.owner_of_data(member) is not None or (entry is not None and not never_started(entry))
    if not is_member and (obsolete := obsolete_data(member, state.cluster_id)):
        remedy = "run `nornir-etcd deploy` to start the cluster that replaced it"
        if state.member_list:
            remedy = repair_remedy(state, member.name)
        if not member.replaced_cluster:
            remedy = f"remove this host from the inventory, or {remedy}"
        yield Refusal("data.obsolete", member.name, obsolete, remedy=remedy)
        return
    if state.member_list is None:
        yield from filter(None, [_doubtful_data(member, data, state)])
    elif (data.cluster_id, data.node_id) != (state.cluster_id, entry.id if entry else None):
        expected = f"should have member {hexadecimal(entry.id)} of" if entry else "is not a member of"
        owner = state.owner_of_data(member)
        remedy = MOVE_AWAY
        if owner is not None and not any(other.entry == owner for other in state.on(state.healthy)):
            remedy = f"member {owner.label} may need it: {MIXED_UP_REMEDY}"
        yield _foreign_refusal(member, data, f"{expected} cluster {hexadecimal(state.cluster_id)}", remedy)


def _foreign_refusal(member: MemberState, data: DataDirectory, expected: str, remedy: str) -> Refusal:
    return Refusal(
        "data.foreign",
        member.name,
        f"{member.settings.etcd_data_dir} holds foreign data ({describe_contents(data)}): this host {expected}",
        remedy=f"it is left untouched; {remedy}",
    )


def _doubtful_data(member: MemberState, data: DataDirectory, state: ClusterState) -> Refusal | None:
    """Return a refusal if data may not belong to the member, and no quorum can confirm its IDs; otherwise None.

    The data is accepted if it has the IDs that a bootstrap from the inventory would assign. Different IDs prove
    nothing: they also occur if another tool built the cluster, if it has grown, and after a repair, a restore or a
    recovery. So the hosts are then compared with each other. After a disaster, a single host may have the only copy.
    """
    cluster_id, member_ids = bootstrap_ids(state.cluster)
    if (data.cluster_id, data.node_id) == (cluster_id, member_ids[member.name]):
        return None
    bootstrapped = f"should have member {hexadecimal(member_ids[member.name])} of cluster {hexadecimal(cluster_id)}"
    if owners := [name for name, member_id in member_ids.items() if member_id == data.node_id and name != member.name]:
        return _foreign_refusal(member, data, bootstrapped, f"{owners[0]} may need it: {MIXED_UP_REMEDY}")
    hosts = [host for host in state.hosts if host.has_data and not host.replaced_cluster]
    disks = {host.name: host.data for host in hosts if not isinstance(host.data, Unknown)}
    if disagreement := _disagreement(member, disks, state):
        return disagreement
    if all(map(unclaimed_data_refusal, hosts)):
        claim = f"if it is this cluster's, hand it over: run `touch {member.paths.former}` on the host"
        remedy = f"{claim}; for a new cluster, set etcd_data_dir to another directory"
        return _foreign_refusal(member, data, f"{bootstrapped}, and has no file of nornir-etcd", remedy)
    return None


def _disagreement(member: MemberState, disks: Mapping[str, DataDirectory], state: ClusterState) -> Refusal | None:
    """Return a refusal if another host has the same member ID, or a different cluster ID.

    A different cluster ID is ignored if a quorum of the hosts share this member's cluster ID.
    """
    data = disks[member.name]
    directory = member.settings.etcd_data_dir
    by_cluster: dict[int, list[str]] = defaultdict(list)
    for name, disk in disks.items():
        by_cluster[disk.cluster_id].append(name)
    same_cluster = by_cluster.pop(data.cluster_id)
    if twins := [name for name in same_cluster if disks[name].node_id == data.node_id and name != member.name]:
        fault = f"{directory} holds foreign data here or on {twins[0]}: both have {describe_contents(data)}"
        return Refusal("data.foreign", member.name, fault, remedy=f"it is left untouched; {NO_QUORUM_REMEDY}")
    if not by_cluster or len(same_cluster) >= state.cluster.quorum:
        return None
    other_id, names = max(by_cluster.items(), key=lambda item: len(item[1]))
    other = f"of cluster {hexadecimal(other_id)}"
    if len(names) >= state.cluster.quorum:
        return _foreign_refusal(member, data, f"should have data {other}, as on {', '.join(names)}", NO_QUORUM_REMEDY)
    verb = "have" if names[1:] else "has"
    fault = f"{directory} holds {describe_contents(data)}, but {', '.join(names)} {verb} data {other}"
    return Refusal("data.foreign", member.name, fault, remedy=f"it is left untouched; {NO_QUORUM_REMEDY}")


def _lost_data(member: MemberState, state: ClusterState) -> Iterator[Refusal]:
    """Refuse to start a member that has lost its data. Only a bootstrap leaves a prepared directory."""
    absent = f"{member.settings.etcd_data_dir} is absent or empty"
    entry = member.entry
    lost = "it lost its data and must not start again under its old ID"
    if may_be_unmounted(member):
        lost = "without its data, it must not start again under its old ID"
    # An entry without client URLs does not prove that the member has never voted, but the guard directory does.
    if entry is not None and not (member.is_prepared and never_started(entry)):
        fault = f"{absent}, but {entry.name} ({hexadecimal(entry.id)}) has been a member: {lost}"
        remedy = with_mount_advice(member, repair_remedy(state, member.name))
        yield Refusal("data.lost", member.name, fault, remedy=remedy)
    elif member.is_prepared:
        return
    elif member.has_definition:
        remedy = RUN_MEMBERS_APPLY if state.member_list else quorum_remedy(state)
        if all(host.host.error is None and not host.has_data for host in state.members):
            new = f"to create a new cluster, move {member.paths.definition} away on all hosts"
            remedy = f"restore a backup with `nornir-etcd restore`; {new}"
        remedy = with_mount_advice(member, remedy)
        yield Refusal(
            "data.lost", member.name, f"{absent}, but the member has a {member.deploy_mode.noun}: {lost}", remedy=remedy
        )
    elif state.phase == "starting":
        circumstance = "while other members are already deployed, and this host was not prepared for a first start"
        yield Refusal("data.lost", member.name, f"{absent} {circumstance}", remedy=quorum_remedy(state))


def ownership_refusals(state: ClusterState, definitions: Mapping[str, str]) -> Iterator[Refusal]:
    """Yield why members would not start with the new `definitions`, because other users own their data. One line each.

    Some hardening guides give the data directory to a separate user (`chown etcd:etcd /var/lib/etcd`). Root in a
    container has only the capabilities from its manifest. Without DAC_OVERRIDE, it cannot read other users' files
    (https://man7.org/linux/man-pages/man7/capabilities.7.html).
    """
    for member in state.on(definitions):
        owners = member.host.data_owners
        # In the other deploy modes, each start sets the owner of the data.
        if not member.deploy_mode.is_run_by_kubelet or isinstance(owners, Unknown):
            continue
        user, reads_all = _etcd_user(definitions[member.name])
        if not reads_all and (other_users := sorted(owners - {user})):
            fault = f"user ID {', '.join(map(str, other_users))} owns files that etcd could not read as user ID {user}"
            remedy = f"add DAC_OVERRIDE to the capabilities in {TEMPLATE}"
            yield Refusal("data.owner", member.name, f"{member.settings.etcd_data_dir}: {fault}", remedy=remedy)


def _etcd_user(manifest: str) -> tuple[int, bool]:
    """Return the user ID for etcd in a manifest, and whether that user can read the files of all users."""
    content = parse_pod(manifest)
    etcd = find_container(content, "etcd")
    user = user_of(content["spec"], etcd)
    keeps_all = {"ALL", "DAC_OVERRIDE"}.isdisjoint(capabilities(etcd, "drop"))
    return user, user == 0 and (keeps_all or "DAC_OVERRIDE" in capabilities(etcd, "add"))
