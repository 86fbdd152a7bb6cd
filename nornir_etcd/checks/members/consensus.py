"""Checks that every member answers a linearizable read in time, and that all agree on the leader and the term."""

from collections.abc import Iterator, Mapping

from nornir_etcd.checks.kinds import ENDPOINT, Check, Checks, Finding, MemberState, declared, has_metrics
from nornir_etcd.etcd.answers import Median
from nornir_etcd.etcd.metrics import MIN_RELIABLE_PROBES
from nornir_etcd.etcd.numbers import number_in
from nornir_etcd.model.cluster import quorum
from nornir_etcd.model.facts import Fact
from nornir_etcd.model.ids import hexadecimal
from nornir_etcd.model.observation import ApiServerState
from nornir_etcd.model.state import is_blind, list_disagreement
from nornir_etcd.plan.certificates.expired_ca import RUN_CERTS, has_former_ca
from nornir_etcd.plan.remedies import rejoin_remedy
from nornir_etcd.report.figures import DAY, duration, plural
from nornir_etcd.unknown import Unknown

TUNING = "https://etcd.io/docs/v3.5/tuning/: Time parameters"
TIMEOUTS = ("etcd_heartbeat_interval", "etcd_election_timeout")
ELECTIONS = "https://etcd.io/docs/v3.5/metrics/: frequent leader changes mean network or disk trouble, or overload"
DIAGNOSE = "run `nornir-etcd diagnose` to find the cause"
check = Checks()
clusters = Checks()
"""The check `cluster.split`. It runs after every command, so that a second cluster on the hosts is always reported."""

ROUND_TRIP_DUE_SECONDS = 240.0
"""The time after a member's start by which it has measured the round trip to its peers several times.

It probes every 4 s, but evaluates the results only every 30 s (statusMonitoringInterval,
https://github.com/etcd-io/etcd/blob/v3.5.16/server/etcdserver/api/rafthttp/probing_status.go).
"""


@check.member(
    "member.unhealthy",
    ENDPOINT,
    "critical",
    settings=("etcd_timeout",),
    rule="the same test as etcdctl endpoint health",
)
def _check_health(check: Check, member: MemberState) -> Finding:
    """Does the member answer a linearizable read?

    Severity: critical; unknown if the controller cannot connect, or etcd refuses its user.

    Cause: The member is down, cut off from the others or overloaded, or the cluster has no quorum.

    Remedy: See `container.down`, `peer.mesh` and `cluster.quorum`, and the member's log. If the controller's
    certificate has expired, run `nornir-etcd certs renew`. If the member runs and knows a leader, run
    `nornir-etcd diagnose`.
    """
    endpoint = member.endpoint
    if endpoint.blind is not None and endpoint.refusal is not None and endpoint.refusal.cause != "tls":
        return check.unknown(endpoint.refusal.fault.reason, endpoint.refusal.fault.remedy)
    if endpoint.blind is not None and is_blind(endpoint):
        remedy = "correct that; if its CA file was replaced since etcd started, restart etcd"
        if has_former_ca(member):
            remedy = f"it still runs with its former CA: {RUN_CERTS}, which restarts it"
        return check.unknown(f"the controller cannot connect to it: {endpoint.blind.reason}", remedy)
    if isinstance(endpoint.read_seconds, Unknown):
        remedy = "look at its log and at the quorum of the cluster"
        if member.status is not None and member.status.leader and not member.status.is_learner:
            remedy = f"it runs and knows a leader, so it may be slow: {DIAGNOSE}"
        fault = f"does not answer a linearizable read: {endpoint.read_seconds.reason}"
        return check.plural("do").critical(fault, remedy)
    return check.ok("answers a linearizable read", milliseconds=f"{endpoint.read_seconds * 1000:.1f}")


@check.member("member.slow", ENDPOINT, "warning", settings=("etcd_read_warning_ms",))
def _check_speed(check: Check, member: MemberState) -> Finding:
    """Does the member answer a linearizable read quickly?

    Cause: The member, its disk or the controller is overloaded, or the network between them is slow. The time is
    measured on the controller.

    Remedy: Run `nornir-etcd diagnose` to find the cause. If the controller is far away, raise
    `etcd_read_warning_ms`.
    """
    seconds = check.require(member.endpoint.read_seconds)
    limit = member.settings.etcd_read_warning_ms
    check = check.showing(seconds=f"{seconds:.6f}")
    message = f"a linearizable read took {duration(seconds)}"
    remedy = f"{DIAGNOSE}; if the controller is far away, raise etcd_read_warning_ms"
    return check.at_most(f"{limit} ms", message, remedy, exceeded=seconds * 1000 > limit)


@check.member("member.lag", ENDPOINT, "warning", settings=("etcd_index_lag_warning",))
def _check_lag(check: Check, member: MemberState) -> Finding:
    """Does the member keep up with the log, and does it apply the log's entries in time?

    Severity: warning if more entries than the limit are not received, or not applied.

    Cause: The member has just started, or its disk, CPU or network is too slow for the writes.

    Remedy: Run `nornir-etcd verify` again. If the member does not catch up, run `nornir-etcd diagnose`.
    """
    status = check.status(member)
    limit = member.settings.etcd_index_lag_warning
    statuses = check.facts.statuses.values()
    members = check.state.listed or check.state.members
    behind = max(other.raft_index for other in statuses) - status.raft_index
    unapplied = status.raft_index - status.raft_applied_index
    check = check.showing(index=status.raft_index, applied=status.raft_applied_index, behind=behind)
    remedy = f"run `nornir-etcd verify` again: it should catch up; if it does not, {DIAGNOSE}"
    if behind > limit:
        fault = f"is {behind} entries behind the others' log; expected at most {limit}"
        return check.plural("are").warning(fault, remedy)
    if unapplied > limit:
        return check.plural("have").warning(f"has {unapplied} entries yet to apply; expected at most {limit}", remedy)
    # The leader has every entry, and a quorum has every committed one. So the length of the log is only unknown if the
    # leader is silent, and the silent members could form a quorum.
    silent = len(members) - len(statuses)
    if status.leader not in {other.member_id for other in statuses} and silent >= quorum(len(members)):
        return check.unknown("too few members answer, so the length of the log is not known")
    return check.ok("keeps up with the log")


@check.member(
    "member.elections",
    ENDPOINT,
    "warning",
    settings=("etcd_leader_changes_warning",),
    rule=ELECTIONS,
    only=has_metrics,
    needs=Fact.METRICS,
)
def _check_elections(check: Check, member: MemberState) -> Finding:
    """Has the leader rarely changed since the member started?

    Severity: warning if the average per day since the member's start is above the limit.

    Cause: Heartbeats arrive late because of a slow disk, a slow network or busy CPUs. Restarts and
    `nornir-etcd move-leader` also change the leader.

    Remedy: Run `nornir-etcd diagnose --since 24h`, which also looks for the cause in the members' logs.
    """
    metrics = check.require(member.endpoint.metrics)
    limit = member.settings.etcd_leader_changes_warning
    changes = check.require(metrics.leader_changes)
    started = check.require(metrics.started_at)
    # A process younger than a day counts as one day old. Otherwise, the elections at its start would be multiplied.
    days = max((check.state.observation.taken_at - started) / DAY, 1.0)
    span = f"{days:.1f} days since its start" if days > 1 else "its first day"
    check = check.showing(changes=changes, days=f"{days:.1f}")
    message = f"{plural(changes, 'leader change')} in {span}"
    remedy = "run `nornir-etcd diagnose --since 24h` to find the cause"
    return check.at_most(f"{limit} a day", message, remedy, exceeded=changes / days > limit)


@check.member(
    "member.round_trip", ENDPOINT, "critical", settings=TIMEOUTS, rule=TUNING, only=has_metrics, needs=Fact.METRICS
)
def _check_round_trip(check: Check, member: MemberState) -> Iterator[Finding]:
    """Are the round trips to all other members short enough for the heartbeat and the election timeout?

    etcd recommends a heartbeat interval of about one average round trip, and an election timeout of at least ten, "so
    it can account for variance". Above the election timeout, followers start elections although the leader is
    alive.

    Severity: warning if the median to the slowest peer is above the heartbeat interval, or a tenth of the election
    timeout; critical if it reaches the election timeout. Only advice for four minutes after a member starts or a peer
    is added: until then, one probe that waited for a starting peer can raise the median.

    Cause: The members are far apart, or the network or a member is overloaded.

    Remedy: Run `nornir-etcd diagnose`. If distance is the cause, set `etcd_heartbeat_interval` to the round-trip
    time and `etcd_election_timeout` to ten times that for all members, and run `nornir-etcd deploy`.
    """
    metrics = check.require(member.endpoint.metrics)
    trips = check.require(metrics.peer_round_trip)
    peers = _peer_names(check, member)
    # Skip the round trips to removed members.
    trips_by_name = {peers[number]: median for number, median in trips.items() if number in peers}
    missing = sorted(set(peers.values()) - set(trips_by_name))
    # The latest start of any member counts, because a peer may be new.
    due = isinstance(metrics.started_at, Unknown) or check.facts.last_start > ROUND_TRIP_DUE_SECONDS
    if missing and due:
        yield check.plural("have").unknown(f"has not measured the round trip to {', '.join(missing)}")
        return
    if trips_by_name:
        yield _evaluate_round_trips(check, trips_by_name, member)
    elif not missing:
        yield check.plural("have").ok("has no peers")
    # Otherwise a member has just started, and there is nothing to report yet.


def _evaluate_round_trips(check: Check, trips: Mapping[str, Median], member: MemberState) -> Finding:
    heartbeat = number_in(member.running_flags, "heartbeat-interval")
    election = number_in(member.running_flags, "election-timeout")
    unit = "ms"
    if isinstance(heartbeat, Unknown) or isinstance(election, Unknown):
        heartbeat = member.settings.etcd_heartbeat_interval
        election = member.settings.etcd_election_timeout
        unit = "ms (assumed: its flags are not known)"
    limit = min(heartbeat, election / 10)
    slow_peers = [
        peer for peer, trip in trips.items() if trip.samples >= MIN_RELIABLE_PROBES and trip.seconds * 1000 > limit
    ]
    slowest = max(slow_peers or trips, key=lambda peer: trips[peer].seconds)
    worst = trips[slowest].seconds * 1000
    median_of = f"median of {trips[slowest].samples} probes"
    message = f"a round trip to {slowest} takes {duration(trips[slowest].seconds)} ({median_of})"
    check = check.measuring(f"round trip to {slowest}")
    check = check.showing(**{peer: duration(median.seconds) for peer, median in sorted(trips.items())})
    remedy = (
        f"{DIAGNOSE}; if it is the distance, set "
        "etcd_heartbeat_interval to the round-trip time and etcd_election_timeout to ten times that, on every member"
    )
    if worst <= limit:
        return check.ok(message)
    if not slow_peers:  # For advice, reports show only the remedy, so the remedy repeats the message.
        doubt = f"{message}, but so few probes may still show the wait for a starting member"
        return check.advice(doubt, f"{doubt}; run `nornir-etcd verify` again in four minutes")
    if worst >= election:
        return check.critical(f"{message}, which reaches the election timeout of {election} {unit}", remedy)
    if worst > heartbeat:
        return check.warning(f"{message}, longer than the heartbeat interval of {heartbeat} {unit}", remedy)
    return check.warning(f"{message}, more than a tenth of the election timeout of {election} {unit}", remedy)


def _peer_names(check: Check, member: MemberState) -> dict[str, str]:
    """Return the names of the other started members, by their IDs in /metrics."""
    member_id = check.status(member).member_id
    live = check.require(
        check.state.member_list or Unknown("no member answers with a quorum, so its peers are not known")
    )
    return {hexadecimal(info.id): info.name for info in live.members if info.started and info.id != member_id}


@clusters.cluster("cluster.split", ENDPOINT, "critical", only=declared)
def _check_split(check: Check) -> Finding:
    """Does only one cluster run on these hosts?

    Cause: A host that a recovery or a restore has skipped is back, and runs the previous cluster. Or healthy
    members report different member lists: one belongs to another cluster, or has outdated data. Or kubeadm's first
    member has lost its data and begun a new cluster, while the old one has no quorum.

    Remedy: For a host that has come back, run the `nornir-etcd members apply` command in the finding: it renames the
    old data and adds the host as a new member. For a host that has started an empty cluster beside a healthy majority,
    follow the steps in the finding. Otherwise find out which cluster your clients use before you change anything.
    """
    state = check.state
    replaced = [host for host in check.state.hosts if host.endpoint.replaced_cluster]
    if not replaced:
        if unclear := list_disagreement(state):
            return check.critical(unclear.reason, unclear.remedy)
        check.require(state.member_list or Unknown("no member answers with a quorum"))
        return check.ok("one cluster runs")
    names = [host.name for host in replaced]
    previous = f"{', '.join(sorted({hexadecimal(host.replaced_cluster) for host in replaced}))} on {', '.join(names)}"
    clients = ", ".join(host.name for host in replaced if isinstance(host.host.apiserver, ApiServerState))
    writes = f"; API servers on {clients} may write to it" if clients else ""
    current = ", ".join(member.name for member in state.members if not member.replaced_cluster and member.has_data)
    if state.member_list is None:
        fault = f"the former cluster {previous} runs again, and the recovered one on {current} does not answer{writes}"
        return check.critical(fault, "run `nornir-etcd deploy` to start it, or read its log there")
    recovered = f"{hexadecimal(state.cluster_id)} on {current} is the recovered one"
    return check.critical(f"two clusters run: {recovered}, {previous} the former one{writes}", rejoin_remedy(*names))


@check.cluster("cluster.leader", ENDPOINT, "critical")
def _check_leader(check: Check) -> Finding:
    """Do all members know the same leader?

    Cause: The cluster has no quorum, a member is cut off from the others, or an election is running.

    Remedy: Run `nornir-etcd verify` again. If the finding stays, start enough members for a quorum, and check the
    network between them (`peer.mesh`).
    """
    leaders = {name: status.leader for name, status in check.facts.statuses.items()}
    if not leaders:
        return check.unknown("no member answers, so no leader is known")
    leader_ids = {name: hexadecimal(leader) if leader else "none" for name, leader in leaders.items()}
    check = check.showing(**leader_ids)
    if leaderless := [name for name, leader in leaders.items() if not leader]:
        verb = "knows" if len(leaderless) == 1 else "know"
        return check.critical(f"{', '.join(leaderless)} {verb} no leader", "start enough members for a quorum")
    if len(set(leaders.values())) > 1:
        remedy = "look at the network between them; run `nornir-etcd verify` again"
        return check.critical("members name different leaders", remedy)
    return check.ok(f"one leader: {check.state.leader or next(iter(leader_ids.values()))}")


@check.cluster("cluster.term", ENDPOINT, "warning")
def _check_term(check: Check) -> Finding:
    """Are all members in the same Raft term?

    Cause: An election is running, or a member is cut off from the others.

    Remedy: Run `nornir-etcd verify` again. If the finding stays, check the network between the members (`peer.mesh`).
    """
    terms = {name: status.raft_term for name, status in check.facts.statuses.items()}
    if not terms:
        return check.unknown("no member answers, so no term is known")
    check = check.showing(**terms)
    if len(set(terms.values())) > 1:
        remedy = "run `nornir-etcd verify` again; if it stays, look at the network between the members"
        return check.warning("members are in different terms: an election is running, or a member is cut off", remedy)
    return check.ok(f"one term: {next(iter(terms.values()))}")
