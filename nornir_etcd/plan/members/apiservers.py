"""Plans how the API servers follow a change of members, so that none of them is left without a member.

An API server gets its new endpoints after the new members vote, and before a serving member is removed. If the changes
do not allow that order, an API server that would lose its only member first gets the members that serve by then.

After the last change, nothing in etcd shows that an API server's list is outdated because of this run, and not on
purpose. So its host is marked first, and the mark is removed last. For example, d replaces c:

    mark-apiserver           a, b
    add-learner ...          d
    replace-etcd-servers     a, then b
    remove-member ...        c
    update-kubeadm-servers   a
    unmark-apiserver         a, b
"""

from collections.abc import Sequence

from nornir_etcd.model.state import ClusterState
from nornir_etcd.plan.actions import Action
from nornir_etcd.plan.apiserver.availability import Availability
from nornir_etcd.plan.apiserver.endpoints import EndpointOptions, hosts_to_update, plan_endpoint_updates
from nornir_etcd.plan.apiserver.planner import config_host, listed_servers_diff
from nornir_etcd.plan.desired import DesiredState
from nornir_etcd.plan.members.order import Stage
from nornir_etcd.plan.step import Plan, Step, Waves, steps

_LEAVES_ITS_URL = (Action.REMOVE_MEMBER, Action.UPDATE_PEER_URL)
_GETS_A_URL = (Action.PROMOTE_MEMBER, Action.READDRESS_MEMBER)


def with_endpoint_updates(
    desired: DesiredState, state: ClusterState, sequence: Sequence[Stage], blocks: Sequence[Waves]
) -> tuple[Waves, list[Waves]]:
    """Return the waves that mark hosts before any change, and the blocks with the API servers' updates among them.

    Args:
        desired: the expected state.
        state: the cluster's state.
        sequence: the stages of the membership changes.
        blocks: the waves of each stage.
    """
    options = desired.get(EndpointOptions)
    if not options.follows_members:
        return (), list(blocks)
    changes = [stage for stage in sequence if stage.change.purpose not in {"start", "failed join"}]
    changes_members = any(stage.change.kind != "clear" for stage in changes)
    hosts = hosts_to_update(desired, state, changes_members=changes_members)

    def updates(selected: frozenset[str], done: Sequence[Stage]) -> Waves:
        usable = _voters_after(state, done)
        return plan_endpoint_updates(state, selected, all_members=options.all_members, usable=usable) if usable else ()

    early: dict[int, Waves] = {}
    pending = hosts
    availability = Availability.of(state)
    for index, stage in enumerate(sequence):
        if stage.action not in _LEAVES_ITS_URL or stage.change.purpose == "repair":
            continue
        availability = availability.without_member(stage.change.name)
        is_final = stage.stops and not any(later.action in _GETS_A_URL for later in sequence[index:])
        early[index] = updates(pending if is_final else pending & availability.failing_without(()), sequence[:index])
        pending -= {step.host for (step,) in early[index]}
    ordered = [part for index, block in enumerate(blocks) for part in (early.get(index, ()), block)]
    ordered.append(updates(pending, sequence))
    outdated = {step.host for (step,) in updates(hosts, sequence)}
    if config_host(state) in hosts and listed_servers_diff(desired, state):
        outdated.add(config_host(state))
    unmarked = [host for host in state.hosts if changes_members and host.name in outdated and not host.is_marked]
    marks = steps(unmarked, Action.MARK_APISERVER, "so that an interrupted run still updates the etcd endpoints")
    return (marks,) if marks else (), list(filter(None, ordered))


def _voters_after(state: ClusterState, done: Sequence[Stage]) -> frozenset[str]:
    """Return the members of the inventory that vote and serve at their address after these stages."""
    voters = {member.name for member in state.on(state.healthy) if member.entry in state.voters}
    for stage in done:
        if stage.action in _GETS_A_URL:
            voters.add(stage.change.name)
        elif stage.action in _LEAVES_ITS_URL:
            voters.discard(stage.change.name)
    return frozenset(voters)


def with_marks_removed(planned: Plan, desired: DesiredState, state: ClusterState) -> Plan:
    """Return the plan with a last step that removes the marks of the hosts on which nothing is left to update."""
    if planned.again and planned.horizon is None:  # All these waves run before the next plan is made.
        return planned
    marked = {host.name for host in state.hosts if host.is_marked}
    marked |= {step.host for step in planned.steps if step.action is Action.MARK_APISERVER}
    if not marked or state.member_list is None:
        return planned
    outdated = plan_endpoint_updates(state, hosts_to_update(desired, state), usable=_voters_after(state, ()))
    updated = {step.host for step in planned.steps if step.action is Action.REPLACE_ETCD_SERVERS}
    finished = (marked & desired.scope) - ({step.host for (step,) in outdated} - updated)
    reason = "no update of its etcd endpoints is pending"
    wave = tuple(Step(name, Action.UNMARK_APISERVER, reason) for name in sorted(finished))
    return planned._replace(waves=(*planned.waves, wave)) if wave else planned
