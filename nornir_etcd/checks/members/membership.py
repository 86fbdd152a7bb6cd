"""Checks that the member list matches the inventory by exact peer URL, that all members vote, and the quorum."""

from collections.abc import Iterator

from nornir_etcd.checks.kinds import ENDPOINT, NOTHING, Check, Checks, Finding, MemberState, declared, endpoints_alone
from nornir_etcd.checks.members.stuck import is_full
from nornir_etcd.etcd.answers import MemberInfo
from nornir_etcd.etcd.urls import has_url, host_in, normal_url, replace_url_hosts
from nornir_etcd.model.cluster import quorum
from nornir_etcd.model.ids import hexadecimal
from nornir_etcd.model.own_urls import lost_addresses
from nornir_etcd.model.state import denial_hiding_quorum, is_blind, quorum_answers
from nornir_etcd.plan.remedies import quorum_remedy
from nornir_etcd.plan.unlisted import never_started, unlisted_fault
from nornir_etcd.report.figures import plural
from nornir_etcd.settings.addresses import is_loopback
from nornir_etcd.unknown import Unknown

NO_LIST = "no member answers with a quorum, so the member list is not known"
MEMBERS = "if the inventory is right, run `nornir-etcd members apply`: it changes the live list to match"
MOVED = "if the inventory is right, run `nornir-etcd members apply`: the member keeps its data"
ADVERTISED = "https://etcd.io/docs/v3.5/op-guide/configuration/ (advertise-client-urls)"
SIZE = "https://etcd.io/docs/v3.5/faq/"

check = Checks()


def _missing_list_reason(check: Check) -> str:
    if denial_hiding_quorum(check.state):
        return "the member list is not known while etcd refuses the controller"
    if any(is_full(member, check.state) for member in check.state.members):
        return "the member list is not known while etcd accepts no new connection"
    return NO_LIST


@check.member("member.missing", ENDPOINT, "critical")
def _check_missing(check: Check, member: MemberState) -> Finding:
    """Is the member in the live member list?

    Cause: The host is new in the inventory, the member was removed, or its address has changed. With `--endpoints`: the
    address belongs to another cluster, or is not an etcd.

    Remedy: If the inventory is right, run `nornir-etcd members plan` to see what would change, then
    `nornir-etcd members apply`. With `--endpoints`, pass only the client URLs of one cluster.
    """
    entry = member.entry
    if check.state.cluster.declared:
        check = check.showing(peer_url=member.peer_url)
    else:
        check = check.showing(endpoint=member.client_url)
        if entry is None:
            return _unmatched_endpoint_finding(check, member)
    if entry is None and (addresses := lost_addresses(member)):
        fault = f"etcd is configured to listen at {', '.join(addresses)}, which its host no longer has"
        return check.critical(fault, MOVED)
    if check.state.member_list is None:
        return check.unknown(_missing_list_reason(check))
    if entry is None and (owner := check.state.owner_of_data(member)):
        fault = f"is a member at {', '.join(owner.peer_urls)}, not at its address in the inventory"
        return check.plural("are").critical(fault, MOVED)
    if entry is None:
        return check.critical("its peer URL is not in the live member list", MEMBERS)
    return check.plural("are").ok("is in the live member list", id=hexadecimal(entry.id))


def _unmatched_endpoint_finding(check: Check, member: MemberState) -> Finding:
    """Return the finding for an endpoint that is not in the member list: it may be another cluster's, or not etcd."""
    endpoint = member.endpoint
    live = check.state.member_list
    if isinstance(endpoint.status, Unknown):
        why = endpoint.status.reason
        lacks_tls = isinstance(endpoint.served_client, Unknown) and member.tls("client") != "none"
        if endpoint.refusal is not None and endpoint.refusal.cause == "scheme":
            return check.unknown(why)
        if endpoint.client_port is True and (lacks_tls or endpoint.is_other_server):
            remedy = "pass the client URLs of the members, as `etcdctl member list` shows them"
            with_tls = " with TLS" if member.tls("client") != "none" else ""
            return check.critical(f"what answers there is not an etcd{with_tls}: {why}", remedy)
        return check.unknown(why)
    if live is None:
        return check.unknown(_missing_list_reason(check))
    member_id = hexadecimal(endpoint.status.member_id)
    cluster_id = hexadecimal(endpoint.status.cluster_id)
    expected = f"which is not in the member list of cluster {hexadecimal(live.cluster_id)}"
    message = f"answers as member {member_id} of cluster {cluster_id}, {expected}"
    return check.critical(message, "pass only the endpoints of one cluster")


def _require_entry(check: Check, member: MemberState) -> MemberInfo:
    """Return the member's entry in the member list, or end the check if it has none.

    If the member started only after that list was read, the entry is taken from the member's own list.
    """
    reason = _missing_list_reason(check) if check.state.member_list is None else "it is not in the live member list"
    entry = check.require(member.entry or Unknown(reason))
    member_list = member.endpoint.members
    if never_started(entry) and member.name in check.state.healthy and not isinstance(member_list, Unknown):
        return next((info for info in member_list.members if info.id == entry.id), entry)
    return entry


@check.member("member.unstarted", ENDPOINT, "critical")
def _check_unstarted(check: Check, member: MemberState) -> Finding:
    """Has the member started, with its name from the inventory?

    Severity: critical if it has never started; warning if it has another name.

    Cause: The member was added to the cluster, but its etcd was never started or could not join. Or it was created with
    another name than the inventory has.

    Remedy: Run `nornir-etcd deploy` to start it. For another name, set `etcd_name` of this host to the name in the
    finding.
    """
    entry = _require_entry(check, member)
    if never_started(entry):
        return check.plural("have").critical("has never started", "run `nornir-etcd deploy`", name=entry.name)
    if check.state.cluster.declared and entry.name != member.etcd_name:
        remedy = f"set etcd_name to {entry.name} in the inventory, for this host"
        return check.warning(f"etcd knows it by another name: expected {member.etcd_name}, found {entry.name}", remedy)
    return check.plural("have").ok("has started", name=entry.name, client_urls=",".join(entry.client_urls))


@check.member("member.learner", ENDPOINT, "critical")
def _check_learner(check: Check, member: MemberState) -> Finding:
    """Does the member vote?

    Cause: The member was added as a learner and not promoted: it is still catching up, or the command was interrupted.

    Remedy: Run `nornir-etcd members apply`, which promotes it when it has caught up. Without an inventory, run
    `etcdctl member promote`.
    """
    entry = _require_entry(check, member)
    if entry.is_learner:
        number = hexadecimal(entry.id)
        remedy = MEMBERS if check.state.cluster.declared else f"run `etcdctl member promote {number}` once it keeps up"
        return check.plural("are").critical("is a learner and does not vote", remedy, id=number)
    return check.ok("votes")


@check.member("member.client_urls", ENDPOINT, "warning", rule=ADVERTISED)
def _check_client_urls(check: Check, member: MemberState) -> Finding:
    """Does the member advertise a client URL that clients can use?

    Clients that request the member list (autoSync) get these URLs. etcd itself does not use them.

    Cause: `--advertise-client-urls` has a loopback address, lacks TLS, or differs from the member's address in the
    inventory.

    Remedy: Set the flag to the URL in the finding. Restart one member at a time, and wait until it is healthy.
    """
    entry = _require_entry(check, member)
    if never_started(entry):
        return check.unknown("it has never started, so it advertises none")
    check = check.showing(found=",".join(entry.client_urls))
    urls = entry.client_urls
    faults = [f"{url} is without TLS" for url in urls if not normal_url(url).startswith("https:")]
    if member.tls("client") == "none":  # `tls.missing` reports the lack of TLS.
        faults = []
    if not is_loopback(member.address):
        faults += [f"{url} works only on the host itself" for url in urls if is_loopback(host_in(url))]
    if check.state.cluster.declared:
        check = check.showing(expected=member.client_url)
        if not faults and not _has_own_client_url(member, entry):
            faults = [f"expected {member.client_url}, found {', '.join(entry.client_urls)}"]
    if faults:
        flag = f"set --advertise-client-urls to {member.client_url}"
        remedy = f"{flag}, one member at a time, each healthy before the next"
        return check.warning(f"advertises client URLs that clients cannot use: {'; '.join(faults)}", remedy)
    return check.ok("advertises its client URL")


def _has_own_client_url(member: MemberState, entry: MemberInfo) -> bool:
    """Return whether a member advertises the expected client URL, at its address or that of one of its peer URLs."""
    addresses = (member.address, *map(host_in, entry.peer_urls))
    return any(
        has_url(entry.client_urls, replace_url_hosts(member.client_url, {member.address: address}))
        for address in addresses
    )


@check.cluster("member.unexpected", ENDPOINT, "critical", only=declared)
def _check_unexpected(check: Check) -> Iterator[Finding]:
    """Are all live members in the inventory?

    Cause: Another tool has added a member, a join has failed, or a host has `etcd_member: absent` and was not removed
    yet.

    Remedy: To keep the member, run `nornir-etcd adopt`, which adds it to the inventory. To remove it, give its host
    `etcd_member: absent` and run `nornir-etcd members apply`. For a failed join, add `--remove-joining` with the
    member's ID.
    """
    owners = filter(None, map(check.state.owner_of_data, check.state.members))
    expected = check.state.by_id.keys() | {info.id for info in owners}
    for info in check.state.listed:
        if info.id not in expected:
            fault = unlisted_fault(info, check.state.cluster)
            evidence = {"id": hexadecimal(info.id), "peer_urls": ",".join(info.peer_urls)}
            message = f"member {info.name or hexadecimal(info.id)} {fault.reason}"
            yield check.critical(message, fault.remedy, **evidence)


@check.cluster("member.unlisted", ENDPOINT, "warning", only=endpoints_alone)
def _check_unlisted(check: Check) -> Iterator[Finding]:
    """Are all live members among the given endpoints?

    Cause: `--endpoints` lists only some of the members, so the others were not checked.

    Remedy: Add the client URLs in the finding to `--endpoints`.
    """
    for info in check.state.listed:
        if info.id not in check.state.by_id:
            fault = (
                f"member {info.name or hexadecimal(info.id)} is live and was not checked: its endpoint was not given"
            )
            remedy = f"pass its endpoint as well: {', '.join(info.client_urls)}"
            if never_started(info):
                remedy = "it has never started; when it has, pass its endpoint as well"
            yield check.warning(fault, remedy, id=hexadecimal(info.id), client_urls=",".join(info.client_urls))


@check.cluster("cluster.size", NOTHING, "warning", rule=SIZE)
def _check_odd_size(check: Check) -> Finding:
    """Is the number of members odd?

    Cause: A member was added or removed, and the number is now even. Four members survive one failure, as three do.

    Remedy: Add or remove one member: change the inventory, and run `nornir-etcd members apply`.
    """
    count = len(check.state.members)
    if not check.state.cluster.declared:
        count = len(check.require(check.state.member_list or Unknown(_missing_list_reason(check))).members)
    check = check.showing(quorum=quorum(count))
    if count % 2:
        return check.ok(f"{plural(count, 'member')}, an odd number")
    remedy = f"add or remove one member ({SIZE})"
    return check.warning(f"{count} members, an even number, survive no more failures than {count - 1} would", remedy)


@check.cluster("cluster.quorum", ENDPOINT, "critical", rule=SIZE)
def _check_quorum(check: Check) -> Finding:
    """How many members may fail before the cluster stops?

    Only healthy voters count. If the controller could not connect to a voter, it may or may not be healthy.

    Severity: critical without a quorum; warning if members are unhealthy and one more failure would stop the cluster.

    Cause: Members are down or cannot reach each other, or the cluster was never deployed. The findings of each member
    show why.

    Remedy: Start or repair the members that are down. Only if a majority has lost its data for good, run
    `nornir-etcd recover`; if all have, run `nornir-etcd restore`. Both can lose writes.
    """
    if check.state.member_list is None:
        return _quorum_finding_without_list(check)
    voters = {info.id for info in check.state.voters}
    # Several endpoints may lead to the same member ID.
    listed = [(member, member.entry.id) for member in check.state.members if member.entry]
    healthy = voters & {number for member, number in listed if member.name in check.state.healthy}
    reached = voters & {number for member, number in listed if not _is_unchecked(check, member)}
    needed = quorum(len(voters))
    unchecked = len(voters - reached - healthy)
    # The member list shows that a quorum has answered, even if fewer members are known to be healthy.
    min_spare = max(len(healthy), needed) - needed
    max_spare = min(len(voters), len(healthy) + unchecked) - needed
    check = check.showing(voters=len(voters), quorum=needed, healthy=len(healthy), not_asked=unchecked)
    message = f"{len(healthy)} of {plural(len(voters), 'member')} healthy"
    if unchecked and max_spare > min_spare:
        return check.unknown(
            f"{message}, {unchecked} could not be checked: between {min_spare} and {max_spare} more may fail"
        )
    message += f", {min_spare} more may fail" if min_spare else ", one more failure stops the cluster"
    if min_spare == 0 and len(voters) > needed:
        return check.warning(message, "repair the unhealthy members before another one fails")
    return check.ok(message)


def _is_unchecked(check: Check, member: MemberState) -> bool:
    """Whether the controller cannot ask a member, although it may be healthy."""
    return is_blind(member.endpoint) or is_full(member, check.state)


def _quorum_finding_without_list(check: Check) -> Finding:
    """Return the quorum finding if there is no member list: the quorum is lost, or the controller cannot see it."""
    members = check.state.members
    needed = check.state.cluster.quorum
    unchecked = sum(isinstance(host.endpoint.client_port, Unknown) or _is_unchecked(check, host) for host in members)
    is_leaderless = any(status.leader == 0 for status in check.facts.statuses.values())
    check = check.showing(not_asked=unchecked)
    unread = [member.name for member in members if member.host.error]
    if check.state.phase == "new" and not unchecked and not unread and not check.facts.unfinished:
        return check.critical("no member has data or a manifest: nothing is deployed", "run `nornir-etcd deploy`")
    if quorum_answers(check.state):
        return check.unknown("a quorum answers, but it is not known how many members may fail")
    if denial_hiding_quorum(check.state) and not is_leaderless:
        return check.unknown("the members refuse the controller, so it is not known whether they have a quorum")
    if not check.state.cluster.declared or (unchecked >= needed and not is_leaderless):
        return check.unknown(_missing_list_reason(check))
    fault = f"no quorum: none of {len(members)} members answers a read, {needed} are needed"
    if len(members) == 1:
        fault = "no quorum: the only member does not answer a read"
    return check.critical(fault, quorum_remedy(check.state))
