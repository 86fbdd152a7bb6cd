"""Checks that each data directory belongs to its member, and that all members have the same keys and values."""

from nornir_etcd.checks.data.maintenance import CORRUPTION
from nornir_etcd.checks.kinds import BOTH, ENDPOINT, Check, Checks, Finding, MemberState
from nornir_etcd.etcd.answers import HashKv
from nornir_etcd.model.ids import bootstrap_ids, hexadecimal
from nornir_etcd.model.state import answers_as_listed
from nornir_etcd.plan.hashes import Disagreement, comparable_hashes, hash_disagreement
from nornir_etcd.plan.members.data_directory import data_refusals, rejoin_remedy
from nornir_etcd.unknown import Unknown

check = Checks()


@check.member("member.data", BOTH, "critical", settings=("etcd_data_dir",))
def _check_data(check: Check, member: MemberState) -> Finding:
    """Does the member have its own data?

    Cause: The member was never deployed, its disk is not mounted, its data was lost or is from another cluster, or
    `etcd_data_dir` is wrong.

    Remedy: Run the command in the finding: `nornir-etcd deploy` for a new cluster, `nornir-etcd members apply` to
    replace a member whose data is lost, or `nornir-etcd restore` if no host has data and there are backups.
    """
    data = check.require(member.host.error or member.host.data)
    check = check.showing(directory=member.settings.etcd_data_dir, state=data.state)
    if fault := next(data_refusals(member, check.state), None):
        return check.critical(fault.reason, fault.remedy)
    if data.state != "member":
        message = "the member is prepared for its first start" if member.has_definition else "nothing is deployed"
        return check.critical(f"there is no data: {message}", "run `nornir-etcd deploy`")
    check = check.showing(member=hexadecimal(data.node_id), cluster=hexadecimal(data.cluster_id))
    cluster_id, members = bootstrap_ids(check.state.cluster)
    if check.state.member_list is None and (data.cluster_id, data.node_id) != (cluster_id, members[member.name]):
        return check.unknown("it has etcd data, but no quorum answers to confirm that it is this member's")
    return check.ok("the data directory is this member's")


@check.cluster("cluster.hash", ENDPOINT, "critical", rule=CORRUPTION)
def _check_hash(check: Check) -> Finding:
    """Do all members have the same keys and values at the same revision?

    The check compares HashKV hashes. They must have the same revision and the same compact revision.

    Cause: A member's data is damaged, by its disk or by a bug in etcd (see `version.bad`). If a compaction makes the
    hashes incomparable, the members are asked up to twice more. If the finding stays unknown, run it again.

    Remedy: If a majority agrees, replace the member that differs with the `nornir-etcd members apply` command in the
    finding. Otherwise stop important writes, take a snapshot of each member, and find out which one is right.
    """
    hashes = {member.name: member.endpoint.hash for member in check.state.members}
    check = check.showing(
        **{
            name: f"{answer.hash:08x} at revision {answer.revision}, compacted at {answer.compact_revision}"
            for name, answer in hashes.items()
            if isinstance(answer, HashKv)
        }
    )
    if (differing := hash_disagreement(check.state)) is not None:
        return _hash_mismatch_finding(check, differing)
    if refusal := check.state.user_refusal:
        return check.unknown(refusal.fault.reason, refusal.fault.remedy)
    if unread := {name: answer.reason for name, answer in hashes.items() if isinstance(answer, Unknown)}:
        return check.unknown(f"no hash of {', '.join(unread)}: {next(iter(unread.values()))}")
    if len(comparable_hashes(check.state)) > 1:
        return check.unknown(
            "the hashes are of different revisions or compact revisions, which cannot be compared", "run it again"
        )
    return check.ok("all members have the same hash")


def _hash_mismatch_finding(check: Check, differing: Disagreement) -> Finding:
    """Return the finding for hashes that differ. If a majority agrees, it names the members that do not."""
    state = check.state
    if differing.majority:
        remedy = rejoin_remedy(*differing.minority)
        if non_members := [
            host.name
            for host in state.on(differing.minority)
            if state.member_list and not answers_as_listed(host, state.member_list)
        ]:
            remedy = f"what answers at {', '.join(non_members)} is not a member of this cluster: check its address"
        verb = "has" if len(differing.minority) == 1 else "have"
        return check.critical(f"{', '.join(differing.minority)} {verb} other data than the majority", remedy)
    return check.critical(
        f"{', '.join(differing.hashes)} have different data, and no majority shows which is right",
        "write no important data; take a snapshot of each member, find out which one has the right data, and replace "
        f"the others one at a time ({CORRUPTION})",
    )
