"""Checks that each data directory belongs to its member, and that all members have the same keys and values."""

from nornir_etcd.checks.data.maintenance import CORRUPTION
from nornir_etcd.checks.kinds import BOTH, ENDPOINT, Check, Checks, Finding, MemberState
from nornir_etcd.etcd.answers import HashKv
from nornir_etcd.model.divergence import recorded_divergence
from nornir_etcd.model.facts import Fact
from nornir_etcd.model.ids import bootstrap_ids, hexadecimal
from nornir_etcd.model.state import answers_as_listed
from nornir_etcd.plan.deployment.origin import log_elsewhere
from nornir_etcd.plan.hashes import are_current, comparable_hashes, hash_disagreement, is_left_out
from nornir_etcd.plan.member_data import difference, suspects
from nornir_etcd.plan.members.data_directory import data_refusals
from nornir_etcd.plan.remedies import repair_remedy
from nornir_etcd.plan.sides import sides_of
from nornir_etcd.report.figures import duration, moment
from nornir_etcd.unknown import Unknown

HASH_CODE = "cluster.hash"
COMPARED_AT_NIGHT = "compared_at_night"
"""The evidence key of a finding that this run has not made from its own hashes. Its value is a time, or `never`."""
COMPARE_NOW = f"`nornir-etcd verify --check {HASH_CODE}`"

check = Checks()


@check.member("member.data", BOTH, "critical", settings=("etcd_data_dir",), needs=Fact.LOGS)
def _check_data(check: Check, member: MemberState) -> Finding:
    """Does the member have its own data?

    Severity: critical; advice if etcd keeps its WAL in another folder (`--wal-dir`), which commands that stop and start
    members refuse.

    Cause: The member was never deployed, its disk is not mounted, its data was lost, is damaged or is from another
    cluster, or `etcd_data_dir` is wrong.

    Remedy: Run the command in the finding: `nornir-etcd deploy` for a new cluster, `nornir-etcd members apply` to
    replace a member whose data is lost or damaged, `nornir-etcd recover` if too few members can start for a quorum, or
    `nornir-etcd restore` if no host has data and there are backups.
    """
    data = check.require(member.host.error or member.host.data)
    check = check.showing(directory=member.settings.etcd_data_dir, state=data.state)
    if fault := next(data_refusals(member, check.state), None):
        return check.critical(fault.reason, fault.remedy, cause=fault.code)
    if data.state != "member":
        message = "the member is prepared for its first start" if member.has_definition else "nothing is deployed"
        return check.critical(f"there is no data: {message}", "run `nornir-etcd deploy`")
    check = check.showing(member=hexadecimal(data.node_id), cluster=hexadecimal(data.cluster_id))
    cluster_id, members = bootstrap_ids(check.state.cluster)
    if check.state.member_list is None and (data.cluster_id, data.node_id) != (cluster_id, members[member.name]):
        return check.unknown("it has etcd data, but no quorum answers to confirm that it is this member's")
    if wal := log_elsewhere(member):
        needed = "deploy, upgrade, members apply, restore and recover refuse a member with --wal-dir"
        return check.advice(wal.reason, f"{needed}: {wal.remedy}")
    return check.ok("the data directory is this member's")


@check.cluster("cluster.hash", ENDPOINT, "critical", rule=CORRUPTION, needs=Fact.METRICS | Fact.HASHES)
def _check_hash(check: Check) -> Finding:
    """Do all members have the same keys and values at the same revision?

    The check compares the hashes that the members have kept from an API server's compaction before the last. That needs
    etcd 3.5.5, and no restart since. Or it lets them scan databases with up to 1 MiB in use. Otherwise it is left to
    `nightly`, which compares their snapshots. So does `verify` if you name this check, if kept hashes differ, or under
    the alarm CORRUPT.

    Severity: advice if the comparison is left to `nightly`, and unknown if that has failed to make it. Once a member is
    found to have other data, it stays critical until that member is replaced, or a new comparison finds the same data.
    The hosts keep a record of that.

    Cause: A member's data is damaged, by its disk or by a bug in etcd (see `version.bad`). If a compaction makes the
    hashes incomparable, the members are asked up to twice more. If the finding stays unknown, run it again.

    Remedy: If a majority agrees, replace the member that differs with the `nornir-etcd members apply` command in the
    finding. Otherwise stop important writes, find out which member is right, and name it with `--keep`.
    """
    hashes = {member.name: member.endpoint.hash for member in check.state.members}
    check = check.showing(
        **{
            name: f"{answer.hash:08x} at revision {answer.revision}, compacted at {answer.compact_revision}"
            for name, answer in hashes.items()
            if isinstance(answer, HashKv)
        }
    )
    if corrupt := _different_data_finding(check) or _last_nights_finding(check):
        return corrupt
    if refusal := check.state.user_refusal:
        return check.unknown(refusal.fault.reason, refusal.fault.remedy)
    if is_left_out(check.state):
        return _left_to_the_night(check)
    if unread := {name: answer.reason for name, answer in hashes.items() if isinstance(answer, Unknown)}:
        return check.unknown(f"no hash of {', '.join(unread)}: {next(iter(unread.values()))}")
    if len(comparable_hashes(check.state)) > 1:
        return check.unknown(
            "the hashes are of different revisions or compact revisions, which cannot be compared", "run it again"
        )
    is_current = are_current(check.state)
    return check.ok("all members have the same hash" if is_current else "all members had the same hash at a compaction")


def _different_data_finding(check: Check) -> Finding | None:
    state = check.state
    differing = hash_disagreement(state)
    if verdicts := suspects(state):
        message = difference(verdicts)
        recorded_at = sides_of(state).recorded_at
        if recorded_at and not (differing and are_current(state)):
            check = check.showing(**{COMPARED_AT_NIGHT: moment(recorded_at)})
            message += f", as a comparison found at {moment(recorded_at)}"
        return check.critical(message, repair_remedy(state))
    if differing is None:
        return None
    compared = state.on(differing.hashes)
    if strangers := [
        host.name for host in compared if state.member_list and not answers_as_listed(host, state.member_list)
    ]:
        remedy = f"what answers at {', '.join(strangers)} is not a member of this cluster: check its address"
        return check.critical(f"{', '.join(strangers)} {'have' if strangers[1:] else 'has'} other data", remedy)
    return check.unknown("the members had different hashes at a compaction", f"run {COMPARE_NOW}")


def _last_nights_finding(check: Check) -> Finding | None:
    """Return the difference that `nightly` has found, if the hosts' record of it is not available, as without SSH."""
    if recorded_divergence(check.state):
        return None
    last = check.facts.night.comparison if check.facts.night else None
    listed = {hexadecimal(info.id) for info in check.state.listed}
    if last is None or not last.problem or are_current(check.state) or not listed.issuperset(last.member_ids):
        return None
    message = f"{last.problem}, as `nightly` found at {moment(last.at)}"
    return check.critical(message, last.remedy, **{COMPARED_AT_NIGHT: moment(last.at)})


def _left_to_the_night(check: Check) -> Finding:
    """Return the finding for databases that are too large to scan. Reports show only the remedy of advice."""
    night = check.facts.night
    if night and night.uncompared:
        problem = f"`nightly` could not compare the members' data: {night.uncompared}"
        return check.unknown(problem, f"run {COMPARE_NOW}, and remove the cause", **{COMPARED_AT_NIGHT: "never"})
    last = night.comparison if night else None
    message = "the members' data was not compared, because a scan would pause their clients"
    remedy = "comparing the members' data is left to `nornir-etcd nightly`"
    if last is None or last.problem:
        return check.advice(message, f"{remedy}; to do it now, run {COMPARE_NOW}", **{COMPARED_AT_NIGHT: "never"})
    age = duration(max(0.0, (check.facts.now - last.at).total_seconds()))
    return check.advice(message, f"{remedy}, which found it equal {age} ago", **{COMPARED_AT_NIGHT: moment(last.at)})
